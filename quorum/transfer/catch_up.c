#include "quorum/transfer/catch_up.h"

#include "quorum/env/env.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/readiness.h"
#include "quorum/vnode/vnodes.h"

void catchup_begin(struct transfers *transfers, uint16_t index, enum transfer_reason reason,
                   uint32_t replicas)
{
    const struct vnode *partition = &transfers->vnodes->partitions[index];

    ASSERT(transfers->env->replicas[index].self >= 0);
    ASSERT(transfer_fetches_missed_writes(reason));
    transfer_begin(transfers, index, reason);
    for (unsigned i = 0; i < transfers->env->replicas[index].count; i++) {
        if ((replicas >> i & 1) != 0 && partition->report_valid[i]) {
            dotset_join(&transfers->by_partition[index]->goal, &partition->reports[i]);
        }
    }
    transfer_save(transfers, transfers->by_partition[index]);
}

void catchup_end(struct transfers *transfers, uint16_t partition)
{
    struct vnode *p = &transfers->vnodes->partitions[partition];

    ASSERT(transfers->by_partition[partition] != NULL);
    enum transfer_reason reason = transfers->by_partition[partition]->progress.reason;
    ASSERT(!transfers->by_partition[partition]->progress.sending_writes);
    if (reason == TRANSFER_CORRUPT) {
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
    if (reason != TRANSFER_TRUNCATED) {
        vnodes_notify_rebuilt(transfers->vnodes, partition);
    }
    if (transfer_excludes_from_quorum(reason) && reason != TRANSFER_DROPPING) {
        /* The other replicas have yet to learn that this vnode counts again. */
        readiness_reset(transfers->readiness, partition, true /* wait */);
    }
    transfers->env->stats.transfers_completed +=
        transfer_fetches_missed_writes(reason) || reason == TRANSFER_DATA_LOSS;
    transfer_delete_record(transfers, partition);
    orphan_set_retry(transfers->orphans);
    handoff_next(transfers, partition);
}
