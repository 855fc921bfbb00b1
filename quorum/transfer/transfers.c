#include "quorum/transfer/transfers.h"

#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/throttle.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/round/round.h"
#include "quorum/transfer/estimate.h"
#include "quorum/transfer/finish.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/kinds.h"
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

static bool waits_for_unreadable(void *context, struct bytes key)
{
    const struct transfer *transfer = context;

    return transfer->kind->waits_for_unreadable != NULL &&
           transfer->kind->waits_for_unreadable(transfer, key);
}

static struct sender_role sender_role(void *context)
{
    const struct transfer *transfer = context;
    bool is_last = sources_sender_is_last(transfer);
    struct sender_role role = {
        .is_last = is_last,
        .follows_all =
            is_last || sources_must_repeat(transfer, receiver_sender(transfer->receiver)),
    };

    if (transfer->kind->describe_sender != NULL) {
        transfer->kind->describe_sender(transfer, &role);
    }
    return role;
}

/* Return false while the transfer is paused, writes are stopped, or the disk is too full for it. */
static bool may_request(const struct transfer *transfer)
{
    const struct transfers *transfers = transfer->all;

    if ((transfer->kind->is_handoff && transfers->paused) ||
        transfers->env->write_stall == WRITE_STALL_STOPPED) {
        return false;
    }
    if (transfer->kind->has_disk_space != NULL) {
        return transfer->kind->has_disk_space(transfer);
    }
    return disk_space_here(transfers->env, true /* may use the reserve */);
}

/* Keys also wait for a store that is behind. The few writes that a former replica hands off do not,
 * so that a change can end, or be cancelled, although compaction cannot proceed. */
static bool may_request_keys(void *context)
{
    const struct transfer *transfer = context;

    return may_request(transfer) &&
           (!transfer->all->env->store_is_behind || transfer->kind->size == TRANSFER_SIZE_SMALL);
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
    if (transfer->kind->on_copied != NULL) {
        transfer->kind->on_copied(transfer, sender);
    }
    transfer_save(transfer->all, transfer);
}

static void on_partly_copied(void *context, uint16_t sender, const struct dotset *dots)
{
    struct transfer *transfer = context;

    if (sources_on_partly_copied(transfer, sender, dots)) {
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
    uint16_t sender = receiver_sender(transfer->receiver);

    sources_on_refused(transfer, reason);
    if (transfer->kind->on_refused != NULL) {
        transfer->kind->on_refused(transfer, sender, reason);
    }
}

static void on_unreadable(void *context)
{
    struct transfer *transfer = context;

    ASSERT(transfer->kind->on_unreadable != NULL);
    transfer->kind->on_unreadable(transfer);
}

static const struct receiver_hooks RECEIVER_HOOKS = {
    .sender_role = sender_role,
    .waits_for_unreadable = waits_for_unreadable,
    .may_request = may_request_keys,
    .on_compared = on_compared,
    .on_merged = on_merged,
    .on_advanced = on_advanced,
    .on_copied = on_copied,
    .on_partly_copied = on_partly_copied,
    .on_postponed = on_postponed,
    .on_refused = on_refused,
    .on_unreadable = on_unreadable,
};

/* ---- The steps of all transfers ---- */

enum {
    COPIES_MAX = 16,      /* The partitions whose keys are copied concurrently. */
    COMPARISONS_MAX = 32, /* The requests for digests that may be in flight. */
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

/* Another replica has discarded its dot set. If it is the sender, it may also have lost the
 * residual dots that it had pinned for this copy (receiver.h), so the copy begins again. */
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

static void on_dropped(void *context, uint64_t token, const void *result)
{
    struct transfers *transfers = context;

    (void)token, (void)result;
    transfer_schedule_by(&transfers->schedule, 0);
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
        .kinds = TRANSFER_KINDS,
    };
    transfers->by_partition = mem_alloc_zero(transfers->env->options.partitions_count,
                                             sizeof(transfers->by_partition[0]));
    map_init(&transfers->sender.checks);
    fills_init(transfers);
    fill_send_init(transfers);
    transfers->timer =
        (struct timer){.fire = on_timer, .context = transfers, .rank = TIMER_RANK_TRANSFERS};
    transfer_schedule_init(&transfers->schedule, transfers->env, &transfers->timer);
    drops_watch(&layer->drops, (struct callback){.on_result = on_dropped, .context = transfers});
    vnodes_observe(transfers->vnodes,
                   (struct vnode_observer){.context = transfers,
                                           .on_change = on_change,
                                           .on_replica_reset = on_replica_reset});
}

void transfers_release(struct transfers *transfers)
{
    fills_release(transfers);
    for (uint32_t i = 0; i < transfers->env->options.partitions_count; i++) {
        if (transfers->by_partition[i] != NULL) {
            transfer_free(transfers, transfers->by_partition[i]);
        }
    }
    ASSERT(transfers->catching_up_count + transfers->moving_count == 0);
    transfer_send_release(transfers);
    fill_send_release(transfers);
    mem_free(transfers->fills.by_partition);
    mem_free(transfers->by_partition);
}

static void request_keys(struct transfers *transfers, struct transfer *transfer,
                         struct transfers_in_flight *in_flight)
{
    if (transfer_schedule_permits(&transfers->schedule, &transfers->receives)) {
        receiver_request(transfer->receiver);
        in_flight->copies++;
    } else {
        in_flight->copies = COPIES_MAX; /* The throttle holds back the later partitions too. */
    }
}

/* A comparison reads no keys, but it is limited and throttled too: its result is written to the
 * disk, and one change of the configuration can begin hundreds of transfers. */
static void request_digests(struct transfers *transfers, struct transfer *transfer,
                            struct transfers_in_flight *in_flight)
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
                           struct transfers_in_flight *in_flight)
{
    bool may_copy = in_flight->copies < COPIES_MAX;

    ASSERT(receiver_activity(transfer->receiver) == RECEIVER_IDLE);
    if (!may_copy && receiver_wants_keys(transfer->receiver)) {
        return; /* This is the state of most partitions, so it is checked first. */
    }
    if (transfer->kind->has_enough(transfer)) {
        transfer_finish(transfer);
        return;
    }
    if (!may_request(transfer)) {
        return;
    }
    if (!sources_choose_sender(transfers, transfer)) {
        sources_end_pass(transfers, transfer);
        return;
    }
    if (!receiver_wants_keys(transfer->receiver)) {
        request_digests(transfers, transfer, in_flight);
    } else if (may_request_keys(transfer)) {
        request_keys(transfers, transfer, in_flight);
    }
}

/* Take the next step of a transfer. The call may free `transfer`. */
static void transfer_step(struct transfers *transfers, struct transfer *transfer,
                          struct transfers_in_flight *in_flight)
{
    ASSERT(transfers->by_partition[transfer->partition] == transfer);
    sources_expire_refusals(transfer);
    if (transfers->commit->durable < transfers->vnodes->handoffs[transfer->partition].log_floor) {
        /* The vnode has discarded its dot set, but that is not durable yet. If the transfer went
         * on, a power failure could bring the old dot set back. */
        transfer_schedule_after_sync(&transfers->schedule);
    } else if (transfer->kind->step != NULL) {
        transfer->kind->step(transfer, in_flight);
    } else if (!fill_has_left_locks(transfer) && receiver_step(transfer->receiver)) {
        end_or_request(transfers, transfer, in_flight);
    }
}

/* Count the work that is in flight, and then give every transfer a step. */
static void step_all(struct transfers *transfers)
{
    uint32_t partitions = transfers->env->options.partitions_count;
    struct transfers_in_flight in_flight = {0};

    for (uint32_t p = 0; p < partitions; p++) {
        struct transfer *transfer = transfers->by_partition[p];
        if (transfer == NULL) {
            continue;
        }
        if (transfer->kind->count_in_flight != NULL) {
            transfer->kind->count_in_flight(transfer, &in_flight);
        }
        enum receiver_activity activity = receiver_activity(transfer->receiver);
        in_flight.comparisons +=
            activity == RECEIVER_COMPARING || fill_is_comparing(transfers, (uint16_t)p);
        in_flight.copies += activity == RECEIVER_COPYING;
    }
    for (uint32_t p = 0; p < partitions; p++) {
        struct transfer *transfer = transfers->by_partition[p];
        if (vnode_is_filling(transfers->vnodes, (uint16_t)p)) {
            fill_step(transfers, (uint16_t)p, transfer != NULL && may_request(transfer),
                      &in_flight.comparisons, COMPARISONS_MAX);
        } else if (transfer != NULL) {
            transfer_step(transfers, transfer, &in_flight);
        }
    }
}

static void step_copying_fills(struct transfers *transfers)
{
    unsigned comparisons = 0;
    uint16_t partition;

    for (uint32_t number = 0; number < FILLS_MAX; number++) {
        if (fill_is_copying(transfers, number, &partition)) {
            fill_step(transfers, partition, may_request(transfers->by_partition[partition]),
                      &comparisons, 0);
        }
    }
}

static bool is_receiving(const struct transfers *transfers)
{
    return transfers->catching_up_count + transfers->moving_count + transfers->fills.count > 0;
}

static uint64_t work_at_ns(const struct transfers *transfers)
{
    uint64_t at_ns = transfer_send_at_ns(transfers);

    if (is_receiving(transfers) || estimate_is_active(transfers)) {
        at_ns = MIN(at_ns, transfers->schedule.at_ns);
    }
    return at_ns;
}

/* Serve chunk requests, and advance a few transfers. */
static void run_due(struct transfers *transfers)
{
    transfer_send_step(transfers);
    if (!transfer_schedule_begin_step(&transfers->schedule)) {
        step_copying_fills(transfers);
        return;
    }
    if (is_receiving(transfers)) {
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

void transfers_on_chunk_request(struct transfers *transfers, uint16_t from,
                                const struct message *request)
{
    if (request->chunk_request.drained) {
        handoff_on_confirmation(transfers, from, request->partition);
    } else if (request->chunk_request.fill != 0) {
        fill_send_on_request(transfers, from, request);
    } else {
        transfer_send_on_request(transfers, from, request);
    }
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
