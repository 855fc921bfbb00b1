#include "quorum/transfer/data_loss.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/meta.h"
#include "quorum/round/round.h"
#include "quorum/transfer/catch_up.h"
#include "quorum/transfer/sources.h"
#include "quorum/transfer/store_epoch.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/vnodes.h"

/* Return true if the vnode held a complete copy before the unsynced commits were lost. */
static bool was_complete(const struct transfers *transfers, uint16_t partition)
{
    const struct env *env = transfers->env;
    const struct transfer *transfer = transfers->by_partition[partition];

    return replica_set_index(placement_authoritative_set(env, partition), env->options.self) >= 0 &&
           (transfer == NULL || transfer->is_unsynced || transfer->is_accepted ||
            !transfer_excludes_from_quorum(transfer->progress.reason));
}

struct transfer *data_loss_begin_again(struct transfers *transfers, uint16_t partition)
{
    const struct transfer *before = transfers->by_partition[partition];
    struct dotset goal;

    dotset_init(&goal);
    if (before != NULL && before->progress.reason == TRANSFER_DATA_LOSS) {
        dotset_copy(&goal, &before->goal);
    }
    transfer_begin(transfers, partition, TRANSFER_DATA_LOSS);
    dotset_copy(&transfers->by_partition[partition]->goal, &goal);
    dotset_release(&goal);
    return transfers->by_partition[partition];
}

static void begin_unsynced(struct transfers *transfers, uint16_t partition)
{
    struct transfer *transfer = data_loss_begin_again(transfers, partition);

    /* The dot set is set aside, because a checkpoint can survive the records that it covers. */
    dotset_join(&transfer->goal, &transfers->vnodes->partitions[partition].vector);
    transfer_reset_vnode(transfers, partition);
    transfer->is_unsynced = true;
    transfer->merges_all = !placement_has_other_copy(transfers->env, partition);
    transfer_save(transfers, transfer);
}

bool data_loss_is_stale(const struct transfers *transfers, const struct transfer *transfer)
{
    const struct env *env = transfers->env;

    return transfer->progress.reason == TRANSFER_DATA_LOSS && !transfer->is_second_pass &&
           !transfer->merges_all && !transfer->is_unsynced && transfers->rebuild_epoch != 0 &&
           transfers->rebuild_epoch < store_epoch_of(transfers->epochs, env->options.self) &&
           placement_authoritative_set(env, transfer->partition)->w > 1 &&
           !MUTANT(stale_store_merged);
}

/* Record since when the store is not complete. A store without writes cannot be stale. */
static void save_rebuild_epoch(struct transfers *transfers, uint32_t epoch)
{
    const struct env *env = transfers->env;
    uint8_t value[4];

    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        if (transfers->vnodes->partitions[p].vector.count > 0) {
            epoch = store_epoch_of(transfers->epochs, env->options.self) + 1;
        }
    }
    transfers->rebuild_epoch = epoch;
    be32_set(value, epoch);
    group_commit_set_meta(transfers->commit, BYTES_LITERAL(QUORUM_REBUILD_EPOCH_RECORD),
                          (struct bytes){value, sizeof(value)});
}

void data_loss_recover(struct transfers *transfers, struct bytes value)
{
    transfers->rebuild_epoch = value.size == 4 ? be32_at(value.data) : 0;
}

void data_loss_begin(struct transfers *transfers, uint32_t epoch, bool is_unsynced)
{
    struct env *env = transfers->env;
    uint16_t self = env->options.self;

    ASSERT(epoch > env->members[self].store_epoch);
    if (!vnodes_lost_data(transfers->vnodes)) {
        save_rebuild_epoch(transfers, epoch);
    }
    if (!is_unsynced) {
        transfers->votes.on_log_loss(transfers->votes.voter, epoch);
    }
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        vnode_reset_peer_status(&transfers->vnodes->partitions[p]);
    }
    group_commit_discard_log(
        transfers->commit); /* The open batch's log entries go with the dot sets. */
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        bool replica = replica_index(env, (uint16_t)p, self) >= 0;
        handoff_state_clear_joined(transfers->vnodes, (uint16_t)p);
        if (!is_unsynced) {
            handoff_state_set_copied(transfers->vnodes, (uint16_t)p, 0);
        }
        if (vnode_transfer_reason(transfers->vnodes, (uint16_t)p) == TRANSFER_DROPPING) {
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
            transfer_begin(transfers, (uint16_t)p, TRANSFER_DATA_LOSS);
        }
    }
    /* No old log entry may return to a dot set at the next start. */
    vnodes_delete_segments(transfers->vnodes, SIZE_MAX);
    /* The first call may have started in the middle of the log. */
    vnodes_delete_segments(transfers->vnodes, SIZE_MAX);
    store_epoch_raise(transfers->epochs, self, epoch);
    ASSERT(store_epoch_of(transfers->epochs, self) == epoch);
    rounds_on_discard(transfers->rounds, ROUND_ALL_PARTITIONS); /* Last, as in rebuild_discard. */
}

bool data_loss_is_running(const struct transfers *transfers)
{
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        if (vnode_transfer_reason(transfers->vnodes, (uint16_t)p) == TRANSFER_DATA_LOSS &&
            !transfer_is_blocked(transfers, (uint16_t)p)) {
            return true;
        }
    }
    return false;
}

bool data_loss_is_unsynced(const struct transfers *transfers)
{
    bool any = false;

    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        const struct transfer *transfer = transfers->by_partition[p];
        if (transfer != NULL && transfer->progress.reason == TRANSFER_DATA_LOSS) {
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
        enum transfer_reason reason = vnode_transfer_reason(transfers->vnodes, partition);
        if (transfers->env->replicas[p].self < 0 || reason == TRANSFER_DROPPING ||
            reason == TRANSFER_CORRUPT) {
            continue;
        }
        if (placement_has_other_copy(transfers->env, partition)) {
            /* After a part of the first pass, the dot set would pass deleted records off as
             * replaced. */
            if (reason == TRANSFER_DATA_LOSS &&
                data_loss_is_stale(transfers, transfers->by_partition[p])) {
                transfer_discard_vnode(transfers, partition);
            }
            struct transfer *transfer = data_loss_begin_again(transfers, partition);
            transfer->is_accepted = transfer->merges_all = true;
            transfer_save(transfers, transfer);
        } else if (reason == TRANSFER_DATA_LOSS) {
            catchup_end(transfers, partition);
        }
    }
}

bool data_loss_is_deadlocked(const struct transfers *transfers)
{
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        const struct transfer *transfer = transfers->by_partition[p];
        if (transfer != NULL && transfer->progress.reason == TRANSFER_DATA_LOSS &&
            !transfer->merges_all && !transfer->is_unsynced &&
            sources_are_deadlocked(transfers, transfer)) {
            return true;
        }
    }
    return false;
}
