#include "quorum/transfer/handoff.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/message.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/transfer/estimate.h"
#include "quorum/transfer/push.h"
#include "quorum/transfer/receiver.h"
#include "quorum/transfer/sources.h"
#include "quorum/transfer/store_epoch.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/vnodes.h"

/* Cleanup: deleting a partition of which this node is no longer a replica.
 *
 * The dot set and dot log go first, in one batch that also voids the partition's entries in older
 * log segments. So no restart brings back dots whose keys are gone. The counter of this node's own
 * dots stays forever, because the node may become a replica again. deleter.h then deletes the keys.
 * Until the cleanup ends, the vnode accepts no writes, even if it has become a replica again. */

/* Begin to delete a partition. The replicas must hold all writes that were applied here, or have
 * stopped waiting for them. */
static void cleanup_begin(struct transfers *transfers, uint16_t index)
{
    vnode_clear_tombstones(&transfers->vnodes->partitions[index], SIZE_MAX);
    vnode_unpin_all(&transfers->vnodes->partitions[index]);
    vnode_save_pins(transfers->vnodes, index);
    handoff_state_set_dropped(transfers->vnodes, index);
    handoff_state_set_copied(transfers->vnodes, index, 0);
    transfer_discard_vnode(transfers, index);
    transfer_begin(transfers, index, TRANSFER_DROPPING);
}

/* Adapt a vnode's transfer to new replicas: restart it if this replica still needs it, and
 * otherwise cancel it. A cleanup continues. */
static void adapt_transfer(struct transfers *transfers, uint16_t index)
{
    struct vnode *partition = &transfers->vnodes->partitions[index];

    if (transfers->by_partition[index] != NULL &&
        transfers->by_partition[index]->progress.sending_writes) {
        push_stop(transfers, index);
    }
    struct transfer *transfer = transfers->by_partition[index];
    if (transfer == NULL || transfer->progress.reason == TRANSFER_DROPPING) {
        return;
    }
    if (vnode_is_catching_up(transfers->vnodes, index) &&
        transfers->env->replicas[index].self >= 0) {
        receiver_restart(transfer->receiver);
        sources_reset(transfers, transfer);
        transfer->lock_serial = 0;
        transfer_save(transfers, transfer);
        return;
    }
    transfer_free(transfers, transfer);
    vnode_mark_changed(partition);
    transfer_delete_record(transfers, index);
}

/* ---- Joining and draining ---- */

/* Return true if the vnode counts as joined when the transfer ends. */
static bool transfer_joins(const struct transfers *transfers, const struct transfer *transfer)
{
    return transfers->env->replica_sets[transfer->partition].old.count > 0 &&
           !transfer->merges_all && !transfer_fetches_missed_writes(transfer->progress.reason) &&
           transfer->progress.reason != TRANSFER_DRAINING;
}

bool handoff_succeeds_voters(const struct transfers *transfers, const struct transfer *transfer)
{
    return (transfer->progress.reason == TRANSFER_DATA_LOSS && !transfer->is_unsynced) ||
           (transfer_joins(transfers, transfer) &&
            handoff_joins_needed(transfers->vnodes, transfer->partition) > 0);
}

void handoff_on_transfer_done(struct transfers *transfers, const struct transfer *transfer)
{
    uint16_t partition = transfer->partition;

    ASSERT(transfer->progress.reason != TRANSFER_DROPPING);
    if (handoff_succeeds_voters(transfers, transfer)) {
        handoff_state_set_copied(transfers->vnodes, partition,
                                 transfers->env->replicas[partition].epoch);
    }
    if (transfer_joins(transfers, transfer)) {
        handoff_state_set_joined(transfers->vnodes, partition);
    }
}

static void send_drained(struct transfers *transfers, uint16_t partition, uint16_t leaving_member)
{
    struct message message = {
        .type = MESSAGE_CHUNK_REQUEST, .partition = partition, .chunk_request.drained = true};

    ASSERT(handoff_has_drained(transfers->vnodes, partition, leaving_member));
    send_when_durable(transfers->commit, leaving_member, &message,
                      group_commit_newest(transfers->commit));
}

void handoff_on_drained(struct transfers *transfers, uint16_t partition, uint16_t leaving_member)
{
    if (replica_sets_is_leaving(&transfers->env->replica_sets[partition], leaving_member) &&
        !handoff_has_drained(transfers->vnodes, partition, leaving_member)) {
        handoff_state_add_drained(transfers->vnodes, partition, leaving_member);
        send_drained(transfers, partition, leaving_member);
    }
}

void handoff_confirm_drained(struct transfers *transfers, uint16_t partition)
{
    const struct handoff_state *handoff = &transfers->vnodes->handoffs[partition];

    for (unsigned i = 0; i < handoff->drained_count; i++) {
        if (member_is_live(transfers->env, handoff->drained[i])) {
            send_drained(transfers, partition, handoff->drained[i]);
        }
    }
}

void handoff_on_confirmation(struct transfers *transfers, uint16_t from, uint16_t partition)
{
    int replica = replica_index(transfers->env, partition, from);

    if (replica >= 0 && transfers->vnodes->handoffs[partition].keeps &&
        handoff_state_confirm(transfers->vnodes, partition, (unsigned)replica)) {
        cleanup_begin(transfers, partition);
    }
}

void handoff_next(struct transfers *transfers, uint16_t partition)
{
    struct env *env = transfers->env;

    if (!env->serving || transfers->by_partition[partition] != NULL) {
        return;
    }
    if (env->replicas[partition].self < 0) {
        bool waits = replica_sets_is_leaving(&env->replica_sets[partition], env->options.self);
        if (transfers->vnodes->handoffs[partition].keeps && (!waits || MUTANT(no_drain))) {
            cleanup_begin(transfers, partition); /* No replica will request this copy any more. */
        }
    } else if (handoff_must_join(transfers->vnodes, partition)) {
        transfer_begin(transfers, partition, TRANSFER_JOINING);
        estimate_on_join(transfers);
    } else if (handoff_must_drain(transfers->vnodes, partition)) {
        transfer_begin(transfers, partition, TRANSFER_DRAINING);
    }
}

/* Within one epoch `leaving` only shrinks, in whatever order the updates arrive. */
static void leaving_shrink(struct transfers *transfers, uint16_t partition,
                           const struct replica_sets *update)
{
    ASSERT(update->epoch == transfers->env->replica_sets[partition].epoch);
    if (!placement_shrink_leaving(transfers->env, partition, update)) {
        return;
    }
    vnode_recheck_tombstones(&transfers->vnodes->partitions[partition]);
    handoff_state_save(transfers->vnodes, partition);
    struct transfer *transfer = transfers->by_partition[partition];
    if (transfer != NULL && transfer->progress.reason == TRANSFER_DRAINING) {
        adapt_transfer(transfers, partition);
    }
    handoff_next(transfers, partition);
}

/* Return true if this node has lost the record of a join. A node becomes a replica outside a joint
 * epoch, or an old replica in one, only after it has durably joined. If it has no record of that,
 * and has lost data before, then it has lost the joined data too. A forced reconfiguration,
 * however, gives a partition without survivors to a sole old replica, which starts empty. */
static bool lost_handoff_state(const struct transfers *transfers, uint16_t partition,
                               const struct replica_list *before)
{
    const struct env *env = transfers->env;
    unsigned old_count = env->replica_sets[partition].old.count;
    bool has_joined = old_count > 0 ? old_count > 1 && placement_is_old_replica(env, partition)
                                    : placement_is_new_replica(env, partition);

    return store_epoch_of(transfers->epochs, env->options.self) > 0 && before->self < 0 &&
           has_joined && !MUTANT(restored_replica_skips_transfer);
}

static void change_replicas(struct transfers *transfers, uint16_t index,
                            const struct replica_sets *replicas)
{
    struct replica_list before = transfers->env->replicas[index];

    ASSERT(replicas->epoch >= transfers->env->replica_sets[index].epoch);
    placement_set(transfers->env, index, replicas);
    vnode_on_replicas(&transfers->vnodes->partitions[index]);
    handoff_state_reset(transfers->vnodes, index,
                        before.self >= 0 &&
                            vnode_transfer_reason(transfers->vnodes, index) != TRANSFER_DROPPING);
    adapt_transfer(transfers, index);
    quarantine_on_replicas(transfers->quarantine, index);
    if (lost_handoff_state(transfers, index, &before)) {
        transfer_reset_vnode(transfers, index);
        transfer_begin(transfers, index, TRANSFER_DATA_LOSS);
    }
    vnodes_notify_replicas(transfers->vnodes, index);
    health_on_replicas(transfers->health, index);
    orphan_set_retry(transfers->orphans);
    handoff_state_save(transfers->vnodes, index);
    handoff_next(transfers, index);
    pending_on_epoch(transfers->env, index, &before);
    fence_open(transfers->fence, index);
}

void handoff_correct_initial_replicas(struct transfers *transfers, uint16_t partition,
                                      const struct replica_sets *replicas)
{
    struct env *env = transfers->env;

    if (env->replica_sets[partition].epoch != replicas->epoch) {
        return;
    }
    if (store_epoch_of(transfers->epochs, env->options.self) > 0) {
        change_replicas(transfers, partition, replicas); /* The rebuild has begun already. */
    } else {
        placement_set_initial(env, partition, replicas);
    }
}

void handoff_set_replicas(struct transfers *transfers, uint16_t partition,
                          const struct replica_sets *replicas)
{
    struct env *env = transfers->env;
    const struct replica_sets *known = &env->replica_sets[partition];

    ASSERT(partition < env->options.partitions_count);
    ASSERT(replica_sets_are_valid(replicas, env->options.members_count));
    if (replicas->epoch > known->epoch) {
        change_replicas(transfers, partition, replicas);
    } else if (replicas->epoch == known->epoch) {
        leaving_shrink(transfers, partition, replicas);
        if (placement_update(env, partition, replicas)) {
            /* A lost replica will never finish its rebuild. */
            vnode_set_peers_rebuilding(&transfers->vnodes->partitions[partition],
                                       env->replicas[partition].lost, false);
        }
    }
}
