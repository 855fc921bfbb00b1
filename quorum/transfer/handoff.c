/* quorum/transfer/handoff.c - moves a partition to its new replicas while it serves requests
 * (model/move_model.py).
 *
 *   joint epoch  a new replica     SYNC_JOINING: merges the copies of enough old replicas
 *   next epoch   every replica     SYNC_DRAINING: merges the copy of each leaving member
 *                a leaving member  keeps its copy until all replicas confirm, then
 *                                  SYNC_DROPPING (cleanup.c)
 *
 * Joining and draining vnodes answer reads and acknowledge writes. That is safe because the old
 * replicas still form quorums in a joint epoch, and because merging is idempotent. An epoch is
 * durable with the batch that is open when it is applied, and so before any response given under
 * it. */
#include "quorum/transfer/handoff.h"

#include "base/mutant.h"
#include "quorum/coordinator/reroute.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/transfer/catchup.h"
#include "quorum/transfer/cleanup.h"
#include "quorum/transfer/store_epoch.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/observer.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/vnodes.h"

void handoff_on_transfer_done(struct transfers *transfers, const struct transfer *transfer)
{
    ASSERT(transfer->progress.reason != SYNC_DROPPING);
    if (transfers->env->replica_sets[transfer->partition].old.count > 0 && !transfer->merges_all &&
        !sync_fetches_missed_writes(transfer->progress.reason) &&
        transfer->progress.reason != SYNC_DRAINING) {
        handoff_state_set_joined(transfers->vnodes, transfer->partition);
    }
}

static void send_drained(struct transfers *transfers, uint16_t partition, uint16_t leaving_member)
{
    struct message message = {
        .type = MESSAGE_CHUNK_REQUEST, .partition = partition, .chunk_request.drained = true};

    ASSERT(handoff_has_drained(transfers->vnodes, partition, leaving_member));
    send_when_durable(transfers->commit, leaving_member, &message,
                      commit_newest(transfers->commit));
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
        transfer_begin(transfers, partition, SYNC_JOINING);
    } else if (handoff_must_drain(transfers->vnodes, partition)) {
        transfer_begin(transfers, partition, SYNC_DRAINING);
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
    if (transfer != NULL && transfer->progress.reason == SYNC_DRAINING) {
        catchup_on_replicas(transfers, partition);
    }
    handoff_next(transfers, partition);
}

/* Return true if this node has lost the record of a join. A node becomes a replica outside a joint
 * epoch only after it has durably joined. If it has no record of that, and has lost data before,
 * then it has lost the joined data too. */
static bool lost_handoff_state(const struct transfers *transfers, uint16_t partition,
                               const struct replica_list *before)
{
    const struct env *env = transfers->env;

    return store_epoch_of(transfers->epochs, env->options.self) > 0 && before->self < 0 &&
           placement_is_new_replica(env, partition) &&
           env->replica_sets[partition].old.count == 0 && !MUTANT(restored_replica_skips_transfer);
}

static void change_replicas(struct transfers *transfers, uint16_t index,
                            const struct replica_sets *replicas)
{
    struct replica_list before = transfers->env->replicas[index];

    ASSERT(replicas->epoch > transfers->env->replica_sets[index].epoch);
    placement_set(transfers->env, index, replicas);
    vnode_on_replicas(&transfers->vnodes->partitions[index]);
    handoff_state_reset(transfers->vnodes, index,
                        before.self >= 0 &&
                            vnode_sync_reason(transfers->vnodes, index) != SYNC_DROPPING);
    catchup_on_replicas(transfers, index);
    quarantine_on_replicas(transfers->quarantine, index);
    if (lost_handoff_state(transfers, index, &before)) {
        transfer_reset_vnode(transfers, index);
        transfer_begin(transfers, index, SYNC_DATA_LOSS);
    }
    vnodes_notify_replicas(transfers->vnodes, index);
    health_on_replicas(transfers->health, index);
    orphan_set_retry(transfers->orphans);
    handoff_state_save(transfers->vnodes, index);
    handoff_next(transfers, index);
    reroute_on_replicas(transfers->coordinator, index, &before);
    pending_on_epoch(transfers->env, index, &before);
    fence_open(transfers->fence, index);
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
