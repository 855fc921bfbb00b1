#include "tests/sim/world/disk.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "node/env/commit_queue.h"
#include "node/env/disk_load.h"
#include "node/identity/peer_record.h"
#include "tests/lib/fakes/memory.h"
#include "tests/sim/check/drops.h"
#include "tests/sim/check/fills.h"
#include "tests/sim/check/tombstones.h"
#include "tests/sim/sim.h"

#include <string.h>

enum { DISK_VALUE_MAX = 128 << 20, MARKERS_OLD = 512, HISTORY_MAX = 2000 };

/* A read, scan, drop or load in flight. */
struct sim_request {
    struct list link;
    struct sim_event event;
    struct sim *sim;
    unsigned index;
    uint64_t id;
    bool is_scan, is_early; /* is_early: the data is read at submission, not at completion. */
    enum storage_family family;
    struct bytes key;
    struct storage_range range;
    struct storage_drop drop;
    const struct fill_piece *piece;
    const struct fill_report *report; /* NULL until the piece is executed. */
    struct commit_position position;  /* A scan begins once this is written. */
    struct arena arena;
    enum err err;
    struct buf value;
    struct storage_entry *entries;
    size_t entries_count;
    bool more;
};

/* The stages of the commit marker: running sync, page cache and disk. */
enum marker_stage { MARKER_SYNCING, MARKER_WRITTEN, MARKER_SYNCED, MARKER_STAGES };

struct sim_disk {
    struct sim *sim;
    unsigned index;
    struct commit_queue queue;
    struct commit_write write; /* The running write, if the queue has one. */
    /* A write takes two steps. The store gets its commits, and shared memory notes that later. */
    struct sim_event store, note;
    struct sim_event sync, interval, report;
    uint64_t syncing_count; /* The unsynced writes of the store when the running sync began. */
    uint64_t delivered;     /* The last EVENT_DURABLE. */
    bool is_blocked;        /* The last EVENT_DISK_BLOCKED. */
    /* Lower bounds of the highest timestamp in the closed commits, after the running write, in the
     * store, and after the running sync. */
    uint64_t closed_max, writing_max, written_max, syncing_max;
    struct list scans_waiting; /* Requests that wait for their position in the queue. */
    struct commit_marker markers[MARKER_STAGES];
    struct commit_marker old[MARKERS_OLD]; /* Ring buffer of earlier commit markers. */
    unsigned old_count;
    bool has_marker;
    struct last_commit
        last_commit; /* The shared-memory commit marker, which may outlive the process. */
};

static uint64_t slowed(const struct sim *sim, const struct sim_node *node, uint64_t delay_ns)
{
    bool slow = sim->now_ns < node->disk_slow_until_ns;
    return MIN(slow ? delay_ns * node->disk_slow_factor : delay_ns, DELAY_MAX_NS);
}

static void request_free(struct sim *sim, struct sim_request *request)
{
    sim_cancel(sim, &request->event);
    list_remove(&request->link);
    buf_release(&request->value);
    arena_release(&request->arena);
    mem_free(request);
}

/* Perform the read or scan, with any injected fault. */
static void request_do(struct sim *sim, struct sim_request *request)
{
    struct sim_node *node = &sim->nodes[request->index];
    if (sim->now_ns < node->read_error_until_ns) {
        sim_mark(sim, MARK_READ_ERROR);
        request->err = ERR_IO;
    } else if (request->is_scan) {
        request->err = storage_scan(node->storage, &request->range, &request->arena,
                                    &request->entries, &request->entries_count, &request->more);
    } else {
        request->err = storage_get(node->storage, request->family, request->key, STORAGE_TIER_ALL,
                                   &request->value);
        if (request->err == OK && sim->now_ns < node->read_corrupt_until_ns) {
            sim_mark(sim, MARK_READ_CORRUPT);
            request->value.data[prng_below(&sim->prng, request->value.size)] ^=
                (uint8_t)(1U << prng_below(&sim->prng, 8));
        }
    }
}

static void request_run(struct sim *sim, struct sim_event *at)
{
    struct sim_request *request = CONTAINER_OF(at, struct sim_request, event);
    uint64_t ready =
        MAX(node_ready_ns(sim, request->index), sim->nodes[request->index].reads_hang_until_ns);
    if (ready > sim->now_ns) {
        sim_at(sim, at, ready);
        return;
    }
    if (!request->is_early) {
        request_do(sim, request);
    }
    struct event event;
    if (request->is_scan) {
        event = (struct event){.type = EVENT_DISK_SCAN,
                               .disk_scan = {.id = request->id, .err = request->err}};
        event.disk_scan.entries = request->entries;
        event.disk_scan.entries_count = request->entries_count;
        event.disk_scan.more = request->more;
        event.disk_scan.has_records =
            request->range.family == STORAGE_DATA && !request->range.is_packed;
        event.disk_scan.omits_payloads = request->range.omits_payloads;
    } else {
        event = (struct event){.type = EVENT_DISK_READ,
                               .disk_read = {.id = request->id,
                                             .err = request->err,
                                             .value = buf_bytes(&request->value)}};
    }
    list_remove(&request->link); /* The node may exit while it handles the event. */
    node_deliver(sim, request->index, &event);
    request_free(sim, request);
}

static struct sim_request *request_new(struct sim *sim, unsigned index, uint64_t id)
{
    struct sim_request *request = mem_alloc_zero(1, sizeof(*request));
    request->event.run = request_run;
    request->sim = sim;
    request->index = index;
    request->id = id;
    arena_init(&request->arena, 512);
    buf_init(&request->value, DISK_VALUE_MAX);
    list_push_back(&sim->nodes[index].requests, &request->link);
    return request;
}

/* Schedule the completion: at once for a cache hit, and after a disk delay for a miss. */
static void request_begin(struct sim *sim, struct sim_request *request, bool miss)
{
    struct sim_node *node = &sim->nodes[request->index];
    request->is_early = !miss || !sim->swarm.disk_late || prng_chance(&sim->prng, 2);
    if (request->is_early) {
        request_do(sim, request);
    }
    if (miss) {
        sim_mark(sim, MARK_DISK_MISS);
    }
    uint64_t delay_ns = miss ? delay_draw(&sim->swarm.disk_read, &sim->prng) : 0;
    sim_after(sim, &request->event, slowed(sim, node, delay_ns));
}

void disk_read(struct sim *sim, unsigned index, const struct effect_disk_read *effect)
{
    struct sim_request *request = request_new(sim, index, effect->id);
    request->family = effect->family;
    request->key = arena_copy_bytes(&request->arena, effect->key);
    request_begin(sim, request, percent(&sim->prng, sim->swarm.disk_miss_percent));
}

static void begin_work(struct sim *sim, struct sim_node *node);

void disk_scan(struct sim *sim, unsigned index, const struct effect_disk_scan *effect)
{
    struct sim_disk *disk = sim->nodes[index].disk;
    struct sim_request *request = request_new(sim, index, effect->id);
    request->is_scan = true;
    request->range = *effect->range;
    request->range.from = arena_copy_bytes(&request->arena, effect->range->from);
    request->range.to = arena_copy_bytes(&request->arena, effect->range->to);
    request->range.prefixes = arena_copy_bytes(&request->arena, effect->range->prefixes);
    request->position = commit_queue_await(&disk->queue);
    if (commit_position_is_reached(request->position, disk->queue.written)) {
        request_begin(sim, request, true /* miss */);
        return;
    }
    sim_mark(sim, disk->queue.open != NULL ? MARK_SCAN_WAITS : MARK_SCAN_WAITS_FOR_WRITE);
    list_remove(&request->link);
    list_push_back(&disk->scans_waiting, &request->link);
    begin_work(sim, &sim->nodes[index]);
}

static void begin_waiting_scans(struct sim *sim, struct sim_node *node)
{
    LIST_FOR_SAFE (item, after, &node->disk->scans_waiting) {
        struct sim_request *request = CONTAINER_OF(item, struct sim_request, link);
        if (commit_position_is_reached(request->position, node->disk->queue.written)) {
            list_remove(item);
            list_push_back(&node->requests, item);
            request_begin(sim, request, true /* miss */);
        }
    }
}

void disk_put(struct sim *sim, unsigned index, const struct effect_disk_put *effect)
{
    commit_queue_put(&sim->nodes[index].disk->queue, effect->family, effect->key, &effect->value);
}

void disk_delete(struct sim *sim, unsigned index, const struct effect_disk_delete *effect)
{
    commit_queue_put(&sim->nodes[index].disk->queue, effect->family, effect->key, NULL);
}

/* -- Drops. */

static void note_dropped(void *context, struct bytes key, struct bytes value)
{
    struct sim_request *request = context;

    (void)value;
    if (memory_is_dropped(&request->drop, key)) {
        drops_on_deleted(request->sim, request->index, key);
    }
}

/* Delete the records of the first slots of `request`, up to `end_slot`. Return false if the write
 * has failed and ended the process, which frees the request. */
static bool drop_slots(struct sim *sim, struct sim_request *request, uint32_t end_slot)
{
    struct storage *storage = sim->nodes[request->index].storage;
    struct sim_request part = *request;

    part.drop.end_slot = end_slot;
    memory_for_each(storage, STORAGE_DATA, note_dropped, &part);
    if (storage_drop(storage, &part.drop) == STORAGE_DROP_FAILED) {
        node_disk_failed(sim, part.index);
        return false;
    }
    return true;
}

/* A drop fails halfway now and then, as it does when a compaction has met a corrupt file. */
static void drop_end_run(struct sim *sim, struct sim_event *at)
{
    static const enum storage_dropped RESULTS[] = {STORAGE_DROP_CLEAR, STORAGE_DROP_CLEAR,
                                                   STORAGE_DROP_COMPACTING, STORAGE_DROP_POSTPONED};
    struct sim_request *request = CONTAINER_OF(at, struct sim_request, event);
    struct event event = {.type = EVENT_DISK_DROP};
    unsigned index = request->index;
    const struct storage_drop drop = request->drop;

    if (node_postpones(sim, &sim->nodes[index], at)) {
        return;
    }
    if (!drop.only_checks && prng_chance(&sim->prng, 16)) {
        event.disk_drop.result = STORAGE_DROP_FAILED;
    } else if (drop.only_checks || drop_slots(sim, request, drop.end_slot)) {
        event.disk_drop.result = RESULTS[prng_below(&sim->prng, ARRAY_COUNT(RESULTS))];
    } else {
        return;
    }
    request_free(sim, request);
    node_deliver(sim, index, &event);
    drops_on_delivered(sim, index, &drop);
}

static void run_after_delay(struct sim *sim, struct sim_request *request,
                            void (*run)(struct sim *, struct sim_event *))
{
    uint64_t delay_ns = delay_draw(&sim->swarm.disk_sync, &sim->prng);

    request->event.run = run;
    sim_after(sim, &request->event, slowed(sim, &sim->nodes[request->index], delay_ns));
}

static void drop_begin_run(struct sim *sim, struct sim_event *at)
{
    struct sim_request *request = CONTAINER_OF(at, struct sim_request, event);
    uint32_t slots = request->drop.files_end_slot - request->drop.first_slot;

    if (!node_postpones(sim, &sim->nodes[request->index], at) &&
        drop_slots(sim, request,
                   request->drop.files_end_slot - (uint32_t)prng_below(&sim->prng, slots))) {
        run_after_delay(sim, request, drop_end_run);
    }
}

void disk_drop(struct sim *sim, unsigned index, const struct storage_drop *drop)
{
    struct sim_request *request = request_new(sim, index, 0 /* id */);

    request->drop = *drop;
    run_after_delay(sim, request, drop->only_checks ? drop_end_run : drop_begin_run);
}

/* -- Loads and snapshots. */

/* Execute the pieces of a load in their order, up to that of `last`. Now and then the store fails,
 * or says that it is behind. */
static void execute_pieces(struct sim *sim, const struct sim_request *last)
{
    struct sim_node *node = &sim->nodes[last->index];

    LIST_FOR (item, &node->requests) {
        struct sim_request *request = CONTAINER_OF(item, struct sim_request, link);
        if (request->piece != NULL && request->piece->number == last->piece->number &&
            request->report == NULL) {
            fills_on_load(sim, request->index, request->piece);
            struct fill_report *report = arena_copy(
                &request->arena,
                disk_load_execute(storage_load, node->storage, request->piece, &request->arena),
                sizeof(*report));
            report->store_is_behind = prng_chance(&sim->prng, 32);
            if (report->err == OK && sim->swarm.faults_any && prng_chance(&sim->prng, 64)) {
                report->err = ERR_IO;
            }
            request->report = report;
        }
        if (request == last) {
            return;
        }
    }
}

/* The first call executes the piece, and the second delivers its report. */
static void load_run(struct sim *sim, struct sim_event *at)
{
    struct sim_request *request = CONTAINER_OF(at, struct sim_request, event);

    if (node_postpones(sim, &sim->nodes[request->index], at)) {
        return;
    }
    if (request->report == NULL) {
        execute_pieces(sim, request);
        run_after_delay(sim, request, load_run);
        return;
    }
    list_remove(&request->link); /* The node may exit while it handles the event. */
    fills_deliver(sim, request->index, request->piece, request->report);
    request_free(sim, request);
}

void disk_load(struct sim *sim, unsigned index, const struct fill_piece *piece)
{
    struct sim_request *request = request_new(sim, index, 0 /* id */);
    struct fill_piece *copy = fill_piece_copy(piece, &request->arena);

    copy->records = arena_copy_bytes(&request->arena, piece->records);
    request->piece = copy;
    run_after_delay(sim, request, load_run);
}

void disk_snapshot(struct sim *sim, unsigned index, const struct effect_disk_snapshot *effect)
{
    commit_queue_snapshot(&sim->nodes[index].disk->queue, effect);
    begin_work(sim, &sim->nodes[index]);
}

/* Write the commit marker after a sync. The marker itself is synced the first time, so that the
 * file exists and has the flag `unsynced` if needed, and at random afterwards. */
static void marker_write(struct sim *sim, struct sim_disk *disk, const struct commit_marker *marker)
{
    disk->markers[MARKER_WRITTEN] = *marker;
    disk->old[disk->old_count++ % MARKERS_OLD] = *marker;
    bool sets_flag = marker->unsynced && disk->queue.synced == 0;
    if (!disk->has_marker || sets_flag || prng_chance(&sim->prng, 4)) {
        disk->markers[MARKER_SYNCED] = *marker;
    }
    disk->has_marker = true;
}

const struct commit_marker *disk_marker(const struct sim *sim, unsigned index)
{
    const struct sim_disk *disk = sim->nodes[index].disk;
    return disk->has_marker ? &disk->markers[MARKER_WRITTEN] : NULL;
}

const struct last_commit *disk_shared_marker(const struct sim *sim, unsigned index)
{
    return &sim->nodes[index].disk->last_commit;
}

void disk_clear_shared_marker(struct sim *sim, unsigned index)
{
    sim->nodes[index].disk->last_commit = (struct last_commit){0};
}

void disk_note_batch_closed(struct sim *sim, unsigned index)
{
    struct commit_id *closed = &sim->nodes[index].disk->last_commit.closed;

    *closed = (struct commit_id){.commit = closed->commit + 1};
}

/* -- Commits. The events below stand for the threads of node/io/disk.c. */

/* Tell the core what has changed since the last report. */
static void report_run(struct sim *sim, struct sim_event *at)
{
    struct sim_disk *disk = CONTAINER_OF(at, struct sim_disk, report);
    struct sim_node *node = &sim->nodes[disk->index];

    if (node_postpones(sim, node, at)) {
        return;
    }
    if (disk->is_blocked != disk->queue.is_full) {
        disk->is_blocked = disk->queue.is_full;
        struct event event = {.type = EVENT_DISK_BLOCKED, .disk_blocked = {disk->is_blocked}};
        node_deliver(sim, node->index, &event);
    }
    if (node->durable > disk->delivered) { /* Both are 0 if the process has just exited. */
        disk->delivered = node->durable;
        struct event event = {.type = EVENT_DURABLE, .durable = {.sequence = node->durable}};
        node_deliver(sim, node->index, &event);
    }
}

/* Return true if the core must learn that the queue has become full, or has room again. The limit
 * is small only during a fault of the disk, so that a full queue needs no excuse of its own. */
static bool update_full(struct sim *sim, struct sim_node *node)
{
    struct commit_queue *queue = &node->disk->queue;
    bool has_fault = sim->now_ns < MAX(node->disk_slow_until_ns, node->syncs_hang_until_ns);

    queue->bytes_max = UINT64_MAX;
    if (has_fault && sim->swarm.commit_queue_bytes > 0) {
        queue->bytes_max = sim->swarm.commit_queue_bytes;
    }
    if (!commit_queue_update_full(queue)) {
        return false;
    }
    sim_mark(sim, queue->is_full ? MARK_QUEUE_FULL : MARK_QUEUE_HAS_ROOM);
    return true;
}

/* Do what the event loop does when a thread wakes it. Return true if a report is due. */
static bool on_progress(struct sim *sim, struct sim_node *node)
{
    uint64_t durable = commit_queue_take_report(&node->disk->queue);

    node->durable = MAX(node->durable, durable);
    begin_waiting_scans(sim, node);
    return update_full(sim, node) || durable != 0;
}

static void write_begin(struct sim_disk *disk)
{
    commit_queue_begin_write(&disk->queue, &disk->write);
    if (disk->write.sequence == disk->queue.closed.sequence) {
        disk->writing_max = disk->closed_max;
    }
}

static void store_change(void *context, enum storage_family family, struct bytes key,
                         const struct bytes *value)
{
    if (value != NULL) {
        storage_put(context, family, key, *value);
    } else {
        storage_delete(context, family, key);
    }
}

/* Give the running write to the store. Return false if that fails. */
static bool write_store(struct sim *sim, struct sim_node *node)
{
    struct sim_disk *disk = node->disk;

    if (disk->write.snapshot.number != 0) {
        storage_set_snapshot(node->storage, disk->write.snapshot.number,
                             disk->write.snapshot.is_held);
        return true;
    }
    commit_write_visit(&disk->write, store_change, node->storage);
    if (storage_commit(node->storage) != OK) {
        return false;
    }
    node->written = disk->write.sequence;
    disk->written_max = disk->writing_max;
    if (disk->queue.open == NULL && node->written == node->committed) {
        invariants_on_commit(sim, node->index);
    }
    return true;
}

/* Return true if the thread would wake the event loop. */
static bool write_end(struct sim_disk *disk)
{
    if (disk->write.snapshot.number == 0) {
        disk->last_commit.written =
            (struct commit_id){disk->write.sequence, disk->write.marker.hash};
    }
    commit_write_release(&disk->write);
    return commit_queue_end_write(&disk->queue, &disk->write);
}

/* Write the closed commits without delay. Return false if that fails. */
static bool write_all(struct sim *sim, struct sim_node *node)
{
    struct sim_disk *disk = node->disk;

    sim_cancel(sim, &disk->store);
    sim_cancel(sim, &disk->note);
    (void)commit_queue_await(&disk->queue);
    while (disk->queue.is_writing || commit_queue_is_write_due(&disk->queue)) {
        if (!disk->queue.is_writing) {
            write_begin(disk);
        }
        bool is_stored = disk->write.snapshot.number == 0 && node->written >= disk->write.sequence;
        if (!is_stored && !write_store(sim, node)) {
            return false;
        }
        (void)write_end(disk);
    }
    return true;
}

void disk_write_all(struct sim *sim, unsigned index)
{
    bool is_written = write_all(sim, &sim->nodes[index]);

    MAYBE(is_written); /* The process exits in either case. */
}

/* Return the duration of one of the two steps of a write. */
static uint64_t write_step_ns(struct sim *sim, const struct sim_node *node)
{
    uint64_t sync_ns = delay_draw(&sim->swarm.disk_sync, &sim->prng);

    return slowed(sim, node, sync_ns * sim->swarm.disk_write_percent / 100) / 2;
}

static void sync_begin(struct sim *sim, struct sim_node *node)
{
    struct sim_disk *disk = node->disk;

    disk->markers[MARKER_SYNCING] = commit_queue_begin_sync(&disk->queue);
    disk->syncing_max = disk->written_max;
    disk->syncing_count = memory_unsynced(node->storage);
    uint64_t delay_ns = delay_draw(&sim->swarm.disk_sync, &sim->prng);
    delay_ns = slowed(sim, node, delay_ns) + sim->swarm.sync_delay_ns;
    if (node->syncs_slowed_ns != 0) {
        delay_ns += sim->swarm.slow_sync_ns;
    }
    sim_after(sim, &disk->sync, delay_ns);
}

/* Begin the sync and the write that are due. */
static void begin_work(struct sim *sim, struct sim_node *node)
{
    struct sim_disk *disk = node->disk;

    if (commit_queue_is_sync_due(&disk->queue)) {
        sync_begin(sim, node);
    }
    if (commit_queue_is_write_due(&disk->queue)) {
        if (disk->queue.syncing != 0) {
            sim_mark(sim, MARK_WRITE_BESIDE_SYNC);
        }
        write_begin(disk);
        sim_after(sim, &disk->store, write_step_ns(sim, node));
    }
}

/* If the process is paused or the device hangs, postpone `event` and return true. */
static bool hangs(struct sim *sim, const struct sim_node *node, struct sim_event *event)
{
    uint64_t ready_ns = MAX(node_ready_ns(sim, node->index), node->syncs_hang_until_ns);

    if (ready_ns <= sim->now_ns) {
        return false;
    }
    sim_at(sim, event, ready_ns);
    return true;
}

static void store_run(struct sim *sim, struct sim_event *at)
{
    struct sim_node *node = &sim->nodes[CONTAINER_OF(at, struct sim_disk, store)->index];

    if (sim->now_ns < node->syncs_hang_until_ns) {
        sim_mark(sim, MARK_WRITE_HUNG);
    }
    if (hangs(sim, node, at)) {
        return;
    }
    if (!write_store(sim, node)) {
        node_disk_failed(sim, node->index);
        return;
    }
    sim_after(sim, &node->disk->note, write_step_ns(sim, node));
}

static void note_run(struct sim *sim, struct sim_event *at)
{
    struct sim_node *node = &sim->nodes[CONTAINER_OF(at, struct sim_disk, note)->index];

    if (node_postpones(sim, node, at)) {
        return;
    }
    bool wakes_loop = write_end(node->disk);
    begin_work(sim, node);
    if (wakes_loop && on_progress(sim, node)) {
        sim_after(sim, &node->disk->report, 0);
    }
}

bool disk_catch_up(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];

    if (node->written == node->committed) {
        return true;
    }
    if (sim->now_ns < node->syncs_hang_until_ns) {
        return false;
    }
    if (!write_all(sim, node)) {
        node_disk_failed(sim, index);
        return false;
    }
    begin_work(sim, node);
    if (on_progress(sim, node)) {
        sim_after(sim, &node->disk->report, 0);
    }
    return true;
}

static void interval_run(struct sim *sim, struct sim_event *at)
{
    struct sim_node *node = &sim->nodes[CONTAINER_OF(at, struct sim_disk, interval)->index];

    commit_queue_request_sync(&node->disk->queue);
    begin_work(sim, node);
    sim_after(sim, at, sim->options->sync_interval_ms * NS_PER_MS);
}

static void sync_run(struct sim *sim, struct sim_event *at)
{
    struct sim_disk *disk = CONTAINER_OF(at, struct sim_disk, sync);
    struct sim_node *node = &sim->nodes[disk->index];

    if (hangs(sim, node, at)) {
        return;
    }
    /* A real sync may or may not cover the writes that have overlapped it. */
    uint64_t count =
        sim->swarm.disk_write_percent > 0 ? disk->syncing_count : memory_unsynced(node->storage);
    if (memory_sync_oldest(node->storage, count) != OK) {
        node_disk_failed(sim, node->index);
        return;
    }
    marker_write(sim, disk, &disk->markers[MARKER_SYNCING]);
    commit_queue_end_sync(&disk->queue);
    node->durable_max = disk->syncing_max;
    begin_work(sim, node);
    if (on_progress(sim, node)) {
        sim_cancel(sim, &disk->report);
        report_run(sim, &disk->report);
    }
}

bool disk_commit(struct sim *sim, unsigned index, const struct effect_disk_commit *effect)
{
    struct sim_node *node = &sim->nodes[index];
    struct sim_disk *disk = node->disk;

    disk->last_commit.closed = (struct commit_id){effect->sequence, effect->commit_marker->hash};
    commit_queue_close(&disk->queue, effect);
    node->committed = effect->sequence;
    disk->closed_max = node->applied_max;
    bool writes_at_once = sim->swarm.disk_write_percent == 0;
    if (writes_at_once && !write_all(sim, node)) {
        return false;
    }
    if (writes_at_once ? on_progress(sim, node) : update_full(sim, node)) {
        sim_after(sim, &disk->report, 0);
    }
    if (MUTANT(commit_marker_before_sync)) {
        marker_write(sim, disk, effect->commit_marker);
    }
    begin_work(sim, node);
    return true;
}

/* With `sync = always`, the node must have synced everything by itself. */
void disk_close(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    struct commit_marker *markers = node->disk->markers;

    if (sim->swarm.sync != SYNC_ALWAYS && node->written > 0 && storage_sync(node->storage) == OK) {
        markers[MARKER_WRITTEN] = node->disk->queue.written_marker;
        markers[MARKER_WRITTEN].unsynced = false;
        markers[MARKER_SYNCED] = markers[MARKER_WRITTEN];
        node->disk->has_marker = true;
    }
}

uint64_t disk_queued_bytes(const struct sim *sim, unsigned index)
{
    return commit_queue_bytes(&sim->nodes[index].disk->queue);
}

/* Record how far the commits of a process had come when it exited. */
static void mark_crash(struct sim *sim, const struct sim_node *node, bool power)
{
    const struct commit_queue *queue = &node->disk->queue;

    if (node->written < node->committed) {
        sim_mark(sim, power ? MARK_POWER_LOSS_BEFORE_WRITE : MARK_KILL_BEFORE_WRITE);
    }
    if (!power && queue->written.sequence < node->written) {
        sim_mark(sim, MARK_KILL_BEFORE_NOTE);
    }
    if (queue->synced < node->written) {
        sim_mark(sim, power ? MARK_POWER_LOSS_BEFORE_SYNC : MARK_KILL_BEFORE_SYNC);
    }
}

/* Drop what the process has in memory. */
static void forget_process(struct sim *sim, struct sim_node *node)
{
    struct sim_disk *disk = node->disk;

    LIST_FOR_SAFE (item, after, &node->requests) {
        request_free(sim, CONTAINER_OF(item, struct sim_request, link));
    }
    LIST_FOR_SAFE (item, after, &disk->scans_waiting) {
        request_free(sim, CONTAINER_OF(item, struct sim_request, link));
    }
    sim_cancel(sim, &disk->store);
    sim_cancel(sim, &disk->note);
    sim_cancel(sim, &disk->sync);
    sim_cancel(sim, &disk->interval);
    sim_cancel(sim, &disk->report);
    if (disk->queue.is_writing) {
        commit_write_release(&disk->write);
    }
    commit_queue_release(&disk->queue);
    commit_queue_init(&disk->queue, sim->swarm.sync, UINT64_MAX);
    node->committed = node->written = node->durable = disk->delivered = 0;
    disk->is_blocked = false;
}

void disk_node_gone(struct sim *sim, unsigned index, bool power)
{
    struct sim_node *node = &sim->nodes[index];
    enum memory_crash how = MEMORY_CRASH_PROCESS;

    mark_crash(sim, node, power);
    if (power) {
        how = prng_chance(&sim->prng, 2) ? MEMORY_CRASH_POWER : MEMORY_CRASH_PREFIX;
    }
    uint64_t random = prng_next(&sim->prng);
    struct memory_loss loss = memory_crash(node->storage, how, random);
    if (loss.lost > 0) {
        sim_mark(sim, MARK_COMMITS_LOST);
    }
    tombstones_on_loss(sim, index, power ? 0 : node->written);
    if (power && prng_chance(&sim->prng, 2)) {
        node->disk->markers[MARKER_WRITTEN] = node->disk->markers[MARKER_SYNCED];
    }
    /* New timestamps need to exceed only those that the disk is certain to have kept. */
    node->applied_max = power ? node->durable_max : node->disk->written_max;
    forget_process(sim, node);
}

/* Return the number of `size` bytes (4 or 8) that begins a metadata record, or 0 without one. */
static uint64_t meta_number(struct storage *storage, struct bytes name, size_t size)
{
    struct buf value;
    buf_init(&value, 1024);
    uint64_t number = 0;
    if (storage_get(storage, STORAGE_META, name, STORAGE_TIER_ALL, &value) == OK) {
        ASSERT(value.size >= size);
        number = size == 8 ? be64_at(value.data) : be32_at(value.data);
    }
    buf_release(&value);
    return number;
}

/* Restore the last commit marker written at or before `commit`. Return false if there is none. */
static bool marker_roll_back(struct sim_disk *disk, uint64_t commit)
{
    const struct commit_marker *best = NULL;
    for (unsigned i = 0; i < MIN(disk->old_count, (unsigned)MARKERS_OLD); i++) {
        const struct commit_marker *old = &disk->old[i];
        if (old->commit <= commit && old->bootstrapped &&
            (best == NULL || old->commit > best->commit)) {
            best = old;
        }
    }
    if (best != NULL) {
        disk->markers[MARKER_WRITTEN] = disk->markers[MARKER_SYNCED] = *best;
    }
    return best != NULL;
}

enum data_loss disk_lose_data(struct sim *sim, unsigned index, enum data_loss kind,
                              struct peer_record *copy)
{
    struct storage *storage = sim->nodes[index].storage;
    struct sim_disk *disk = sim->nodes[index].disk;
    uint8_t epoch[3] = {'e'};
    be16_set(epoch + 1, (uint16_t)index);
    if (kind == DATA_LOSS_TAIL || kind == DATA_LOSS_ROLLBACK) {
        struct memory_loss loss =
            memory_crash(storage, MEMORY_CRASH_LOST_SYNC, prng_next(&sim->prng));
        memory_reopen(storage);
        copy->commit = meta_number(storage, BYTES_LITERAL("commit"), 8);
        copy->boot = meta_number(storage, BYTES_LITERAL("boot"), 8) + 1;
        copy->epoch = (uint32_t)meta_number(storage, (struct bytes){epoch, sizeof(epoch)}, 4);
        bool turned = loss.lost_synced > 0 &&
                      (kind == DATA_LOSS_TAIL || marker_roll_back(disk, copy->commit));
        if (!turned) {
            kind = DATA_LOSS_MARKER;
        }
    }
    if (kind == DATA_LOSS_STORE || kind == DATA_LOSS_ALL) {
        memory_wipe(storage);
    }
    if (kind == DATA_LOSS_MARKER || kind == DATA_LOSS_ALL) {
        disk->has_marker = false;
    }
    if (kind == DATA_LOSS_ALL) {
        disk->old_count = 0; /* A new data directory has no earlier state to return to. */
    }
    return kind;
}

struct copying {
    struct storage *to;
    enum storage_family family;
};

static void copy_one(void *context, struct bytes key, struct bytes value)
{
    const struct copying *copying = context;

    storage_put(copying->to, copying->family, key, value);
}

void disk_copy(struct sim *sim, unsigned from, unsigned to)
{
    static const enum storage_family FAMILIES[] = {STORAGE_DATA, STORAGE_LOG, STORAGE_HINT,
                                                   STORAGE_META, STORAGE_DUE};
    struct sim_disk *disk = sim->nodes[to].disk;
    struct storage *storage = sim->nodes[to].storage;

    memory_reopen(storage);
    for (unsigned i = 0; i < ARRAY_COUNT(FAMILIES); i++) {
        struct copying copying = {storage, FAMILIES[i]};
        memory_for_each(sim->nodes[from].storage, FAMILIES[i], copy_one, &copying);
    }
    enum err err = storage_commit(storage);
    ASSERT(err == OK);
    err = storage_sync(storage);
    ASSERT(err == OK);
    memcpy(disk->markers, sim->nodes[from].disk->markers, sizeof(disk->markers));
    disk->has_marker = sim->nodes[from].disk->has_marker;
}

void disk_fail_write(struct sim *sim, unsigned index)
{
    uint64_t nth = 1 + prng_below(&sim->prng, 3);
    if (prng_chance(&sim->prng, 2)) {
        memory_fail_commit(sim->nodes[index].storage, nth);
    } else {
        memory_fail_sync(sim->nodes[index].storage, nth);
    }
}

void disk_end_faults(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    node_disk_short(sim, index, 0);
    node->disk_slow_until_ns = node->read_error_until_ns = node->read_corrupt_until_ns = 0;
    node->syncs_hang_until_ns = node->reads_hang_until_ns = node->syncs_slowed_ns = 0;
    struct sim_event *const running[] = {&node->disk->sync, &node->disk->store, &node->disk->note};
    for (size_t i = 0; i < ARRAY_COUNT(running); i++) {
        if (sim_is_pending(running[i])) {
            sim_after(sim, running[i], 0);
        }
    }
    LIST_FOR (item, &node->requests) {
        sim_after(sim, &CONTAINER_OF(item, struct sim_request, link)->event, 0);
    }
    if (node_is_up(sim, index)) {
        memory_fail_commit(node->storage, 0);
        memory_fail_sync(node->storage, 0);
    }
}

void disk_start(struct sim *sim, unsigned index)
{
    struct sim_disk *disk = sim->nodes[index].disk;

    disk->closed_max = disk->writing_max = disk->written_max = sim->nodes[index].applied_max;
    memory_reopen(sim->nodes[index].storage);
    hints_on_start(sim, index);
    if (sim->swarm.sync == SYNC_INTERVAL) {
        sim_after(sim, &disk->interval, sim->options->sync_interval_ms * NS_PER_MS);
    }
}

void disk_init(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    list_init(&node->requests);
    node->storage = memory_new();
    if (sim->swarm.faults[FAULT_DATA_LOSS]) {
        memory_keep_history(node->storage, HISTORY_MAX);
    }
    node->disk = mem_alloc_zero(1, sizeof(*node->disk));
    *node->disk = (struct sim_disk){.sim = sim,
                                    .index = index,
                                    .store.run = store_run,
                                    .note.run = note_run,
                                    .sync.run = sync_run,
                                    .interval.run = interval_run,
                                    .report.run = report_run};
    commit_queue_init(&node->disk->queue, sim->swarm.sync, UINT64_MAX);
    list_init(&node->disk->scans_waiting);
}

void disk_release(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    ASSERT(list_empty(&node->requests));
    sim_cancel(sim, &node->disk->sync);
    storage_close(node->storage);
    mem_free(node->disk);
}
