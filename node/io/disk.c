#include "node/io/disk.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/refbuf.h"
#include "base/time_units.h"
#include "node/env/disk_load.h"
#include "node/io/ballast.h"
#include "node/io/memory_budget.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "storage/rocks_blobs.h"

enum {
    SCAN_ARENA_SIZE = 64 * 1024,
    READ_ARENA_SIZE = 64,     /* Per key. Thousands of reads may be in flight. */
    READ_TASK_NS = NS_PER_MS, /* The intended duration of a task that reads records. */
    READ_MEMORY_DIVISOR = 16, /* The part of memory-bytes for the records of running reads. */
    READ_NS_WEIGHT = 8,       /* A task contributes 1/8 to the moving average of the read time. */
    COLD_READS = 16,          /* See tries_memory. */
    PROBE_IDLE_MS = 500,      /* After so long without a sync, a thread tests the disk. */
    LATE_MS = 100,            /* See tries_memory. */
    SAMPLE_MS = 800,          /* A shorter sample could consist of one unlucky sync. */
    PROBE_READ_MS = 10,       /* While reads take so long, a worker tests them. */
    LOAD_WORKERS = 2,         /* They take no part of DISK_RUNNING_MAX from the reads. */
    OTHER_WORKERS = 3,        /* Of libuv's pool: upkeep.h, trace_file.h and tls_reload.h. */
};

#define LARGEST_RECORD BYTES_LITERAL("largest-record")

static const uint64_t COMPACTION_LOG_NS = 60 * NS_PER_SECOND;

struct disk_task {
    uv_work_t work;
    struct disk *disk;
    struct list link; /* In one of the lists of struct disk. */
    struct disk_timer timer;
    uv_work_cb on_work;
    uv_after_work_cb on_done;
    uint64_t id; /* The id of a scan. */
    enum storage_family family;
    /* The arrays of a read task, and its keys, are in `arena`. */
    struct storage_read *reads;
    uint64_t *read_ids;
    size_t reads_count, reads_max;
    uint64_t took_ns; /* Of a worker's reads. */
    struct storage_drop drop;
    enum storage_dropped dropped;
    const struct fill_piece *piece; /* Of a load, in `arena` like its report. */
    struct refbuf *share;           /* Holds the records of the piece. */
    const struct fill_report *report;
    size_t largest_size; /* Of the values in the piece. */
    struct storage_range range;
    struct commit_position position; /* A scan begins once this is written. */
    struct arena arena;
    struct storage_entry *entries;
    size_t entries_count;
    bool more;
    enum err err;
};

/* End the process after a failure of the store. All acknowledged writes are already durable. */
NORETURN static void die(struct disk *disk, const char *what)
{
    ballast_exit(disk->log, disk->options, storage_failure(disk->storage),
                 "%s %s failed, so this node stops and acknowledges nothing more", what,
                 disk->options->data_dir);
}

static void commit_or_die(struct disk *disk)
{
    enum err err = storage_commit(disk->storage);

    if (err == ERR_CORRUPT) {
        disk->on_corrupt_file(disk->context);
        err = storage_commit(disk->storage);
    }
    if (err != OK) {
        die(disk, "a write to");
    }
}

static void sync_or_die(struct disk *disk)
{
    if (storage_sync(disk->storage) != OK) {
        die(disk, "a sync of");
    }
}

static void marker_or_die(struct disk *disk, int error)
{
    if (error != 0) {
        ballast_exit(disk->log, disk->options, strerror(error),
                     "a write to %s/commit-marker failed, so this node stops",
                     disk->options->data_dir);
    }
}

/* Return the nanoseconds until the commit marker must be synced, or UINT64_MAX if it is clean. */
static uint64_t marker_due_ns(const struct disk *disk)
{
    uint64_t period_ns = disk->options->commit_marker_sync_ms * NS_PER_MS;
    uint64_t ago_ns = uv_hrtime() - disk->commit_marker_file->synced_ns;

    if (!disk->commit_marker_file->is_dirty) {
        return UINT64_MAX;
    }
    /* A new file must be durable before the first acknowledgement. */
    return disk->commit_marker_file->is_new || ago_ns >= period_ns ? 0 : period_ns - ago_ns;
}

static void marker_sync_if_due(struct disk *disk)
{
    if (marker_due_ns(disk) == 0) {
        marker_or_die(disk, commit_marker_sync(disk->commit_marker_file, uv_hrtime()));
    }
}

/* --- The size of the largest record ----------------------------------------------------------- */

/* Return the record size at which each of DISK_RUNNING_MAX tasks can read one key. */
static size_t task_size_max(const struct disk *disk)
{
    return (size_t)(disk->options->memory_bytes / READ_MEMORY_DIVISOR / DISK_RUNNING_MAX);
}

/* The first reads after a start can all find large records, before any of them has told its size.
 * A store without blob files has at most a few write buffers of those, so it starts afresh. */
static void load_largest_size(struct disk *disk)
{
    struct storage_stats stats;
    struct buf value;

    disk->stored_largest_size = ROCKS_BLOB_SIZE_MIN;
    storage_stats(disk->storage, &stats);
    if (stats.blob_bytes == 0) {
        return;
    }
    disk->first_reads_left = DISK_FIRST_READS;
    buf_init(&value, sizeof(uint32_t));
    if (storage_get(disk->storage, STORAGE_META, LARGEST_RECORD, STORAGE_TIER_ALL, &value) == OK &&
        value.size == sizeof(uint32_t)) {
        disk->stored_largest_size = be32_at(value.data);
        disk->largest_size = MAX(disk->largest_size, disk->stored_largest_size);
    }
    buf_release(&value);
}

/* Account for a record of `size` bytes in the open batch. The size of a separate payload is not
 * stored, because its readers learn it from the metadata, and then wait for memory. */
static void store_largest_size(struct disk *disk, struct bytes key, size_t size)
{
    uint8_t value[sizeof(uint32_t)];

    disk->largest_size = MAX(disk->largest_size, size);
    if (size > disk->stored_largest_size && (key.data[0] & KEY_PAYLOAD_BIT) == 0) {
        disk->stored_largest_size = size;
        be32_set(value, (uint32_t)size);
        commit_queue_put(&disk->queue, STORAGE_META, LARGEST_RECORD,
                         &(struct bytes){value, sizeof(value)});
    }
}

/* Return the size that a read must allow for. The stored size does not cover what version 2.1 has
 * written, so the first reads assume large records until they have sampled the store. */
static size_t assumed_size(const struct disk *disk)
{
    if (disk->first_reads_left > 0) {
        return MAX(disk->largest_size, MIN(task_size_max(disk), (size_t)SIBLINGS_SIZE_MAX));
    }
    return disk->largest_size;
}

/* --- The threads ------------------------------------------------------------------------------ */

static bool is_sync_due(const struct disk *disk)
{
    return !disk->is_syncing && commit_queue_is_sync_due(&disk->queue);
}

/* Release the mutex, and wake a thread if there is work that none has taken. */
static void unlock_and_wake(struct disk *disk)
{
    bool has_work = commit_queue_is_write_due(&disk->queue) || is_sync_due(disk);

    uv_mutex_unlock(&disk->mutex);
    if (has_work) {
        uv_cond_signal(&disk->wake_thread);
    }
}

static void store_change(void *storage, enum storage_family family, struct bytes key,
                         const struct bytes *value)
{
    if (value != NULL) {
        storage_put(storage, family, key, *value);
    } else {
        storage_delete(storage, family, key);
    }
}

/* The mutex is held before and after each of the following functions, but not during their I/O. */

static void wake_loop(struct disk *disk)
{
    uv_mutex_unlock(&disk->mutex); /* The woken loop may preempt this thread. */
    wake_send(&disk->wake_loop);
    uv_mutex_lock(&disk->mutex);
}

static void write_commits(struct disk *disk)
{
    struct commit_write write;

    commit_queue_begin_write(&disk->queue, &write);
    disk->write_ns = uv_hrtime();
    unlock_and_wake(disk);
    if (write.snapshot.number != 0) {
        storage_set_snapshot(disk->storage, write.snapshot.number, write.snapshot.is_held);
    } else {
        commit_write_visit(&write, store_change, disk->storage);
        disk_timer_use(&disk->write_timer);
        commit_or_die(disk);
        disk_timer_use(NULL);
        commit_shm_note_written(disk->shm, (struct commit_id){write.sequence, write.marker.hash});
    }
    commit_write_release(&write);
    uv_mutex_lock(&disk->mutex);
    uv_cond_signal(&disk->on_written);
    if (commit_queue_end_write(&disk->queue, &write)) {
        wake_loop(disk);
    }
}

static void begin_sync(struct disk *disk)
{
    ASSERT(!disk->is_syncing);
    disk->is_syncing = true;
    disk->sync_ns = uv_hrtime();
    disk->wants_probe = false;
    unlock_and_wake(disk);
}

/* `marker_ns` is when the work on the commit marker began, which counts as one operation. */
static void end_sync(struct disk *disk, uint64_t marker_ns)
{
    uv_mutex_lock(&disk->mutex);
    disk_wait_add(&disk->writes, uv_hrtime() - marker_ns);
    disk->is_syncing = false;
}

static void sync_commits(struct disk *disk)
{
    const struct commit_marker commit_marker = commit_queue_begin_sync(&disk->queue);

    begin_sync(disk);
    uint64_t began_ns = uv_hrtime();
    sync_or_die(disk);
    uint64_t took_ns = uv_hrtime() - began_ns;
    marker_or_die(disk, commit_marker_write(disk->commit_marker_file, &commit_marker));
    marker_sync_if_due(disk);
    end_sync(disk, began_ns + took_ns);
    commit_queue_end_sync(&disk->queue);
    disk->synced_marker = commit_marker;
    duration_histogram_add(&disk->fsyncs, took_ns / NS_PER_US);
    disk_wait_add(&disk->writes, took_ns);
    wake_loop(disk);
}

/* Store the marker of the last sync again. The sync of a clean file might not reach the device. */
static void probe(struct disk *disk)
{
    const struct commit_marker commit_marker = disk->synced_marker;

    begin_sync(disk);
    marker_or_die(disk, commit_marker_write(disk->commit_marker_file, &commit_marker));
    marker_or_die(disk, commit_marker_sync(disk->commit_marker_file, uv_hrtime()));
    end_sync(disk, disk->sync_ns);
}

/* Wait for work, and sync the commit marker when it is due. */
static void wait_for_work(struct disk *disk)
{
    uint64_t due_ns = disk->is_syncing ? UINT64_MAX : marker_due_ns(disk);

    if (disk->wants_probe && !disk->is_syncing) {
        probe(disk);
    } else if (due_ns == UINT64_MAX) {
        uv_cond_wait(&disk->wake_thread, &disk->mutex);
    } else if (due_ns > 0) {
        (void)uv_cond_timedwait(&disk->wake_thread, &disk->mutex, due_ns);
    } else {
        begin_sync(disk);
        marker_sync_if_due(disk);
        end_sync(disk, disk->sync_ns);
    }
}

/* A thread syncs what it has just written, so one commit wakes only one thread. */
static void thread_main(void *context)
{
    struct disk *disk = context;

    uv_mutex_lock(&disk->mutex);
    while (!disk->is_stopping) {
        bool writes = commit_queue_is_write_due(&disk->queue);

        if (writes) {
            write_commits(disk);
        }
        if (is_sync_due(disk)) {
            sync_commits(disk);
        } else if (!writes) {
            wait_for_work(disk);
        }
    }
    uv_mutex_unlock(&disk->mutex);
}

/* --- Commits ---------------------------------------------------------------------------------- */

void disk_put(struct disk *disk, const struct effect_disk_put *effect)
{
    if (effect->family == STORAGE_DATA) {
        store_largest_size(disk, effect->key, effect->value.size);
        if (effect->value.size >= ROCKS_BLOB_SIZE_MIN) {
            disk->unsynced_large_bytes += effect->value.size;
        }
    }
    commit_queue_put(&disk->queue, effect->family, effect->key, &effect->value);
}

void disk_delete(struct disk *disk, enum storage_family family, struct bytes key)
{
    commit_queue_put(&disk->queue, family, key, NULL);
}

/* Tell the core if the queue has become full, or has room again. The mutex is held. */
static void report_full(struct disk *disk)
{
    if (commit_queue_update_full(&disk->queue)) {
        loop_defer_event(disk->loop, EVENT_DISK_BLOCKED, 1)->event.disk_blocked.blocked =
            disk->queue.is_full;
    }
}

void disk_commit(struct disk *disk, const struct effect_disk_commit *effect)
{
    commit_shm_note_closed(disk->shm,
                           (struct commit_id){effect->sequence, effect->commit_marker->hash});
    uv_mutex_lock(&disk->mutex);
    commit_queue_close(&disk->queue, effect);
    report_full(disk);
    unlock_and_wake(disk);
}

void disk_snapshot(struct disk *disk, const struct effect_disk_snapshot *effect)
{
    uv_mutex_lock(&disk->mutex);
    commit_queue_snapshot(&disk->queue, effect);
    unlock_and_wake(disk);
}

static void on_interval(uv_timer_t *handle)
{
    struct disk *disk = handle->data;

    uv_mutex_lock(&disk->mutex);
    commit_queue_request_sync(&disk->queue);
    unlock_and_wake(disk);
}

static void start_scans(struct disk *disk, struct commit_position written);
static void run_waiting_tasks(struct disk *disk);

/* A thread has ended a sync, or a write that the loop waits for. */
static void on_progress(void *context)
{
    struct disk *disk = context;

    uv_mutex_lock(&disk->mutex);
    const struct commit_position written = disk->queue.written;
    uint64_t synced = disk->queue.synced;
    uint64_t durable = commit_queue_take_report(&disk->queue);
    report_full(disk);
    uv_mutex_unlock(&disk->mutex);
    if (synced > disk->synced) {
        disk->synced = synced;
        disk->unsynced_large_bytes = 0;
    }
    run_waiting_tasks(disk);
    start_scans(disk, written);
    if (durable != 0) {
        struct event event = {.type = EVENT_DURABLE, .durable = {.sequence = durable}};
        loop_event(disk->loop, &event);
    }
}

uint64_t disk_unwritten_bytes(struct disk *disk)
{
    uv_mutex_lock(&disk->mutex);
    uint64_t bytes = commit_queue_bytes(&disk->queue);
    uv_mutex_unlock(&disk->mutex);
    return bytes;
}

void disk_wait_written(struct disk *disk, uint64_t timeout_ms)
{
    uv_mutex_lock(&disk->mutex);
    (void)commit_queue_await(&disk->queue);
    uv_cond_signal(&disk->wake_thread);
    while (!commit_position_is_reached(disk->queue.closed, disk->queue.written)) {
        if (timeout_ms == 0) {
            uv_cond_wait(&disk->on_written, &disk->mutex);
        } else if (uv_cond_timedwait(&disk->on_written, &disk->mutex, timeout_ms * NS_PER_MS) !=
                   0) {
            break;
        }
    }
    uv_mutex_unlock(&disk->mutex);
}

/* --- Reads and scans -------------------------------------------------------------------------- */

static struct disk_task *task_new(struct disk *disk, size_t arena_size)
{
    struct disk_task *task = mem_alloc_zero(1, sizeof(*task));
    task->disk = disk;
    task->work.data = task;
    task->timer.wait = &disk->reads;
    list_init(&task->link);
    arena_init(&task->arena, arena_size);
    return task;
}

static void task_work(uv_work_t *work)
{
    struct disk_task *task = work->data;

    disk_timer_use(&task->timer);
    task->on_work(work);
    disk_timer_use(NULL);
}

static void task_run(struct disk_task *task)
{
    task->disk->running_count++;
    list_push_back(&task->disk->tasks_running, &task->link);
    int result = uv_queue_work(&task->disk->loop->uv, &task->work, task_work, task->on_done);
    ASSERT(result == 0);
}

/* Return how many records may be read at once: at least two, because a scan may run. */
static size_t reads_at_once(const struct disk *disk)
{
    uint64_t size = disk->options->memory_bytes / READ_MEMORY_DIVISOR;

    return (size_t)MAX(size / MAX(assumed_size(disk), (size_t)1), (uint64_t)2);
}

static bool may_run_task(const struct disk *disk)
{
    if (disk->queue.required > disk->synced && /* Only the loop changes `required`. */
        disk->unsynced_large_bytes > disk->options->memory_bytes / READ_MEMORY_DIVISOR) {
        return false;
    }
    return disk->running_count < DISK_RUNNING_MAX && disk->running_count < reads_at_once(disk);
}

static void task_start(struct disk_task *task, uv_work_cb on_work, uv_after_work_cb on_done)
{
    struct disk *disk = task->disk;

    task->on_work = on_work;
    task->on_done = on_done;
    disk->tasks_count++;
    if (may_run_task(disk)) {
        task_run(task);
    } else {
        list_push_back(&disk->tasks_waiting, &task->link);
    }
}

static void run_waiting_tasks(struct disk *disk)
{
    while (!list_empty(&disk->tasks_waiting) && may_run_task(disk)) {
        struct list *first = disk->tasks_waiting.next;
        list_remove(first);
        task_run(CONTAINER_OF(first, struct disk_task, link));
    }
}

static void task_finished(struct disk_task *task)
{
    struct disk *disk = task->disk;

    list_remove(&task->link);
    disk->tasks_count--;
    disk->running_count--;
    run_waiting_tasks(disk);
}

static void task_free(struct disk_task *task)
{
    for (size_t i = 0; i < task->reads_count; i++) {
        buf_release(&task->reads[i].value);
    }
    refbuf_release(task->share);
    arena_release(&task->arena);
    mem_free(task);
}

/* Map an error to those of EVENT_DISK_READ. A record larger than any valid one is corrupt. */
static enum err read_result(enum err err)
{
    return err == ERR_TOO_LARGE ? ERR_CORRUPT : err;
}

static void read_work(uv_work_t *work)
{
    struct disk_task *task = work->data;
    struct disk *disk = task->disk;
    uint64_t began_ns = uv_hrtime();

    storage_get_many(disk->storage, task->family, task->reads, task->reads_count);
    task->took_ns = uv_hrtime() - began_ns;
}

/* Deliver the results of a read task, and free it. */
static void read_deliver(struct disk_task *task)
{
    for (size_t i = 0; i < task->reads_count; i++) {
        struct event event = {.type = EVENT_DISK_READ,
                              .disk_read = {.id = task->read_ids[i],
                                            .err = read_result(task->reads[i].err),
                                            .value = buf_bytes(&task->reads[i].value)}};
        loop_event(task->disk->loop, &event);
    }
    task_free(task);
}

static void read_done(uv_work_t *work, int status)
{
    struct disk_task *task = work->data;
    struct disk *disk = task->disk;

    ASSERT(status == 0); /* Nothing is ever cancelled. */
    uint64_t each_ns = MIN(task->took_ns / task->reads_count, (uint64_t)READ_TASK_NS);
    disk->read_ns = (disk->read_ns * (READ_NS_WEIGHT - 1) + each_ns) / READ_NS_WEIGHT;
    disk->first_reads_left -= MIN(disk->first_reads_left, task->reads_count);
    for (size_t i = 0; i < task->reads_count; i++) {
        disk->largest_size = MAX(disk->largest_size, task->reads[i].value.size);
        if (task->reads[i].err == ERR_NOT_FOUND) { /* The filters would have answered. */
            disk->cold_count = 0;
        }
    }
    task_finished(task);
    read_deliver(task);
}

/* Create a task for up to `reads_max` keys. */
static struct disk_task *read_new(struct disk *disk, enum storage_family family, size_t reads_max)
{
    size_t each = sizeof(struct storage_read) + sizeof(uint64_t) + READ_ARENA_SIZE;
    struct disk_task *task = task_new(disk, reads_max * each);

    task->family = family;
    task->reads_max = reads_max;
    task->reads = ARENA_ARRAY(&task->arena, struct storage_read, reads_max);
    task->read_ids = ARENA_ARRAY(&task->arena, uint64_t, reads_max);
    return task;
}

static void read_add(struct disk_task *task, uint64_t id, struct bytes key)
{
    ASSERT(task->reads_count < task->reads_max);
    struct storage_read *read = &task->reads[task->reads_count];
    *read = (struct storage_read){.key = arena_copy_bytes(&task->arena, key)};
    buf_init(&read->value, task->disk->value_max);
    task->read_ids[task->reads_count++] = id;
}

void disk_start_reads(struct disk *disk)
{
    if (disk->misses != NULL) {
        task_start(disk->misses, read_work, read_done);
        disk->misses = NULL;
    }
}

/* Answer a read from the store's caches. Return false if that needs the disk. */
static bool read_from_memory(struct disk *disk, uint64_t id, enum storage_family family,
                             struct bytes key)
{
    struct deferred_event *later = loop_defer_event(disk->loop, EVENT_DISK_READ, disk->value_max);
    enum err err = storage_get(disk->storage, family, key, STORAGE_TIER_MEMORY, &later->value);

    if (err == ERR_WOULD_BLOCK) {
        loop_cancel_deferred(disk->loop);
        return false;
    }
    later->event.disk_read.id = id;
    later->event.disk_read.err = read_result(err);
    return true;
}

static bool is_fast(const struct disk *disk)
{
    return disk->read_ns <= READ_TASK_NS / STORAGE_READS_MAX;
}

/* A failed lookup in memory costs half a read. It is left out if a task is needed anyway and the
 * disk is fast. After COLD_READS failures in a row, only one read in as many tries it. While the
 * disk is late by LATE_MS, a task may never end, so every read tries it. */
static bool tries_memory(const struct disk *disk)
{
    return disk->is_late || ((disk->misses == NULL || !is_fast(disk)) &&
                             (disk->cold_count < COLD_READS || disk->cold_count % COLD_READS == 0));
}

void disk_read(struct disk *disk, uint64_t id, enum storage_family family, struct bytes key)
{
    if (disk->misses != NULL &&
        (disk->misses->family != family || disk->misses->reads_count == disk->misses->reads_max)) {
        disk_start_reads(disk);
    }
    if (tries_memory(disk) && read_from_memory(disk, id, family, key)) {
        disk->cold_count = 0;
        return;
    }
    disk->cold_count++;
    if (disk->misses == NULL) {
        size_t reads_max = is_fast(disk) ? STORAGE_READS_MAX : MAX(READ_TASK_NS / disk->read_ns, 1);
        size_t share = reads_at_once(disk) / DISK_RUNNING_MAX;
        disk->misses = read_new(disk, family, MIN(reads_max, MAX(share, (size_t)1)));
    }
    read_add(disk->misses, id, key);
}

static void scan_work(uv_work_t *work)
{
    struct disk_task *task = work->data;
    task->err = storage_scan(task->disk->storage, &task->range, &task->arena, &task->entries,
                             &task->entries_count, &task->more);
}

static void scan_done(uv_work_t *work, int status)
{
    struct disk_task *task = work->data;
    ASSERT(status == 0);
    bool has_records = task->range.family == STORAGE_DATA && !task->range.is_packed;
    struct event event = {.type = EVENT_DISK_SCAN,
                          .disk_scan = {.id = task->id,
                                        .err = task->err,
                                        .more = task->more,
                                        .has_records = has_records,
                                        .omits_payloads = task->range.omits_payloads,
                                        .entries = task->entries,
                                        .entries_count = task->entries_count}};
    task_finished(task);
    loop_event(task->disk->loop, &event);
    task_free(task);
}

/* Start the scans that have waited for the store to reach `written`. */
static void start_scans(struct disk *disk, struct commit_position written)
{
    LIST_FOR_SAFE (item, after, &disk->scans_waiting) {
        struct disk_task *task = CONTAINER_OF(item, struct disk_task, link);
        if (!commit_position_is_reached(task->position, written)) {
            break; /* The later scans wait for at least as much. */
        }
        list_remove(&task->link);
        task_start(task, scan_work, scan_done);
    }
}

void disk_scan(struct disk *disk, uint64_t id, const struct storage_range *range)
{
    struct disk_task *task = task_new(disk, SCAN_ARENA_SIZE);
    task->id = id;
    task->range = *range;
    task->range.from = arena_copy_bytes(&task->arena, range->from);
    task->range.to = arena_copy_bytes(&task->arena, range->to);
    task->range.prefixes = arena_copy_bytes(&task->arena, range->prefixes);
    list_push_back(&disk->scans_waiting, &task->link);
    uv_mutex_lock(&disk->mutex);
    task->position = commit_queue_await(&disk->queue);
    const struct commit_position written = disk->queue.written;
    unlock_and_wake(disk);
    start_scans(disk, written);
}

static void drop_work(uv_work_t *work)
{
    struct disk_task *task = work->data;

    task->dropped = storage_drop(task->disk->storage, &task->drop);
}

static void drop_done(uv_work_t *work, int status)
{
    struct disk_task *task = work->data;
    struct event event = {.type = EVENT_DISK_DROP, .disk_drop = {task->dropped}};

    ASSERT(status == 0);
    task_finished(task);
    loop_event(task->disk->loop, &event);
    task_free(task);
}

void disk_drop(struct disk *disk, const struct storage_drop *drop)
{
    struct disk_task *task = task_new(disk, READ_ARENA_SIZE);

    task->drop = *drop;
    task_start(task, drop_work, drop_done);
}

/* --- Loads ------------------------------------------------------------------------------------ */

static void load_work(uv_work_t *work)
{
    struct disk_task *task = work->data;

    task->report = disk_load_execute(storage_load, task->disk->storage, task->piece, &task->arena);
    for (size_t i = 0; task->report->err == OK && i < task->report->entries_count; i++) {
        task->largest_size = MAX(task->largest_size, task->report->entries[i].value.size);
    }
}

static void run_waiting_loads(struct disk *disk);

static void load_done(uv_work_t *work, int status)
{
    struct disk_task *task = work->data;
    struct disk *disk = task->disk;
    struct event event = {.type = EVENT_DISK_LOAD, .disk_load = task->report};

    ASSERT(status == 0);
    disk->tasks_count--;
    disk->running_loads &= ~(1U << task->piece->number);
    disk->largest_size = MAX(disk->largest_size, task->largest_size);
    run_waiting_loads(disk);
    loop_event(disk->loop, &event);
    task_free(task);
}

/* Start the oldest pieces, but one at a time of each load. */
static void run_waiting_loads(struct disk *disk)
{
    LIST_FOR_SAFE (item, after, &disk->loads_waiting) {
        struct disk_task *task = CONTAINER_OF(item, struct disk_task, link);
        uint32_t bit = 1U << task->piece->number;
        if (__builtin_popcount(disk->running_loads) == LOAD_WORKERS) {
            return;
        }
        if ((disk->running_loads & bit) == 0) {
            disk->running_loads |= bit;
            list_remove(item);
            int result = uv_queue_work(&disk->loop->uv, &task->work, load_work, load_done);
            ASSERT(result == 0);
        }
    }
}

void disk_load(struct disk *disk, const struct effect_disk_load *effect)
{
    struct disk_task *task = task_new(disk, SCAN_ARENA_SIZE);

    task->piece = fill_piece_copy(effect->piece, &task->arena);
    task->share = refbuf_retain(effect->share);
    disk->tasks_count++;
    list_push_back(&disk->loads_waiting, &task->link);
    run_waiting_loads(disk);
}

/* --- Monitoring ------------------------------------------------------------------------------- */

struct duration_histogram disk_fsyncs(struct disk *disk)
{
    uv_mutex_lock(&disk->mutex);
    struct duration_histogram fsyncs = disk->fsyncs;
    uv_mutex_unlock(&disk->mutex);
    return fsyncs;
}

void disk_check(struct disk *disk, const struct storage_stats *stats)
{
    if (stats->background_errors > stats->compactions_failed) {
        sync_or_die(disk);
    }
    uint64_t now_ns = uv_hrtime();
    if (stats->compactions_failed > 0) {
        ballast_note_full();
    }
    if (stats->compactions_failed > disk->compactions_failed && now_ns >= disk->compaction_log_ns) {
        disk->compaction_log_ns = now_ns + COMPACTION_LOG_NS; /* It fails every second. */
        log_line(disk->log, LOG_WARNING,
                 "a compaction in %s ran out of disk space. No data is lost: compaction resumes "
                 "once enough space is free",
                 disk->options->data_dir);
    }
    disk->compactions_failed = stats->compactions_failed;
}

static void probe_read_work(uv_work_t *work)
{
    struct disk_task *task = work->data;

    disk_wait_probe_read(task->disk->options->data_dir);
}

static void probe_read_done(uv_work_t *work, int status)
{
    struct disk_task *task = work->data;

    ASSERT(status == 0);
    task_finished(task);
    task_free(task);
}

/* Return the time of the reads that have finished. A node whose reads are slow soon gets none but
 * those that the page cache serves, because the others avoid it. Without a probe it would seem to
 * have recovered. A probe only confirms what real reads have shown, because a node may need no
 * others. */
static uint64_t watch_reads(struct disk *disk)
{
    uint64_t real_ns = disk_wait_take(&disk->reads);
    uint64_t probed_ns = disk_wait_take(&disk->probed_reads);

    if (real_ns >= PROBE_READ_MS * NS_PER_MS) {
        disk->slow_read_ns = real_ns;
    }
    uint64_t wait_ns = MAX(real_ns, MIN(probed_ns, disk->slow_read_ns));
    if (wait_ns >= PROBE_READ_MS * NS_PER_MS && list_empty(&disk->tasks_waiting)) {
        struct disk_task *task = task_new(disk, READ_ARENA_SIZE);
        task->timer.wait = &disk->probed_reads;
        task_start(task, probe_read_work, probe_read_done);
    }
    return wait_ns;
}

static uint64_t sample_wait_ms(struct disk *disk)
{
    uint64_t reads_ns = watch_reads(disk), writes_ns = disk_wait_take(&disk->writes);
    uint64_t now_ns = uv_hrtime();
    uint64_t oldest_ns = disk_timer_running_ns(&disk->write_timer, now_ns);

    LIST_FOR (item, &disk->tasks_running) {
        const struct disk_task *task = CONTAINER_OF(item, struct disk_task, link);
        uint64_t running_ns = disk_timer_running_ns(&task->timer, now_ns);
        oldest_ns = MAX(oldest_ns, running_ns);
    }
    uv_mutex_lock(&disk->mutex);
    if (disk->is_syncing) {
        oldest_ns = MAX(oldest_ns, now_ns - MIN(disk->sync_ns, now_ns));
    } else if (disk->synced > 0 && now_ns >= disk->sync_ns + PROBE_IDLE_MS * NS_PER_MS) {
        disk->wants_probe = true;
        uv_cond_signal(&disk->wake_thread);
    }
    uv_mutex_unlock(&disk->mutex);
    disk->is_late = oldest_ns >= LATE_MS * NS_PER_MS;
    return MAX(MAX(reads_ns, writes_ns), oldest_ns) / NS_PER_MS;
}

uint64_t disk_writing_ms(struct disk *disk)
{
    uv_mutex_lock(&disk->mutex);
    uint64_t writing_ns = disk->queue.is_writing ? uv_hrtime() - disk->write_ns : 0;
    uv_mutex_unlock(&disk->mutex);
    return writing_ns / NS_PER_MS;
}

uint64_t disk_watch(struct disk *disk)
{
    uint64_t now_ns = uv_hrtime();

    if (now_ns - disk->sampled_ns >= SAMPLE_MS * NS_PER_MS) {
        disk->sampled_ns = now_ns;
        disk->wait_ms = sample_wait_ms(disk);
    }
    return disk->wait_ms;
}

bool disk_is_idle(const struct disk *disk)
{
    return disk->tasks_count == 0 && disk->misses == NULL;
}

/* --- Startup and shutdown --------------------------------------------------------------------- */

void disk_size_thread_pool(void)
{
    char threads[16];

    (void)snprintf(threads, sizeof(threads), "%d", DISK_RUNNING_MAX + LOAD_WORKERS + OTHER_WORKERS);
    int result = setenv("UV_THREADPOOL_SIZE", threads, 0 /* overwrite */);
    MAYBE(result != 0);
}

void disk_attach(struct disk *disk, struct storage *storage,
                 struct commit_marker_file *commit_marker_file, struct commit_shm *shm)
{
    disk->shm = shm;
    disk->commit_marker_file = commit_marker_file;
    disk->storage = storage;
    disk->is_stopping = disk->wants_probe = false;
    disk->compactions_failed = 0;
    disk->synced = 0;
    commit_queue_init(&disk->queue, disk->options->sync, memory_budget_queue_bytes(disk->options));
    load_largest_size(disk);
    uv_mutex_init(&disk->mutex);
    uv_cond_init(&disk->wake_thread);
    uv_cond_init(&disk->on_written);
    for (size_t i = 0; i < DISK_THREADS; i++) {
        int result = uv_thread_create(&disk->threads[i], thread_main, disk);
        ASSERT(result == 0);
    }
}

void disk_init(struct disk *disk, struct loop *loop, struct log *log, const struct options *options,
               struct storage *storage, struct commit_marker_file *commit_marker_file,
               struct commit_shm *shm)
{
    memset(disk, 0, sizeof(*disk));
    disk->loop = loop;
    disk->log = log;
    disk->options = options;
    disk->value_max = OBJECT_SIZE_MAX;
    disk->write_timer.wait = &disk->writes;
    list_init(&disk->scans_waiting);
    list_init(&disk->loads_waiting);
    list_init(&disk->tasks_waiting);
    list_init(&disk->tasks_running);
    wake_init(&disk->wake_loop, &loop->uv, on_progress, disk);
    uv_timer_init(&loop->uv, &disk->interval);
    disk->interval.data = disk;
    if (options->sync == SYNC_INTERVAL) {
        uv_timer_start(&disk->interval, on_interval, options->sync_interval_ms,
                       options->sync_interval_ms);
    }
    disk_attach(disk, storage, commit_marker_file, shm);
}

void disk_detach(struct disk *disk)
{
    ASSERT(disk_is_idle(disk));
    while (!list_empty(&disk->scans_waiting)) {
        struct disk_task *task = CONTAINER_OF(disk->scans_waiting.next, struct disk_task, link);
        list_remove(&task->link);
        task_free(task);
    }
    disk_wait_written(disk, 0 /* timeout_ms */);
    uv_mutex_lock(&disk->mutex);
    disk->is_stopping = true;
    uv_cond_broadcast(&disk->wake_thread);
    uv_mutex_unlock(&disk->mutex);
    for (size_t i = 0; i < DISK_THREADS; i++) {
        uv_thread_join(&disk->threads[i]);
    }
    sync_or_die(disk);
    if (disk->queue.written.sequence > 0) {
        struct commit_marker commit_marker = disk->queue.written_marker;
        commit_marker.unsynced = false;
        marker_or_die(disk, commit_marker_write(disk->commit_marker_file, &commit_marker));
        marker_or_die(disk, commit_marker_sync(disk->commit_marker_file, uv_hrtime()));
    }
    storage_close(disk->storage);
    commit_queue_release(&disk->queue);
    uv_cond_destroy(&disk->on_written);
    uv_cond_destroy(&disk->wake_thread);
    uv_mutex_destroy(&disk->mutex);
}

void disk_close(struct disk *disk)
{
    disk_detach(disk);
    wake_close(&disk->wake_loop);
    uv_close((uv_handle_t *)&disk->interval, NULL);
}
