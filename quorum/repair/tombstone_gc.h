/* quorum/repair/tombstone_gc.h - tombstone GC: removes the tombstones that every replica has. */
#pragma once

#include "base/base.h"

struct sweep;

/* With vnode_may_collect_tombstones: look at up to `budget` keys that may hold a tombstone; those
 * that must stay are noted again. Return how many were looked at. */
uint32_t tombstone_gc(struct sweep *sweep, uint16_t index, uint32_t budget);
