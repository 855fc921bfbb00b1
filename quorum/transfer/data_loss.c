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

void data_loss_begin(struct transfers *transfers, uint32_t epoch)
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
            transfer_begin(transfers, partition, SYNC_DATA_LOSS);
            transfers->by_partition[p]->is_accepted = true;
            transfer_save(transfers, transfers->by_partition[p]);
        } else if (reason == SYNC_DATA_LOSS) {
            catchup_end(transfers, partition);
        }
    }
}
