/* quorum/scheduler/abandoned.h - the forwarded writes that this node no longer waits for.
 *
 * A peer cuts off a forwarded job when it loses its sender (guarantee 16). The sender can give up
 * while the peer still hears it: its send queue may be full, or the link may work in one direction.
 * A message could not be relied on to arrive then. Unless the job's result arrives soon, the sender
 * therefore closes the connection, which the peer notices even if the close does not reach it. */
#pragma once

#include "base/map.h"

struct txn_abandoned {
    struct map by_member; /* Only the members that have an abandoned job. */
};

/* Initialize an empty set. */
void txn_abandoned_init(struct txn_abandoned *abandoned);
/* Free all memory. */
void txn_abandoned_release(struct txn_abandoned *abandoned);
/* Note that `member` may still apply the job that it was sent as request `id`. */
void txn_abandoned_add(struct txn_abandoned *abandoned, uint16_t member, uint64_t id,
                       uint64_t now_ns);
/* Note that `member` has ended request `id`, which need not be in the set. */
void txn_abandoned_remove(struct txn_abandoned *abandoned, uint16_t member, uint64_t id);
/* Forget the jobs of a member whose connection has closed. */
void txn_abandoned_clear(struct txn_abandoned *abandoned, uint16_t member);
/* Return true if the connection to `member` must be closed. */
bool txn_abandoned_is_overdue(const struct txn_abandoned *abandoned, uint16_t member,
                              uint64_t now_ns);
