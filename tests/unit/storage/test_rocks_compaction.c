/* tests/unit/storage/test_rocks_compaction.c - the space that compaction frees, and its cost. */
#include "storage/rocks_compaction.h"
#include "storage/rocks_pass.h"

#include <ftw.h>
#include <glob.h>
#include <pthread.h>
#include <rocksdb/c.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/prng.h"
#include "storage/rocks_db.h"
#include "storage/rocks_files.h"
#include "storage/rocks_property.h"
#include "tests/lib/unit.h"

enum {
    KEYS = 16384, /* One per slot. */
    KEY_SIZE = 8,
    VALUE_SIZE = 200,
    LARGE_SIZE = 20000,
    BLOB_SIZE = ROCKS_BLOB_SIZE_MIN,
    BLOBS = 256,
    BLOB_EVERY = KEYS / BLOBS,
    BUFFER_SIZE = 2 * ROCKS_WRITE_BUFFER_BYTES_MIN,
    AGE_S = 2000,
    START_S = 1000000,
};

static char parent[200], directory[256];
static struct storage *storage;
static struct rocks_planner planner;
static uint64_t shrinkage[STORAGE_RANGES_COUNT];
static struct prng prng;
static uint64_t sweep_bytes_max; /* The most that one sweep has written. */

static struct bytes key_of(unsigned slot)
{
    [[gnu::nonstring]] static uint8_t key[KEY_SIZE] = "..a-key.";

    be16_set(key, (uint16_t)slot);
    return (struct bytes){key, sizeof(key)};
}

/* Write a value that cannot be compressed. */
static void put(enum storage_family family, unsigned slot, size_t size)
{
    static uint8_t value[BLOB_SIZE];

    for (size_t at = 0; at < size; at += sizeof(uint64_t)) {
        be64_set(value + at, prng_next(&prng));
    }
    storage_put(storage, family, key_of(slot), (struct bytes){value, size});
    ck_assert_int_eq(storage_commit(storage), OK);
}

static void delete_data(unsigned slot, size_t size)
{
    storage_delete(storage, STORAGE_DATA, key_of(slot));
    ck_assert_int_eq(storage_commit(storage), OK);
    shrinkage[slot >> STORAGE_RANGE_SHIFT] += size;
}

static enum err open_directory(void)
{
    struct rocks_options options = {.directory = directory,
                                    .cache_bytes = 8 << 20,
                                    .write_buffer_bytes = BUFFER_SIZE,
                                    .create = true};
    struct buf message;

    buf_init(&message, 2 * ROCKS_MESSAGE_SIZE_MIN);
    enum err err = rocks_open(&options, &storage, &message);
    buf_release(&message);
    return err;
}

static void open_store(void)
{
    const char *temporary = getenv("TMPDIR");

    snprintf(parent, sizeof(parent), "%s/test_rocks.XXXXXX",
             temporary != NULL ? temporary : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(parent));
    snprintf(directory, sizeof(directory), "%s/store", parent);
    ck_assert_int_eq(open_directory(), OK);
    sweep_bytes_max = 0;
    prng_init(&prng, 1);
    planner = (struct rocks_planner){0};
    memset(shrinkage, 0, sizeof(shrinkage));
}

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *at)
{
    (void)status;
    (void)type;
    (void)at;
    return remove(path);
}

/* Whatever has moved or deleted files, the MANIFEST must list exactly those that RocksDB uses. */
static void close_store(void)
{
    uint64_t bytes = 0;

    rocksdb_cancel_all_background_work(rocks_db_of(storage)->handle, 1 /* wait */);
    for (size_t family = 0; family < STORAGE_FAMILIES_COUNT; family++) {
        bytes += rocks_count_bytes(storage, (enum storage_family)family);
    }
    storage_close(storage);
    struct rocks_files files = rocks_files_check(directory);
    ck_assert_str_eq(files.lost, "");
    ck_assert_uint_eq(files.bytes, bytes);
    ck_assert_int_eq(nftw(parent, remove_one, 4, FTW_DEPTH | FTW_PHYS), 0);
}

/* Fill a family, with a large value in every `large_every`th slot, and return its size. */
static uint64_t fill(enum storage_family family, unsigned large_every)
{
    for (unsigned i = 0; i < KEYS; i++) {
        unsigned slot = i * 7919 % KEYS;
        put(family, slot, large_every != 0 && slot % large_every == 0 ? LARGE_SIZE : VALUE_SIZE);
    }
    /* The files that the first compaction leaves depend on how far RocksDB's own had come. */
    ck_assert_int_eq(rocks_compact(storage), OK);
    ck_assert_int_eq(rocks_compact(storage), OK);
    return rocks_count_bytes(storage, family);
}

/* Return the bytes that this process has written so far. */
static uint64_t written_bytes(void)
{
    unsigned long long bytes = 0;
    FILE *file = fopen("/proc/self/io", "re");

    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(fscanf(file, "rchar: %*u wchar: %llu", &bytes), 1);
    fclose(file);
    return bytes;
}

/* A compaction can wait forever for its own flush if another is due, unless a second thread calls
 * rocks_compaction_resume_flush. A test therefore flushes first, as the compactor does. */
static void run_step(const struct rocks_step *step)
{
    ck_assert_int_eq(rocks_flush(storage), OK);
    ck_assert_int_eq(rocks_compaction_run(storage, step), OK);
}

static void run_gc(struct rocks_gc *gc)
{
    for (bool has_swept = true; has_swept;) {
        uint64_t before = written_bytes();
        struct rocks_plan sweep;
        ck_assert_int_eq(rocks_plan_sweep(storage, gc, UINT64_MAX, &sweep), OK);
        for (size_t i = 0; i < sweep.count; i++) {
            run_step(&sweep.steps[i]);
        }
        has_swept = sweep.count > 0;
        ck_assert(!has_swept || rocks_compaction_end_sweep(storage) == OK);
        rocks_plan_release(&sweep);
        uint64_t bytes = written_bytes() - before;
        sweep_bytes_max = MAX(sweep_bytes_max, bytes);
    }
}

static void run_plan(struct rocks_plan *plan)
{
    for (size_t i = 0; i < plan->count; i++) {
        run_step(&plan->steps[i]);
    }
    run_gc(&plan->gc);
    rocks_plan_release(plan);
}

/* Do what an idle node does, and return the bytes that this writes. */
static uint64_t idle(void)
{
    uint64_t before = written_bytes();
    struct rocks_plan plan;

    for (int pass = 0; pass < 3; pass++) {
        rocks_plan_shrunk(storage, &planner, shrinkage, &plan);
        run_plan(&plan);
    }
    return written_bytes() - before;
}

TEST(a_hundred_deletes_cost_nothing_until_a_compaction_is_forced)
{
    struct rocks_plan plan;

    open_store();
    uint64_t full = fill(STORAGE_DATA, 0);
    for (unsigned i = 0; i < 100; i++) {
        delete_data(i * (KEYS / 100), VALUE_SIZE);
    }
    ck_assert_uint_lt(idle(), full / 100);
    rocks_plan_all(storage, true, &plan);
    ck_assert_uint_eq(plan.bytes, full);
    for (size_t i = 0; i < plan.count; i++) {
        ck_assert_uint_lt(plan.steps[i].bytes, full / 4);
    }
    uint64_t before = written_bytes();
    run_plan(&plan);
    ck_assert_uint_lt(written_bytes() - before, 3 * full);
    ck_assert_uint_lt(rocks_count_bytes(storage, STORAGE_DATA), full - 90 * VALUE_SIZE);
    close_store();
}

TEST(a_deleted_range_is_freed_without_rewriting_the_others)
{
    open_store();
    uint64_t full = fill(STORAGE_DATA, 0);
    for (unsigned slot = KEYS / 2; slot < KEYS * 3 / 4; slot++) {
        delete_data(slot, VALUE_SIZE);
    }
    ck_assert_uint_lt(idle(), full / 4);
    ck_assert_uint_lt(rocks_count_bytes(storage, STORAGE_DATA), full * 4 / 5);
    ck_assert_uint_eq(idle(), 0);
    close_store();
}

TEST(a_few_deleted_large_values_are_freed)
{
    enum { LARGE_EVERY = 128 };

    open_store();
    uint64_t full = fill(STORAGE_DATA, LARGE_EVERY);
    for (unsigned slot = 0; slot < KEYS; slot += LARGE_EVERY) {
        delete_data(slot, LARGE_SIZE);
    }
    (void)idle();
    ck_assert_uint_lt(rocks_count_bytes(storage, STORAGE_DATA),
                      full - KEYS / LARGE_EVERY * LARGE_SIZE * 9 / 10);
    close_store();
}

TEST(delivered_hints_are_freed)
{
    open_store();
    (void)fill(STORAGE_HINT, 0);
    for (unsigned slot = 0; slot < KEYS; slot++) {
        storage_delete(storage, STORAGE_HINT, key_of(slot));
    }
    ck_assert_int_eq(storage_commit(storage), OK);
    (void)idle();
    ck_assert_uint_eq(rocks_count_bytes(storage, STORAGE_HINT), 0);
    close_store();
}

/* Run the steps that are due at `now_s` after a restart, and return the bytes that this writes. */
static uint64_t continue_pass(uint64_t now_s)
{
    uint64_t before = written_bytes();
    struct rocks_pass pass;

    rocks_pass_init(&pass, directory, AGE_S);
    for (size_t left = rocks_pass_count_due(&pass, storage, now_s); left > 0; left--) {
        run_step(&pass.plan.steps[pass.next]);
        rocks_pass_advance(&pass);
    }
    for (struct rocks_gc gc; rocks_pass_is_gc_due(&pass, now_s, &gc);) {
        run_gc(&gc);
        rocks_pass_advance_gc(&pass, &gc);
    }
    rocks_pass_release(&pass);
    return written_bytes() - before;
}

/* Let AGE_S pass with many restarts. Return the bytes written, and the most at one time. */
static uint64_t age(uint64_t from_s, uint64_t *burst)
{
    uint64_t sum = 0;

    *burst = 0;
    for (uint64_t now_s = from_s; now_s < from_s + AGE_S; now_s += AGE_S / 200) {
        uint64_t bytes = continue_pass(now_s);
        sum += bytes;
        *burst = MAX(*burst, bytes);
    }
    return sum;
}

TEST(one_deleted_value_leaves_an_idle_store_by_its_age)
{
    uint64_t burst;

    open_store();
    uint64_t full = fill(STORAGE_DATA, KEYS);
    delete_data(0, 0);
    ck_assert_uint_lt(age(START_S, &burst), full / 4);
    ck_assert_uint_lt(rocks_count_bytes(storage, STORAGE_DATA), full - LARGE_SIZE / 2);
    close_store();
}

TEST(a_pass_over_files_of_one_age_is_spread_out_and_survives_restarts)
{
    enum { EVERY = 16 };
    uint64_t burst;

    open_store();
    uint64_t full = fill(STORAGE_DATA, 32); /* Four times what one compaction may read. */
    /* The deletion markers can trigger RocksDB's own compaction, which would count as a step's. */
    ck_assert_int_eq(rocks_set_compaction(storage, false), OK);
    for (unsigned slot = 1; slot < KEYS; slot += EVERY) {
        delete_data(slot, 0);
    }
    ck_assert_uint_lt(age(START_S, &burst), 2 * full);
    ck_assert_uint_lt(burst, full / 3);
    ck_assert_uint_lt(rocks_count_bytes(storage, STORAGE_DATA), full - KEYS / EVERY * VALUE_SIZE);
    ck_assert_uint_lt(age(START_S + AGE_S, &burst), full / 100);
    close_store();
}

TEST(a_clock_that_was_ahead_does_not_postpone_the_pass)
{
    uint64_t burst;

    open_store();
    put(STORAGE_DATA, 0, LARGE_SIZE);
    put(STORAGE_DATA, 1, VALUE_SIZE);
    ck_assert_int_eq(rocks_flush(storage), OK);
    delete_data(0, 0);
    (void)continue_pass(START_S + 100 * AGE_S);
    (void)age(START_S, &burst);
    ck_assert_uint_lt(rocks_count_bytes(storage, STORAGE_DATA), LARGE_SIZE);
    close_store();
}

TEST(a_deletion_marker_that_hides_nothing_is_removed_too)
{
    uint64_t burst;

    open_store();
    delete_data(0, 0);
    (void)age(START_S, &burst);
    ck_assert_uint_eq(rocks_count_bytes(storage, STORAGE_DATA), 0);
    close_store();
}

TEST(an_aborted_compaction_does_nothing_more)
{
    struct rocks_plan plan;

    open_store();
    uint64_t full = fill(STORAGE_DATA, 0), before = written_bytes();
    rocks_plan_all(storage, true, &plan);
    rocks_compaction_abort(storage);
    run_plan(&plan);
    ck_assert_uint_lt(written_bytes() - before, full / 100);
    close_store();
}

TEST(the_space_for_a_compaction_follows_the_upper_levels)
{
    enum { MEGABYTE = 1 << 20, VALUES = 4 * MEGABYTE / LARGE_SIZE };
    struct storage_stats stats;

    open_store();
    (void)fill(STORAGE_DATA, 32);
    storage_stats(storage, &stats);
    ck_assert_uint_eq(stats.compaction_space_bytes, 0);
    ck_assert_int_eq(rocks_set_compaction(storage, false), OK);
    for (unsigned i = 0; i < VALUES; i++) {
        put(STORAGE_DATA, i * 7919 % KEYS, LARGE_SIZE);
    }
    ck_assert_int_eq(rocks_flush(storage), OK);
    storage_stats(storage, &stats);
    ck_assert_uint_eq(stats.compaction_space_bytes, 4 * MEGABYTE);
    close_store();
}

static struct rocks_blob_totals blobs(void)
{
    return rocks_blobs_totals(rocks_db_of(storage));
}

static unsigned blob_slot(unsigned number)
{
    return number * 7919 % BLOBS * BLOB_EVERY;
}

/* Write `count` large values to blob files of one write buffer. Return the size of the family. */
static uint64_t fill_blobs(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        put(STORAGE_DATA, blob_slot(i), BLOB_SIZE);
        rocks_allow_blobs(storage);
        ck_assert((i + 1) % (BUFFER_SIZE / BLOB_SIZE) != 0 || rocks_flush(storage) == OK);
    }
    ck_assert_int_eq(rocks_compact(storage), OK);
    ck_assert_uint_ge(blobs().live_bytes, count * BLOB_SIZE);
    return rocks_count_bytes(storage, STORAGE_DATA);
}

static void collect_garbage(uint64_t spare_bytes)
{
    struct rocks_plan plan;

    while (rocks_plan_garbage(storage, &planner, spare_bytes, &plan)) {
        run_plan(&plan);
    }
}

TEST(a_pass_removes_one_value_from_the_newest_blob_file_without_a_second_copy)
{
    uint64_t burst;

    open_store();
    uint64_t full = fill_blobs(BLOBS);
    delete_data(blob_slot(BLOBS - 1), 0);
    ck_assert_uint_lt(age(START_S, &burst), 2 * full);
    ck_assert_uint_lt(burst, full * 2 / 3);
    ck_assert_uint_lt(sweep_bytes_max, full / 3);
    ck_assert_uint_eq(blobs().garbage_bytes, 0);
    ck_assert_uint_lt(rocks_count_bytes(storage, STORAGE_DATA), full - BLOB_SIZE / 2);
    ck_assert_uint_lt(age(START_S + AGE_S, &burst), full / 100);
    close_store();
}

TEST(a_mass_deletion_frees_blob_files_and_a_small_one_does_on_a_full_disk)
{
    open_store();
    uint64_t full = fill_blobs(BLOBS);
    for (unsigned slot = 0; slot < KEYS / 16; slot += BLOB_EVERY) {
        delete_data(slot, 0);
    }
    ck_assert_int_eq(rocks_compact(storage), OK);
    collect_garbage(UINT64_MAX);
    ck_assert_uint_eq(sweep_bytes_max, 0);
    collect_garbage(0 /* spare_bytes */);
    ck_assert_uint_lt(rocks_count_bytes(storage, STORAGE_DATA), full * 96 / 100);
    for (unsigned slot = KEYS / 2; slot < KEYS * 3 / 4; slot += BLOB_EVERY) {
        delete_data(slot, BLOB_SIZE);
    }
    (void)idle();
    ck_assert_uint_lt(rocks_count_bytes(storage, STORAGE_DATA), full * 3 / 4);
    close_store();
}

/* Overwrite large values at random, as many as there are, and return the bytes that this writes.
 * The family must never take twice its first size. */
static uint64_t overwrite_blobs(uint64_t full)
{
    uint64_t before = written_bytes();

    for (unsigned i = 0; i < BLOBS; i++) {
        if (i % 16 == 0) {
            ck_assert_int_eq(rocks_flush(storage), OK);
            collect_garbage(UINT64_MAX);
            ck_assert_uint_lt(rocks_count_bytes(storage, STORAGE_DATA), 2 * full);
        }
        put(STORAGE_DATA, blob_slot((unsigned)prng_below(&prng, BLOBS)), BLOB_SIZE);
    }
    return written_bytes() - before;
}

TEST(an_overwritten_large_value_is_written_at_most_four_times)
{
    open_store();
    uint64_t full = fill_blobs(BLOBS);
    (void)overwrite_blobs(full);
    uint64_t written = overwrite_blobs(full);
    printf("%.2f bytes written per byte\n", (double)written / (BLOBS * BLOB_SIZE));
    ck_assert_uint_le(written, 4 * BLOBS * BLOB_SIZE);
    close_store();
}

/* The small keys fill two levels, and RocksDB has no reason to compact the upper one. */
TEST(replaced_large_values_are_freed_among_many_small_keys)
{
    open_store();
    (void)fill(STORAGE_DATA, 0);
    uint64_t full = fill_blobs(BLOBS);
    for (unsigned i = 0; i < BLOBS; i++) {
        collect_garbage(UINT64_MAX);
        delete_data(blob_slot(i), 0);
        put(STORAGE_DATA, blob_slot(i) + 1, BLOB_SIZE);
    }
    ck_assert_int_eq(rocks_flush(storage), OK);
    collect_garbage(UINT64_MAX);
    ck_assert_uint_lt(rocks_count_bytes(storage, STORAGE_DATA), full * 3 / 2);
    close_store();
}

TEST(small_blob_files_are_merged)
{
    enum { FILES = 140 };
    static const uint8_t zeros[BLOB_SIZE];

    open_store();
    for (unsigned slot = 0; slot < FILES; slot++) {
        storage_put(storage, STORAGE_DATA, key_of(slot), (struct bytes){zeros, sizeof(zeros)});
        ck_assert_int_eq(storage_commit(storage), OK);
        rocks_allow_blobs(storage);
        ck_assert_int_eq(rocks_flush(storage), OK);
    }
    ck_assert_uint_eq(blobs().files_count, FILES);
    collect_garbage(UINT64_MAX);
    ck_assert_uint_lt(blobs().files_count, FILES);
    close_store();
}

static void check_reads_are_corrupt(void)
{
    struct storage_read read = {.key = key_of(0)};
    const struct storage_range all = {.entries_max = KEYS, .bytes_max = SIZE_MAX};
    struct storage_entry *entries;
    struct arena arena;
    size_t count;
    bool more;

    buf_init(&read.value, SIZE_MAX);
    arena_init(&arena, BLOB_SIZE);
    ck_assert_int_eq(storage_get(storage, STORAGE_DATA, read.key, STORAGE_TIER_ALL, &read.value),
                     ERR_CORRUPT);
    storage_get_many(storage, STORAGE_DATA, &read, 1);
    ck_assert_int_eq(read.err, ERR_CORRUPT);
    ck_assert_int_eq(storage_scan(storage, &all, &arena, &entries, &count, &more), ERR_CORRUPT);
    arena_release(&arena);
    buf_release(&read.value);
}

TEST(a_damaged_blob_file_fails_reads_and_an_incomplete_one_fails_the_start)
{
    enum { MISSING, TRUNCATED, CHANGED, DAMAGES_COUNT };

    for (int damage = 0; damage < DAMAGES_COUNT; damage++) {
        char pattern[sizeof(directory) + 8];
        glob_t found;
        open_store();
        (void)fill_blobs(1);
        snprintf(pattern, sizeof(pattern), "%s/*.blob", directory);
        ck_assert_int_eq(glob(pattern, 0, NULL, &found), 0);
        FILE *file = fopen(found.gl_pathv[0], "r+e");
        ck_assert_ptr_nonnull(file);
        ck_assert(damage == MISSING     ? unlink(found.gl_pathv[0]) == 0
                  : damage == TRUNCATED ? ftruncate(fileno(file), BLOB_SIZE / 2) == 0
                                        : pwrite(fileno(file), "damage", 6, BLOB_SIZE / 2) == 6);
        fclose(file);
        globfree(&found);
        check_reads_are_corrupt();
        if (damage != CHANGED) {
            storage_close(storage);
            ck_assert_int_eq(open_directory(), ERR_CORRUPT);
            ck_assert_int_eq(nftw(parent, remove_one, 4, FTW_DEPTH | FTW_PHYS), 0);
        } else {
            close_store();
        }
    }
}

TEST(a_changed_compression_type_of_a_blob_file_fails_only_its_reads)
{
    char pattern[sizeof(directory) + 8];
    glob_t found;

    open_store();
    (void)fill_blobs(1);
    storage_close(storage);
    snprintf(pattern, sizeof(pattern), "%s/*.blob", directory);
    ck_assert_int_eq(glob(pattern, 0, NULL, &found), 0);
    FILE *file = fopen(found.gl_pathv[0], "r+e");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(pwrite(fileno(file), "\6", 1, 13), 1);
    fclose(file);
    globfree(&found);
    ck_assert_int_eq(open_directory(), OK);
    check_reads_are_corrupt();
    close_store();
}

/* -- Drops. */

static enum storage_dropped drop(unsigned first, unsigned end, bool only_checks)
{
    return storage_drop(storage, &(struct storage_drop){first, end, only_checks, 0, 0});
}

static void compact_drops(void)
{
    while (rocks_has_due_drop(storage, true /* has_space */)) {
        ck_assert_int_eq(rocks_flush(storage), OK); /* See run_step. */
        ck_assert_int_eq(rocks_compaction_run_drop(storage), OK);
    }
}

static size_t count_keys(unsigned first, unsigned end, uint32_t snapshot)
{
    uint8_t from[2], to[2];
    struct storage_entry *entries;
    struct arena arena;
    size_t count;
    bool more;

    be16_set(from, (uint16_t)first);
    be16_set(to, (uint16_t)end);
    arena_init(&arena, 1 << 20);
    const struct storage_range range = {.snapshot = snapshot,
                                        .from = {from, 2},
                                        .to = {to, 2},
                                        .entries_max = SIZE_MAX,
                                        .bytes_max = SIZE_MAX,
                                        .omits_payloads = true};
    ck_assert_int_eq(storage_scan(storage, &range, &arena, &entries, &count, &more), OK);
    arena_release(&arena);
    return count;
}

static bool has_range_deletions(void)
{
    char *text =
        rocksdb_property_value(rocks_db_of(storage)->handle, "rocksdb.aggregated-table-properties");
    bool is_found = strstr(text, "# range deletions=0;") == NULL;

    rocksdb_free(text);
    return is_found;
}

TEST(a_drop_frees_its_range_and_rewrites_only_the_files_at_its_ends)
{
    const unsigned payloads = STORAGE_PAYLOAD_BIT << 8;

    open_store();
    put(STORAGE_DATA, payloads + KEYS / 2, VALUE_SIZE);
    put(STORAGE_DATA, payloads + KEYS * 3 / 4, VALUE_SIZE);
    uint64_t full = fill(STORAGE_DATA, 0), before = written_bytes();
    ck_assert_int_eq(drop(KEYS / 4, KEYS * 3 / 4, false), STORAGE_DROP_COMPACTING);
    ck_assert_uint_lt(rocks_count_bytes(storage, STORAGE_DATA), full * 3 / 4);
    ck_assert_uint_eq(count_keys(KEYS / 4, KEYS * 3 / 4, 0), 0);
    compact_drops();
    ck_assert_int_eq(drop(KEYS / 4, KEYS * 3 / 4, true), STORAGE_DROP_CLEAR);
    ck_assert_uint_lt(written_bytes() - before, full / 2);
    ck_assert_uint_eq(count_keys(0, 2 * payloads, 0), KEYS / 2 + 1);
    ck_assert(!has_range_deletions());

    before = written_bytes();
    ck_assert_int_eq(drop(KEYS / 4, KEYS * 3 / 4, false), STORAGE_DROP_CLEAR);
    ck_assert_uint_eq(written_bytes(), before);
    delete_data(KEYS / 2, 0); /* A deletion marker alone must go too. */
    ck_assert_int_eq(drop(KEYS / 4, KEYS * 3 / 4, false), STORAGE_DROP_COMPACTING);
    close_store();
}

/* Dropped ranges are written again, so that some have keys only in the upper levels. */
TEST(no_range_deletion_stays_wherever_the_keys_were)
{
    enum { WIDTH = KEYS / 8 };

    open_store();
    (void)fill(STORAGE_DATA, 0);
    for (unsigned round = 0; round < 24; round++) {
        unsigned first = (unsigned)prng_below(&prng, KEYS / WIDTH - 1) * WIDTH;
        for (unsigned i = 0; i < 1U << round % 12; i++) {
            put(STORAGE_DATA, first + (unsigned)prng_below(&prng, 2 * WIDTH), VALUE_SIZE);
        }
        size_t others = count_keys(0, first, 0) + count_keys(first + WIDTH, KEYS, 0);
        ck_assert_int_ne(drop(first, first + WIDTH, false), STORAGE_DROP_FAILED);
        compact_drops();
        ck_assert_int_eq(drop(first, first + WIDTH, false), STORAGE_DROP_CLEAR);
        ck_assert_uint_eq(count_keys(0, KEYS, 0), others);
        ck_assert_int_eq(rocks_flush(storage), OK);
        ck_assert_msg(!has_range_deletions(), "round %u", round);
    }
    close_store();
}

/* The compactor begins with a flush, which keeps the range deletion and none of its keys. */
TEST(no_range_deletion_stays_if_the_keys_were_only_in_memory)
{
    open_store();
    put(STORAGE_DATA, 1, VALUE_SIZE);
    put(STORAGE_DATA, 11, VALUE_SIZE);
    ck_assert_int_eq(drop(0, 10, false), STORAGE_DROP_COMPACTING);
    ck_assert_int_eq(drop(10, 20, false), STORAGE_DROP_COMPACTING);
    ck_assert_int_eq(rocks_flush(storage), OK);
    compact_drops();
    ck_assert(!has_range_deletions());
    close_store();
}

TEST(a_range_that_another_compaction_has_removed_is_not_compacted)
{
    open_store();
    (void)fill(STORAGE_DATA, 0);
    ck_assert_int_eq(drop(10, 20, false), STORAGE_DROP_COMPACTING);
    ck_assert_int_eq(drop(20, 30, false), STORAGE_DROP_COMPACTING);
    ck_assert_int_eq(rocks_compaction_run_drop(storage), OK);
    put(STORAGE_DATA, 0, VALUE_SIZE);
    put(STORAGE_DATA, KEYS - 1, VALUE_SIZE);
    ck_assert_int_eq(rocks_flush(storage), OK);
    uint64_t before = written_bytes();
    compact_drops();
    ck_assert_uint_eq(written_bytes(), before);
    ck_assert_int_eq(drop(20, 30, true), STORAGE_DROP_CLEAR);
    ck_assert(!has_range_deletions());
    close_store();
}

static enum err load_key(unsigned slot)
{
    const struct storage_entry entry = {key_of(slot), BYTES_LITERAL("value")};
    const struct storage_load part = {
        .entries = &entry, .entries_count = 1, .is_first = true, .is_last = true};

    return storage_load(storage, &part, &(bool){false});
}

/* A restart forgets the ranges that await their compaction. Loaded keys count as older than any
 * range deletion, so they would be invisible. */
TEST(a_load_under_a_range_deletion_is_refused)
{
    open_store();
    put(STORAGE_DATA, 11, VALUE_SIZE);
    ck_assert_int_eq(drop(10, 20, false), STORAGE_DROP_COMPACTING);
    ck_assert_int_eq(load_key(15), ERR_IO);
    ck_assert_int_eq(rocks_flush(storage), OK);
    ck_assert_int_eq(load_key(15), ERR_IO);
    compact_drops();
    ck_assert_int_eq(load_key(15), OK);
    ck_assert_uint_eq(count_keys(0, KEYS, 0), 1);
    close_store();
}

TEST(a_snapshot_or_a_full_disk_postpones_the_compaction_of_a_drop)
{
    open_store();
    uint64_t full = fill(STORAGE_DATA, 0);
    storage_set_snapshot(storage, 1, true);
    ck_assert_int_eq(drop(0, KEYS / 2, false), STORAGE_DROP_POSTPONED);
    storage_set_snapshot(storage, 2, true);
    ck_assert_int_eq(rocks_compact(storage), OK);
    ck_assert(!rocks_has_due_drop(storage, true /* has_space */));
    ck_assert_uint_eq(count_keys(0, KEYS, 1), KEYS);
    ck_assert_uint_eq(count_keys(0, KEYS, 2), KEYS / 2);
    put(STORAGE_DATA, 0, VALUE_SIZE); /* The partition has returned. */
    storage_set_snapshot(storage, 1, false);
    ck_assert(!rocks_has_due_drop(storage, false /* has_space */));
    ck_assert_int_eq(drop(0, KEYS / 2, true), STORAGE_DROP_POSTPONED);
    compact_drops(); /* The later snapshot does not hold it up. */
    ck_assert_uint_lt(rocks_count_bytes(storage, STORAGE_DATA), full * 3 / 5);
    ck_assert_uint_eq(count_keys(0, KEYS, 0), KEYS / 2 + 1);
    ck_assert(!has_range_deletions());
    close_store();
}

TEST(a_drop_frees_blob_files)
{
    struct rocks_plan plan;

    open_store();
    put(STORAGE_DATA, 0, BLOB_SIZE);
    rocks_allow_blobs(storage);
    for (unsigned i = 0; i < BLOBS; i++) {
        put(STORAGE_DATA, i * 37 % BLOBS * BLOB_EVERY, BLOB_SIZE);
    }
    ck_assert_int_eq(rocks_compact(storage), OK);
    uint64_t full = rocks_count_bytes(storage, STORAGE_DATA);
    ck_assert_int_eq(drop(0, KEYS / 2, false), STORAGE_DROP_COMPACTING);
    rocks_plan_after_drops(storage, &plan);
    compact_drops();
    run_plan(&plan);
    ck_assert_uint_lt(rocks_count_bytes(storage, STORAGE_DATA), full * 3 / 5);
    ck_assert_uint_eq(count_keys(0, KEYS, 0), BLOBS / 2);
    close_store();
}

/* -- A flush request that RocksDB forgets. */

static atomic_bool holds_next_sync, has_compacted;
static sem_t sync_began, sync_may_end;

int fdatasync(int fd)
{
    if (atomic_exchange(&holds_next_sync, false)) {
        (void)sem_post(&sync_began);
        (void)sem_wait(&sync_may_end);
    }
    return fsync(fd);
}

static void *compact_data(void *err)
{
    *(enum err *)err = rocks_compaction_run(storage, &(struct rocks_step){.family = STORAGE_DATA});
    atomic_store(&has_compacted, true);
    return NULL;
}

static uint64_t data_property(const char *name)
{
    return rocks_property(rocks_db_of(storage), STORAGE_DATA, name);
}

/* A flush syncs the WAL after it has chosen its memtables, and then clears all requests for a
 * flush. The compaction makes its request during that sync. The C API has no events, so the test
 * polls. */
TEST(a_compaction_that_begins_during_the_start_of_a_flush_ends)
{
    enum { POLL_US = 1000, MEMTABLES_FLUSHED = BUFFER_SIZE / ROCKS_WRITE_BUFFER_BYTES_MIN };
    enum err err = ERR_IO;
    pthread_t thread;

    open_store();
    ck_assert(sem_init(&sync_began, 0, 0) == 0 && sem_init(&sync_may_end, 0, 0) == 0);
    atomic_store(&holds_next_sync, true);
    for (unsigned slot = 0; data_property("rocksdb.num-immutable-mem-table") < MEMTABLES_FLUSHED;
         slot++) {
        put(STORAGE_DATA, slot, VALUE_SIZE);
    }
    ck_assert_int_eq(sem_wait(&sync_began), 0);

    ck_assert_int_eq(pthread_create(&thread, NULL, compact_data, &err), 0);
    while (data_property("rocksdb.num-immutable-mem-table") == MEMTABLES_FLUSHED) {
        usleep(POLL_US);
    }
    ck_assert_int_eq(sem_post(&sync_may_end), 0);
    while (!atomic_load(&has_compacted)) {
        rocks_compaction_resume_flush(storage);
        usleep(POLL_US);
    }
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    ck_assert_int_eq(err, OK);
    ck_assert_uint_eq(data_property("rocksdb.num-immutable-mem-table"), 0);
    close_store();
}

UNIT_MAIN(a_compaction_that_begins_during_the_start_of_a_flush_ends,
          a_drop_frees_its_range_and_rewrites_only_the_files_at_its_ends,
          no_range_deletion_stays_wherever_the_keys_were,
          no_range_deletion_stays_if_the_keys_were_only_in_memory,
          a_range_that_another_compaction_has_removed_is_not_compacted,
          a_load_under_a_range_deletion_is_refused,
          a_snapshot_or_a_full_disk_postpones_the_compaction_of_a_drop, a_drop_frees_blob_files,
          a_changed_compression_type_of_a_blob_file_fails_only_its_reads,
          a_hundred_deletes_cost_nothing_until_a_compaction_is_forced,
          a_deleted_range_is_freed_without_rewriting_the_others,
          a_few_deleted_large_values_are_freed, delivered_hints_are_freed,
          one_deleted_value_leaves_an_idle_store_by_its_age,
          a_pass_over_files_of_one_age_is_spread_out_and_survives_restarts,
          a_clock_that_was_ahead_does_not_postpone_the_pass,
          a_deletion_marker_that_hides_nothing_is_removed_too,
          an_aborted_compaction_does_nothing_more,
          the_space_for_a_compaction_follows_the_upper_levels,
          a_pass_removes_one_value_from_the_newest_blob_file_without_a_second_copy,
          a_mass_deletion_frees_blob_files_and_a_small_one_does_on_a_full_disk,
          an_overwritten_large_value_is_written_at_most_four_times,
          replaced_large_values_are_freed_among_many_small_keys, small_blob_files_are_merged,
          a_damaged_blob_file_fails_reads_and_an_incomplete_one_fails_the_start)
