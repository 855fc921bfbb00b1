/* quorum/transfer/push.h - sends the writes of a corrupt vnode to the other replicas, before the
 * vnode is rebuilt from them.
 *
 * For example, n1 has found a corrupt record, and has a write to another key that n2 missed. n1
 * sends that write as if n2 had pulled it, and waits until a report of n2 shows it. rebuild.h
 * explains why. The module owns struct push_phase, which is not durable: a restart returns the
 * vnode to its previous state. */
#pragma once

#include "quorum/record/dotset.h"
#include "quorum/record/replicas.h"

struct transfer;
struct transfers;

struct push_phase {
    uint64_t began_ns;
    uint64_t digests[QUORUM_REPLICAS_MAX]; /* Each replica's dot set at the last push. */
    uint64_t due_ns;                       /* When the next push is due. */
    uint64_t all_live_ns;                  /* When all other replicas were last live. */
    bool was_suspect;                      /* The phase has interrupted TRANSFER_SUSPECT. */
    struct dotset interrupted_goal; /* That of the catch-up which the phase has interrupted. */
};

enum push_state {
    PUSH_CONTINUES,
    PUSH_DONE,       /* No replica can gain more, or the time is up. */
    PUSH_IMPOSSIBLE, /* Another replica is down or is being rebuilt. */
};

/* Replace the transfer of a vnode, if it has one, with a TRANSFER_CORRUPT in its push phase. */
void push_begin(struct transfers *transfers, uint16_t partition);
/* Send the writes that are due, and return the state of the phase. The caller ends the phase. */
enum push_state push_advance(struct transfers *transfers, struct transfer *transfer);
/* Free the transfer of a vnode that is in its push phase, and return the vnode to its state before:
 * ready, or fetching missed writes. */
void push_stop(struct transfers *transfers, uint16_t partition);
