/* quorum/gc/tombstone_gc.h - tombstone GC, a step of anti-entropy: removes the tombstones that
 * every replica has. */
#pragma once

#include "base/timers.h"

struct sweep;

/* A pass over all partitions, which lets other events run after every few keys. */
struct tombstone_pass {
    struct sweep *sweep;
    struct timer timer;
    uint16_t partition;
    uint32_t partition_keys_left; /* Of those that `partition` had when the pass reached it. */
    uint32_t partitions_left, keys_left;
};

/* Initialize an idle pass, which must not move afterwards. `sweep` must outlive it. */
void tombstone_pass_init(struct tombstone_pass *pass, struct sweep *sweep);
/* Begin a pass, which ends early once it has queued `keys_max` keys again. It replaces the previous
 * pass, and continues where that has stopped. */
void tombstone_pass_begin(struct tombstone_pass *pass, uint32_t keys_max);

/* Examine up to `budget` keys of a partition that may hold a tombstone, and return their number. A
 * tombstone that must stay is queued again. Call this when vnode_may_collect_tombstones is true. */
uint32_t tombstone_gc(struct sweep *sweep, uint16_t index, uint32_t budget);
