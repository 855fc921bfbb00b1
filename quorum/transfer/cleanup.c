#include "quorum/transfer/cleanup.h"

#include "quorum/env/env.h"
#include "quorum/transfer/finish.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/vnodes.h"

void cleanup_begin(struct transfers *transfers, uint16_t partition)
{
    vnode_clear_tombstones(&transfers->vnodes->partitions[partition], SIZE_MAX);
    vnode_unpin_all(&transfers->vnodes->partitions[partition]);
    vnode_save_pins(transfers->vnodes, partition);
    handoff_state_set_dropped(transfers->vnodes, partition);
    handoff_state_set_copied(transfers->vnodes, partition, 0);
    transfer_discard_vnode(transfers, partition);
    transfer_begin(transfers, partition, &KIND_CLEANUP);
}

static void step(struct transfer *transfer, struct transfers_in_flight *in_flight)
{
    struct transfers *transfers = transfer->all;
    uint16_t partition = transfer->partition;

    (void)in_flight;
    if (!transfer_drop_records(transfer) || handoff_rebuild_lost_join(transfers, partition)) {
        return;
    }
    transfer_end(transfer);
    if (transfers->env->replicas[partition].self >= 0) {
        /* The node has become a replica again. The other replicas leave it out of their quorums
         * until its next report, so that report is sent early. */
        vnodes_notify_rebuild(transfers->vnodes);
    }
}

const struct transfer_kind KIND_CLEANUP = {
    .reason = TRANSFER_DROPPING,
    .effects = {.counts_toward_quorum = false, .is_untrusted = true, .refuses_requests = true},
    .is_handoff = true,
    .size = TRANSFER_SIZE_NONE,
    .step = step,
};
