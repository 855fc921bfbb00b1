/* tests/unit/storage/test_rocks_filters.c - the memory and the reads of filters and indexes. */
#include "storage/rocks_compaction.h"
#include "storage/rocks_filters.h"

#include <glob.h>
#include <pthread.h>
#include <rocksdb/c.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include "storage/directory.h"
#include "tests/lib/unit.h"

/* A file has a filter of 7.5 KB. */
enum { FILE_KEYS = 5000, SMALL = 32 << 10, LARGE = 1 << 20, STRIDE = 37 };

static char directory[256];
static struct storage *storage;
static uint32_t keys_count;

/* Open the store without automatic compaction. */
static void open_store(size_t cache_bytes, unsigned files_max)
{
    struct rocks_options options = {.directory = directory,
                                    .cache_bytes = cache_bytes,
                                    .files_open_max = files_max,
                                    .create = true,
                                    .low_space = true};
    struct buf message;

    buf_init(&message, ROCKS_MESSAGE_SIZE_MIN);
    ck_assert_int_eq(rocks_open(&options, &storage, &message), OK);
    buf_release(&message);
}

static void create_store(size_t cache_bytes, unsigned files_max)
{
    const char *temporary = getenv("TMPDIR");

    snprintf(directory, sizeof(directory), "%s/test_rocks.XXXXXX",
             temporary != NULL ? temporary : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(directory));
    open_store(cache_bytes, files_max);
    keys_count = 0;
}

static void remove_store(void)
{
    storage_close(storage);
    ck_assert_int_eq(directory_remove(directory), 0);
}

static enum rocks_filters restart(size_t cache_bytes, unsigned files_max)
{
    storage_close(storage);
    open_store(cache_bytes, files_max);
    return rocks_db_of(storage)->filters;
}

static struct bytes key_of(uint32_t number, uint8_t key[4])
{
    be32_set(key, number * 2654435761U);
    return (struct bytes){key, 4};
}

static void put_next(void)
{
    uint8_t key[4];

    storage_put(storage, STORAGE_DATA, key_of(keys_count++, key), BYTES_LITERAL("value"));
}

static void add_files(unsigned files_count, unsigned keys_each)
{
    for (unsigned file = 0; file < files_count; file++) {
        for (unsigned i = 0; i < keys_each; i++) {
            put_next();
        }
        ck_assert_int_eq(storage_commit(storage), OK);
        ck_assert_int_eq(rocks_flush(storage), OK);
    }
}

static enum err get(uint32_t number)
{
    uint8_t key[4];
    struct storage_read read = {.key = key_of(number, key)};

    buf_init(&read.value, SIZE_MAX);
    storage_get_many(storage, STORAGE_DATA, &read, 1);
    buf_release(&read.value);
    return read.err;
}

static enum err scan(uint32_t snapshot)
{
    struct storage_range range = {.snapshot = snapshot, .entries_max = 1, .bytes_max = 1};
    struct storage_entry *entries;
    struct arena arena;
    size_t count;
    bool more;

    arena_init(&arena, 4096);
    enum err err = storage_scan(storage, &range, &arena, &entries, &count, &more);
    arena_release(&arena);
    return err;
}

/* Read keys of all files, and return the mean of one of RocksDB's counters. */
static double count_per_read(int metric)
{
    rocksdb_set_perf_level(rocksdb_enable_count);
    rocksdb_perfcontext_t *context = rocksdb_perfcontext_create();
    rocksdb_perfcontext_reset(context);
    for (uint32_t i = 0; i < keys_count; i += STRIDE) {
        ASSERT(get(i) == OK);
    }
    uint64_t sum = rocksdb_perfcontext_metric(context, metric);
    rocksdb_perfcontext_destroy(context);
    return (double)sum * STRIDE / keys_count;
}

static uint64_t memory(void)
{
    struct storage_stats stats;

    storage_stats(storage, &stats);
    return stats.cache_bytes;
}

/* Check that a read needs only its data block, and that no such block stays in memory. */
static void check_held(void)
{
    ck_assert_int_eq(scan(0), OK); /* It opens the files that the start has left closed. */
    uint64_t before = memory();
    ck_assert_uint_gt(before, keys_count);
    ck_assert_double_lt(count_per_read(rocksdb_block_read_count), 1.15);
    ck_assert_double_lt(count_per_read(rocksdb_block_cache_hit_count), 0.01);
    ck_assert_uint_eq(memory(), before);
    ck_assert(!rocks_needs_reopen(storage));
}

TEST(files_hold_their_filters_and_indexes_but_no_data)
{
    create_store(LARGE, 0);
    add_files(24, FILE_KEYS / 2);
    check_held();
    ck_assert_int_eq(restart(LARGE, 0), ROCKS_FILTERS_HELD);
    check_held();
    remove_store();
}

TEST(a_start_follows_the_memory)
{
    create_store(LARGE, 0);
    add_files(1, 12 * FILE_KEYS);
    ck_assert_int_eq(rocks_compact(storage), OK); /* Small files of level 0 are always pinned. */
    ck_assert_int_eq(restart(4 * SMALL, 0), ROCKS_FILTERS_HELD);
    ck_assert_int_eq(restart(SMALL, 0), ROCKS_FILTERS_REWRITING);
    ck_assert_double_gt(count_per_read(rocksdb_block_read_byte), keys_count);
    ck_assert_uint_le(memory(), SMALL + SMALL / 4);
    ck_assert_int_eq(restart(SMALL, 0), ROCKS_FILTERS_REWRITING);
    ck_assert_int_eq(rocks_compact(storage), OK);
    rocks_on_rewritten(storage);
    ck_assert_double_lt(count_per_read(rocksdb_block_read_byte), SMALL);
    ck_assert_int_eq(restart(4 * SMALL, 0), ROCKS_FILTERS_CACHED);
    ck_assert_int_eq(restart(LARGE, 0), ROCKS_FILTERS_HELD);
    check_held(); /* The filters are now partitioned, like those of version 2.0. */
    remove_store();
}

TEST(filters_are_held_only_while_all_files_stay_open)
{
    create_store(LARGE, 32);
    add_files(16, 1);
    ck_assert(!rocks_needs_reopen(storage));
    add_files(1, 1);
    ck_assert(rocks_needs_reopen(storage));
    ck_assert_int_eq(restart(LARGE, 64), ROCKS_FILTERS_HELD);
    ck_assert_int_eq(restart(LARGE, 32), ROCKS_FILTERS_REWRITING);
    remove_store();
}

TEST(a_snapshot_delays_the_reopening_until_the_filters_have_doubled)
{
    create_store(SMALL, 0);
    add_files(1, 5 * FILE_KEYS);
    ck_assert(rocks_needs_reopen(storage));
    storage_set_snapshot(storage, 1, true);
    ck_assert(!rocks_needs_reopen(storage));
    add_files(1, 5 * FILE_KEYS);
    ck_assert(rocks_needs_reopen(storage));
    ck_assert_int_eq(scan(1), OK);
    rocks_reopen(storage);
    ck_assert(!rocks_needs_reopen(storage));
    ck_assert_int_eq(scan(1), ERR_IO);
    storage_set_snapshot(storage, 1, false);
    remove_store();
}

static void *use_store(void *is_stopping)
{
    while (!atomic_load((atomic_bool *)is_stopping)) {
        ASSERT(get(0) == OK);
        ASSERT(scan(0) == OK);
        ASSERT(storage_sync(storage) == OK);
    }
    return NULL;
}

TEST(reopening_keeps_commits_the_open_batch_and_other_threads)
{
    atomic_bool is_stopping = false;
    pthread_t thread;

    create_store(LARGE, 0);
    add_files(1, 1);
    ck_assert_int_eq(pthread_create(&thread, NULL, use_store, &is_stopping), 0);
    for (int round = 0; round < 5; round++) {
        put_next();
        rocks_reopen(storage);
        ck_assert_int_eq(get(keys_count - 2), OK);
        ck_assert_int_eq(get(keys_count - 1), ERR_NOT_FOUND);
        ck_assert_int_eq(storage_commit(storage), OK);
    }
    atomic_store(&is_stopping, true);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    remove_store();
}

TEST(reopening_fails_if_the_wal_has_lost_a_commit)
{
    const struct rocks_options options = {.directory = directory, .cache_bytes = LARGE};
    char pattern[300], *status = NULL;
    struct rocks_db db;
    struct buf message;
    glob_t logs;

    create_store(LARGE, 0);
    storage_close(storage);
    buf_init(&message, ROCKS_MESSAGE_SIZE_MIN);
    ck_assert_int_eq(rocks_db_open(&db, &options, &message), OK);
    rocksdb_writeoptions_t *write = rocksdb_writeoptions_create();
    rocksdb_put(db.handle, write, "k", 1, "v", 1, &status);
    rocksdb_writeoptions_destroy(write);
    ck_assert_ptr_null(status);
    snprintf(pattern, sizeof(pattern), "%s/*.log", directory);
    ck_assert_int_eq(glob(pattern, 0, NULL, &logs), 0);
    ck_assert_int_eq(truncate(logs.gl_pathv[logs.gl_pathc - 1], 0), 0);
    globfree(&logs);
    ck_assert_int_eq(rocks_db_reopen(&db, ROCKS_FILTERS_REWRITING, &message), ERR_CORRUPT);
    buf_release(&message);
    ck_assert_int_eq(directory_remove(directory), 0);
}

TEST(equal_stores_reopen_at_different_sizes)
{
    create_store(LARGE, 40);
    add_files(20, 1);
    ck_assert(!rocks_needs_reopen(storage));
    struct rocks_db other = *rocks_db_of(storage);
    other.options.reopen_jitter = UINT8_MAX;
    ck_assert(rocks_filters_exceed(&other, 1));
    remove_store();
}

UNIT_MAIN(equal_stores_reopen_at_different_sizes, reopening_fails_if_the_wal_has_lost_a_commit,
          files_hold_their_filters_and_indexes_but_no_data, a_start_follows_the_memory,
          filters_are_held_only_while_all_files_stay_open,
          a_snapshot_delays_the_reopening_until_the_filters_have_doubled,
          reopening_keeps_commits_the_open_batch_and_other_threads)
