/* tests/unit/node/io/test_disk.c - commits, syncs, reads and scans, with a real event loop and a
 * fake store. */
#include "node/io/disk.h"

#include <stdatomic.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/time_units.h"
#include "tests/lib/unit.h"

enum { EVENTS_MAX = 2 * DISK_RUNNING_MAX * STORAGE_READS_MAX };
enum { LOG_WRITE_SIZE = 2 << 20 }; /* More than a pipe holds. */

/* A fake store that records its calls. The key "here" is cached and the key "cold" is not. */
struct noting_store {
    struct storage storage;
    atomic_uint commits, syncs, scans;
    atomic_bool sync_waits; /* Syncs block while this is set. */
    atomic_bool commit_waits, is_committing;
    int log_fd; /* Unless this is 0, each commit writes LOG_WRITE_SIZE bytes to it. */
    unsigned puts_open;
    uint64_t blob_bytes;
    uint32_t largest_record; /* The record of that name, unless 0. */
    unsigned commits_at_scan;
    bool commit_fails, sync_fails;
};

static struct noting_store store;
static struct loop loop;
static struct log log_out;
static struct options options;
static struct disk disk;
static struct commit_marker_file commit_marker_file;
static struct commit_marker marker_found;
static struct event events[EVENTS_MAX];
static char values[EVENTS_MAX][16];
static size_t memory_lookups, events_count, events_wanted;
static void (*at_first_iteration)(void);
static uv_barrier_t readers; /* A read of "wait" blocks here. */

static struct noting_store *noting(struct storage *storage)
{
    return CONTAINER_OF(storage, struct noting_store, storage);
}

static enum err store_get(struct storage *storage, enum storage_family family, struct bytes key,
                          enum storage_tier tier, struct buf *value)
{
    (void)storage;
    (void)family;
    if (tier == STORAGE_TIER_MEMORY) {
        memory_lookups++;
    }
    if (bytes_equal(key, BYTES_LITERAL("largest-record"))) {
        buf_put_be32(value, store.largest_record);
        return store.largest_record > 0 ? OK : ERR_NOT_FOUND;
    }
    if (bytes_equal(key, BYTES_LITERAL("huge"))) {
        return ERR_TOO_LARGE;
    }
    if (bytes_equal(key, BYTES_LITERAL("cold")) && tier == STORAGE_TIER_MEMORY) {
        return ERR_WOULD_BLOCK;
    }
    if (bytes_equal(key, BYTES_LITERAL("wait"))) {
        if (tier == STORAGE_TIER_MEMORY) {
            return ERR_WOULD_BLOCK;
        }
        (void)uv_barrier_wait(&readers);
    }
    if (bytes_equal(key, BYTES_LITERAL("none"))) {
        return ERR_NOT_FOUND;
    }
    buf_put_bytes(value, key);
    return OK;
}

static void store_get_many(struct storage *storage, enum storage_family family,
                           struct storage_read *reads, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        reads[i].err = store_get(storage, family, reads[i].key, STORAGE_TIER_ALL, &reads[i].value);
    }
}

static void store_put(struct storage *storage, enum storage_family family, struct bytes key,
                      struct bytes value)
{
    (void)family;
    if (bytes_equal(key, BYTES_LITERAL("largest-record"))) {
        store.largest_record = be32_at(value.data);
    }
    noting(storage)->puts_open++;
}

static void store_delete(struct storage *storage, enum storage_family family, struct bytes key)
{
    store_put(storage, family, key, (struct bytes){NULL, 0});
}

static enum err store_commit(struct storage *storage)
{
    noting(storage)->puts_open = 0;
    noting(storage)->commits++;
    noting(storage)->is_committing = true;
    while (noting(storage)->commit_waits) {
    }
    static char zeros[LOG_WRITE_SIZE];
    if (store.log_fd != 0 && write(store.log_fd, zeros, sizeof(zeros)) < 0) {
        return ERR_IO;
    }
    return noting(storage)->commit_fails ? ERR_IO : OK;
}

static enum err store_sync(struct storage *storage)
{
    while (noting(storage)->sync_waits) {
    }
    noting(storage)->syncs++;
    return noting(storage)->sync_fails ? ERR_IO : OK;
}

static enum err store_scan(struct storage *storage, const struct storage_range *range,
                           struct arena *arena, struct storage_entry **entries,
                           size_t *entries_count, bool *more)
{
    noting(storage)->scans++;
    noting(storage)->commits_at_scan = noting(storage)->commits;
    *entries = arena_alloc(arena, sizeof(**entries));
    (*entries)[0] = (struct storage_entry){range->from, range->to};
    *entries_count = 1;
    *more = true;
    return OK;
}

static void store_stats(struct storage *storage, struct storage_stats *out)
{
    *out = (struct storage_stats){.blob_bytes = noting(storage)->blob_bytes};
}

static const char *store_failure(struct storage *storage)
{
    (void)storage;
    return "the disk is on fire";
}

static void store_close(struct storage *storage)
{
    ck_assert_uint_eq(noting(storage)->puts_open, 0);
}

static const struct storage_functions STORE = {
    .get = store_get,
    .get_many = store_get_many,
    .put = store_put,
    .del = store_delete,
    .commit = store_commit,
    .sync = store_sync,
    .scan = store_scan,
    .stats = store_stats,
    .failure = store_failure,
    .close = store_close,
};

static void on_event(void *context, struct event *event)
{
    (void)context;
    ck_assert_uint_lt(events_count, EVENTS_MAX);
    events[events_count] = *event;
    if (event->type == EVENT_DISK_READ) {
        snprintf(values[events_count], sizeof(values[0]), "%.*s", (int)event->disk_read.value.size,
                 (const char *)event->disk_read.value.data);
    }
    if (event->type == EVENT_DISK_SCAN) {
        ck_assert_int_eq(event->disk_scan.more, true);
        snprintf(values[events_count], sizeof(values[0]), "%.*s",
                 (int)event->disk_scan.entries[0].key.size,
                 (const char *)event->disk_scan.entries[0].key.data);
    }
    events_count++;
}

static void on_iteration_end(void *context)
{
    (void)context;
    if (at_first_iteration != NULL) {
        void (*first)(void) = at_first_iteration;
        at_first_iteration = NULL;
        first();
    }
    disk_start_reads(&disk);
    struct event *later;
    while ((later = loop_next_deferred(&loop)) != NULL) {
        struct event event = *later;
        on_event(context, &event);
    }
    if (events_count >= events_wanted && disk_is_idle(&disk)) {
        loop_stop(&loop);
    }
}

static void on_slice(void *context)
{
    (void)context;
}

/* Run a loop that calls `first` in its first iteration, until the expected events have arrived. */
static void run(void (*first)(void), size_t wanted)
{
    store.storage.functions = &STORE;
    if (options.max_clients == 0) {
        options_init(&options);
    }
    log_init(&log_out, &options);
    at_first_iteration = first;
    events_wanted = wanted;
    events_count = 0;
    loop_init(&loop,
              (struct loop_callbacks){NULL, on_event, on_iteration_end, .on_slice = on_slice});
    bool is_found;
    char directory[] = "/tmp/ringfort-disk-XXXXXX", path[64];
    ck_assert_ptr_nonnull(mkdtemp(directory));
    ck_assert_int_eq(commit_marker_open(&commit_marker_file, directory, &marker_found, &is_found),
                     0);
    ck_assert(!is_found);
    disk_init(&disk, &loop, &log_out, &options, &store.storage, &commit_marker_file, NULL);
    loop_run(&loop);
    disk_close(&disk);
    commit_marker_close(&commit_marker_file);
    ck_assert_int_eq(commit_marker_open(&commit_marker_file, directory, &marker_found, &is_found),
                     0);
    commit_marker_close(&commit_marker_file);
    (void)snprintf(path, sizeof(path), "%s/commit-marker", directory);
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_int_eq(rmdir(directory), 0);
    loop_release(&loop);
}

static void commit(uint64_t sequence)
{
    const struct commit_marker commit_marker = {.name = "n1", .commit = sequence};

    disk_commit(
        &disk, &(struct effect_disk_commit){.sequence = sequence, .commit_marker = &commit_marker});
}

static void put(void)
{
    disk_put(&disk, &(struct effect_disk_put){.family = STORAGE_DATA,
                                              .key = BYTES_LITERAL("k"),
                                              .value = BYTES_LITERAL("v")});
}

static void one_commit(void)
{
    put();
    commit(1);
}

TEST(a_commit_is_reported_once_it_was_synced)
{
    run(one_commit, 1);
    ck_assert_int_eq(events[0].type, EVENT_DURABLE);
    ck_assert_uint_eq(events[0].durable.sequence, 1);
    ck_assert_uint_ge(store.syncs, 1);
}

static void requests_while_a_write_hangs(void)
{
    store.commit_waits = true;
    one_commit();
    while (!store.is_committing) {
    }
    disk.queue.bytes_max = 1;
    put();
    commit(2);
    disk_read(&disk, 1, STORAGE_DATA, BYTES_LITERAL("here"));
    ck_assert_uint_gt(disk_unwritten_bytes(&disk), 0);
    ck_assert_int_eq(loop_next_deferred(&loop)->type, EVENT_DISK_BLOCKED);
    ck_assert_int_eq(loop_next_deferred(&loop)->type, EVENT_DISK_READ);
    store.commit_waits = false;
}

TEST(a_hung_write_fills_the_queue_and_holds_up_no_read_from_memory)
{
    run(requests_while_a_write_hangs, 2);
    ck_assert(!disk.queue.is_full);
}

static void many_commits_during_a_sync(void)
{
    store.sync_waits = true;
    for (uint64_t sequence = 1; sequence <= 50; sequence++) {
        put();
        commit(sequence);
    }
    store.sync_waits = false;
}

TEST(one_sync_covers_all_commits_since_the_previous_one)
{
    run(many_commits_during_a_sync, 1);
    ck_assert_uint_le(events_count, 2);
    ck_assert_uint_le(events[0].durable.sequence, 50);
    ck_assert_uint_le(store.syncs, 3);
}

static void skip_first_commit(void)
{
    uv_mutex_lock(&disk.mutex);
    disk.queue.closed.sequence = disk.queue.written.sequence = 1;
    disk.queue.synced = disk.queue.reported = 1;
    uv_mutex_unlock(&disk.mutex);
}

static void a_later_commit(void)
{
    skip_first_commit();
    put();
    commit(2);
}

/* Until the marker is durable, nothing would show that acknowledged commits can be missing. */
TEST(the_first_commit_is_synced_in_every_mode)
{
    options_init(&options);
    options.sync = SYNC_INTERVAL;
    options.sync_interval_ms = 60000; /* Longer than the test. */
    run(one_commit, 1);
    ck_assert_uint_eq(store.syncs, 2); /* Closing the disk syncs too. */
}

TEST(a_commit_is_reported_without_a_sync_when_sync_is_os)
{
    options_init(&options);
    options.sync = SYNC_OS;
    run(a_later_commit, 1);
    ck_assert_int_eq(events[0].type, EVENT_DURABLE);
    ck_assert_uint_eq(store.syncs, 1); /* Closing the disk syncs. */
}

static void a_deferred_commit_before_one_that_must_be_synced(void)
{
    const struct commit_marker commit_marker = {.name = "n1", .commit = 3};
    struct effect_disk_commit effect = {
        .sequence = 2, .commit_marker = &commit_marker, .is_deferred = true};

    skip_first_commit();
    put();
    disk_commit(&disk, &effect);
    ck_assert_ptr_null(loop_next_deferred(&loop));
    effect = (struct effect_disk_commit){
        .sequence = 3, .commit_marker = &commit_marker, .must_sync = true};
    disk_commit(&disk, &effect);
}

TEST(a_deferred_commit_shares_the_next_sync_in_every_mode)
{
    for (int mode = 0; mode < 2; mode++) {
        options_init(&options);
        store.syncs = 0;
        options.sync = mode == 0 ? SYNC_ALWAYS : SYNC_OS;
        run(a_deferred_commit_before_one_that_must_be_synced, 1);
        ck_assert_uint_eq(events[0].durable.sequence, 3);
        ck_assert_uint_eq(store.syncs, 2); /* Closing the disk syncs too. */
    }
}

static void reads(void)
{
    disk_read(&disk, 1, STORAGE_DATA, BYTES_LITERAL("here"));
    disk_read(&disk, 2, STORAGE_DATA, BYTES_LITERAL("cold"));
    disk_read(&disk, 3, STORAGE_DATA, BYTES_LITERAL("none"));
    disk_read(&disk, 4, STORAGE_DATA, BYTES_LITERAL("huge"));
    disk_start_reads(&disk);
    ck_assert_uint_eq(disk.tasks_count, 1);
}

static void reads_from_a_slow_disk(void)
{
    disk.read_ns = 1000000;
    disk_read(&disk, 1, STORAGE_DATA, BYTES_LITERAL("cold"));
    disk_read(&disk, 2, STORAGE_DATA, BYTES_LITERAL("cold"));
    disk_read(&disk, 3, STORAGE_DATA, BYTES_LITERAL("here"));
    disk_start_reads(&disk);
    ck_assert_uint_eq(disk.tasks_count, 2);
}

TEST(a_slow_disk_gets_one_task_per_miss_and_delays_no_cached_read)
{
    run(reads_from_a_slow_disk, 3);
    ck_assert_uint_eq(events[0].disk_read.id, 3);
}

static void watch_slow_reads(void)
{
    (void)disk_watch(&disk);
    ck_assert_uint_eq(disk.tasks_count, 0);
    disk_wait_add(&disk.reads, 450 * NS_PER_MS);
    disk.sampled_ns = 0;
    ck_assert_uint_ge(disk_watch(&disk), 450);
    disk.sampled_ns = uv_hrtime(); /* An early call takes no sample, which would be empty. */
    ck_assert_uint_ge(disk_watch(&disk), 450);
    ck_assert_uint_eq(disk.tasks_count, 1);
}

TEST(only_slow_reads_are_followed_by_a_probe)
{
    run(watch_slow_reads, 0);
    ck_assert_uint_eq(disk.tasks_count, 0);
}

enum { HOUR_MS = 3600 * 1000 };

static uint64_t watch_again(void)
{
    disk.sampled_ns = 0;
    return disk_watch(&disk);
}

static void watch_cached_reads_after_slow_ones(void)
{
    disk_wait_add(&disk.probed_reads, 300 * NS_PER_MS);
    ck_assert_uint_eq(watch_again(), 0);
    disk_wait_add(&disk.reads, 450 * NS_PER_MS);
    ck_assert_uint_eq(watch_again(), 450);
    disk_wait_add(&disk.reads, NS_PER_US);
    disk_wait_add(&disk.probed_reads, 300 * NS_PER_MS);
    ck_assert_uint_eq(watch_again(), 300);
    disk_wait_add(&disk.reads, NS_PER_US);
    ck_assert_uint_eq(watch_again(), 0);
}

TEST(only_a_prompt_probe_shows_that_slow_reads_have_recovered)
{
    run(watch_cached_reads_after_slow_ones, 0);
}

static void watch_a_stalled_write(void)
{
    store.commit_waits = true;
    one_commit();
    while (!store.is_committing) {
    }
    uv_mutex_lock(&disk.mutex);
    disk.write_ns -= HOUR_MS * NS_PER_MS;
    uv_mutex_unlock(&disk.mutex);
    ck_assert_uint_ge(disk_writing_ms(&disk), HOUR_MS);
    ck_assert_uint_lt(watch_again(), HOUR_MS);
    store.commit_waits = false;
}

TEST(a_write_stall_is_no_time_of_the_disk)
{
    run(watch_a_stalled_write, 1);
}

static void watch_a_hung_write(void)
{
    static char sink[LOG_WRITE_SIZE];
    int ends[2];

    ck_assert_int_eq(pipe(ends), 0);
    store.log_fd = ends[1];
    one_commit();
    while (watch_again() < 100) {
        uv_sleep(1);
    }
    for (ssize_t left = LOG_WRITE_SIZE; left > 0;) {
        left -= read(ends[0], sink, sizeof(sink));
    }
    (void)close(ends[0]);
}

TEST(a_write_that_hangs_in_the_kernel_is_noticed)
{
    run(watch_a_hung_write, 1);
    (void)close(store.log_fd);
    ck_assert_int_eq(events[0].type, EVENT_DURABLE);
}

static void read_repeatedly(const char *key, unsigned count)
{
    for (unsigned id = 0; id < count; id++) {
        disk_read(&disk, id, STORAGE_DATA, bytes_of(key));
        disk_start_reads(&disk);
    }
}

static void cold_and_then_cached_reads(void)
{
    memory_lookups = 0;
    disk.read_ns = 1000000;
    read_repeatedly("cold", 200);
    ck_assert_uint_le(memory_lookups, 30);
    read_repeatedly("here", 100);
    ck_assert_uint_le(disk.tasks_count, 200 + 16);
}

TEST(reads_are_looked_up_in_memory_only_while_that_succeeds)
{
    run(cold_and_then_cached_reads, 300);
}

TEST(reads_after_the_first_miss_share_its_task)
{
    static const struct {
        uint64_t id;
        enum err err;
        const char *value;
    } EXPECTED[] = {{1, OK, "here"}, {2, OK, "cold"}, {3, ERR_NOT_FOUND, ""}, {4, ERR_CORRUPT, ""}};

    run(reads, 4);
    ck_assert_uint_eq(events_count, 4);
    for (size_t i = 0; i < 4; i++) {
        ck_assert_int_eq(events[i].type, EVENT_DISK_READ);
        ck_assert_uint_eq(events[i].disk_read.id, EXPECTED[i].id);
        ck_assert_int_eq(events[i].disk_read.err, EXPECTED[i].err);
        ck_assert_str_eq(values[i], EXPECTED[i].value);
    }
}

static void many_reads(void)
{
    size_t before = mem_used();

    for (uint64_t id = 0; id < EVENTS_MAX - 1; id++) {
        disk_read(&disk, id, STORAGE_DATA, BYTES_LITERAL("cold"));
    }
    disk_start_reads(&disk);
    ck_assert_uint_lt((mem_used() - before) / (EVENTS_MAX - 1), 2048);
    ck_assert_uint_eq(disk.running_count, DISK_RUNNING_MAX);
    ck_assert_uint_eq(disk.tasks_count, 2 * DISK_RUNNING_MAX);
}

/* libuv delivers all completions in one callback before it polls the sockets. */
TEST(the_number_of_running_reads_is_bounded)
{
    run(many_reads, EVENTS_MAX - 1);
    ck_assert_uint_eq(events_count, EVENTS_MAX - 1);
    ck_assert_uint_eq(disk.tasks_count, 0);
}

static void reads_after_a_large_write(void)
{
    static const uint8_t RECORD[256 * 1024];

    options.memory_bytes = 64 * sizeof(RECORD);
    disk_put(&disk, &(struct effect_disk_put){STORAGE_DATA, BYTES_LITERAL("\0\0\0k"),
                                              (struct bytes){RECORD, sizeof(RECORD)}});
    disk_commit(&disk, &(struct effect_disk_commit){
                           .sequence = 1,
                           .commit_marker = &(struct commit_marker){.name = "n1", .commit = 1},
                           .is_deferred = true});
    for (uint64_t id = 0; id < 10; id++) {
        disk_read(&disk, id, STORAGE_DATA, BYTES_LITERAL("cold"));
    }
    disk_start_reads(&disk);
    ck_assert_uint_eq(disk.tasks_count, 10);
    ck_assert_uint_eq(disk.running_count, 4);
}

TEST(large_records_are_read_a_few_at_a_time)
{
    run(reads_after_a_large_write, 10);
    ck_assert_uint_ge(events_count, 10);
}

static unsigned first_tasks_count;

static void ten_reads(void)
{
    for (uint64_t id = 0; id < 10; id++) {
        disk_read(&disk, id, STORAGE_DATA, BYTES_LITERAL("cold"));
    }
    disk_start_reads(&disk);
    first_tasks_count = disk.running_count;
}

TEST(the_first_reads_after_a_start_allow_for_large_records)
{
    run(reads_after_a_large_write, 10);
    store.blob_bytes = 1;
    run(ten_reads, 10);
    ck_assert_uint_eq(first_tasks_count, 4);
    store.blob_bytes = 0; /* The large records are gone, so the reads share a task. */
    run(ten_reads, 10);
    ck_assert_uint_eq(first_tasks_count, 1);
    store.blob_bytes = 1;
    store.largest_record = 0; /* Their size is unknown, so each task reads one. */
    run(ten_reads, 10);
    ck_assert_uint_eq(first_tasks_count, 10);
}

static void a_large_payload_and_a_small_record(void)
{
    static const uint8_t PAYLOAD[256 * 1024];

    disk_put(&disk, &(struct effect_disk_put){STORAGE_DATA, BYTES_LITERAL("\x40\0\0k"),
                                              (struct bytes){PAYLOAD, sizeof(PAYLOAD)}});
    disk_put(&disk,
             &(struct effect_disk_put){STORAGE_DATA, BYTES_LITERAL("\0\0\0k"), BYTES_LITERAL("v")});
    ck_assert_uint_eq(disk.first_reads_left, DISK_FIRST_READS);
    ten_reads();
}

static void ten_later_reads(void)
{
    disk.first_reads_left = 0;
    ten_reads();
}

TEST(a_large_plain_string_limits_only_the_first_reads_after_a_start)
{
    options.memory_bytes = 16 * 1024 * 1024;
    store.blob_bytes = 1;
    run(a_large_payload_and_a_small_record, 10);
    ck_assert_uint_eq(disk.first_reads_left, DISK_FIRST_READS - 10);
    ck_assert_uint_eq(store.largest_record, 0);
    run(ten_later_reads, 10);
    ck_assert_uint_eq(first_tasks_count, 1);
}

static void a_read_behind_unsynced_large_records(void)
{
    static const uint8_t RECORD[256 * 1024];

    options.memory_bytes = 64 * sizeof(RECORD);
    for (unsigned i = 0; i < 5; i++) {
        disk_put(&disk, &(struct effect_disk_put){STORAGE_DATA, BYTES_LITERAL("cold"),
                                                  (struct bytes){RECORD, sizeof(RECORD)}});
    }
    one_commit();
    disk_read(&disk, 1, STORAGE_DATA, BYTES_LITERAL("cold"));
    disk_start_reads(&disk);
    ck_assert_uint_eq(disk.running_count, 0);
}

TEST(reads_do_not_outrun_the_sync_of_large_records)
{
    run(a_read_behind_unsynced_large_records, 2);
    ck_assert_int_eq(events[0].type, EVENT_DURABLE);
    ck_assert_int_eq(events[1].type, EVENT_DISK_READ);
}

static void reads_that_wait_for_each_other(void)
{
    disk.read_ns = 1000000;
    for (uint64_t id = 0; id < DISK_RUNNING_MAX; id++) {
        disk_read(&disk, id, STORAGE_DATA, BYTES_LITERAL("wait"));
    }
    disk_start_reads(&disk);
}

/* With fewer threads, the test times out. */
TEST(all_running_reads_wait_for_the_disk_together)
{
    disk_size_thread_pool();
    ck_assert_int_eq(uv_barrier_init(&readers, DISK_RUNNING_MAX), 0);
    run(reads_that_wait_for_each_other, DISK_RUNNING_MAX);
    ck_assert_uint_eq(events_count, DISK_RUNNING_MAX);
    uv_barrier_destroy(&readers);
}

static void scan(uint64_t id)
{
    char from[] = "from";
    const struct storage_range range = {
        .family = STORAGE_DATA, .from = bytes_of(from), .entries_max = 1, .bytes_max = 1};
    disk_scan(&disk, id, &range);
    memset(from, 'x', sizeof(from)); /* The disk must copy the range. */
}

static void a_scan_behind_a_put(void)
{
    put();
    scan(7);
    put();
    ck_assert_uint_eq(store.scans, 0);
    commit(1);
    scan(8);
}

TEST(a_scan_sees_the_batch_that_precedes_it)
{
    run(a_scan_behind_a_put, 3);
    ck_assert_uint_eq(store.scans, 2);
    ck_assert_uint_eq(store.commits_at_scan, 1);
    unsigned scans = 0;
    for (size_t i = 0; i < events_count; i++) {
        if (events[i].type == EVENT_DISK_SCAN) {
            ck_assert_str_eq(values[i], "from");
            scans++;
        }
    }
    ck_assert_uint_eq(scans, 2);
}

static void a_scan_behind_a_deferred_delete(void)
{
    const struct commit_marker commit_marker = {.name = "n1", .commit = 1};

    disk_delete(&disk, STORAGE_DATA, BYTES_LITERAL("k"));
    scan(7);
    ck_assert(disk_is_idle(&disk));
    disk_commit(&disk, &(struct effect_disk_commit){
                           .sequence = 1, .commit_marker = &commit_marker, .is_deferred = true});
}

TEST(a_scan_waits_for_the_commit_of_a_delete_but_for_no_sync)
{
    run(a_scan_behind_a_deferred_delete, 1);
    ck_assert_int_eq(events[0].type, EVENT_DISK_SCAN);
    ck_assert_uint_eq(store.commits_at_scan, 1);
}

/* Run in a child process and return its exit status, which is 0 if EVENT_DURABLE arrives. */
static int status_of_run(void)
{
    (void)fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        ck_assert_ptr_nonnull(freopen("/dev/null", "w", stderr));
        run(one_commit, 1);
        _exit(0);
    }
    int status = 0;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert(WIFEXITED(status));
    return WEXITSTATUS(status);
}

TEST(the_first_failed_commit_or_sync_ends_the_process)
{
    ck_assert_int_eq(status_of_run(), 0);
    store.commit_fails = true;
    ck_assert_int_eq(status_of_run(), 1);
    store.commit_fails = false;
    store.sync_fails = true;
    ck_assert_int_eq(status_of_run(), 1);
}

UNIT_MAIN(a_commit_is_reported_once_it_was_synced,
          a_hung_write_fills_the_queue_and_holds_up_no_read_from_memory,
          one_sync_covers_all_commits_since_the_previous_one,
          the_first_commit_is_synced_in_every_mode,
          a_commit_is_reported_without_a_sync_when_sync_is_os,
          a_deferred_commit_shares_the_next_sync_in_every_mode,
          reads_after_the_first_miss_share_its_task, the_number_of_running_reads_is_bounded,
          all_running_reads_wait_for_the_disk_together,
          reads_are_looked_up_in_memory_only_while_that_succeeds,
          large_records_are_read_a_few_at_a_time,
          the_first_reads_after_a_start_allow_for_large_records,
          a_large_plain_string_limits_only_the_first_reads_after_a_start,
          reads_do_not_outrun_the_sync_of_large_records,
          a_slow_disk_gets_one_task_per_miss_and_delays_no_cached_read,
          only_slow_reads_are_followed_by_a_probe,
          only_a_prompt_probe_shows_that_slow_reads_have_recovered,
          a_write_stall_is_no_time_of_the_disk, a_write_that_hangs_in_the_kernel_is_noticed,
          a_scan_waits_for_the_commit_of_a_delete_but_for_no_sync,
          a_scan_sees_the_batch_that_precedes_it, the_first_failed_commit_or_sync_ends_the_process)
