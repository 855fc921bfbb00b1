#include "quorum/transfer/catch_up.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/transfer/sources.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/vnodes.h"

static struct transfer *begin(struct transfers *transfers, uint16_t partition,
                              const struct transfer_kind *kind)
{
    ASSERT(kind == &KIND_CATCH_UP || kind == &KIND_SUSPECT_CATCH_UP);
    return transfer_begin(transfers, partition, kind);
}

void catch_up_begin(struct transfers *transfers, uint16_t partition,
                    const struct transfer_kind *kind, uint32_t replicas)
{
    const struct vnode *vnode = &transfers->vnodes->partitions[partition];

    ASSERT(transfers->env->replicas[partition].self >= 0);
    struct transfer *transfer = begin(transfers, partition, kind);
    for (unsigned i = 0; i < transfers->env->replicas[partition].count; i++) {
        if (mask_has(replicas, i) && vnode->report_valid[i]) {
            dotset_join(&transfer->catch_up.wanted_dots, &vnode->reports[i]);
        }
    }
    transfer_save(transfers, transfer);
}

void catch_up_resume(struct transfers *transfers, uint16_t partition,
                     const struct transfer_kind *kind, const struct dotset *wanted_dots)
{
    struct transfer *transfer = begin(transfers, partition, kind);

    dotset_join(&transfer->catch_up.wanted_dots, wanted_dots);
    transfer_save(transfers, transfer);
}

static void release(struct transfer *transfer)
{
    dotset_release(&transfer->catch_up.wanted_dots);
}

static uint8_t save(const struct transfer *transfer, struct buf *out)
{
    dotset_encode(&transfer->catch_up.wanted_dots, out);
    return 0;
}

static enum err recover(struct transfer *transfer, uint8_t flags, struct reader *in)
{
    (void)flags;
    return transfer_read_dots(in, &transfer->catch_up.wanted_dots);
}

/* Any replica may have the missed writes. While the partition moves, that includes the new ones. */
static const uint16_t *all_replicas(const struct transfer *transfer, unsigned *count)
{
    return replicas_of(transfer->all->env, transfer->partition, count);
}

/* Prefer the replica that has reported the most dots that this vnode lacks. Traffic between regions
 * is expensive, so a replica in another region wins only if it has more than twice as many. */
static uint64_t score_by_missing_dots(const struct transfer *transfer, uint16_t member)
{
    const struct env *env = transfer->all->env;
    const struct vnode *vnode = &transfer->all->vnodes->partitions[transfer->partition];
    int replica = replica_index(env, transfer->partition, member);

    ASSERT(replica >= 0);
    if (!vnode->report_valid[replica]) {
        return 0;
    }
    uint64_t missing = dotset_missing_count(&vnode->reports[replica], &vnode->vector);
    bool is_preferred = missing > 0 && !env->members[member].is_remote;
    return is_preferred ? 2 * MIN(missing, UINT64_MAX / 4) + 1 : missing;
}

/* Return true if all other replicas are live, and have reported no dot that this vnode lacks. */
static bool has_all_reported_dots(const struct transfers *transfers, uint16_t partition)
{
    const struct env *env = transfers->env;
    const struct vnode *vnode = &transfers->vnodes->partitions[partition];
    unsigned count;
    const uint16_t *replicas = replicas_of(env, partition, &count);

    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != env->options.self && !replica_is_lost(env, partition, i) &&
            (!member_is_live(env, replicas[i]) || !vnode->report_valid[i] ||
             !dotset_covers(&vnode->vector, &vnode->reports[i]))) {
            return false;
        }
    }
    return true;
}

/* A wanted dot can cease to exist: the only replica that had it may be rebuilt meanwhile, and
 * discard its dot set. The catch-up therefore also ends when no replica has more to offer. */
static bool has_wanted_dots(struct transfer *transfer)
{
    const struct vnode *vnode = &transfer->all->vnodes->partitions[transfer->partition];

    return dotset_covers(&vnode->vector, &transfer->catch_up.wanted_dots) ||
           (has_all_reported_dots(transfer->all, transfer->partition) &&
            !MUTANT(transfer_waits_for_lost));
}

/* The dots decide when a catch-up ends. `sources_needed` only tells the receiver which sender to
 * treat as the last one. */
const struct transfer_kind KIND_CATCH_UP = {
    .reason = TRANSFER_TRUNCATED,
    .effects = {.counts_toward_quorum = true, .is_behind = true},
    .is_counted = true,
    .release = release,
    .save = save,
    .recover = recover,
    .sources = all_replicas,
    .sources_needed = sources_needed_after_loss,
    .score = score_by_missing_dots,
    .has_enough = has_wanted_dots,
    .on_new_replicas = transfer_restart,
};

const struct transfer_kind KIND_SUSPECT_CATCH_UP = {
    .reason = TRANSFER_SUSPECT,
    .effects = {.counts_toward_quorum = false},
    .is_counted = true,
    .release = release,
    .save = save,
    .recover = recover,
    .sources = all_replicas,
    .sources_needed = sources_needed_after_loss,
    .score = score_by_missing_dots,
    .has_enough = has_wanted_dots,
    .on_new_replicas = transfer_restart,
};
