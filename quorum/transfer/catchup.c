/* quorum/transfer/catchup.c - vnodes that count in no quorum until they have caught up.
 *
 *      READY --dots in no live owner's log any more--> TRUNCATED --full sync ended--> READY
 *      READY --the node cannot prove its memory--> AMNESIAC --joined enough owners--> READY
 *      READY --a record is not what it was--> DAMAGED --joined enough owners--> READY
 */
#include "quorum/transfer/catchup.h"

#include "quorum/env/env.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/observer.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/readiness.h"
#include "quorum/vnode/vnodes.h"

void catchup_begin_push(struct transfers *transfers, uint16_t partition)
{
    struct partition *p = &transfers->vnodes->partitions[partition];
    struct clock lacking;

    clock_init(&lacking);
    if (transfers->by_partition[partition] != NULL) {
        clock_copy(&lacking, &transfers->by_partition[partition]->goal); /* Of a TRUNCATED one. */
        transfer_free(transfers, transfers->by_partition[partition]);
    }
    struct transfer *transfer = transfer_new(transfers, partition, SYNC_DAMAGED);
    transfer->progress.telling = true;
    transfer->asked_ns = transfers->env->now.ns;
    clock_copy(&transfer->goal, &p->clock);
    clock_copy(&transfer->progress.clock, &lacking);
    clock_release(&lacking);
    partition_mark_changed(p);
    transfers->at_ns = 0;
}

/* It is again what it was before: READY, or TRUNCATED. */
static void stop_telling(struct transfers *transfers, uint16_t partition)
{
    struct partition *p = &transfers->vnodes->partitions[partition];
    struct clock lacking;

    clock_init(&lacking);
    clock_copy(&lacking, &transfers->by_partition[partition]->progress.clock);
    transfer_free(transfers, transfers->by_partition[partition]);
    partition_mark_changed(p);
    transfers->env->stats.scrub_rebuilds_cancelled++;
    if (lacking.count > 0) {
        transfer_begin(transfers, partition, SYNC_TRUNCATED);
        clock_join(&transfers->by_partition[partition]->goal, &lacking);
        transfer_save(transfers, transfers->by_partition[partition]);
    }
    clock_release(&lacking);
}

void catchup_cancel_push(struct transfers *transfers, uint16_t partition)
{
    ASSERT(transfers->by_partition[partition]->progress.telling);
    stop_telling(transfers, partition);
    handoff_next(transfers, partition);
}

void catchup_end(struct transfers *transfers, uint16_t partition)
{
    struct partition *p = &transfers->vnodes->partitions[partition];

    ASSERT(transfers->by_partition[partition] != NULL);
    enum sync_reason reason = transfers->by_partition[partition]->progress.reason;
    if (reason == SYNC_DAMAGED) {
        partition_claim(p, &transfers->by_partition[partition]->goal); /* What all had applied. */
        transfers->env->stats.scrub_rebuilds_completed++;
        health_recheck(transfers->health);
        vnodes_notify_rebuild(transfers->vnodes); /* Another owner's copy may be waiting. */
        vnodes_notify_suspect(transfers->vnodes,
                              partition); /* Is all readable that was written anew? */
    }
    transfer_free(transfers, transfers->by_partition[partition]);
    partition_mark_changed(p);
    vnodes_notify_caught_up(transfers->vnodes, partition);
    if (sync_is_silent(reason) && reason != SYNC_DROPPING) {
        /* The other replicas have yet to learn that this vnode counts again. */
        readiness_reset(transfers->readiness, partition, true /* wait */);
    }
    transfers->env->stats.transfers_completed += reason < SYNC_DAMAGED;
    transfer_delete_record(transfers, partition);
    orphan_set_retry(transfers->orphans);
    handoff_next(transfers, partition);
}

void catchup_on_replicas(struct transfers *transfers, uint16_t index)
{
    struct partition *partition = &transfers->vnodes->partitions[index];

    if (transfers->by_partition[index] != NULL &&
        transfers->by_partition[index]->progress.telling) {
        stop_telling(transfers, index);
    }
    struct transfer *transfer = transfers->by_partition[index];
    if (transfer == NULL || transfer->progress.reason == SYNC_DROPPING) {
        return;
    }
    if (sync_is_silent(transfer->progress.reason) && transfers->env->replicas[index].self >= 0) {
        transfer_chunk_release(transfer);
        transfer->asking = transfer->again = false;
        transfer->joined_count = 0;
        transfer->sender = QUORUM_MEMBER_NONE;
        transfer->refused = 0;
        transfer->progress.clock.count = 0;
        buf_clear(&transfer->progress.cursor);
        transfer_save(transfers, transfer);
        return;
    }
    transfer_free(transfers, transfer);
    partition_mark_changed(partition);
    transfer_delete_record(transfers, index);
}

void catchup_begin(struct transfers *transfers, uint16_t index, uint32_t replicas)
{
    const struct partition *partition = &transfers->vnodes->partitions[index];

    transfer_begin(transfers, index, SYNC_TRUNCATED);
    for (unsigned i = 0; i < transfers->env->replicas[index].count; i++) {
        if ((replicas >> i & 1) != 0 && partition->seen_valid[i]) {
            clock_join(&transfers->by_partition[index]->goal, &partition->seen[i]);
        }
    }
    transfer_save(transfers, transfers->by_partition[index]);
}
