/* tests/unit/storage/test_rocks_wal.c - a store opens with a prefix of its commits, or not at all,
 * if a file is missing or truncated. */
#include "storage/rocks_wal.h"

#include <ftw.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "storage/rocks.h"
#include "storage/rocks_pass.h"
#include "tests/lib/unit.h"

enum { VALUE_SIZE = 20000, COMMITS_MAX = 1000 };

static char directory[64];
static unsigned commits_count;

static enum err try_open(struct storage **storage)
{
    struct rocks_options options = {.directory = directory,
                                    .cache_bytes = 1 << 20,
                                    .write_buffer_bytes = 1 << 20,
                                    .create = true};
    struct buf message;

    buf_init(&message, 2 * ROCKS_MESSAGE_SIZE_MIN);
    enum err err = rocks_open(&options, storage, &message);
    buf_release(&message);
    return err;
}

/* Return the number of files whose names end in `suffix`. Set `path` to the one at `index`. */
static size_t find_files(const char *suffix, size_t index, char path[PATH_MAX])
{
    glob_t found = {0};

    (void)snprintf(path, PATH_MAX, "%s/*%s", directory, suffix);
    size_t count = glob(path, 0, NULL, &found) == 0 ? found.gl_pathc : 0;
    (void)snprintf(path, PATH_MAX, "%s", index < count ? found.gl_pathv[index] : "");
    globfree(&found);
    return count;
}

/* Commit a numbered key to the data family, and a large value to `family`. */
static void commit_next(struct storage *storage, enum storage_family family)
{
    static const uint8_t filler[VALUE_SIZE];
    uint8_t key[4];

    ck_assert_uint_lt(commits_count, COMMITS_MAX);
    be32_set(key, commits_count++);
    storage_put(storage, STORAGE_DATA, (struct bytes){key, 4}, (struct bytes){key, 4});
    storage_put(storage, family, BYTES_LITERAL("filler"), (struct bytes){filler, VALUE_SIZE});
    ck_assert_int_eq(storage_commit(storage), OK);
}

/* Open a new store whose first commit is in a table file. */
static struct storage *begin(enum storage_family family, bool restarts)
{
    struct storage *storage;

    (void)snprintf(directory, sizeof(directory), "/tmp/ringfort-wal-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(directory));
    commits_count = 0;
    ck_assert_int_eq(try_open(&storage), OK);
    commit_next(storage, family);
    if (restarts) {
        storage_close(storage);
        ck_assert_int_eq(try_open(&storage), OK);
    } else {
        ck_assert_int_eq(rocks_flush(storage), OK);
    }
    return storage;
}

/* Leave a store with four WAL files. A full data memtable waits for others before it is flushed,
 * whereas a full one of the meta family is flushed at once. */
static void fill(enum storage_family family, bool restarts)
{
    struct storage *storage = begin(family, restarts);
    char path[PATH_MAX];

    while (find_files(".log", 0, path) < 4) {
        commit_next(storage, family);
    }
    while (family == STORAGE_META && find_files(".sst", 0, path) < 6) {
        commit_next(storage, family); /* Later flushes begin, so the first ones have ended. */
    }
    storage_close(storage);
}

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *at)
{
    (void)status;
    (void)type;
    (void)at;
    return remove(path);
}

static void end(void)
{
    ck_assert_int_eq(nftw(directory, remove_one, 8, FTW_DEPTH | FTW_PHYS), 0);
}

enum damage { DELETED, EMPTIED, HALVED, DAMAGES_COUNT };

static void damage_file(const char *suffix, size_t index, enum damage damage)
{
    char path[PATH_MAX];
    struct stat status;

    ck_assert_uint_gt(find_files(suffix, index, path), index);
    ck_assert_int_eq(stat(path, &status), 0);
    ck_assert_int_eq(damage == DELETED ? unlink(path)
                                       : truncate(path, damage == HALVED ? status.st_size / 2 : 0),
                     0);
}

/* Open the store, and return how many commits it has. They must be the first ones. */
static unsigned count_prefix(void)
{
    struct storage *storage;
    struct buf value;
    unsigned count = 0;

    ck_assert_int_eq(try_open(&storage), OK);
    buf_init(&value, SIZE_MAX);
    for (unsigned i = 0; i < commits_count; i++) {
        uint8_t key[4];
        be32_set(key, i);
        if (storage_get(storage, STORAGE_DATA, (struct bytes){key, 4}, STORAGE_TIER_ALL, &value) ==
            OK) {
            ck_assert_uint_eq(count++, i);
        }
    }
    buf_release(&value);
    storage_close(storage);
    return count;
}

TEST(an_intact_store_keeps_all_commits)
{
    for (unsigned i = 0; i < 4; i++) {
        fill(i % 2 == 0 ? STORAGE_DATA : STORAGE_META, i / 2 == 1);
        ck_assert_uint_eq(count_prefix(), commits_count);
        ck_assert_uint_eq(count_prefix(), commits_count);
        end();
    }
}

TEST(the_commits_behind_a_gap_are_dropped)
{
    for (unsigned i = 0; i < 2 * DAMAGES_COUNT; i++) {
        fill(STORAGE_DATA, true /* restarts */);
        damage_file(".log", i % 2, (enum damage)(i / 2));
        unsigned count = count_prefix();
        ck_assert_uint_gt(count, 0);
        ck_assert_uint_lt(count, commits_count);
        ck_assert_uint_eq(count_prefix(), count);
        end();
    }
}

/* Begin a pass at `now_s`, and return whether the dropped logs are still there. */
static bool outlive_pass(struct storage *storage, uint32_t age_s, uint64_t now_s)
{
    struct rocks_pass pass;
    char path[PATH_MAX];

    rocks_pass_init(&pass, directory, age_s);
    (void)unlink(pass.path);
    ck_assert_uint_eq(rocks_pass_count_due(&pass, storage, now_s - age_s), 0);
    ck_assert_uint_gt(rocks_pass_count_due(&pass, storage, now_s), 0);
    rocks_pass_release(&pass);
    return find_files("after-gap.*", 0, path) > 0;
}

TEST(dropped_logs_are_kept_for_a_part_of_the_maximum_age)
{
    enum { AGE_S = 7 * 24 * 3600 };
    uint64_t now_s = (uint64_t)time(NULL);
    struct storage *storage;

    fill(STORAGE_DATA, true /* restarts */);
    damage_file(".log", 0, HALVED);
    ck_assert_int_eq(try_open(&storage), OK);
    ck_assert(outlive_pass(storage, AGE_S, now_s + AGE_S / 5));
    ck_assert(!outlive_pass(storage, AGE_S, now_s + AGE_S / 3));
    storage_close(storage);
    ck_assert_uint_gt(count_prefix(), 0);
    end();
}

TEST(a_gap_before_flushed_data_is_corruption)
{
    for (unsigned i = 0; i < 2 * DAMAGES_COUNT; i++) {
        struct storage *storage;
        fill(STORAGE_META, i % 2 == 1);
        damage_file(".log", 0, (enum damage)(i / 2));
        ck_assert_int_eq(try_open(&storage), ERR_CORRUPT);
        end();
    }
}

/* Leave a store with two WAL files. The last write of the first one is in a table file, so the
 * second one seems to continue the table files, but the data family has not been flushed. */
static void fill_and_flush_meta_once(bool restarts)
{
    struct storage *storage = begin(STORAGE_META, restarts);
    uint64_t flushed = rocks_count_bytes(storage, STORAGE_META);
    char path[PATH_MAX];

    while (find_files(".log", 0, path) < 2) {
        commit_next(storage, STORAGE_META);
    }
    while (rocks_count_bytes(storage, STORAGE_META) == flushed) {
        (void)usleep(1000);
    }
    storage_close(storage);
}

TEST(a_log_that_only_one_family_needs_is_missed)
{
    for (unsigned i = 0; i < 2 * DAMAGES_COUNT; i++) {
        struct storage *storage;
        fill_and_flush_meta_once(i == 0);
        if (i % 2 == 1) {
            damage_file(".log", 1, EMPTIED); /* A power failure can do this. */
        }
        damage_file(".log", 0, (enum damage)(i / 2));
        ck_assert_int_eq(try_open(&storage), ERR_CORRUPT);
        end();
    }
}

TEST(a_power_failure_right_after_a_flush_is_no_corruption)
{
    for (unsigned damage = 0; damage < DAMAGES_COUNT; damage++) {
        fill_and_flush_meta_once(damage == DELETED);
        damage_file(".log", 1, (enum damage)damage);
        ck_assert_uint_eq(count_prefix(), commits_count - 1);
        end();
    }
}

TEST(a_missing_or_truncated_table_file_is_corruption)
{
    for (unsigned damage = 0; damage < DAMAGES_COUNT; damage++) {
        struct storage *storage;
        fill(STORAGE_DATA, true /* restarts */);
        damage_file(".sst", 0, (enum damage)damage);
        ck_assert_int_eq(try_open(&storage), ERR_CORRUPT);
        end();
    }
}

UNIT_MAIN(an_intact_store_keeps_all_commits, the_commits_behind_a_gap_are_dropped,
          dropped_logs_are_kept_for_a_part_of_the_maximum_age,
          a_gap_before_flushed_data_is_corruption, a_log_that_only_one_family_needs_is_missed,
          a_power_failure_right_after_a_flush_is_no_corruption,
          a_missing_or_truncated_table_file_is_corruption)
