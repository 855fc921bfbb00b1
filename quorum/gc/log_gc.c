/* quorum/gc/log_gc.c - log truncation: drops the dot log entries that every replica has. */
#include "quorum/gc/log_gc.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/vnodes.h"

enum {
    CLOCK_SMALL = 32, /* A dot set with at most this many intervals is cheap to checkpoint. */
    CLOCK_ENTRY_BYTES = 12,
    DELAY_ROUNDS_MAX = 32,
};

/* Return true if truncation is worth the checkpoint that it requires. With a large dot set,
 * truncation waits until the log is as large, or for DELAY_ROUNDS_MAX rounds. */
static bool is_worth_truncating(const struct vnodes *vnodes, const struct vnode *partition)
{
    size_t log_bytes_max = (size_t)vnodes->env->config->log_partition_max_bytes;
    size_t vector_bytes = (size_t)partition->vector.count * CLOCK_ENTRY_BYTES;

    return partition->vector.count <= CLOCK_SMALL ||
           partition->log.entries.size >= MIN(vector_bytes, log_bytes_max) ||
           vnodes->round - partition->checkpoint_round >= DELAY_ROUNDS_MAX;
}

size_t log_gc(struct vnodes *vnodes, uint16_t index)
{
    struct env *env = vnodes->env;
    struct vnode *partition = &vnodes->partitions[index];
    uint64_t before = partition->log.walked;
    unsigned replicas_count;
    int self = replica_index(env, index, env->options.self);

    (void)replicas_of(env, index, &replicas_count);
    if (self >= 0 && is_worth_truncating(vnodes, partition)) {
        (void)vnode_collect_log(partition, &vnodes->segments, replicas_count, (unsigned)self,
                                env->config->log_partition_max_bytes);
    }
    ASSERT(partition->log.walked >= before);
    env->stats.log_bytes_walked += partition->log.walked - before;
    return (size_t)(partition->log.walked - before);
}
