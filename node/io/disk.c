/* node/io/disk.c - the loop's side first, then the sync thread's, then the workers'. */
#include "node/io/disk.h"

#include <string.h>

#include "base/mutant.h"
#include "node/io/ballast.h"
#include "node/io/datadir.h"

enum {
    RECORD_SLACK = 1024 * 1024,
    SCAN_ARENA_SIZE = 64 * 1024,
    READ_ARENA_SIZE = 64, /* It holds a key, and thousands may be read at once. */
};

static const uint64_t MERGE_WORDS_NS = (uint64_t)60 * 1000000000;

struct disk_task {
    uv_work_t work;
    struct disk *disk;
    struct list link; /* In scans_waiting or tasks_waiting. */
    uv_work_cb on_work;
    uv_after_work_cb on_done;
    uint64_t id;
    enum storage_family family;
    struct bytes key; /* Of a read; lies in `arena`. */
    struct storage_range range;
    struct arena arena;
    struct buf value;
    struct storage_entry *entries;
    size_t entries_count;
    bool more;
    enum err err;
};

/* What is acknowledged is on the disk; what comes now could not be promised. */
NORETURN static void die(struct disk *disk, const char *what)
{
    const char *why = storage_failure(disk->storage);
    if (strstr(why, "Corruption") != NULL) { /* A compaction met it, and would at every start. */
        int error = store_condemn(disk->options->data_dir, why);
        MAYBE(error != 0);
    }
    spare_end(disk->log, disk->options, why,
              "%s %s failed, so this node stops and acknowledges nothing more", what,
              disk->options->data_dir);
}

static void commit_or_die(struct disk *disk)
{
    if (storage_commit(disk->storage) != OK) {
        die(disk, "a write to");
    }
    disk->is_batch_open = false;
}

static void sync_or_die(struct disk *disk)
{
    if (storage_sync(disk->storage) != OK) {
        die(disk, "a sync of");
    }
}

static void anchor_or_die(struct disk *disk, int error)
{
    if (error != 0) {
        spare_end(disk->log, disk->options, strerror(error),
                  "a write to %s/anchor failed, so this node stops", disk->options->data_dir);
    }
}

/* Return in how many ns the anchor has to be synced, 0: at once; UINT64_MAX: it need not be. */
static uint64_t anchor_due_ns(const struct disk *disk)
{
    uint64_t period_ns = disk->options->anchor_sync_ms * (uint64_t)1000000;
    uint64_t ago_ns = uv_hrtime() - disk->anchor_file->synced_ns;

    if (!disk->anchor_file->is_dirty) {
        return UINT64_MAX;
    }
    /* A new file's name must be there before anything is acknowledged. */
    return disk->anchor_file->is_new || ago_ns >= period_ns ? 0 : period_ns - ago_ns;
}

static void anchor_sync_if_due(struct disk *disk)
{
    if (anchor_due_ns(disk) == 0) {
        anchor_or_die(disk, anchor_sync(disk->anchor_file, uv_hrtime()));
    }
}

/* --- pieces of large values ------------------------------------------------------------------- */

/* A value that nothing names any more: its file goes once that is durable. */
struct removal {
    struct list link;
    uint8_t id[BLOB_ID_SIZE];
    uint64_t after; /* A commit behind this one. */
};

static void removal_free(struct removal *removal)
{
    list_remove(&removal->link);
    mem_free(removal);
}

/* It is being fetched once more. */
static void keep_file(struct disk *disk, const uint8_t *id)
{
    LIST_FOR_SAFE (link, after, &disk->removals) {
        struct removal *removal = CONTAINER_OF(link, struct removal, link);
        if (memcmp(removal->id, id, BLOB_ID_SIZE) == 0) {
            removal_free(removal);
        }
    }
}

static void piece_put(struct disk *disk, const struct effect_disk_put *effect)
{
    keep_file(disk, effect->key.data);
    piece_files_write(&disk->files, effect->key, effect->value);
}

/* The last piece to go takes the file with it. */
static void piece_delete(struct disk *disk, struct bytes key)
{
    if (be32_at(key.data + BLOB_ID_SIZE) == 0) {
        struct removal *removal = mem_alloc_zero(1, sizeof(*removal));
        memcpy(removal->id, key.data, BLOB_ID_SIZE);
        removal->after = disk->committed;
        list_push_back(&disk->removals, &removal->link);
    }
}

/* `synced`: also where commits are reported before they are, a power failure may bring back the
 * record that names the value. */
static void remove_unnamed(struct disk *disk, uint64_t synced)
{
    while (!list_empty(&disk->removals)) {
        struct removal *first = CONTAINER_OF(disk->removals.next, struct removal, link);
        if (first->after >= synced) {
            return;
        }
        piece_files_remove(&disk->files, (struct bytes){first->id, BLOB_ID_SIZE});
        removal_free(first);
    }
}

/* --- the open batch --------------------------------------------------------------------------- */

void disk_put(struct disk *disk, const struct effect_disk_put *effect)
{
    if (effect->family == STORAGE_BLOB) {
        piece_put(disk, effect);
        return;
    }
    disk->is_batch_open = true;
    storage_put(disk->storage, effect->family, effect->key, effect->value);
}

void disk_delete(struct disk *disk, enum storage_family family, struct bytes key)
{
    if (family == STORAGE_BLOB) {
        piece_delete(disk, key);
        return;
    }
    disk->is_batch_open = true;
    storage_delete(disk->storage, family, key);
}

static void scan_start(struct disk_task *task);

static void want_sync(struct disk *disk)
{
    uv_mutex_lock(&disk->mutex);
    disk->wanted = disk->committed;
    disk->wanted_anchor = disk->commit_marker;
    uv_cond_signal(&disk->wake_thread);
    uv_mutex_unlock(&disk->mutex);
}

/* The system takes a write at once, but where the disk hangs or its file system is frozen. */
static void commit_in_time(struct disk *disk)
{
    uint64_t began_ns = uv_hrtime();

    commit_or_die(disk);
    uint64_t took_ms = (uv_hrtime() - began_ns) / 1000000;
    if (took_ms >= DISK_SLOW_MS) {
        log_line(disk->log, LOG_WARNING,
                 "a write to %s took %llu ms, and this node answered nobody meanwhile: look at the "
                 "disk (dmesg, iostat), and at what freezes it (snapshots, backups)",
                 disk->options->data_dir, (unsigned long long)took_ms);
    }
}

void disk_commit(struct disk *disk, uint64_t sequence, const struct commit_marker *commit_marker)
{
    ASSERT(sequence > disk->committed);
    bool was_written = disk->is_batch_open;
    commit_in_time(disk);
    witness_note(disk->last_commit, sequence, commit_marker->hash);
    bool all_reported = disk->reported == disk->committed;
    disk->committed = sequence;
    disk->commit_marker = *commit_marker;
    while (!list_empty(&disk->scans_waiting)) {
        struct disk_task *task = CONTAINER_OF(disk->scans_waiting.next, struct disk_task, link);
        list_remove(&task->link);
        scan_start(task);
    }
    if (disk->options->sync != SYNC_ALWAYS || (!was_written && all_reported) ||
        MUTANT(disk_ack_unsynced)) {
        disk->reported = sequence;
        loop_event_later(disk->loop, EVENT_DURABLE, 1)->event.durable.sequence = sequence;
    } else {
        want_sync(disk);
    }
}

static void on_interval(uv_timer_t *handle)
{
    want_sync(handle->data);
}

static void tell_done(struct disk *disk, uint64_t request, enum err err)
{
    struct event *event = &loop_event_later(disk->loop, EVENT_DISK_READ, 1)->event;

    event->disk_read.id = request;
    event->disk_read.err = err;
    disk->tasks_count--;
}

static void on_synced(void *context)
{
    struct disk *disk = context;
    uint64_t request;

    while (piece_files_kept(&disk->files, &request)) {
        tell_done(disk, request, ERR_NOT_FOUND);
    }
    uv_mutex_lock(&disk->mutex);
    uint64_t synced = disk->synced;
    uv_mutex_unlock(&disk->mutex);
    remove_unnamed(disk, synced);
    if (synced > disk->reported) {
        disk->reported = synced;
        struct event event = {.type = EVENT_DURABLE, .durable = {.sequence = synced}};
        loop_event(disk->loop, &event);
    }
}

/* --- the sync thread -------------------------------------------------------------------------- */

/* The mutex is held. When writing has stopped, the anchor is still to be synced. */
static void wait_for_work(struct disk *disk)
{
    uint64_t due_ns = anchor_due_ns(disk);

    if (due_ns == UINT64_MAX) {
        uv_cond_wait(&disk->wake_thread, &disk->mutex);
    } else if (due_ns > 0) {
        (void)uv_cond_timedwait(&disk->wake_thread, &disk->mutex, due_ns);
    } else {
        uv_mutex_unlock(&disk->mutex);
        anchor_sync_if_due(disk);
        uv_mutex_lock(&disk->mutex);
    }
}

static void sync_main(void *context)
{
    struct disk *disk = context;

    uv_mutex_lock(&disk->mutex);
    for (;;) {
        while (disk->wanted == disk->synced && !disk->is_stopping) {
            wait_for_work(disk);
        }
        if (disk->wanted == disk->synced) {
            break;
        }
        uint64_t target = disk->wanted;
        struct commit_marker commit_marker = disk->wanted_anchor;
        uv_mutex_unlock(&disk->mutex);
        sync_or_die(disk);
        anchor_or_die(disk, anchor_write(disk->anchor_file, &commit_marker));
        anchor_sync_if_due(disk);
        uv_mutex_lock(&disk->mutex);
        disk->synced = target;
        if (!disk->is_stopping) { /* Who is woken may run before this thread does again. */
            uv_mutex_unlock(&disk->mutex);
            wake_send(&disk->wake_loop);
            uv_mutex_lock(&disk->mutex);
        }
    }
    uv_mutex_unlock(&disk->mutex);
}

/* --- reads and scans -------------------------------------------------------------------------- */

static struct disk_task *task_new(struct disk *disk, uint64_t id, size_t arena_size)
{
    struct disk_task *task = mem_alloc_zero(1, sizeof(*task));
    task->disk = disk;
    task->id = id;
    task->work.data = task;
    list_init(&task->link);
    arena_init(&task->arena, arena_size);
    buf_init(&task->value, disk->value_max);
    return task;
}

static void task_run(struct disk_task *task)
{
    task->disk->running_count++;
    int result = uv_queue_work(&task->disk->loop->uv, &task->work, task->on_work, task->on_done);
    ASSERT(result == 0);
}

static void task_start(struct disk_task *task, uv_work_cb on_work, uv_after_work_cb on_done)
{
    struct disk *disk = task->disk;

    task->on_work = on_work;
    task->on_done = on_done;
    disk->tasks_count++;
    if (disk->running_count < DISK_RUNNING_MAX) {
        task_run(task);
    } else {
        list_push_back(&disk->tasks_waiting, &task->link);
    }
}

/* A task has come back: the next one begins. */
static void task_back(struct disk *disk)
{
    disk->tasks_count--;
    disk->running_count--;
    if (!list_empty(&disk->tasks_waiting)) {
        struct list *first = disk->tasks_waiting.next;
        list_remove(first);
        task_run(CONTAINER_OF(first, struct disk_task, link));
    }
}

static void task_free(struct disk_task *task)
{
    arena_release(&task->arena);
    buf_release(&task->value);
    mem_free(task);
}

/* The core knows four answers; a record larger than any it wrote is a broken one. */
static enum err read_answer(enum err err)
{
    return err == ERR_TOO_LARGE ? ERR_CORRUPT : err;
}

static void read_work(uv_work_t *work)
{
    struct disk_task *task = work->data;
    struct disk *disk = task->disk;

    task->err =
        task->family == STORAGE_BLOB
            ? piece_files_read(&disk->files, task->key, &task->value)
            : storage_get(disk->storage, task->family, task->key, STORAGE_TIER_ALL, &task->value);
}

static void read_done(uv_work_t *work, int status)
{
    struct disk_task *task = work->data;
    ASSERT(status == 0); /* Nothing is ever cancelled. */
    struct event event = {.type = EVENT_DISK_READ,
                          .disk_read = {.id = task->id,
                                        .err = read_answer(task->err),
                                        .value = buf_bytes(&task->value)}};
    task_back(task->disk);
    loop_event(task->disk->loop, &event);
    task_free(task);
}

static struct disk_task *read_new(struct disk *disk, uint64_t id, enum storage_family family,
                                  struct bytes key)
{
    struct disk_task *task = task_new(disk, id, READ_ARENA_SIZE);

    task->family = family;
    task->key = arena_copy_bytes(&task->arena, key);
    return task;
}

static void piece_wait(struct disk *disk, uint64_t id, struct bytes key)
{
    struct disk_task *task = read_new(disk, id, STORAGE_BLOB, key);

    if (disk->pieces_count == DISK_PIECES_MAX) { /* Turns are long. */
        task_start(task, read_work, read_done);
        return;
    }
    list_push_back(&disk->pieces_waiting, &task->link);
    disk->pieces_count++;
    disk->tasks_count++;
}

void disk_read_piece(struct disk *disk)
{
    if (list_empty(&disk->pieces_waiting)) {
        return;
    }
    struct disk_task *task = CONTAINER_OF(disk->pieces_waiting.next, struct disk_task, link);
    list_remove(&task->link);
    disk->pieces_count--;
    disk->tasks_count--;
    loop_again(disk->loop);
    if (piece_files_read_cached(&disk->files, task->key, &task->value) != OK) {
        task_start(task, read_work, read_done);
        return;
    }
    struct event event = {.type = EVENT_DISK_READ,
                          .disk_read = {.id = task->id, .value = buf_bytes(&task->value)}};
    loop_event(disk->loop, &event);
    task_free(task);
}

void disk_read(struct disk *disk, uint64_t id, enum storage_family family, struct bytes key)
{
    if (family == STORAGE_BLOB && key.size == BLOB_ID_SIZE) {
        disk->tasks_count++;
        piece_files_keep(&disk->files, key, id);
        return;
    }
    if (family == STORAGE_BLOB) {
        piece_wait(disk, id, key);
        return;
    }
    struct loop_later *later = loop_event_later(disk->loop, EVENT_DISK_READ, disk->value_max);
    enum err err = storage_get(disk->storage, family, key, STORAGE_TIER_MEMORY, &later->value);
    if (err != ERR_WOULD_BLOCK) {
        later->event.disk_read.id = id;
        later->event.disk_read.err = read_answer(err);
        return;
    }
    loop_event_undo(disk->loop);
    task_start(read_new(disk, id, family, key), read_work, read_done);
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
    struct event event = {.type = EVENT_DISK_SCAN, .disk_scan = {.id = task->id, .err = task->err}};
    if (task->err == OK) {
        event.disk_scan.entries = task->entries;
        event.disk_scan.entries_count = task->entries_count;
        event.disk_scan.more = task->more;
    }
    task_back(task->disk);
    loop_event(task->disk->loop, &event);
    task_free(task);
}

static void scan_start(struct disk_task *task)
{
    task_start(task, scan_work, scan_done);
}

void disk_scan(struct disk *disk, uint64_t id, const struct storage_range *range)
{
    struct disk_task *task = task_new(disk, id, SCAN_ARENA_SIZE);
    task->range = *range;
    task->range.from = arena_copy_bytes(&task->arena, range->from);
    task->range.to = arena_copy_bytes(&task->arena, range->to);
    if (disk->is_batch_open) {
        list_push_back(&disk->scans_waiting, &task->link);
    } else {
        scan_start(task);
    }
}

void disk_check(struct disk *disk, const struct storage_stats *stats)
{
    if (stats->background_errors > stats->compactions_failed) {
        sync_or_die(disk);
    }
    uint64_t now_ns = uv_hrtime();
    if (stats->compactions_failed > disk->compactions_failed && now_ns >= disk->merge_words_ns) {
        disk->merge_words_ns = now_ns + MERGE_WORDS_NS; /* It fails each second until then. */
        log_line(disk->log, LOG_WARNING,
                 "%s had no room to merge the store's files. Nothing is lost: that is tried again "
                 "once there is room, and gives back what was deleted",
                 disk->options->data_dir);
    }
    disk->compactions_failed = stats->compactions_failed;
}

bool disk_is_idle(const struct disk *disk)
{
    return disk->tasks_count == 0;
}

/* --- life cycle ------------------------------------------------------------------------------- */

void disk_begin(struct disk *disk, struct storage *storage, struct anchor_file *anchor_file,
                struct witness_page *last_commit)
{
    disk->last_commit = last_commit;
    disk->anchor_file = anchor_file;
    disk->storage = storage;
    disk->is_batch_open = disk->is_stopping = false;
    disk->compactions_failed = 0;
    disk->committed = disk->reported = disk->wanted = disk->synced = 0;
    uv_mutex_init(&disk->mutex);
    uv_cond_init(&disk->wake_thread);
    int result = uv_thread_create(&disk->thread, sync_main, disk);
    ASSERT(result == 0);
    piece_files_begin(&disk->files, disk->log, disk->options, storage, &disk->wake_loop);
}

void disk_init(struct disk *disk, struct loop *loop, struct log *log, const struct options *options,
               struct storage *storage, struct anchor_file *anchor_file,
               struct witness_page *last_commit)
{
    memset(disk, 0, sizeof(*disk));
    disk->loop = loop;
    disk->log = log;
    disk->options = options;
    disk->value_max = (options->siblings_max + 1) * (size_t)options->max_value_bytes + RECORD_SLACK;
    list_init(&disk->scans_waiting);
    list_init(&disk->tasks_waiting);
    list_init(&disk->pieces_waiting);
    list_init(&disk->removals);
    wake_init(&disk->wake_loop, &loop->uv, on_synced, disk);
    uv_timer_init(&loop->uv, &disk->interval);
    disk->interval.data = disk;
    if (options->sync != SYNC_ALWAYS) { /* With `os` for the anchor alone. */
        uv_timer_start(&disk->interval, on_interval, options->sync_interval_ms,
                       options->sync_interval_ms);
    }
    disk_begin(disk, storage, anchor_file, last_commit);
}

void disk_end(struct disk *disk)
{
    ASSERT(disk_is_idle(disk));
    while (!list_empty(&disk->scans_waiting)) {
        struct disk_task *task = CONTAINER_OF(disk->scans_waiting.next, struct disk_task, link);
        list_remove(&task->link);
        task_free(task);
    }
    while (!list_empty(&disk->removals)) { /* The next start finds what nothing names. */
        removal_free(CONTAINER_OF(disk->removals.next, struct removal, link));
    }
    piece_files_end(&disk->files);
    uv_mutex_lock(&disk->mutex);
    disk->is_stopping = true;
    uv_cond_signal(&disk->wake_thread);
    uv_mutex_unlock(&disk->mutex);
    uv_thread_join(&disk->thread);
    commit_or_die(disk);
    sync_or_die(disk);
    if (disk->committed > 0) {
        anchor_or_die(disk, anchor_write(disk->anchor_file, &disk->commit_marker));
        anchor_or_die(disk, anchor_sync(disk->anchor_file, uv_hrtime()));
    }
    storage_close(disk->storage);
    uv_cond_destroy(&disk->wake_thread);
    uv_mutex_destroy(&disk->mutex);
}

void disk_close(struct disk *disk)
{
    disk_end(disk);
    wake_close(&disk->wake_loop);
    uv_close((uv_handle_t *)&disk->interval, NULL);
}
