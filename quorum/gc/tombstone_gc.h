/* quorum/gc/tombstone_gc.h - tombstone GC, a step of anti-entropy: removes the tombstones that
 * every replica has. */
#pragma once

#include "base/base.h"

struct sweep;

/* Examine up to `budget` keys of a partition that may hold a tombstone, and return their number. A
 * tombstone that must stay is queued again. Call this when vnode_may_collect_tombstones is true. */
uint32_t tombstone_gc(struct sweep *sweep, uint16_t index, uint32_t budget);
