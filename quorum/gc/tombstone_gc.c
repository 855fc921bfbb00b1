/* quorum/gc/tombstone_gc.c - tombstone GC: removes the tombstones that every replica has. */
#include "quorum/gc/tombstone_gc.h"

#include "quorum/env/env.h"
#include "quorum/gc/sweep.h"
#include "quorum/vnode/settling.h"
#include "quorum/vnode/vnodes.h"

enum {
    /* The bytes that an empty queue keeps. There can be 16384 queues. */
    TOMBSTONES_KEEP_SIZE = 256,
};

uint32_t tombstone_gc(struct sweep *sweep, uint16_t index, uint32_t budget)
{
    struct vnode *partition = &sweep->vnodes->partitions[index];
    uint32_t count;
    /* Take the keys out first: a tombstone that must stay is queued again. */
    struct bytes keys = vnode_take_tombstones(
        partition, budget, settling_collectable(sweep->env->hlc), &sweep->env->step, &count);

    ASSERT(count <= budget);
    for (struct reader in = reader_of(keys); reader_left(&in) > 0;) {
        sweep_key(sweep, vnode_next_tombstone(&in));
    }
    if (partition->tombstones_count == 0) { /* Shrink the queue after a burst of deletes. */
        vnode_clear_tombstones(partition, TOMBSTONES_KEEP_SIZE);
    }
    return count;
}
