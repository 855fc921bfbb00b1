/* quorum/transfer/data_loss.c - rebuilds all vnodes of a node that may have lost acknowledged
 * writes. */
#include "quorum/transfer/data_loss.h"

#include "quorum/coordinator/reroute.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/transfer/catchup.h"
#include "quorum/transfer/store_epoch.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/vnodes.h"

/* Return true if the vnode held a complete copy before the unsynced commits were lost. */
static bool was_complete(const struct transfers *transfers, uint16_t partition)
{
    const struct env *env = transfers->env;
    const struct transfer *transfer = transfers->by_partition[partition];

    return replica_set_index(placement_authoritative_set(env, partition), env->options.self) >= 0 &&
           (transfer == NULL || transfer->is_unsynced || transfer->is_accepted ||
            !sync_excludes_from_quorum(transfer->progress.reason));
}

/* Replace the partition's transfer with one for SYNC_DATA_LOSS, which inherits the dots to restore.
 * The caller completes and saves the new transfer. */
static struct transfer *begin_again(struct transfers *transfers, uint16_t partition)
{
    const struct transfer *before = transfers->by_partition[partition];
    struct dotset goal;

    dotset_init(&goal);
    if (before != NULL && before->progress.reason == SYNC_DATA_LOSS) {
        dotset_copy(&goal, &before->goal);
    }
    transfer_begin(transfers, partition, SYNC_DATA_LOSS);
    dotset_copy(&transfers->by_partition[partition]->goal, &goal);
    dotset_release(&goal);
    return transfers->by_partition[partition];
}

static void begin_unsynced(struct transfers *transfers, uint16_t partition)
{
    struct transfer *transfer = begin_again(transfers, partition);

    /* The dot set is set aside, because a checkpoint can survive the records that it covers. */
    dotset_join(&transfer->goal, &transfers->vnodes->partitions[partition].clock);
    transfer_reset_vnode(transfers, partition);
    transfer->is_unsynced = true;
    transfer->merges_all = !placement_has_other_copy(transfers->env, partition);
    transfer_save(transfers, transfer);
}

void data_loss_begin(struct transfers *transfers, uint32_t epoch, bool is_unsynced)
{
    struct env *env = transfers->env;
    uint16_t self = env->options.self;

    ASSERT(epoch > transfers->epochs->noted[self]);
    reroute_on_data_loss(transfers->coordinator);
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        vnode_reset_peer_status(&transfers->vnodes->partitions[p]);
    }
    commit_discard_log(transfers->commit); /* The open batch's log entries go with the dot sets. */
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        bool replica = replica_index(env, (uint16_t)p, self) >= 0;
        handoff_state_clear_joined(transfers->vnodes, (uint16_t)p);
        if (vnode_sync_reason(transfers->vnodes, (uint16_t)p) == SYNC_DROPPING) {
            continue;
        }
        if (replica && is_unsynced && was_complete(transfers, (uint16_t)p)) {
            begin_unsynced(transfers, (uint16_t)p);
            continue;
        }
        if (replica || transfers->vnodes->handoffs[p].keeps) {
            transfer_reset_vnode(transfers, (uint16_t)p);
        }
        if (replica) {
            transfer_begin(transfers, (uint16_t)p, SYNC_DATA_LOSS);
        }
    }
    /* No old log entry may return to a dot set at the next start. */
    vnodes_delete_segments(transfers->vnodes, SIZE_MAX);
    /* The first call may have started in the middle of the log. */
    vnodes_delete_segments(transfers->vnodes, SIZE_MAX);
    store_epoch_raise(transfers->epochs, self, epoch);
    ASSERT(store_epoch_of(transfers->epochs, self) == epoch);
}

bool data_loss_is_unsynced(const struct transfers *transfers)
{
    bool any = false;

    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        const struct transfer *transfer = transfers->by_partition[p];
        if (transfer != NULL && transfer->progress.reason == SYNC_DATA_LOSS) {
            if (!transfer->is_unsynced) {
                return false;
            }
            any = true;
        }
    }
    return any;
}

void data_loss_accept(struct transfers *transfers)
{
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        uint16_t partition = (uint16_t)p;
        enum sync_reason reason = vnode_sync_reason(transfers->vnodes, partition);
        if (transfers->env->replicas[p].self < 0 || reason == SYNC_DROPPING ||
            reason == SYNC_CORRUPT) {
            continue;
        }
        if (placement_has_other_copy(transfers->env, partition)) {
            struct transfer *transfer = begin_again(transfers, partition);
            transfer->is_accepted = transfer->merges_all = true;
            transfer_save(transfers, transfer);
        } else if (reason == SYNC_DATA_LOSS) {
            catchup_end(transfers, partition);
        }
    }
}
