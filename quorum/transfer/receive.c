/* quorum/transfer/receive.c - the receiving side of partition transfers.
 *
 *   compare digests -> advance the cursor past the equal slots -> copy the differing ones -> repeat
 *
 *   copy: request the keys after the cursor -> receive a chunk, and request the next one
 *         -> scan the local keys of its range -> merge the keys of both -> advance the cursor
 *
 * Each chunk is merged under its own dot set (model/partition_model.py). Every key of the range is
 * merged, including local keys that the sender does not list. At the end the vnode gains the
 * intersection of all chunks' dot sets. Until then those dots count as known only for keys up to
 * the cursor (vnode_transfer_covers). The cursor is written with the last batch of a chunk, once
 * the earlier batches are durable. A crash of either side therefore repeats only the chunks that
 * were in flight. */
#include "quorum/transfer/receive.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/send.h"
#include "quorum/env/throttle.h"
#include "quorum/transfer/apply.h"
#include "quorum/transfer/catchup.h"
#include "quorum/transfer/cleanup.h"
#include "quorum/transfer/estimate.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/rebuild.h"
#include "quorum/transfer/send.h"
#include "quorum/transfer/source.h"
#include "quorum/transfer/store_epoch.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/observer.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/sweep_schedule.h"
#include "quorum/vnode/vnodes.h"

enum {
    COPIES_MAX = 16,            /* The partitions whose keys are copied or deleted concurrently. */
    COMPARISONS_MAX = 32,       /* The requests for digests that may be in flight. */
    STEP_MS = 50,               /* The polling interval while any transfer exists. */
    REQUEST_TIMEOUT_MS = 10000, /* Long, because a throttled sender responds late. */
    UNREADABLE_MS = 1000,       /* The delay of a retry after a local read error. */
    REFUSED_MS = 2000,          /* How long a source that has refused is skipped. */
    NO_CLIENTS_MS = 1000,       /* After this long without a request, the node counts as idle. */
    OWN_KEYS_FACTOR = 4, /* The local scan reads up to this many times the keys of a chunk. */
    OWN_BYTES_MAX = 4 * 1024 * 1024,
};

/* The transfers that are waiting for a peer or the disk, or are merging. */
struct in_flight {
    unsigned copies, comparisons;
};

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct transfers *transfers = context;

    (void)before;
    (void)after;
    transfer_on_change(transfers, key);
}

void transfers_init(struct transfers *transfers, struct vnode_layer *layer,
                    struct store_epochs *epochs)
{
    *transfers = (struct transfers){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .schedule = &layer->schedule,
        .summary = &layer->summary,
        .quarantine = &layer->quarantine,
        .orphans = &layer->orphans,
        .health = &layer->health,
        .store = &layer->store,
        .readiness = &layer->readiness,
        .blobs = epochs->coordinator->blobs,
        .fence = epochs->coordinator->fence,
        .coordinator = epochs->coordinator,
        .epochs = epochs,
    };
    transfers->by_partition = mem_alloc_zero(transfers->env->options.partitions_count,
                                             sizeof(transfers->by_partition[0]));
    map_init(&transfers->by_id);
    transfers->id_last = transfers->env->id_last;
    vnodes_observe(transfers->vnodes,
                   (struct vnode_observer){.context = transfers, .on_change = on_change});
}

void transfers_release(struct transfers *transfers)
{
    for (uint32_t i = 0; i < transfers->env->options.partitions_count; i++) {
        if (transfers->by_partition[i] != NULL) {
            transfer_free(transfers, transfers->by_partition[i]);
        }
    }
    ASSERT(transfers->syncing_count + transfers->moving_count == 0);
    transfer_send_release(transfers);
    map_release(&transfers->by_id);
    mem_free(transfers->by_partition);
}

/* -- Requests. */

/* Return true if the last comparison has found differing keys after `cursor`. */
static bool wants_keys(const struct transfers *transfers, const struct transfer *transfer,
                       struct bytes cursor)
{
    return transfer_next_slot(transfers, transfer->partition, cursor) < transfer->slot_end;
}

/* Ask the sender for the keys after `after`, or for digests if none are known to differ. */
static void send_request(struct transfers *transfers, struct transfer *transfer, struct bytes after)
{
    struct env *env = transfers->env;
    uint16_t partition = transfer->partition;
    struct chunk_request *request = &transfer->request;
    const struct message_clock clock = {partition, transfers->vnodes->partitions[partition].clock};

    ASSERT(transfer->sender != QUORUM_MEMBER_NONE);
    ASSERT(!request->awaited);
    ASSERT(request->response == NULL);
    transfer_renew_id(transfers, transfer, &request->id);
    buf_clear(&request->after);
    buf_put_bytes(&request->after, after);
    request->awaited = true;
    request->for_digests = !wants_keys(transfers, transfer, after);
    transfer->requested_ns = env->now.ns;
    struct message message = {
        .type = MESSAGE_CHUNK_REQUEST,
        .partition = partition,
        .request = request->id,
        .chunk_request.after = after,
        .chunk_request.recovering = transfer->merges_all,
        .chunk_request.store_epoch = transfers->epochs->noted[env->options.self],
        .chunk_request.rebuilding = vnode_is_untrusted(transfers->vnodes, partition),
    };
    if (!request->for_digests) {
        throttle_begin(&transfers->throttle, &transfers->receives, env->now.ns);
        env->stats.transfer_batches_retried += transfer->retry;
        transfer->retry = true;
        message.chunk_request.slot_end = transfer->slot_end;
        /* The only replica wants all values, in case it cannot read its own. */
        message.chunk_request.clock = placement_has_other_copy(env, partition) ? &clock : NULL;
    }
    send_message(env, transfer->sender, &message);
}

/* Return true if the throttle permits more work now. Otherwise set the timer. */
static bool throttle_permits(struct transfers *transfers)
{
    if (transfers->env->now.ns >= transfers->receives.until_ns) {
        return true;
    }
    transfers->at_ns = MIN(transfers->at_ns, transfers->receives.until_ns);
    return false;
}

/* Return false while the transfer is paused or the disk is too full for it. */
static bool may_request(const struct transfers *transfers, const struct transfer *transfer)
{
    enum sync_reason reason = transfer->progress.reason;
    bool moves = reason == SYNC_JOINING || reason == SYNC_DRAINING;

    /* A join may not use the disk reserve, because the old replicas still hold the data. */
    return !(moves && transfers->paused) && disk_space_here(transfers->env, reason != SYNC_JOINING);
}

/* Request the following chunk, so that the sender reads it while this one is merged. */
static void prefetch(struct transfers *transfers, struct transfer *transfer)
{
    struct chunk_merge *merge = &transfer->merge;

    ASSERT(merge->chunk != NULL);
    if (!merge->prefetched && !merge->chunk->complete &&
        wants_keys(transfers, transfer, merge->chunk->last) &&
        bytes_equal(merge->until, merge->chunk->last) && may_request(transfers, transfer) &&
        member_is_live(transfers->env, transfer->sender) && throttle_permits(transfers)) {
        merge->prefetched = true;
        send_request(transfers, transfer, merge->chunk->last);
    }
}

/* -- Local scans. */

static void transfer_on_scan(void *context, uint64_t id, enum err err,
                             const struct quorum_scanned *entries, size_t count, bool more)
{
    struct transfers *transfers = context;
    struct transfer *transfer = transfer_find(transfers, id);

    if (transfer == NULL || transfer->merge.chunk == NULL || !transfer->scanning) {
        return;
    }
    if (err != OK) {
        env_log(transfers->env, 3,
                "transfer of partition %u cannot read the local records, and will retry: %s",
                transfer->partition, err_text(err));
        transfer_retry_later(transfers, transfer);
        return;
    }
    transfer->scanning = false;
    if (more && count > 0) {
        transfer->merge.until = arena_copy_bytes(&transfer->merge.arena, entries[count - 1].key);
    }
    transfer_apply(transfers, transfer, entries, count);
}

/* Scan the local keys of the chunk's range. transfer_on_change notes the keys that change. */
static void scan_own(struct transfers *transfers, struct transfer *transfer)
{
    struct env *env = transfers->env;
    const struct message_chunk *chunk = transfer->merge.chunk;
    uint32_t first, end;

    ASSERT(chunk != NULL);
    ASSERT(!transfers->commit->batch_open);
    partition_slots(env, transfer->partition, &first, &end);
    struct scan_range range =
        transfer_range(transfers, transfer->partition, buf_bytes(&transfer->progress.cursor), end);
    if (!chunk->complete) {
        range.to = transfer_range(transfers, transfer->partition, chunk->last, end).from;
    }
    range.entries_max = OWN_KEYS_FACTOR * env->options.transfer_chunk_keys;
    range.bytes_max = OWN_BYTES_MAX;
    range_scan(env, (struct scan_waiter){transfer_on_scan, transfers, transfer->scan_id}, range);
}

/* Start a deferred scan, unless a batch is open: the scan must see all writes so far. */
static void start_scan(struct transfers *transfers, struct transfer *transfer)
{
    ASSERT(transfer->scan_deferred);
    if (transfers->commit->batch_open) {
        return;
    }
    transfer->scan_deferred = false;
    if (transfer->progress.reason == SYNC_DROPPING) {
        cleanup_scan(transfers, transfer);
    } else {
        scan_own(transfers, transfer);
    }
}

static void schedule_scan(struct transfers *transfers, struct transfer *transfer)
{
    ASSERT(!transfer->scanning);
    transfer_renew_id(transfers, transfer, &transfer->scan_id);
    transfer->scanning = transfer->scan_deferred = true;
    start_scan(transfers, transfer);
}

/* -- Steps. */

/* Return true if the vnode has applied every dot whose value the chunk omits. */
static bool holds_omitted_values(const struct vnode *vnode, const struct message_chunk *chunk)
{
    for (uint32_t i = 0; i < chunk->keys_count; i++) {
        for (uint32_t j = 0; j < chunk->keys[i].versions_count; j++) {
            const struct version *version = &chunk->keys[i].versions[j];
            if (version->payload_absent && !dotset_has(&vnode->clock, version->dot)) {
                return false;
            }
        }
    }
    return true;
}

/* Begin to merge the chunk that has arrived. */
static void begin_merge(struct transfers *transfers, struct transfer *transfer)
{
    const struct message_chunk *chunk = transfer->request.response;

    ASSERT(transfer->merge.chunk == NULL);
    transfer->merge = (struct chunk_merge){
        .chunk = chunk,
        .arena = transfer->request.arena,
        .until = chunk->complete ? (struct bytes){NULL, 0} : chunk->last,
    };
    transfer->request.response = NULL;
    transfer->retry = false;
    /* The dot set only grows during a transfer, so the result holds for the whole merge. */
    if (!holds_omitted_values(&transfers->vnodes->partitions[transfer->partition], chunk)) {
        transfer_retry_later(transfers, transfer);
        return;
    }
    if (MUTANT(transfer_cursor_early)) {
        struct buf real = transfer->progress.cursor;
        buf_init(&transfer->progress.cursor, SIZE_MAX);
        buf_put_bytes(&transfer->progress.cursor, transfer->merge.until);
        transfer_save(transfers, transfer);
        buf_release(&transfer->progress.cursor);
        transfer->progress.cursor = real;
    }
    prefetch(transfers, transfer);
    schedule_scan(transfers, transfer);
}

/* Act on the response that has arrived, now that no chunk is being merged. */
static void take_response(struct transfers *transfers, struct transfer *transfer)
{
    struct chunk_request *request = &transfer->request;

    ASSERT(request->response != NULL);
    if (!bytes_equal(buf_bytes(&request->after), buf_bytes(&transfer->progress.cursor))) {
        transfer_request_release(transfer); /* Only a part of the previous chunk was merged. */
        transfer->retry = false;
        transfers->at_ns = 0;
    } else if (!transfer_store_range_tombstones(transfers, transfer, request->response)) {
        transfers->waits_for_sync = true;
    } else if (!request->for_digests) {
        begin_merge(transfers, transfer);
    } else if (transfer_has_unsynced_keys(transfers, transfer)) {
        transfers->waits_for_sync = true;
    } else {
        transfer_skip_equal(transfers, transfer, request->response);
        transfer_request_release(transfer);
    }
}

/* Return true if the transfer has obtained all that it needs. */
static bool has_enough(const struct transfers *transfers, struct transfer *transfer)
{
    const struct vnode *vnode = &transfers->vnodes->partitions[transfer->partition];

    if (sync_fetches_missed_writes(transfer->progress.reason)) {
        return dotset_covers(&vnode->clock, &transfer->goal) ||
               (transfer_is_caught_up(transfers, transfer->partition) &&
                !MUTANT(transfer_waits_for_lost));
    }
    if (transfer->merges_all) {
        return transfer_has_merged_survivors(transfers, transfer);
    }
    /* Without any source, only an operator can end the transfer. */
    unsigned needed = transfer_sources_needed(transfers, transfer);
    return needed > 0 && transfer->merged_count >= needed;
}

/* End a transfer and free it, once its keys are durable. */
static void finish(struct transfers *transfers, struct transfer *transfer)
{
    uint16_t partition = transfer->partition;

    ASSERT(transfer->merge.chunk == NULL);
    if (transfer_has_unsynced_keys(transfers, transfer)) {
        transfers->waits_for_sync = true;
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
    /* Prune the residual dots that the dot set now covers. */
    sweep_schedule_partition(transfers->schedule, partition);
}

/* End a transfer that has nothing in flight, or send its next request if the limits allow. */
static void end_or_request(struct transfers *transfers, struct transfer *transfer,
                           struct in_flight *in_flight)
{
    bool may_copy = in_flight->copies < COPIES_MAX;

    ASSERT(!transfer->request.awaited);
    if (!may_copy && wants_keys(transfers, transfer, buf_bytes(&transfer->progress.cursor))) {
        return; /* This is the state of most partitions, so it is checked first. */
    }
    if (has_enough(transfers, transfer)) {
        finish(transfers, transfer);
        return;
    }
    if (!may_request(transfers, transfer) || !transfer_choose_sender(transfers, transfer)) {
        return;
    }
    struct bytes cursor = buf_bytes(&transfer->progress.cursor);
    bool copies = wants_keys(transfers, transfer, cursor);
    if (copies ? throttle_permits(transfers) : in_flight->comparisons < COMPARISONS_MAX) {
        send_request(transfers, transfer, cursor);
        in_flight->copies += copies;
        in_flight->comparisons += !copies;
    } else if (copies) {
        in_flight->copies = COPIES_MAX; /* The throttle holds back the later partitions too. */
    }
}

/* Take the next step of a transfer. The call may free `transfer`. */
static void transfer_step(struct transfers *transfers, struct transfer *transfer,
                          struct in_flight *in_flight)
{
    uint64_t waited_ns = transfers->env->now.ns - transfer->requested_ns;

    ASSERT(transfers->by_partition[transfer->partition] == transfer);
    if (waited_ns > (uint64_t)REFUSED_MS * 1000000) {
        transfer->refused = 0;
    }
    if (transfers->commit->durable < transfers->vnodes->handoffs[transfer->partition].log_floor &&
        !MUTANT(checkpoint_unsynced)) {
        /* A power failure could still restore the discarded dot set. */
        transfers->waits_for_sync = true;
    } else if (transfer->progress.reason == SYNC_DROPPING) {
        if (in_flight->copies < COPIES_MAX && cleanup_is_due(transfers, transfer) &&
            throttle_permits(transfers)) {
            throttle_begin(&transfers->throttle, &transfers->receives, transfers->env->now.ns);
            schedule_scan(transfers, transfer);
            in_flight->copies++;
        }
    } else if (transfer->progress.sending_writes) {
        rebuild_push_step(transfers, transfer);
    } else if (transfer->merge.chunk != NULL) {
        prefetch(transfers, transfer);
        if (transfer->merge.yielded) {
            transfer_apply_continue(transfers, transfer);
        }
    } else if (transfer->request.response != NULL) {
        take_response(transfers, transfer);
    } else if (!transfer->request.awaited || waited_ns >= (uint64_t)REQUEST_TIMEOUT_MS * 1000000) {
        transfer->request.awaited = false;
        end_or_request(transfers, transfer, in_flight);
    }
}

static void step_all(struct transfers *transfers)
{
    uint32_t partitions = transfers->env->options.partitions_count;
    struct in_flight in_flight = {0};

    /* Deferred scans go first, before a merge opens another batch. */
    for (uint32_t p = 0; p < partitions; p++) {
        struct transfer *transfer = transfers->by_partition[p];
        if (transfer == NULL) {
            continue;
        }
        if (transfer->scan_deferred) {
            start_scan(transfers, transfer);
        }
        bool requested = transfer->request.awaited || transfer->request.response != NULL;
        bool compares = requested && transfer->request.for_digests;
        in_flight.comparisons += compares;
        in_flight.copies +=
            !compares && (requested || transfer->scanning || transfer->merge.chunk != NULL);
    }
    for (uint32_t p = 0; p < partitions; p++) {
        if (transfers->by_partition[p] != NULL) {
            transfer_step(transfers, transfers->by_partition[p], &in_flight);
        }
    }
}

/* Return true if this node is sending or receiving any partition. */
static bool transfers_are_active(const struct transfers *transfers)
{
    return transfers->sender.jobs_count + transfers->syncing_count + transfers->moving_count > 0;
}

static uint64_t work_at_ns(const struct transfers *transfers)
{
    uint64_t at_ns = transfer_send_at_ns(transfers);

    if (transfers->syncing_count + transfers->moving_count > 0 || transfers->report.began_ns != 0) {
        at_ns = MIN(at_ns, transfers->at_ns);
    }
    return at_ns;
}

uint64_t transfer_deadline_ns(const void *context)
{
    const struct transfers *transfers = context;
    uint64_t at_ns = work_at_ns(transfers);

    /* One last tick ends the throttle. */
    bool ticks = transfers_are_active(transfers) || transfers->throttle.at_ns != 0;
    return ticks ? MIN(at_ns, transfers->throttle.at_ns) : at_ns;
}

static void tick_throttle(struct transfers *transfers)
{
    const struct env *env = transfers->env;
    /* A replica's requests are never in flight for long, so they are counted instead. */
    uint64_t served = env->stats.replica_reads + env->stats.replica_writes_applied;
    uint64_t recent = transfers->throttle.at_ns != 0 ? served - transfers->served : 0;

    transfers->served = served;
    throttle_tick(&transfers->throttle, env->now.ns, env->requests_in_flight + recent,
                  env->now.ns - env->last_request_ns >= (uint64_t)NO_CLIENTS_MS * 1000000);
}

void transfer_on_timer(void *context)
{
    struct transfers *transfers = context;
    struct env *env = transfers->env;

    if (!transfers_are_active(transfers)) {
        throttle_end(&transfers->throttle, env->now.ns);
    } else if (transfers->throttle.at_ns <= env->now.ns) {
        tick_throttle(transfers);
    }
    if (work_at_ns(transfers) > env->now.ns) {
        return; /* Only the throttle's tick was due. */
    }
    transfer_send_step(transfers);
    if (transfers->at_ns > env->now.ns) {
        return;
    }
    transfers->at_ns = env->now.ns + (uint64_t)STEP_MS * 1000000;
    if (transfers->syncing_count + transfers->moving_count > 0) {
        step_all(transfers);
    }
    estimate_update(transfers);
}

void transfer_on_member(struct transfers *transfers, uint16_t member, bool live, bool fresh)
{
    transfer_send_on_member(transfers, member, live, fresh);
    if (live) {
        transfers->at_ns = 0;
        return;
    }
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        struct transfer *transfer = transfers->by_partition[p];
        if (transfer != NULL && transfer->sender == member) {
            transfer->request.awaited = false;
        }
    }
}

/* Return true if `response` from member `from` answers the transfer's open request. */
static bool answers_request(const struct transfer *transfer, uint16_t from,
                            const struct message *response)
{
    return transfer != NULL && transfer->request.awaited &&
           transfer->request.id == response->request && transfer->sender == from;
}

void transfer_on_refuse(struct transfers *transfers, uint16_t from, const struct message *refuse)
{
    struct transfer *transfer = transfer_find(transfers, refuse->request);
    unsigned count;

    if (!answers_request(transfer, from, refuse)) {
        return;
    }
    transfer->request.awaited = false;
    if (transfer->merge.chunk != NULL) {
        return; /* The request is repeated when the previous chunk has been merged. */
    }
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);
    for (unsigned i = 0; i < count; i++) {
        transfer->refused |= (uint32_t)(sources[i] == from) << i;
    }
    if (refuse->refusal.reason != REFUSE_BUSY) {
        /* Otherwise two rebuilding nodes could wait for each other forever. */
        transfer_drop_sender(transfer);
        if (transfer->is_accepted) {
            transfer_add_merged(transfer, from);
        }
    }
    if (refuse->refusal.reason == REFUSE_SYNCING && transfer->is_unsynced &&
        !transfer->merges_all && transfer_sources_are_live(transfers, transfer)) {
        transfer->merges_all = true; /* The source has lost data too: see data_loss.h. */
        transfer->refused = 0;
        transfer_save(transfers, transfer);
    }
}

/* -- Receiving a chunk. */

/* Return true if a chunk's keys are sorted, and it covers a range of the partition that begins
 * where the request does. */
static bool chunk_is_valid(const struct transfers *transfers, const struct transfer *transfer,
                           const struct message_chunk *chunk)
{
    struct bytes after = buf_bytes(&transfer->request.after), before = after;

    for (uint32_t i = 0; i < chunk->keys_count; i++) {
        if (bytes_compare(chunk->keys[i].key, before) <= 0 ||
            partition_of_key(transfers->env, chunk->keys[i].key) != transfer->partition) {
            return false;
        }
        before = chunk->keys[i].key;
    }
    return chunk->complete ||
           (bytes_compare(chunk->last, after) > 0 && bytes_compare(chunk->last, before) >= 0 &&
            transfer_cursor_is_valid(transfers, transfer->partition, chunk->last));
}

void transfer_on_chunk(struct transfers *transfers, uint16_t from, const struct message *chunk)
{
    struct env *env = transfers->env;
    struct transfer *transfer = transfers->by_partition[chunk->partition];

    if (!answers_request(transfer, from, chunk) ||
        (!transfer->request.for_digests && !chunk_is_valid(transfers, transfer, &chunk->chunk))) {
        return;
    }
    struct chunk_request *request = &transfer->request;
    uint64_t bytes = message_keys_bytes(chunk) + chunk->chunk.digests.size;
    request->awaited = false;
    arena_init(&request->arena, 16 * 1024);
    request->response = &message_copy(chunk, &request->arena)->chunk;
    env->stats.transfer_bytes_received += bytes;
    env->stats.transfer_bytes_by_reason[transfer->progress.reason] += bytes;
    if (!request->for_digests) {
        env->stats.transfer_batches_received++;
        transfers->receives.work = chunk->chunk.keys_count + bytes / 1024;
    }
    if (transfer->merge.chunk == NULL) {
        take_response(transfers, transfer);
    }
}

void transfer_on_batch_closed(struct transfers *transfers)
{
    ASSERT(!transfers->commit->batch_open);
    transfer_send_on_batch_closed(transfers);
    if (transfers->syncing_count + transfers->moving_count == 0) {
        return;
    }
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        struct transfer *transfer = transfers->by_partition[p];
        if (transfer != NULL && transfer->scan_deferred) {
            transfers->at_ns = 0;
        }
    }
}

void transfer_retry_later(struct transfers *transfers, struct transfer *transfer)
{
    ASSERT(transfer->merge.chunk != NULL);
    transfer_chunk_release(transfer);
    transfer_request_release(transfer);
    transfer_renew_id(transfers, transfer, &transfer->request.id);
    transfer->retry = true;
    transfer->requested_ns =
        transfers->env->now.ns - (uint64_t)(REQUEST_TIMEOUT_MS - UNREADABLE_MS) * 1000000;
    transfer->request.awaited = true; /* The request timeout triggers the retry. */
}

void transfers_set_paused(struct transfers *transfers, bool paused)
{
    if (transfers->paused && !paused) {
        transfers->at_ns = 0; /* Resume immediately. */
    }
    transfers->paused = paused;
}

void transfers_on_durable(struct transfers *transfers)
{
    transfers->at_ns = transfers->waits_for_sync ? 0 : transfers->at_ns;
    transfers->waits_for_sync = false;
}
