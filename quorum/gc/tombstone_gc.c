/* quorum/gc/tombstone_gc.c - tombstone GC: removes the tombstones that every replica has. */
#include "quorum/gc/tombstone_gc.h"

#include "quorum/env/env.h"
#include "quorum/gc/sweep.h"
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
    struct bytes keys = vnode_take_tombstones(partition, budget, &sweep->env->step, &count);

    ASSERT(count <= budget);
    for (size_t at = 0; at < keys.size;) {
        struct bytes key = {keys.data + at + 4, be32_at(keys.data + at)};
        at += 4 + key.size;
        ASSERT(at <= keys.size);
        sweep_key(sweep, key);
    }
    if (partition->tombstones_count == 0) { /* Shrink the queue after a burst of deletes. */
        vnode_clear_tombstones(partition, TOMBSTONES_KEEP_SIZE);
    }
    return count;
}
