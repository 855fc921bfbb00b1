#include "quorum/transfer/transfers.h"

#include "base/mutant.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/throttle.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/round/round.h"
#include "quorum/transfer/catch_up.h"
#include "quorum/transfer/data_loss.h"
#include "quorum/transfer/deleter.h"
#include "quorum/transfer/estimate.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/rebuild.h"
#include "quorum/transfer/receiver.h"
#include "quorum/transfer/send.h"
#include "quorum/transfer/sources.h"
#include "quorum/transfer/store_epoch.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/vnodes.h"

/* ---- The hooks of the receiver. Their context is the transfer. ---- */

/* Return true if a record that no source can supply must block the transfer. A corrupt vnode waits
 * only if the other replicas form a quorum, because one record would otherwise cost the partition.
 * It does not wait for a record that it never had: the rebuild of the source decides about that. */
static bool waits_for_unreadable(void *context, struct bytes key)
{
    const struct transfer *transfer = context;
    const struct env *env = transfer->all->env;
    const struct replica_set *set = placement_authoritative_set(env, transfer->partition);

    if (transfer->progress.reason == TRANSFER_CORRUPT) {
        return (rebuild_may_have_lost(transfer, key) || MUTANT(rebuild_waits_for_any_record)) &&
               placement_other_copies(env, transfer->partition) >= MAX(set->r, set->w);
    }
    return transfer->progress.reason == TRANSFER_DATA_LOSS && !transfer->merges_all &&
           !transfer->is_unsynced && set->w <= 2;
}

static struct sender_role sender_role(void *context)
{
    const struct transfer *transfer = context;
    enum transfer_reason reason = transfer->progress.reason;
    bool is_last = sources_sender_is_last(transfer);

    return (struct sender_role){
        .is_last = is_last,
        .follows_all = is_last || sources_sender_repeats(transfer),
        .resolves_orphans = (reason == TRANSFER_DATA_LOSS || reason == TRANSFER_CORRUPT) &&
                            is_last && !transfer_restores_dots(transfer),
        .deletes_orphans = data_loss_is_stale(transfer->all, transfer),
        .may_have_lost_data = transfer->merges_all,
    };
}

/* Return false while the transfer is paused, writes are stopped, or the disk is too full for it. */
static bool may_request(void *context)
{
    const struct transfer *transfer = context;
    const struct transfers *transfers = transfer->all;
    enum transfer_reason reason = transfer->progress.reason;
    bool moves = reason == TRANSFER_JOINING || reason == TRANSFER_DRAINING;

    if ((moves && transfers->paused) || transfers->env->write_stall == WRITE_STALL_STOPPED) {
        return false;
    }
    /* A comparison stores no keys, and is usually all that a drain needs. Without it, full members
     * would each keep the data that they have handed off, and wait for the others to have space. */
    if (reason == TRANSFER_DRAINING && !receiver_wants_keys(transfer->receiver)) {
        return true;
    }
    /* A join may not use the disk reserve, because the old replicas still hold the data. */
    return disk_space_here(transfers->env, reason != TRANSFER_JOINING);
}

static void on_compared(void *context, uint64_t cost)
{
    struct transfer *transfer = context;

    estimate_on_comparison(transfer->all, transfer, cost);
}

static void on_merged(void *context, uint64_t cost)
{
    const struct transfer *transfer = context;

    estimate_on_progress(transfer->all, cost);
}

static void on_advanced(void *context)
{
    const struct transfer *transfer = context;

    transfer_save(transfer->all, transfer);
}

static void on_copied(void *context, uint16_t sender, bool is_corrupt)
{
    struct transfer *transfer = context;

    sources_on_copied(transfer, sender, is_corrupt);
    if (transfer->progress.reason == TRANSFER_DRAINING) {
        handoff_on_drained(transfer->all, transfer->partition, sender);
    }
    transfer_save(transfer->all, transfer);
}

static void on_gap(void *context, uint16_t sender, const struct dotset *dots, bool has_readable)
{
    struct transfer *transfer = context;

    if (sources_on_gap(transfer, sender, dots, has_readable)) {
        on_copied(transfer, sender, false /* is_corrupt */);
    } else {
        transfer_save(transfer->all, transfer);
    }
}

static void on_postponed(void *context)
{
    sources_on_postponed(context);
}

static void on_refused(void *context, enum refuse_reason reason)
{
    struct transfer *transfer = context;

    if (sources_on_refused(transfer, reason)) {
        transfer_save(transfer->all, transfer);
    }
}

static void on_unreadable(void *context)
{
    const struct transfer *transfer = context;

    rebuild_restart(transfer->all, transfer->partition);
}

static const struct receiver_hooks RECEIVER_HOOKS = {
    .sender_role = sender_role,
    .waits_for_unreadable = waits_for_unreadable,
    .may_request = may_request,
    .on_compared = on_compared,
    .on_merged = on_merged,
    .on_advanced = on_advanced,
    .on_copied = on_copied,
    .on_gap = on_gap,
    .on_postponed = on_postponed,
    .on_refused = on_refused,
    .on_unreadable = on_unreadable,
};

static void cleanup_on_done(void *context, uint16_t partition)
{
    struct transfers *transfers = context;

    catchup_end(transfers, partition);
    if (transfers->env->replicas[partition].self >= 0) {
        /* The other replicas leave this one out of their quorums until its next report. */
        vnodes_notify_rebuild(transfers->vnodes);
    }
}

/* ---- The steps of all transfers ---- */

enum {
    COPIES_MAX = 16,      /* The partitions whose keys are copied concurrently. */
    CLEANUPS_MAX = 2,     /* More scans would occupy the threads that read for clients. */
    COMPARISONS_MAX = 32, /* The requests for digests that may be in flight. */
};

/* The transfers that are waiting for a peer or the disk, or are merging. */
struct in_flight {
    unsigned copies, comparisons, cleanups;
};

static void on_timer(void *context, struct timer *timer);

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct transfers *transfers = context;
    struct transfer *transfer = transfers->by_partition[partition_of_key(transfers->env, key)];

    (void)before;
    (void)after;
    if (transfer != NULL) {
        receiver_on_change(transfer->receiver, key);
    }
}

/* A sender that has discarded its dot set may have lost its pinned dots too. */
static void on_replica_reset(void *context, uint16_t partition, unsigned replica)
{
    struct transfers *transfers = context;
    struct transfer *transfer = transfers->by_partition[partition];
    uint16_t member = transfers->env->replicas[partition].members[replica];

    if (transfer != NULL && receiver_sender(transfer->receiver) == member) {
        receiver_restart(transfer->receiver);
        transfer_save(transfers, transfer);
        transfer_schedule_by(&transfers->schedule, 0);
    }
}

void transfers_init(struct transfers *transfers, struct vnode_layer *layer,
                    struct store_epochs *epochs, struct voter_hooks votes)
{
    *transfers = (struct transfers){
        .layer = layer,
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .summary = &layer->summary,
        .quarantine = &layer->quarantine,
        .orphans = &layer->orphans,
        .health = &layer->health,
        .store = &layer->store,
        .readiness = &layer->readiness,
        .fence = epochs->rounds->fence,
        .rounds = epochs->rounds,
        .epochs = epochs,
        .votes = votes,
        .receiver_hooks = &RECEIVER_HOOKS,
        .on_cleanup_done = cleanup_on_done,
    };
    transfers->by_partition = mem_alloc_zero(transfers->env->options.partitions_count,
                                             sizeof(transfers->by_partition[0]));
    map_init(&transfers->sender.checks);
    transfers->timer =
        (struct timer){.fire = on_timer, .context = transfers, .rank = TIMER_RANK_TRANSFERS};
    transfer_schedule_init(&transfers->schedule, transfers->env, &transfers->timer);
    vnodes_observe(transfers->vnodes,
                   (struct vnode_observer){.context = transfers,
                                           .on_change = on_change,
                                           .on_replica_reset = on_replica_reset});
}

void transfers_release(struct transfers *transfers)
{
    for (uint32_t i = 0; i < transfers->env->options.partitions_count; i++) {
        if (transfers->by_partition[i] != NULL) {
            transfer_free(transfers, transfers->by_partition[i]);
        }
    }
    ASSERT(transfers->catching_up_count + transfers->moving_count == 0);
    transfer_send_release(transfers);
    mem_free(transfers->by_partition);
}

/* An old replica that joins counts as one of its own sources, so it waits like them. */
static bool awaits_own_locks(const struct transfers *transfers, struct transfer *transfer)
{
    const struct locks *locks = &transfers->layer->locks;

    if (transfer->lock_serial == 0) {
        transfer->lock_serial = locks->serial + 1;
    }
    return (transfer->progress.reason == TRANSFER_JOINING ||
            handoff_succeeds_voters(transfers, transfer)) &&
           placement_is_old_replica(transfers->env, transfer->partition) &&
           locks_have_older(locks, transfer->partition, transfer->lock_serial);
}

/* End a transfer and free it, once its keys are durable. */
static void finish(struct transfers *transfers, struct transfer *transfer)
{
    uint16_t partition = transfer->partition;

    if (awaits_own_locks(transfers, transfer)) {
        return;
    }
    if (receiver_has_unsynced_keys(transfer->receiver)) {
        transfer_schedule_after_sync(&transfers->schedule);
        return;
    }
    if (data_loss_is_stale(transfers, transfer) && !MUTANT(stale_store_one_pass)) {
        transfer_discard_vnode(transfers, partition);
        data_loss_begin_again(transfers, partition)->is_second_pass = true;
        transfers->env->stats.transfers_completed++;
        return;
    }
    if (transfer_restores_dots(transfer)) {
        /* Every surviving version of these dots is here now. Without them, all keys would be
         * orphans, and each overwritten version would leave a gap in the dot set for good. */
        vnode_claim(&transfers->vnodes->partitions[partition], &transfer->goal);
    }
    handoff_on_transfer_done(transfers, transfer);
    catchup_end(transfers, partition);
    vnode_checkpoint(transfers->vnodes, partition);
    vnode_recheck_tombstones(&transfers->vnodes->partitions[partition]);
}

static void request_keys(struct transfers *transfers, struct transfer *transfer,
                         struct in_flight *in_flight)
{
    if (transfer_schedule_permits(&transfers->schedule, &transfers->receives)) {
        receiver_request(transfer->receiver);
        in_flight->copies++;
    } else {
        in_flight->copies = COPIES_MAX; /* The throttle holds back the later partitions too. */
    }
}

/* A comparison reads no keys, but its result is written. A configuration can begin hundreds. */
static void request_digests(struct transfers *transfers, struct transfer *transfer,
                            struct in_flight *in_flight)
{
    if (in_flight->comparisons < COMPARISONS_MAX &&
        transfer_schedule_permits(&transfers->schedule, &transfers->comparisons)) {
        throttle_begin(transfers->env, &transfers->comparisons);
        receiver_request(transfer->receiver);
        in_flight->comparisons++;
    } else {
        in_flight->comparisons = COMPARISONS_MAX;
    }
}

/* End a transfer that has nothing in flight, or send its next request if the limits allow. */
static void end_or_request(struct transfers *transfers, struct transfer *transfer,
                           struct in_flight *in_flight)
{
    bool may_copy = in_flight->copies < COPIES_MAX;

    ASSERT(receiver_activity(transfer->receiver) == RECEIVER_IDLE);
    if (!may_copy && receiver_wants_keys(transfer->receiver)) {
        return; /* This is the state of most partitions, so it is checked first. */
    }
    if (sources_have_enough(transfers, transfer)) {
        finish(transfers, transfer);
        return;
    }
    if (!may_request(transfer)) {
        return;
    }
    if (!sources_choose_sender(transfers, transfer)) {
        sources_end_pass(transfers, transfer);
        return;
    }
    if (receiver_wants_keys(transfer->receiver)) {
        request_keys(transfers, transfer, in_flight);
    } else {
        request_digests(transfers, transfer, in_flight);
    }
}

/* Take the next step of a transfer. The call may free `transfer`. */
static void transfer_step(struct transfers *transfers, struct transfer *transfer,
                          struct in_flight *in_flight)
{
    ASSERT(transfers->by_partition[transfer->partition] == transfer);
    sources_expire_refusals(transfer);
    if (transfers->commit->durable < transfers->vnodes->handoffs[transfer->partition].log_floor) {
        /* A power failure could still restore the discarded dot set. */
        transfer_schedule_after_sync(&transfers->schedule);
    } else if (transfer->progress.reason == TRANSFER_DROPPING) {
        if (in_flight->cleanups < CLEANUPS_MAX && deleter_step(transfer->deleter)) {
            in_flight->cleanups++;
        }
    } else if (transfer->progress.sending_writes) {
        rebuild_push_step(transfers, transfer);
    } else if (receiver_step(transfer->receiver)) {
        end_or_request(transfers, transfer, in_flight);
    }
}

static void step_all(struct transfers *transfers)
{
    uint32_t partitions = transfers->env->options.partitions_count;
    struct in_flight in_flight = {0};

    for (uint32_t p = 0; p < partitions; p++) {
        struct transfer *transfer = transfers->by_partition[p];
        if (transfer == NULL) {
            continue;
        }
        if (transfer->progress.reason == TRANSFER_DROPPING) {
            in_flight.cleanups += deleter_is_scanning(transfer->deleter);
            continue;
        }
        enum receiver_activity activity = receiver_activity(transfer->receiver);
        in_flight.comparisons += activity == RECEIVER_COMPARING;
        in_flight.copies += activity == RECEIVER_COPYING;
    }
    for (uint32_t p = 0; p < partitions; p++) {
        if (transfers->by_partition[p] != NULL) {
            transfer_step(transfers, transfers->by_partition[p], &in_flight);
        }
    }
}

static uint64_t work_at_ns(const struct transfers *transfers)
{
    uint64_t at_ns = transfer_send_at_ns(transfers);

    if (transfers->catching_up_count + transfers->moving_count > 0 ||
        estimate_is_active(transfers)) {
        at_ns = MIN(at_ns, transfers->schedule.at_ns);
    }
    return at_ns;
}

/* Serve chunk requests, and advance a few transfers. */
static void run_due(struct transfers *transfers)
{
    transfer_send_step(transfers);
    if (!transfer_schedule_begin_step(&transfers->schedule)) {
        return;
    }
    if (transfers->catching_up_count + transfers->moving_count > 0) {
        step_all(transfers);
    }
    estimate_update(transfers);
}

static void on_timer(void *context, struct timer *timer)
{
    struct transfers *transfers = context;

    run_due(transfers);
    timer_set(transfers->env->background, timer, work_at_ns(transfers));
}

void transfer_on_member(struct transfers *transfers, uint16_t member, bool live, bool fresh)
{
    transfer_send_on_member(transfers, member, live, fresh);
    if (live) {
        transfer_schedule_by(&transfers->schedule, 0);
        return;
    }
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        struct transfer *transfer = transfers->by_partition[p];
        if (transfer != NULL) {
            receiver_on_member_lost(transfer->receiver, member);
        }
    }
}

void transfers_set_paused(struct transfers *transfers, bool paused)
{
    if (transfers->paused && !paused) {
        transfer_schedule_by(&transfers->schedule, 0); /* Resume immediately. */
    }
    transfers->paused = paused;
}

void transfers_on_durable(struct transfers *transfers)
{
    transfer_schedule_on_durable(&transfers->schedule);
}
