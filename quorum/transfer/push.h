/* quorum/transfer/push.h - sends the writes of a corrupt vnode to the other replicas, before the
 * vnode is rebuilt from them.
 *
 * For example, n1 has found a corrupt record, and also has a write to another key that n2 has
 * missed. n1 sends that write as if n2 had pulled it, and waits until a report of n2 shows its dot.
 * rebuild.h explains why this must come first.
 *
 * The module owns struct push_phase. The phase is not stored, because it discards nothing: after a
 * restart, the vnode is in the state that it had before. */
#pragma once

#include "quorum/record/dotset.h"
#include "quorum/record/replicas.h"

struct transfer;
struct transfer_kind;
struct transfers;

struct push_phase {
    struct dotset own_dots; /* The vnode's dots when the phase began. The others must get them. */
    uint64_t began_ns;
    uint64_t digests[QUORUM_REPLICAS_MAX]; /* A hash of each replica's dot set at the last push. */
    uint64_t due_ns;                       /* When the next push is due. */
    uint64_t all_live_ns;                  /* When all other replicas were last live. */
    /* If the phase has interrupted a catch-up: its kind, and the dots that it wanted. Otherwise the
     * dot set is empty. */
    const struct transfer_kind *interrupted_kind;
    struct dotset interrupted_dots;
};

enum push_state {
    PUSH_CONTINUES,
    PUSH_DONE,       /* No replica can gain more, or the time is up. */
    PUSH_IMPOSSIBLE, /* Another replica is down or is being rebuilt. */
};

/* Replace the transfer of a vnode, if it has one, with a push phase, whose row is `kind`. */
void push_begin(struct transfers *transfers, uint16_t partition, const struct transfer_kind *kind);
/* Free the contents of the transfer's struct push_phase. */
void push_release(struct transfer *transfer);
/* Send the writes that are due, and return the state of the phase. The caller ends the phase. */
enum push_state push_advance(struct transfers *transfers, struct transfer *transfer);
/* Free the transfer of a vnode that is in its push phase, and return the vnode to its state before:
 * ready, or fetching missed writes. */
void push_stop(struct transfers *transfers, uint16_t partition);
