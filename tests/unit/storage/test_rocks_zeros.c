/* tests/unit/storage/test_rocks_zeros.c - zeros stay ahead of the WAL, and a store recovers a
 * prefix of its commits whichever sectors reach the disk. */
#include "storage/file.h"
#include "storage/rocks_zeros.h"

#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "storage/directory.h"
#include "storage/rocks_log.h"
#include "storage/rocks_wal.h"
#include "tests/lib/unit.h"

enum {
    BLOCK = ROCKS_LOG_BLOCK_SIZE,
    HEADER = ROCKS_LOG_HEADER_SIZE,
    SECTOR = 512,
    RECORD_OVERHEAD = 27, /* Of a commit whose value has 128 to 16,383 bytes. */
    COMMITS_MAX = 2000,
    FILES_MAX = 32,
    SECTORS_MAX = 8,
};

static char directory[64];
static unsigned commits_count;

static struct storage *open_store(bool zero_fill)
{
    struct rocks_options options = {.directory = directory,
                                    .cache_bytes = 1 << 20,
                                    .write_buffer_bytes = 2 << 20,
                                    .create = true,
                                    .zero_fill = zero_fill};
    struct storage *storage;
    struct buf message;

    buf_init(&message, 2 * ROCKS_MESSAGE_SIZE_MIN);
    enum err err = rocks_open(&options, &storage, &message);
    ck_assert_msg(err == OK, "%.*s", (int)message.size, (const char *)message.data);
    ck_assert_ptr_null(rocks_zero_fill_obstacle(storage));
    buf_release(&message);
    return storage;
}

/* The tests open hundreds of stores, so these are in memory. */
static void make_directory(void)
{
    (void)snprintf(directory, sizeof(directory), "/dev/shm/ringfort-zeros-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(directory));
    commits_count = 0;
}

static struct storage *begin(bool zero_fill)
{
    make_directory();
    return open_store(zero_fill);
}

static void end(void)
{
    ck_assert_int_eq(directory_remove(directory), 0);
}

/* Commit the next numbered key, and sync. The value has no zero byte. */
static void commit_next(struct storage *storage, size_t value_size)
{
    static uint8_t value[2 * BLOCK];
    uint8_t key[4];

    ck_assert_uint_lt(commits_count, COMMITS_MAX);
    memset(value, 'v', value_size);
    be32_set(key, commits_count++);
    storage_put(storage, STORAGE_DATA, (struct bytes){key, 4}, (struct bytes){value, value_size});
    ck_assert_int_eq(storage_commit(storage), OK);
    ck_assert_int_eq(storage_sync(storage), OK);
}

/* Open the store, and return how many commits it has. They must be the first ones. */
static unsigned count_prefix(void)
{
    struct storage *storage = open_store(true /* zero_fill */);
    struct buf value;
    unsigned count = 0;

    buf_init(&value, SIZE_MAX);
    for (unsigned i = 0; i < commits_count; i++) {
        uint8_t key[4];
        be32_set(key, i);
        buf_clear(&value);
        if (storage_get(storage, STORAGE_DATA, (struct bytes){key, 4}, STORAGE_TIER_ALL, &value) ==
            OK) {
            ck_assert_uint_eq(count++, i);
            ck_assert_ptr_null(memchr(value.data, 0, value.size));
        }
    }
    buf_release(&value);
    storage_close(storage);
    return count;
}

/* The newest WAL. */
struct wal {
    char path[PATH_MAX];
    uint64_t size, records_end;
};

static struct wal newest_wal(void)
{
    struct wal wal;
    struct buf contents;
    struct bytes head;

    buf_init(&contents, SIZE_MAX);
    ck_assert(rocks_wal_find_newest(directory, wal.path));
    ck_assert(file_read_all(wal.path, &contents));
    struct rocks_log log = {.file = buf_bytes(&contents)};
    while (rocks_log_next(&log, &head)) {
    }
    wal.size = contents.size;
    wal.records_end = log.end;
    buf_release(&contents);
    return wal;
}

/* Make one commit whose record ends at `offset` of the WAL. */
static void commit_up_to(struct storage *storage, uint64_t offset)
{
    uint64_t start = newest_wal().records_end, left = BLOCK - start % BLOCK;

    if (left < HEADER) {
        start += left;
    }
    uint64_t further_headers = (offset - 1) / BLOCK - start / BLOCK;
    commit_next(storage, offset - start - RECORD_OVERHEAD - further_headers * HEADER);
    ck_assert_uint_eq(newest_wal().records_end, offset);
}

/* Make small commits, the last of which ends at `offset`. */
static void fill_up_to(struct storage *storage, uint64_t offset)
{
    while (newest_wal().records_end + 4000 < offset) {
        commit_next(storage, 3000);
    }
    commit_up_to(storage, offset);
}

/* -- Power failures. */

/* The files of an open store, as kill -9 would leave them. Closing the store removes the zeros. */
struct image {
    struct file {
        char path[sizeof(directory) + NAME_MAX];
        struct buf contents;
    } files[FILES_MAX];
    size_t count;
};

static void take_image(struct image *image)
{
    char pattern[PATH_MAX];
    glob_t found;

    (void)snprintf(pattern, sizeof(pattern), "%s/*", directory);
    ck_assert_int_eq(glob(pattern, 0, NULL, &found), 0);
    ck_assert_uint_le(found.gl_pathc, FILES_MAX);
    image->count = found.gl_pathc;
    for (size_t i = 0; i < image->count; i++) {
        struct file *file = &image->files[i];
        (void)snprintf(file->path, sizeof(file->path), "%s", found.gl_pathv[i]);
        buf_init(&file->contents, SIZE_MAX);
        ck_assert(file_read_all(file->path, &file->contents));
    }
    globfree(&found);
}

static void restore(const struct image *image)
{
    end();
    ck_assert_int_eq(mkdir(directory, 0700), 0);
    for (size_t i = 0; i < image->count; i++) {
        const struct buf *contents = &image->files[i].contents;
        int fd = open(image->files[i].path, O_WRONLY | O_CREAT, 0600);
        ck_assert_int_eq(write(fd, contents->data, contents->size), (ssize_t)contents->size);
        close(fd);
    }
}

static void release(struct image *image)
{
    for (size_t i = 0; i < image->count; i++) {
        buf_release(&image->files[i].contents);
    }
    end();
}

/* The part of a WAL that one unsynced commit has written. */
struct extent {
    const char *path;
    uint64_t start, end;
};

/* A sector can reach the disk after any of the commits that write to it. `firsts_lost` lists its
 * possible states, each as the index of the first commit that it lacks. */
struct sector {
    const char *path;
    uint64_t start;
    size_t firsts_lost[SECTORS_MAX], states_count;
};

static size_t list_sectors(const struct extent *extents, size_t count, struct sector *sectors)
{
    size_t used = 0;

    for (size_t i = 0; i < count; i++) {
        for (uint64_t at = extents[i].start / SECTOR * SECTOR; at < extents[i].end; at += SECTOR) {
            if (used == 0 || sectors[used - 1].start != at) {
                ck_assert_uint_lt(used, SECTORS_MAX);
                sectors[used++] = (struct sector){extents[i].path, at, {count}, 1};
            }
            struct sector *sector = &sectors[used - 1];
            sector->firsts_lost[sector->states_count++] = i;
        }
    }
    return used;
}

/* Zero the bytes from `start` to the end of their sector. Return true if that has changed one of
 * those before `end`. */
static bool lose_bytes(const char *path, uint64_t start, uint64_t end)
{
    static const uint8_t ZEROS[SECTOR];
    uint8_t before[SECTOR] = {0};
    int fd = open(path, O_RDWR);
    ssize_t size = pread(fd, before, SECTOR - start % SECTOR, (off_t)start);

    ck_assert_int_gt(size, 0);
    ck_assert_int_eq(pwrite(fd, ZEROS, (size_t)size, (off_t)start), size);
    close(fd);
    return memcmp(before, ZEROS, MIN((uint64_t)size, end - start)) != 0;
}

/* Treat the last `count` commits as unsynced, and recover every combination of the states of their
 * sectors. The store must open, with the commits before the first incomplete one. */
static void fail_in_every_way(struct storage *storage, const struct extent *extents, size_t count)
{
    struct sector sectors[SECTORS_MAX];
    size_t sectors_count = list_sectors(extents, count, sectors), ways = 1;
    struct image image;

    take_image(&image);
    storage_close(storage);
    for (size_t i = 0; i < sectors_count; i++) {
        ways *= sectors[i].states_count;
    }
    for (size_t way = 0; way < ways; way++) {
        size_t complete = count, digits = way;
        restore(&image);
        for (const struct sector *at = sectors; at < sectors + sectors_count; at++) {
            size_t lost = at->firsts_lost[digits % at->states_count];
            digits /= at->states_count;
            if (lost < count) {
                uint64_t start = MAX(extents[lost].start, at->start);
                bool is_changed = lose_bytes(at->path, start, extents[lost].end);
                complete = MIN(complete, is_changed ? lost : lost + 1);
            }
        }
        ck_assert_uint_eq(count_prefix(), commits_count - count + complete);
    }
    release(&image);
}

/* The synced records end at ends[0], and the unsynced ones at the others. All are distances from
 * the start of the second block. */
static void fail_near_block_boundary(const int *ends, size_t ends_count)
{
    struct storage *storage = begin(true /* zero_fill */);
    struct extent extents[SECTORS_MAX];

    fill_up_to(storage, (uint64_t)(BLOCK + ends[0]));
    struct wal wal = newest_wal();
    ck_assert_uint_ge(wal.size, 2 * BLOCK);
    for (size_t i = 1; i < ends_count; i++) {
        extents[i - 1] =
            (struct extent){wal.path, (uint64_t)(BLOCK + ends[i - 1]), (uint64_t)(BLOCK + ends[i])};
        commit_up_to(storage, extents[i - 1].end);
    }
    fail_in_every_way(storage, extents, ends_count - 1);
}

/* RocksDB alone would skip the hole, and recover the commits of the next block. */
TEST(a_hole_before_a_block_that_begins_with_a_record_leaves_a_prefix)
{
    static const int ENDS[] = {-1024, -700, -512, 0, 300, 700};
    static const int ENDS_WITH_PADDING[] = {-600, -3, 200};

    fail_near_block_boundary(ENDS, ARRAY_COUNT(ENDS));
    fail_near_block_boundary(ENDS_WITH_PADDING, ARRAY_COUNT(ENDS_WITH_PADDING));
}

TEST(a_torn_record_that_crosses_blocks_leaves_a_prefix)
{
    static const int ENDS[] = {-900, -600, 200, 600};

    fail_near_block_boundary(ENDS, ARRAY_COUNT(ENDS));
}

/* A sector ends within the checksum, the length, the sequence number or the count. */
TEST(a_torn_header_leaves_a_prefix)
{
    static const int BYTES_IN_FIRST_SECTOR[] = {2, 4, 5, 6, 7, 8, 15, 16};

    for (size_t i = 0; i < ARRAY_COUNT(BYTES_IN_FIRST_SECTOR); i++) {
        const int ends[] = {-SECTOR - BYTES_IN_FIRST_SECTOR[i], 0, 200};
        fail_near_block_boundary(ends, ARRAY_COUNT(ends));
    }
}

TEST(a_hole_before_the_next_file_leaves_a_prefix)
{
    enum { VALUE_SIZE = 300 };
    struct storage *storage = begin(true /* zero_fill */);
    struct wal old = newest_wal(), new = old;
    struct extent extents[3] = {0};

    while (strcmp(new.path, old.path) == 0) {
        extents[0] = extents[1];
        extents[1] = (struct extent){old.path, old.records_end, new.records_end};
        old = new;
        commit_next(storage, VALUE_SIZE);
        new = newest_wal();
    }
    ck_assert_uint_gt(old.size, old.records_end);
    extents[2] = (struct extent){new.path, 0, new.records_end};
    fail_in_every_way(storage, extents, ARRAY_COUNT(extents));
}

/* Leave a store whose first WAL ends in zeros and is still needed, although a table file holds
 * later data of another family. The second WAL is empty. */
static struct wal flush_one_family(struct image *image)
{
    uint8_t filler[4000];
    struct storage *storage = begin(true /* zero_fill */);
    struct wal old = newest_wal(), new = old;

    memset(filler, 'f', sizeof(filler));
    while (strcmp(new.path, old.path) == 0) {
        old = new;
        storage_put(storage, STORAGE_META, BYTES_LITERAL("filler"),
                    (struct bytes){filler, sizeof(filler)});
        commit_next(storage, 200);
        new = newest_wal();
    }
    while (rocks_count_bytes(storage, STORAGE_META) == 0) {
        (void)usleep(1000);
    }
    storage_close(storage);
    ck_assert_int_eq(truncate(new.path, 0), 0);
    commits_count--;
    take_image(image);
    return old;
}

/* A full disk or a power failure can end an extension anywhere. RocksDB takes fewer zeros than a
 * header for a torn record, and refuses a store that has flushed data after one. */
TEST(any_number_of_zeros_after_a_synced_log_is_no_corruption)
{
    struct image image;
    struct wal wal = flush_one_family(&image);
    uint64_t starts[] = {wal.records_end, (wal.records_end / BLOCK + 1) * BLOCK};

    for (size_t i = 0; i < ARRAY_COUNT(starts); i++) {
        for (uint64_t zeros = 0; zeros <= HEADER + 1; zeros++) {
            restore(&image);
            ck_assert_int_eq(truncate(wal.path, (off_t)(starts[i] + zeros)), 0);
            ck_assert_uint_eq(count_prefix(), commits_count);
        }
    }
    release(&image);
}

/* The commit marker detects the loss of later commits (tests/e2e/disk/data_loss.py). */
TEST(zeros_in_place_of_flushed_commits_are_corruption)
{
    struct image image;
    struct wal wal = flush_one_family(&image);
    struct rocks_options options = {.directory = directory, .cache_bytes = 1 << 20};
    uint64_t starts[] = {0, BLOCK, wal.records_end / 2, wal.records_end - 100};
    struct storage *storage;
    struct buf message;

    buf_init(&message, SIZE_MAX);
    for (size_t i = 0; i < 2 * ARRAY_COUNT(starts); i++) {
        restore(&image);
        if (i % 2 == 0) {
            ck_assert(lose_bytes(wal.path, starts[i / 2], UINT64_MAX));
        } else {
            ck_assert_int_eq(truncate(wal.path, (off_t)starts[i / 2]), 0);
        }
        ck_assert_int_eq(truncate(wal.path, (off_t)wal.size), 0);
        ck_assert_int_eq(rocks_open(&options, &storage, &message), ERR_CORRUPT);
    }
    buf_release(&message);
    release(&image);
}

TEST(a_log_that_ends_in_zeros_is_intact)
{
    struct storage *storage = begin(true /* zero_fill */);

    fill_up_to(storage, BLOCK);
    commit_next(storage, 200);
    struct wal wal = newest_wal();
    ck_assert_uint_gt(wal.size, wal.records_end + HEADER);
    ck_assert(rocks_wal_is_intact(directory));
    ck_assert(lose_bytes(wal.path, 0, SECTOR));
    ck_assert(!rocks_wal_is_intact(directory));
    storage_close(storage);
    end();
}

/* -- Writing the zeros. */

/* Make `count` commits, and return how many of them have changed the size of a WAL. */
static unsigned count_size_changes(bool zero_fill, unsigned count, size_t value_size)
{
    struct storage *storage = begin(zero_fill);
    uint64_t size = 0;
    unsigned changes = 0;

    for (unsigned i = 0; i < count; i++) {
        char path[PATH_MAX];
        struct stat status;
        commit_next(storage, value_size);
        ck_assert(rocks_wal_find_newest(directory, path));
        ck_assert_int_eq(stat(path, &status), 0);
        changes += (uint64_t)status.st_size != size;
        size = (uint64_t)status.st_size;
    }
    storage_close(storage);
    ck_assert_uint_eq(count_prefix(), count);
    end();
    return changes;
}

TEST(few_small_syncs_change_the_size_of_a_log)
{
    /* These commits fill four WAL files. */
    ck_assert_uint_le(count_size_changes(true /* zero_fill */, 1000, 1000), 100);
    ck_assert_uint_eq(count_size_changes(false /* zero_fill */, 100, 1000), 100);
}

TEST(large_syncs_get_no_zeros)
{
    ck_assert_uint_eq(count_size_changes(true /* zero_fill */, 20, BLOCK), 20);
}

/* The limit on the size of files stands for a full disk. */
TEST(a_commit_succeeds_if_only_the_zeros_do_not_fit)
{
    enum { LIMIT = BLOCK + 1003 };
    struct storage *storage = begin(true /* zero_fill */);
    struct rlimit usual;
    struct image image;

    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &usual), 0);
    ck_assert(signal(SIGXFSZ, SIG_IGN) != SIG_ERR);
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &(struct rlimit){LIMIT, usual.rlim_max}), 0);
    fill_up_to(storage, LIMIT - 3);
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &usual), 0);
    ck_assert_uint_eq(newest_wal().size, LIMIT);
    fill_up_to(storage, 2 * BLOCK);
    ck_assert_uint_gt(newest_wal().size, 2 * BLOCK);
    take_image(&image);
    storage_close(storage);
    restore(&image);
    ck_assert_uint_eq(count_prefix(), commits_count);
    release(&image);
}

static bool is_enabled_with(int flags)
{
    struct rocks_zeros zeros = {0};
    char path[PATH_MAX];

    make_directory();
    (void)snprintf(path, sizeof(path), "%s/000004.log", directory);
    int fd = open(path, O_CREAT | flags, 0600);
    rocks_zeros_enable(&zeros, directory);
    ck_assert(zeros.is_enabled == (zeros.obstacle == NULL));
    close(fd);
    end();
    return zeros.is_enabled;
}

TEST(a_log_that_is_written_with_o_append_gets_no_zeros)
{
    ck_assert(is_enabled_with(O_WRONLY));
    ck_assert(!is_enabled_with(O_WRONLY | O_APPEND));
    ck_assert(!is_enabled_with(O_RDWR)); /* As for a mapping. */
}

TEST(an_unknown_file_system_gets_no_zeros)
{
    struct rocks_zeros zeros = {0};

    rocks_zeros_enable(&zeros, "/proc");
    ck_assert(!zeros.is_enabled);
    ck_assert_ptr_nonnull(strstr(zeros.obstacle, "file system"));
}

UNIT_MAIN(a_hole_before_a_block_that_begins_with_a_record_leaves_a_prefix,
          a_torn_record_that_crosses_blocks_leaves_a_prefix, a_torn_header_leaves_a_prefix,
          a_hole_before_the_next_file_leaves_a_prefix,
          any_number_of_zeros_after_a_synced_log_is_no_corruption,
          zeros_in_place_of_flushed_commits_are_corruption, a_log_that_ends_in_zeros_is_intact,
          few_small_syncs_change_the_size_of_a_log, large_syncs_get_no_zeros,
          a_commit_succeeds_if_only_the_zeros_do_not_fit,
          a_log_that_is_written_with_o_append_gets_no_zeros, an_unknown_file_system_gets_no_zeros)
