/* quorum/transfer/catchup.c - begins and ends the catch-up of a vnode. In SYNC_TRUNCATED the
 * vnode has lost nothing that it acknowledged, and keeps counting toward quorums
 * (model/catch_up_model.py). In the other states it counts toward none.
 *
 *   state           entered when                              ends when
 *   SYNC_TRUNCATED  no live replica's log has a missed write  the missing dots have arrived
 *   SYNC_SUSPECT    a replica shows no trace of such a write  the missing dots have arrived
 *   SYNC_DATA_LOSS  the node may have lost data               enough replicas are merged
 *   SYNC_CORRUPT    a record is corrupt or missing            enough replicas are merged */
#include "quorum/transfer/catchup.h"

#include "quorum/env/env.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/observer.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/readiness.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/vnodes.h"

void catchup_begin_push(struct transfers *transfers, uint16_t partition)
{
    struct vnode *p = &transfers->vnodes->partitions[partition];
    enum sync_reason interrupted = vnode_sync_reason(transfers->vnodes, partition);
    struct dotset missing;

    dotset_init(&missing);
    if (transfers->by_partition[partition] != NULL) {
        /* Remember the goal, in case the push is cancelled. */
        dotset_copy(&missing, &transfers->by_partition[partition]->goal);
        transfer_free(transfers, transfers->by_partition[partition]);
    }
    struct transfer *transfer = transfer_new(transfers, partition, SYNC_CORRUPT);
    transfer->progress.sending_writes = true;
    transfer->was_suspect = interrupted == SYNC_SUSPECT;
    transfer->requested_ns = transfers->env->now.ns;
    dotset_copy(&transfer->goal, &p->clock);
    dotset_copy(&transfer->progress.clock, &missing);
    dotset_release(&missing);
    vnode_mark_changed(p);
    transfers->at_ns = 0;
}

/* Return a vnode to its state before the push phase: ready, or fetching missed writes. */
static void stop_push(struct transfers *transfers, uint16_t partition)
{
    struct vnode *p = &transfers->vnodes->partitions[partition];
    bool was_suspect = transfers->by_partition[partition]->was_suspect;
    struct dotset missing;

    ASSERT(transfers->by_partition[partition]->progress.reason == SYNC_CORRUPT);
    dotset_init(&missing);
    dotset_copy(&missing, &transfers->by_partition[partition]->progress.clock);
    transfer_free(transfers, transfers->by_partition[partition]);
    vnode_mark_changed(p);
    transfers->env->stats.scrub_rebuilds_cancelled++;
    if (missing.count > 0) {
        transfer_begin(transfers, partition, was_suspect ? SYNC_SUSPECT : SYNC_TRUNCATED);
        dotset_join(&transfers->by_partition[partition]->goal, &missing);
        transfer_save(transfers, transfers->by_partition[partition]);
    }
    dotset_release(&missing);
}

void catchup_cancel_push(struct transfers *transfers, uint16_t partition)
{
    ASSERT(transfers->by_partition[partition]->progress.sending_writes);
    stop_push(transfers, partition);
    handoff_next(transfers, partition);
}

void catchup_end(struct transfers *transfers, uint16_t partition)
{
    struct vnode *p = &transfers->vnodes->partitions[partition];

    ASSERT(transfers->by_partition[partition] != NULL);
    enum sync_reason reason = transfers->by_partition[partition]->progress.reason;
    ASSERT(!transfers->by_partition[partition]->progress.sending_writes);
    if (reason == SYNC_CORRUPT) {
        /* Restore the dots that all replicas had. */
        vnode_claim(p, &transfers->by_partition[partition]->goal);
        transfers->env->stats.scrub_rebuilds_completed++;
        health_recheck(transfers->health);
        vnodes_notify_rebuild(transfers->vnodes); /* Another replica may be waiting to rebuild. */
        vnodes_notify_suspect(transfers->vnodes, partition); /* Scrub the rewritten records. */
    }
    transfer_free(transfers, transfers->by_partition[partition]);
    vnode_mark_changed(p);
    vnodes_notify_caught_up(transfers->vnodes, partition);
    if (reason != SYNC_TRUNCATED) {
        vnodes_notify_rebuilt(transfers->vnodes, partition);
    }
    if (sync_excludes_from_quorum(reason) && reason != SYNC_DROPPING) {
        /* The other replicas have yet to learn that this vnode counts again. */
        readiness_reset(transfers->readiness, partition, true /* wait */);
    }
    transfers->env->stats.transfers_completed +=
        sync_fetches_missed_writes(reason) || reason == SYNC_DATA_LOSS;
    transfer_delete_record(transfers, partition);
    orphan_set_retry(transfers->orphans);
    handoff_next(transfers, partition);
}

void catchup_on_replicas(struct transfers *transfers, uint16_t index)
{
    struct vnode *partition = &transfers->vnodes->partitions[index];

    if (transfers->by_partition[index] != NULL &&
        transfers->by_partition[index]->progress.sending_writes) {
        stop_push(transfers, index);
    }
    struct transfer *transfer = transfers->by_partition[index];
    if (transfer == NULL || transfer->progress.reason == SYNC_DROPPING) {
        return;
    }
    if (vnode_is_catching_up(transfers->vnodes, index) &&
        transfers->env->replicas[index].self >= 0) {
        transfer_chunk_release(transfer);
        transfer_request_release(transfer);
        transfer->retry = false;
        transfer->slot_end = 0;
        transfer->merged_count = 0;
        transfer->sender = QUORUM_MEMBER_NONE;
        transfer->refused = 0;
        transfer->progress.clock.count = 0;
        buf_clear(&transfer->progress.cursor);
        transfer_save(transfers, transfer);
        return;
    }
    transfer_free(transfers, transfer);
    vnode_mark_changed(partition);
    transfer_delete_record(transfers, index);
}

void catchup_begin(struct transfers *transfers, uint16_t index, enum sync_reason reason,
                   uint32_t replicas)
{
    const struct vnode *partition = &transfers->vnodes->partitions[index];

    ASSERT(transfers->env->replicas[index].self >= 0);
    ASSERT(sync_fetches_missed_writes(reason));
    transfer_begin(transfers, index, reason);
    for (unsigned i = 0; i < transfers->env->replicas[index].count; i++) {
        if ((replicas >> i & 1) != 0 && partition->report_valid[i]) {
            dotset_join(&transfers->by_partition[index]->goal, &partition->reports[i]);
        }
    }
    transfer_save(transfers, transfers->by_partition[index]);
}
