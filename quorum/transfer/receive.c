/* quorum/transfer/receive.c - the receiving side of partition transfers: requests chunks, one at a
 * time.
 *
 *   request the keys after the cursor -> receive a chunk -> scan the local keys of its range
 *   -> merge the keys of both -> wait until keys and cursor are durable -> repeat, or end
 *
 * Each chunk is merged under its own dot set (model/partition_model.py). Every key of the range is
 * merged, including local keys that the sender does not list. At the end the vnode gains the
 * intersection of all chunks' dot sets. Until then those dots count as known only for keys up to
 * the cursor (vnode_transfer_covers). The cursor is written with the last batch of a chunk, once
 * the earlier batches are durable. A crash of either side therefore repeats at most one chunk. */
#include "quorum/transfer/receive.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/send.h"
#include "quorum/env/throttle.h"
#include "quorum/transfer/apply.h"
#include "quorum/transfer/catchup.h"
#include "quorum/transfer/cleanup.h"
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
#include "ring/slot.h"

#include <string.h>

enum {
    ACTIVE_MAX = 4,             /* The partitions that are transferred concurrently. */
    STEP_MS = 50,               /* The polling interval while any transfer exists. */
    REQUEST_TIMEOUT_MS = 10000, /* Long, because a throttled sender responds late. */
    UNREADABLE_MS = 1000,       /* The delay of a retry after a local read error. */
    REFUSED_MS = 2000,          /* How long a source that has refused is skipped. */
    PROGRESS_LOG_MS = 10000,    /* The interval between progress messages. */
    NO_CLIENTS_MS = 1000,       /* After this long without a request, the node counts as idle. */
    OWN_KEYS_FACTOR = 4, /* The local scan reads up to this many times the keys of a chunk. */
    OWN_BYTES_MAX = 4 * 1024 * 1024,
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
    transfers->throttle.first_ms = THROTTLE_TRANSFER_MS;
    transfers->throttle.most_ms = THROTTLE_TRANSFER_MAX_MS;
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

static void request_chunk(struct transfers *transfers, struct transfer *transfer)
{
    struct env *env = transfers->env;

    ASSERT(transfer->chunk == NULL);
    ASSERT(transfer->sender != QUORUM_MEMBER_NONE);
    ASSERT(!transfer->awaiting_chunk);
    (void)map_remove(&transfers->by_id, transfer->request_id);
    transfer->request_id = TRANSFER_ID | ++transfers->id_last;
    (void)map_set(&transfers->by_id, transfer->request_id, transfer);
    transfer->awaiting_chunk = true;
    transfer->requested_ns = env->now.ns;
    env->stats.transfer_batches_retried += transfer->retry;
    transfer->retry = true;
    struct message message = {
        .type = MESSAGE_CHUNK_REQUEST,
        .partition = transfer->partition,
        .request = transfer->request_id,
        .chunk_request.after = buf_bytes(&transfer->progress.cursor),
        .chunk_request.store_epoch = transfers->epochs->noted[env->options.self],
        .chunk_request.rebuilding = vnode_is_untrusted(transfers->vnodes, transfer->partition),
    };
    send_message(env, transfer->sender, &message);
}

static void transfer_done(struct transfers *transfers, struct transfer *transfer)
{
    uint16_t partition = transfer->partition;

    ASSERT(transfer->chunk == NULL);
    ASSERT(!transfer_has_unsynced_keys(transfers, transfer));
    handoff_on_transfer_done(transfers, transfer);
    catchup_end(transfers, partition);
    vnode_checkpoint(transfers->vnodes, partition);
    /* Prune the residual dots that the dot set now covers. */
    sweep_schedule_partition(transfers->schedule, partition);
}

static void transfer_on_scan(void *context, uint64_t id, enum err err,
                             const struct quorum_scanned *entries, size_t count, bool more)
{
    struct transfers *transfers = context;
    struct transfer *transfer = transfer_find(transfers, id);

    if (transfer == NULL || transfer->chunk == NULL || !transfer->scanning) {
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
        transfer->apply_until = arena_copy_bytes(&transfer->arena, entries[count - 1].key);
    }
    transfer_apply(transfers, transfer, entries, count);
}

/* Scan the local keys of the chunk's range. transfer_on_change notes the keys that change from now
 * on. */
static void scan_own(struct transfers *transfers, struct transfer *transfer)
{
    struct env *env = transfers->env;
    uint32_t partitions = env->options.partitions_count;
    uint32_t first = slot_partition_first(transfer->partition, partitions);
    uint32_t end = first + SLOTS_COUNT / partitions;
    struct bytes from = key_at_slot(&env->step, first), to = {NULL, 0};
    uint8_t *next = arena_alloc_zero(&env->step, transfer->progress.cursor.size + 1);

    ASSERT(transfer->chunk != NULL);
    ASSERT(!transfers->commit->batch_open);
    if (transfer->progress.cursor.size > 0) {
        memcpy(next, transfer->progress.cursor.data, transfer->progress.cursor.size);
        from = (struct bytes){next, transfer->progress.cursor.size + 1};
    }
    if (!transfer->chunk->complete) {
        uint8_t *after_last = arena_alloc_zero(&env->step, transfer->chunk->last.size + 1);
        memcpy(after_last, transfer->chunk->last.data, transfer->chunk->last.size);
        to = (struct bytes){after_last, transfer->chunk->last.size + 1};
    } else if (end < SLOTS_COUNT) {
        to = key_at_slot(&env->step, end);
    }
    transfer->scanning = true;
    transfer->scan_deferred = false;
    range_scan(env, (struct scan_waiter){transfer_on_scan, transfers, transfer->request_id},
               (struct scan_range){from, to, OWN_KEYS_FACTOR * env->options.transfer_chunk_keys,
                                   OWN_BYTES_MAX});
}

bool transfer_step(struct transfers *transfers, struct transfer *transfer)
{
    struct env *env = transfers->env;
    const struct vnode *partition = &transfers->vnodes->partitions[transfer->partition];
    uint64_t waited_ns = env->now.ns - transfer->requested_ns;

    ASSERT(transfers->by_partition[transfer->partition] == transfer);
    if (transfers->commit->durable < transfers->vnodes->handoffs[transfer->partition].log_floor &&
        !MUTANT(checkpoint_unsynced)) {
        /* A power failure could still restore the discarded dot set. */
        transfers->waits_for_sync = true;
        return true;
    }
    if (transfer->progress.reason == SYNC_DROPPING) {
        return cleanup_step(transfers, transfer);
    }
    if (transfer->progress.sending_writes) {
        return rebuild_push_step(transfers, transfer);
    }
    if (waited_ns > (uint64_t)REFUSED_MS * 1000000) {
        transfer->refused = 0;
    }
    if (transfer->chunk != NULL) {
        if (transfer->scan_deferred && !transfers->commit->batch_open) {
            scan_own(transfers, transfer);
        } else if (transfer->yielded) {
            transfer_apply_continue(transfers, transfer);
        }
        return true;
    }
    if (transfer->awaiting_chunk && waited_ns < (uint64_t)REQUEST_TIMEOUT_MS * 1000000) {
        return true;
    }
    transfer->awaiting_chunk = false;
    bool goal =
        dotset_covers(&partition->clock, &transfer->goal) ||
        (transfer_is_caught_up(transfers, transfer->partition) && !MUTANT(transfer_waits_for_lost));
    /* Without any source, only an operator can end the transfer. */
    unsigned needed = transfer_sources_needed(transfers, transfer);
    bool enough = needed > 0 && transfer->merged_count >= needed;
    bool ends = transfer->progress.reason == SYNC_TRUNCATED ? goal : enough;
    if (ends && transfer_has_unsynced_keys(transfers, transfer)) {
        transfers->waits_for_sync = true;
        return true;
    }
    if (ends) {
        transfer_done(transfers, transfer);
        return false;
    }
    bool moves =
        transfer->progress.reason == SYNC_JOINING || transfer->progress.reason == SYNC_DRAINING;
    /* A join may not use the disk reserve, because the old replicas still hold the data. */
    bool has_space = disk_space_here(env, transfer->progress.reason != SYNC_JOINING);
    if ((moves && transfers->paused) || !has_space ||
        !transfer_choose_sender(transfers, transfer)) {
        return false;
    }
    if (env->now.ns < transfers->receives.until_ns) {
        transfers->at_ns = MIN(transfers->at_ns, transfers->receives.until_ns);
        return true;
    }
    throttle_begin(&transfers->throttle, &transfers->receives, env->now.ns);
    request_chunk(transfers, transfer);
    return true;
}

static void log_progress(struct transfers *transfers)
{
    struct env *env = transfers->env;
    uint64_t now_ns = env->now.ns;
    uint32_t left = transfers->syncing_count;

    eta_update(&transfers->report.eta, now_ns, left);
    if (left > 0 && transfers->report.began_ns == 0) {
        transfers->report.began_ns = transfers->report.logged_ns = now_ns;
        transfers->report.bytes_before = env->stats.transfer_bytes_received;
        transfers->report.keys_before = env->stats.sync_keys;
        env_log(env, 1,
                "partition transfer started: %u partitions count toward no quorum until it ends",
                left);
        return;
    }
    if (transfers->report.began_ns == 0) {
        return;
    }
    uint64_t seconds = (now_ns - transfers->report.began_ns) / 1000000000;
    uint64_t keys = env->stats.sync_keys - transfers->report.keys_before;
    uint64_t bytes = env->stats.transfer_bytes_received - transfers->report.bytes_before;
    if (left == 0) {
        transfers->report.began_ns = 0;
        env_log(env, 1, "partition transfer finished: %llu keys, %llu bytes in %llu s",
                (unsigned long long)keys, (unsigned long long)bytes, (unsigned long long)seconds);
    } else if (now_ns - transfers->report.logged_ns > (uint64_t)PROGRESS_LOG_MS * 1000000) {
        uint32_t eta_s = eta_seconds(&transfers->report.eta, now_ns);
        transfers->report.logged_ns = now_ns;
        env_log(env, 1,
                "partition transfer in progress: %u partitions left, %llu keys, %llu bytes; time "
                "left: %s",
                left, (unsigned long long)keys, (unsigned long long)bytes,
                eta_s == ETA_UNKNOWN ? "unknown" : arena_printf(&env->step, "%u s", eta_s));
    }
}

/* Return true if this node is sending or receiving any partition. */
static bool transfers_are_active(const struct transfers *transfers)
{
    return transfers->sender.jobs_count + transfers->syncing_count + transfers->moving_count > 0;
}

bool transfers_delay_clients(const struct transfers *transfers)
{
    return transfers->throttle.requests > 0 &&
           throttle_is_overloaded(&transfers->throttle, transfers->env->now.ns);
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

void transfer_on_timer(void *context)
{
    struct transfers *transfers = context;
    struct env *env = transfers->env;
    uint32_t partitions = env->options.partitions_count, active = 0;

    if (!transfers_are_active(transfers)) {
        throttle_end(&transfers->throttle, env->now.ns);
    } else if (transfers->throttle.at_ns <= env->now.ns) {
        throttle_tick(&transfers->throttle, env->now.ns, env->requests_in_flight);
        transfers->throttle.alone =
            env->now.ns - env->last_request_ns >= (uint64_t)NO_CLIENTS_MS * 1000000;
    }
    if (work_at_ns(transfers) > env->now.ns) {
        return; /* Only the throttle's tick was due. */
    }
    transfer_send_step(transfers);
    if (transfers->at_ns > env->now.ns) {
        return;
    }
    transfers->at_ns = env->now.ns + (uint64_t)STEP_MS * 1000000;
    for (uint32_t i = 0; i < partitions && transfers->syncing_count + transfers->moving_count > 0;
         i++) {
        struct transfer *transfer = transfers->by_partition[i];
        if (transfer != NULL && transfer_step(transfers, transfer) && ++active == ACTIVE_MAX) {
            break;
        }
    }
    log_progress(transfers);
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
        if (transfer != NULL && transfer->sender == member && transfer->chunk == NULL) {
            transfer->awaiting_chunk = false;
        }
    }
}

void transfer_on_refuse(struct transfers *transfers, uint16_t from, const struct message *refuse)
{
    struct transfer *transfer = transfer_find(transfers, refuse->request);
    unsigned count;

    if (transfer == NULL || !transfer->awaiting_chunk || transfer->sender != from) {
        return;
    }
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);
    transfer->awaiting_chunk = false;
    for (unsigned i = 0; i < count; i++) {
        transfer->refused |= (uint32_t)(sources[i] == from) << i;
    }
    if (refuse->refusal.reason != REFUSE_BUSY) {
        /* Otherwise two rebuilding nodes could wait for each other forever. */
        transfer_drop_sender(transfer);
    }
}

/* -- Receiving a chunk. */

/* Return true if a chunk's keys are sorted, follow the cursor, belong to the partition, and end
 * with `last`. */
static bool chunk_is_valid(const struct transfers *transfers, const struct transfer *transfer,
                           const struct message *chunk)
{
    struct bytes before = buf_bytes(&transfer->progress.cursor);

    for (uint32_t i = 0; i < chunk->chunk.keys_count; i++) {
        if (bytes_compare(chunk->chunk.keys[i].key, before) <= 0 ||
            partition_of_key(transfers->env, chunk->chunk.keys[i].key) != transfer->partition) {
            return false;
        }
        before = chunk->chunk.keys[i].key;
    }
    return chunk->chunk.complete ||
           (chunk->chunk.keys_count > 0 && bytes_equal(chunk->chunk.last, before));
}

void transfer_on_chunk(struct transfers *transfers, uint16_t from, const struct message *chunk)
{
    struct env *env = transfers->env;
    struct transfer *transfer = transfers->by_partition[chunk->partition];

    if (transfer == NULL || !transfer->awaiting_chunk || transfer->request_id != chunk->request ||
        transfer->sender != from || !chunk_is_valid(transfers, transfer, chunk)) {
        return;
    }
    transfer->awaiting_chunk = false;
    arena_init(&transfer->arena, 16 * 1024);
    transfer->chunk = &message_copy(chunk, &transfer->arena)->chunk;
    transfer->apply_until =
        transfer->chunk->complete ? (struct bytes){NULL, 0} : transfer->chunk->last;
    env->stats.transfer_batches_received++;
    uint64_t bytes = message_keys_bytes(chunk);
    transfers->receives.work = chunk->chunk.keys_count + bytes / 1024;
    env->stats.transfer_bytes_received += bytes;
    env->stats.transfer_bytes_by_reason[transfer->progress.reason] += bytes;
    if (MUTANT(transfer_cursor_early)) {
        struct buf real = transfer->progress.cursor;
        buf_init(&transfer->progress.cursor, SIZE_MAX);
        buf_put_bytes(&transfer->progress.cursor, transfer->apply_until);
        transfer_save(transfers, transfer);
        buf_release(&transfer->progress.cursor);
        transfer->progress.cursor = real;
    }
    if (transfers->commit->batch_open) {
        transfer->scan_deferred = true; /* The scan must see the writes of the open batch. */
        transfer->scanning = true;
    } else {
        scan_own(transfers, transfer);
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
    ASSERT(transfer->chunk != NULL);
    transfer_chunk_release(transfer);
    transfer->requested_ns =
        transfers->env->now.ns - (uint64_t)(REQUEST_TIMEOUT_MS - UNREADABLE_MS) * 1000000;
    transfer->awaiting_chunk = true; /* The request timeout triggers the retry. */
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
