/* quorum/gc/log_gc.c - log truncation: drops or archives the entries of the dot logs. */
#include "quorum/gc/log_gc.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/vnodes.h"

enum {
    CLOCK_SMALL = 32, /* A dot set with at most this many intervals is cheap to checkpoint. */
    CLOCK_ENTRY_BYTES = 12,
    DELAY_ROUNDS_MAX = 32,
    /* An entry is archived after one to two times this many rounds. It would otherwise keep its
     * whole segment, which every start reads. */
    AGE_ROUNDS = 8,
};

/* Return true if truncation is worth the checkpoint that it requires. With a large dot set,
 * truncation waits until the log is as large, or for DELAY_ROUNDS_MAX rounds. */
static bool is_worth_truncating(const struct vnodes *vnodes, const struct vnode *partition)
{
    return partition->vector.count <= CLOCK_SMALL ||
           partition->log.entries.size >= (size_t)partition->vector.count * CLOCK_ENTRY_BYTES ||
           vnodes->round - partition->checkpoint_round >= DELAY_ROUNDS_MAX;
}

void log_gc_begin_round(struct log_gc *gc, struct vnodes *vnodes)
{
    uint64_t bytes = 0;

    gc->kept_bytes = 0;
    for (uint32_t i = 0; i < vnodes->env->options.partitions_count; i++) {
        bytes += vnodes->partitions[i].log.entries.size;
        gc->kept_bytes += vnodes->partitions[i].log.kept;
    }
    gc->is_urgent = bytes > log_tail_bytes_max(vnodes);
    if (vnodes->round % AGE_ROUNDS == 0) {
        gc->old_sequence = gc->next_sequence;
        gc->next_sequence = vnodes->commit->sequence;
    }
    log_archive_trim(vnodes);
}

/* Shorten a tail whose entries some replica lacks. `others_bytes` is the size of all other tails.
 */
static void shorten_tail(const struct log_gc *gc, struct vnodes *vnodes, uint16_t index,
                         uint64_t others_bytes)
{
    struct vnode *partition = &vnodes->partitions[index];
    uint64_t bytes_max = log_tail_bytes_max(vnodes);
    uint64_t share = bytes_max / vnodes->env->options.partitions_count;
    size_t allowed = (size_t)MAX(share, bytes_max - MIN(bytes_max, others_bytes)), at = 0;
    struct dotlog_entry oldest;

    if (!dotlog_next(&partition->log, &at, &oldest)) {
        return;
    }
    if (log_archive_bytes_max(vnodes) == 0) {
        vnodes->env->stats.log_truncated +=
            vnode_truncate_log(partition, &vnodes->segments, allowed);
    } else if (partition->log.entries.size > allowed || oldest.segment < gc->old_sequence) {
        log_archive_add(vnodes, index);
    }
}

size_t log_gc(struct log_gc *gc, struct vnodes *vnodes, uint16_t index)
{
    struct env *env = vnodes->env;
    struct vnode *partition = &vnodes->partitions[index];
    uint64_t before = partition->log.walked;
    unsigned replicas_count;
    int self = replica_index(env, index, env->options.self);

    (void)replicas_of(env, index, &replicas_count);
    if (self >= 0 && (gc->is_urgent || is_worth_truncating(vnodes, partition))) {
        gc->kept_bytes -= MIN(gc->kept_bytes, (uint64_t)partition->log.kept);
        (void)vnode_collect_log(partition, &vnodes->segments, replicas_count, (unsigned)self);
        shorten_tail(gc, vnodes, index, gc->kept_bytes);
        gc->kept_bytes += partition->log.kept;
    }
    ASSERT(partition->log.walked >= before);
    env->stats.log_bytes_walked += partition->log.walked - before;
    return (size_t)(partition->log.walked - before);
}
