#include "quorum/transfer/cleanup.h"

#include "quorum/env/env.h"
#include "quorum/transfer/deleter.h"
#include "quorum/transfer/finish.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/vnodes.h"

/* The cleanups that may scan at once. More would occupy the threads that read for clients. */
enum { CLEANUPS_MAX = 2 };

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

static void on_deleted(void *context, uint16_t partition)
{
    struct transfers *transfers = context;

    transfer_end(transfers->by_partition[partition]);
    if (transfers->env->replicas[partition].self >= 0) {
        /* The node has become a replica again. The other replicas leave it out of their quorums
         * until its next report, so that report is sent early. */
        vnodes_notify_rebuild(transfers->vnodes);
    }
}

static void init(struct transfer *transfer)
{
    struct transfers *transfers = transfer->all;

    transfer->deleter = deleter_new(&(struct deleter_options){
        .layer = transfers->layer,
        .schedule = &transfers->schedule,
        .throttle = &transfers->deletes,
        .partition = transfer->partition,
        .on_done = on_deleted,
        .context = transfers,
    });
}

static void release(struct transfer *transfer)
{
    deleter_free(transfer->deleter);
}

static void step(struct transfer *transfer, struct transfers_in_flight *in_flight)
{
    if (in_flight->cleanups < CLEANUPS_MAX && deleter_step(transfer->deleter)) {
        in_flight->cleanups++;
    }
}

static void count_in_flight(const struct transfer *transfer, struct transfers_in_flight *in_flight)
{
    in_flight->cleanups += deleter_is_scanning(transfer->deleter);
}

const struct transfer_kind KIND_CLEANUP = {
    .reason = TRANSFER_DROPPING,
    .effects = {.counts_toward_quorum = false, .is_untrusted = true, .refuses_requests = true},
    .is_handoff = true,
    .size = TRANSFER_SIZE_NONE,
    .init = init,
    .release = release,
    .step = step,
    .count_in_flight = count_in_flight,
};
