/* quorum/transfer/rebuild.h - rebuilds a corrupt vnode from the other replicas.
 *
 * model/partition_model.py is the specification.
 *
 *   ready ---> push phase ---> transfer (TRANSFER_CORRUPT) ---> ready
 *     ^            |
 *     +------------+ another replica is down or rebuilding
 *
 * A corrupt vnode has dots in its dot set whose records are missing or wrong. A merge under that
 * dot set would treat the missing versions as replaced, so the dot set must be discarded. But the
 * vnode may hold writes that no other replica has, and only this vnode knows what they replaced.
 *
 * The rebuild therefore begins with a push phase. The vnode counts toward no quorum and coordinates
 * nothing, while it sends the other replicas the logged writes that they lack. It then discards its
 * dot set and log, and merges as many whole copies as after a data loss. A dot that only this vnode
 * had does not return to its dot set, or the replicas would differ forever. No dot is issued twice,
 * because the counter is kept.
 *
 * A write that only this vnode had, in an unreadable record, is lost. No other node acknowledged
 * it. */
#pragma once

#include "base/bytes.h"

struct transfer;
struct transfers;

/* Begin to rebuild a vnode. The other replicas must have agreed not to rebuild theirs meanwhile
 * (scrub/compare.h). */
void rebuild_begin(struct transfers *transfers, uint16_t partition);
/* Advance the push phase of a rebuild. If the phase ends, `transfer` is freed. */
void rebuild_push_step(struct transfers *transfers, struct transfer *transfer);
/* Discard the unreadable records of a vnode that is being rebuilt, and restart its transfer. */
void rebuild_restart(struct transfers *transfers, uint16_t partition);
/* Return false if the corrupt vnode that `transfer` rebuilds is known to have lost no record of
 * `key`. */
bool rebuild_may_have_lost(const struct transfer *transfer, struct bytes key);
