/* tests/unit/storage/test_rocks_load.c - what is particular to loads in RocksDB: their files, and
 * their place beside the write-ahead log. storage_contract.h has the rest. */
#include "storage/rocks_load.h"

#include <ftw.h>
#include <glob.h>
#include <rocksdb/c.h>

#include "storage/rocks_compaction.h"
#include "storage/rocks_filters.h"
#include "storage/rocks_wal.h"
#include "tests/lib/harnesses/storage_contract.h"
#include "tests/lib/unit.h"

enum {
    VALUE_SIZE = 1000,
    PART_KEYS = 100,
    /* A file is ingested at four write buffers, which three parts exceed. */
    FILE_PARTS = 3,
};

static char parent[200], directory[256];
static struct storage *storage;

static void open_with(bool compacts)
{
    struct rocks_options options = {.directory = directory,
                                    .cache_bytes = 8 << 20,
                                    .write_buffer_bytes = ROCKS_WRITE_BUFFER_BYTES_MIN,
                                    .low_space = !compacts,
                                    .create = true};
    struct buf message;

    buf_init(&message, 2 * ROCKS_MESSAGE_SIZE_MIN);
    ck_assert_int_eq(rocks_open(&options, &storage, &message), OK);
    buf_release(&message);
}

static void open_directory(void)
{
    open_with(true /* compacts */);
}

static void make_parent(void)
{
    const char *temporary = getenv("TMPDIR");

    snprintf(parent, sizeof(parent), "%s/test_rocks.XXXXXX",
             temporary != NULL ? temporary : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(parent));
    snprintf(directory, sizeof(directory), "%s/store", parent);
}

static void create_store(void)
{
    make_parent();
    open_directory();
}

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *at)
{
    (void)status;
    (void)type;
    (void)at;
    return remove(path);
}

static void remove_store(void)
{
    storage_close(storage);
    ck_assert_int_eq(nftw(parent, remove_one, 4, FTW_DEPTH | FTW_PHYS), 0);
}

static const char *path_of(const char *name)
{
    static char path[512];

    snprintf(path, sizeof(path), "%s/%s", directory, name);
    return path;
}

static size_t count_files(const char *pattern)
{
    glob_t found;
    size_t count = glob(path_of(pattern), 0, NULL, &found) == 0 ? found.gl_pathc : 0;

    globfree(&found);
    return count;
}

/* Load the records of the slots from `index * PART_KEYS` on, each with a separate payload. */
static void load_part(unsigned index, bool is_last)
{
    static const uint8_t VALUE[VALUE_SIZE];
    uint8_t keys[2 * PART_KEYS][2];
    struct storage_entry entries[2 * PART_KEYS];
    bool is_behind;

    for (unsigned i = 0; i < ARRAY_COUNT(entries); i++) {
        be16_set(keys[i], (uint16_t)(index * PART_KEYS + i / 2));
        keys[i][0] |= (uint8_t)(i % 2 * STORAGE_PAYLOAD_BIT);
        entries[i] = (struct storage_entry){{keys[i], 2}, {VALUE, VALUE_SIZE}};
    }
    const struct storage_load part = {.entries = entries,
                                      .entries_count = ARRAY_COUNT(entries),
                                      .is_first = index == 0,
                                      .is_last = is_last};
    ck_assert_int_eq(storage_load(storage, &part, &is_behind), OK);
}

/* Return the number of parts whose entries the store has. */
static size_t count_parts(void)
{
    const struct storage_range range = {.entries_max = UINT32_MAX, .bytes_max = 1 << 30};
    struct storage_entry *entries;
    struct arena arena;
    size_t count;
    bool more;

    arena_init(&arena, 1 << 20);
    ck_assert_int_eq(storage_scan(storage, &range, &arena, &entries, &count, &more), OK);
    arena_release(&arena);
    ck_assert_uint_eq(count % (2 * PART_KEYS), 0);
    return count / (2 * PART_KEYS);
}

TEST(a_long_load_is_ingested_in_several_files)
{
    create_store();
    for (unsigned i = 0; i < 2 * FILE_PARTS; i++) {
        ck_assert_uint_eq(count_parts(), i / FILE_PARTS * FILE_PARTS);
        load_part(i, false /* is_last */);
    }
    load_part(2 * FILE_PARTS, true /* is_last */);
    ck_assert_uint_eq(count_parts(), 2 * FILE_PARTS + 1);
    ck_assert_uint_eq(count_files("*.sst"), 2 * 3);
    ck_assert_uint_eq(count_files("incoming-*"), 0);
    remove_store();
}

TEST(a_load_continues_across_a_reopening)
{
    create_store();
    for (unsigned i = 0; i <= FILE_PARTS; i++) {
        load_part(i, false /* is_last */);
    }
    rocks_reopen(storage);
    load_part(FILE_PARTS + 1, true /* is_last */);
    ck_assert_uint_eq(count_parts(), FILE_PARTS + 2);
    remove_store();
}

/* The process ends without closing the store, so its commits are only in the write-ahead log. */
static void load_between_commits(void)
{
    open_directory();
    contract_put(storage, "10", "before");
    contract_commit(storage);
    storage_set_snapshot(storage, 1, true); /* By default, this would cost a sequence number. */
    ASSERT(contract_load(storage, CONTRACT_WHOLE, "20 r0") == OK);
    ASSERT(contract_load(storage, CONTRACT_WHOLE, "09 11") == ERR_IO);
    contract_put(storage, "30", "after");
    contract_commit(storage);
    ASSERT(contract_load(storage, CONTRACT_FIRST, "40 t0") == OK);
}

TEST(a_kill_leaves_no_gap_in_the_log_and_no_unfinished_file)
{
    make_parent();
    ck_assert_int_eq(unit_fate(load_between_commits), 0);
    ck_assert_int_eq(rocks_wal_find_gap(directory).state, ROCKS_WAL_COMPLETE);
    ck_assert_uint_eq(count_files("incoming-*"), 2);
    open_directory();
    ck_assert_uint_eq(count_files("incoming-*"), 0);
    contract_scan(storage, contract_range("", ""), "10 20 30 r0", false);
    remove_store();
}

/* An ingestion links the file into the store, and removes the first name afterwards. */
TEST(a_leftover_name_of_an_ingested_file_is_not_overwritten)
{
    glob_t tables;

    create_store();
    ck_assert_int_eq(contract_load(storage, CONTRACT_WHOLE, "20"), OK);
    ck_assert_int_eq(contract_load(storage, CONTRACT_FIRST, ""), OK);
    ck_assert_int_eq(glob(path_of("*.sst"), 0, NULL, &tables), 0);
    ck_assert_int_eq(link(tables.gl_pathv[0], path_of("incoming-0-0")), 0);
    globfree(&tables);
    ck_assert_int_eq(contract_load(storage, CONTRACT_LAST, "30"), OK);
    rocks_reopen(storage);
    contract_scan(storage, contract_range("", ""), "20 30", false);
    remove_store();
}

TEST(a_range_with_a_flushed_key_or_a_deletion_is_refused)
{
    create_store();
    contract_put(storage, "21", "v");
    storage_delete(storage, STORAGE_DATA, bytes_of("31"));
    contract_commit(storage);
    ck_assert_int_eq(contract_load(storage, CONTRACT_WHOLE, "30 32"), ERR_IO);
    ck_assert_int_eq(rocks_flush(storage), OK);
    uint64_t sequence = rocksdb_get_latest_sequence_number(rocks_db_of(storage)->handle);
    ck_assert_int_eq(contract_load(storage, CONTRACT_WHOLE, "20 22"), ERR_IO);
    ck_assert_uint_eq(rocksdb_get_latest_sequence_number(rocks_db_of(storage)->handle), sequence);
    ck_assert_uint_eq(count_files("incoming-*"), 0);
    contract_put(storage, "10", "v");
    contract_commit(storage);
    ck_assert_int_eq(storage_sync(storage), OK);
    contract_scan(storage, contract_range("", ""), "10 21", false);
    remove_store();
}

TEST(a_dropped_load_can_be_repeated)
{
    struct storage_drop slots = {.end_slot = PART_KEYS * (FILE_PARTS + 1)};

    create_store();
    for (unsigned attempt = 0; attempt < 2; attempt++) {
        for (unsigned i = 0; i <= FILE_PARTS; i++) {
            load_part(i, i == FILE_PARTS);
        }
        ck_assert_uint_eq(count_parts(), FILE_PARTS + 1);
        if (attempt == 0) { /* Compaction spreads the entries, so whole files do not cover them. */
            contract_put(storage, "10", "v");
            contract_commit(storage);
            rocksdb_compact_range_cf(rocks_db_of(storage)->handle,
                                     rocks_db_of(storage)->families[STORAGE_DATA], NULL, 0, NULL,
                                     0);
            storage_delete(storage, STORAGE_DATA, bytes_of("10"));
            contract_commit(storage);
        }
        for (slots.only_checks = false; storage_drop(storage, &slots) != STORAGE_DROP_CLEAR;
             slots.only_checks = true) {
            ck_assert(rocks_has_due_drop(storage, true /* has_space */));
            ck_assert_int_eq(rocks_compaction_run_drop(storage), OK);
        }
        ck_assert_uint_eq(count_parts(), 0);
    }
    remove_store();
}

/* Load one key into `slot`, and return whether the store is behind. */
static bool load_slot(unsigned slot, enum err expected)
{
    const uint8_t key[3] = {(uint8_t)(slot >> 8), (uint8_t)slot, 0};
    const struct storage_entry entry = {{key, sizeof(key)}, BYTES_LITERAL("loaded")};
    const struct storage_load part = {
        .entries = &entry, .entries_count = 1, .is_first = true, .is_last = true};
    bool is_behind;

    ck_assert_int_eq(storage_load(storage, &part, &is_behind), expected);
    return is_behind;
}

/* Commit `count` records of VALUE_SIZE bytes to `slot`. */
static void put_slot(unsigned slot, unsigned count)
{
    static const uint8_t VALUE[VALUE_SIZE];

    for (unsigned i = 0; i < count; i++) {
        const uint8_t key[3] = {(uint8_t)(slot >> 8), (uint8_t)slot, (uint8_t)i};
        storage_put(storage, STORAGE_DATA, (struct bytes){key, sizeof(key)},
                    (struct bytes){VALUE, VALUE_SIZE});
    }
    contract_commit(storage);
}

TEST(a_store_is_behind_from_half_of_the_files_that_delay_writes_until_they_are_compacted)
{
    make_parent();
    open_with(false /* compacts */);
    put_slot(0, 1);
    put_slot(PART_KEYS, 1);
    ck_assert_int_eq(rocks_compact(storage), OK); /* Every loaded file lands above this one. */
    for (unsigned files = 1; files <= ROCKS_LEVEL0_DELAY_FILES / 2; files++) {
        ck_assert(!rocks_is_behind(storage));
        ck_assert(load_slot(files, OK) == (files == ROCKS_LEVEL0_DELAY_FILES / 2));
    }
    ck_assert(rocks_is_behind(storage));
    ck_assert_int_eq(rocks_compact(storage), OK);
    rocks_check_behind(storage);
    ck_assert(!rocks_is_behind(storage));
    remove_store();
}

/* -- Small ranges. */

enum { SMALL_KEYS = 10, SMALL_COST = SMALL_KEYS * (VALUE_SIZE + STORAGE_KEY_COST) };

static enum storage_dropped drop_slot(unsigned slot, uint64_t small_bytes)
{
    const struct storage_drop drop = {
        .first_slot = slot, .end_slot = slot + 1, .small_bytes = small_bytes};

    return storage_drop(storage, &drop);
}

static void compact_drops(void)
{
    while (rocks_has_due_drop(storage, true /* has_space */)) {
        ck_assert_int_eq(rocks_flush(storage), OK);
        ck_assert_int_eq(rocks_compaction_run_drop(storage), OK);
    }
}

static bool has_key(unsigned slot, uint8_t number)
{
    const uint8_t key[3] = {(uint8_t)(slot >> 8), (uint8_t)slot, number};
    struct buf value;

    buf_init(&value, SIZE_MAX);
    enum err err = storage_get(storage, STORAGE_DATA, (struct bytes){key, sizeof(key)},
                               STORAGE_TIER_ALL, &value);
    buf_release(&value);
    return err == OK;
}

TEST(only_a_range_below_the_small_size_is_dropped_without_a_compaction)
{
    const unsigned payloads = STORAGE_PAYLOAD_BIT << 8;

    create_store();
    for (unsigned slot = 1; slot <= 2; slot++) {
        put_slot(slot, SMALL_KEYS);
        put_slot(payloads + slot, 1);
    }
    ck_assert_int_eq(drop_slot(1, SMALL_COST + VALUE_SIZE + 1), STORAGE_DROP_CLEAR);
    ck_assert(!rocks_has_due_drop(storage, true /* has_space */));
    ck_assert(!has_key(1, 0) && !has_key(1, SMALL_KEYS - 1) && !has_key(payloads + 1, 0));
    ck_assert(has_key(2, 0) && has_key(payloads + 2, 0));
    ck_assert_int_eq(drop_slot(2, SMALL_COST + VALUE_SIZE), STORAGE_DROP_COMPACTING);
    ck_assert(rocks_has_due_drop(storage, true /* has_space */));
    remove_store();
}

TEST(small_ranges_are_compacted_once_they_add_up_to_a_write_buffer)
{
    const unsigned fitting = ROCKS_WRITE_BUFFER_BYTES_MIN / (SMALL_KEYS * VALUE_SIZE);

    create_store();
    for (unsigned slot = 0; slot <= fitting; slot++) {
        put_slot(slot, SMALL_KEYS);
    }
    ck_assert_int_eq(rocks_compact(storage), OK);
    for (unsigned slot = 0; slot <= fitting; slot++) {
        ck_assert_int_ne(drop_slot(slot, 2 * SMALL_COST), STORAGE_DROP_FAILED);
        ck_assert(rocks_has_due_drop(storage, true /* has_space */) == (slot == fitting));
    }
    compact_drops();
    ck_assert_uint_eq(count_files("*.sst"), 0);
    remove_store();
}

static void drop_key_by_key(void)
{
    open_directory();
    put_slot(1, SMALL_KEYS);
    ASSERT(rocks_flush(storage) == OK);
    ASSERT(drop_slot(1, 2 * SMALL_COST) == STORAGE_DROP_CLEAR);
}

/* These are the steps of a fill. A loaded key would count as older than its deletion. */
static void check_range_returns(void)
{
    (void)load_slot(1, ERR_IO);
    ck_assert_int_ne(drop_slot(1, 0 /* small_bytes */), STORAGE_DROP_FAILED);
    compact_drops();
    (void)load_slot(1, OK);
    ck_assert(has_key(1, 0) && !has_key(1, 1));
    remove_store();
}

TEST(a_range_that_was_deleted_key_by_key_is_loaded_after_a_whole_drop)
{
    make_parent();
    drop_key_by_key();
    check_range_returns();
}

TEST(such_a_range_is_loaded_across_a_kill_too)
{
    make_parent();
    ck_assert_int_eq(unit_fate(drop_key_by_key), 0);
    open_directory();
    check_range_returns();
}

TEST(many_small_loaded_files_cause_no_reopening)
{
    make_parent();
    open_with(false /* compacts */);
    for (unsigned slot = 0; slot < 20; slot++) {
        (void)load_slot(slot, OK);
    }
    ck_assert_uint_eq(count_files("*.sst"), 20);
    struct rocks_db db = *rocks_db_of(storage);
    db.options.files_open_max = 16;
    ck_assert(!rocks_filters_exceed(&db, 1));
    db.write_buffer_bytes = 1; /* Now each file counts as large. */
    ck_assert(rocks_filters_exceed(&db, 1));
    remove_store();
}

UNIT_MAIN(a_store_is_behind_from_half_of_the_files_that_delay_writes_until_they_are_compacted,
          only_a_range_below_the_small_size_is_dropped_without_a_compaction,
          small_ranges_are_compacted_once_they_add_up_to_a_write_buffer,
          a_range_that_was_deleted_key_by_key_is_loaded_after_a_whole_drop,
          such_a_range_is_loaded_across_a_kill_too, many_small_loaded_files_cause_no_reopening,
          a_long_load_is_ingested_in_several_files, a_load_continues_across_a_reopening,
          a_kill_leaves_no_gap_in_the_log_and_no_unfinished_file,
          a_leftover_name_of_an_ingested_file_is_not_overwritten,
          a_range_with_a_flushed_key_or_a_deletion_is_refused, a_dropped_load_can_be_repeated)
