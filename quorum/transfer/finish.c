#include "quorum/transfer/finish.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/receiver.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/readiness.h"
#include "quorum/vnode/vnodes.h"

static bool completes_join(const struct transfer *transfer)
{
    return transfer->kind->completes_join != NULL && transfer->kind->completes_join(transfer);
}

/* The outcome of a transaction may have to be recovered after its voters have been replaced, or
 * have lost their logs. A node that has copied the partition since then has received the commits
 * from its sources, and answers in place of those voters. That is the rule of successors (rule 13
 * of model/txn_model.py).
 *
 * Return true if the transfer makes this node a successor. In all other cases, the node has been a
 * voter itself and still has its log of votes. */
static bool makes_successor(const struct transfer *transfer)
{
    const struct transfer_kind *kind = transfer->kind;

    return (kind->has_lost_votes != NULL && kind->has_lost_votes(transfer)) ||
           (completes_join(transfer) &&
            handoff_joins_needed(transfer->all->vnodes, transfer->partition) > 0);
}

/* Before a source responds, it waits until the transactions that hold locks in the partition have
 * ended, so that its copy contains their writes. When N, R or W changes, an old replica joins too,
 * and is one of its own sources. It must therefore wait for its own locks in the same way.
 *
 * Return true while such a lock is held. Only the locks that existed at the first call count, so
 * that new transactions cannot delay the end forever. */
static bool awaits_own_locks(struct transfer *transfer)
{
    const struct transfers *transfers = transfer->all;
    const struct locks *locks = &transfers->layer->locks;

    if (transfer->lock_serial == 0) {
        transfer->lock_serial = locks->serial + 1;
    }
    return (transfer->kind->counts_own_copy || makes_successor(transfer)) &&
           placement_is_old_replica(transfers->env, transfer->partition) &&
           locks_have_older(locks, transfer->partition, transfer->lock_serial);
}

void transfer_finish(struct transfer *transfer)
{
    struct transfers *transfers = transfer->all;
    uint16_t partition = transfer->partition;

    if (awaits_own_locks(transfer)) {
        return;
    }
    if (receiver_has_unsynced_keys(transfer->receiver)) {
        transfer_schedule_after_sync(&transfers->schedule);
        return;
    }
    if (transfer->kind->prepare_end != NULL && !transfer->kind->prepare_end(transfer)) {
        return;
    }
    if (makes_successor(transfer)) {
        handoff_state_set_copied(transfers->vnodes, partition,
                                 transfers->env->replicas[partition].epoch);
    }
    if (completes_join(transfer)) {
        handoff_state_set_joined(transfers->vnodes, partition);
    }
    transfer_end(transfer);
    vnode_checkpoint(transfers->vnodes, partition);
    vnode_recheck_tombstones(&transfers->vnodes->partitions[partition]);
}

void transfer_end(struct transfer *transfer)
{
    struct transfers *transfers = transfer->all;
    const struct transfer_kind *kind = transfer->kind;
    uint16_t partition = transfer->partition;

    if (kind->on_end != NULL) {
        kind->on_end(transfer);
    }
    transfer_free(transfers, transfer);
    vnode_mark_changed(&transfers->vnodes->partitions[partition]);
    vnodes_notify_caught_up(transfers->vnodes, partition);
    if (!kind->effects.is_behind) {
        vnodes_notify_rebuilt(transfers->vnodes, partition);
    }
    if (!kind->effects.counts_toward_quorum && !kind->is_handoff) {
        /* The other replicas have yet to learn that this vnode counts toward quorums again, so the
         * node is not shown as ready at once. */
        readiness_reset(transfers->readiness, partition, true /* wait */);
    }
    transfers->env->stats.transfers_completed += kind->is_counted;
    transfer_delete_record(transfers, partition);
    orphan_set_retry(transfers->orphans);
    handoff_next(transfers, partition);
}
