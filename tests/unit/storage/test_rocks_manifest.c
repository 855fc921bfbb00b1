/* tests/unit/storage/test_rocks_manifest.c - repair of a MANIFEST after a power failure. RocksDB is
 * the reference: a file that it rejects as corrupt must be detected as torn, and must open after
 * truncation. */
#include "storage/rocks_manifest.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "storage/rocks.h"
#include "tests/lib/unit.h"

enum { RECORD = 600, CUTS = 40, CUT_STEP = 13 };

static char parent[64], directory[128], kept[128], manifest[PATH_MAX];
static uint64_t cut_at;

static void remove_files(const char *path)
{
    char name[PATH_MAX];
    DIR *dir = opendir(path);
    for (struct dirent *entry = dir == NULL ? NULL : readdir(dir); entry != NULL;
         entry = readdir(dir)) {
        (void)snprintf(name, sizeof(name), "%s/%s", path, entry->d_name);
        (void)unlink(name); /* Fails harmlessly for "." and "..". */
    }
    if (dir != NULL) {
        closedir(dir);
    }
    (void)rmdir(path);
}

static enum err try_open(struct storage **storage)
{
    struct rocks_options options = {.directory = directory, .cache_bytes = 1 << 20, .create = true};
    struct buf message;
    buf_init(&message, 2 * ROCKS_MESSAGE_SIZE_MIN);
    enum err err = rocks_open(&options, storage, &message);
    buf_release(&message);
    return err;
}

static void put_and_close(const char *key)
{
    struct storage *storage = NULL;
    ck_assert_int_eq(try_open(&storage), OK);
    struct bytes name = bytes_of(key);
    storage_put(storage, STORAGE_DATA, name, BYTES_LITERAL("value"));
    ck_assert_int_eq(storage_commit(storage), OK);
    ck_assert_int_eq(storage_sync(storage), OK);
    storage_close(storage);
}

static void begin(void)
{
    (void)snprintf(parent, sizeof(parent), "/tmp/ringfort-manifest-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(parent));
    (void)snprintf(directory, sizeof(directory), "%s/store", parent);
    (void)snprintf(kept, sizeof(kept), "%s/kept", parent);
    put_and_close("before");
}

static void end(void)
{
    remove_files(directory);
    remove_files(kept);
    ck_assert_int_eq(rmdir(parent), 0);
}

static off_t size_of(const char *path)
{
    struct stat status;
    ck_assert_int_eq(stat(path, &status), 0);
    return status.st_size;
}

/* Find the MANIFEST's name by appending an invalid record to it. */
static void append(const uint8_t *data, size_t size)
{
    char current[PATH_MAX], name[64] = "";
    (void)snprintf(current, sizeof(current), "%s/CURRENT", directory);
    FILE *file = fopen(current, "re");
    ck_assert_ptr_nonnull(file);
    ck_assert_ptr_nonnull(fgets(name, sizeof(name), file));
    (void)fclose(file);
    name[strcspn(name, "\n")] = '\0';
    (void)snprintf(manifest, sizeof(manifest), "%s/%s", directory, name);
    int fd = open(manifest, O_WRONLY | O_APPEND);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(write(fd, data, size), (ssize_t)size);
    close(fd);
}

/* Append the header of a full record of this length, and a payload that is corrupt in the
 * middle. */
static void torn_record(uint8_t *out)
{
    memset(out, 'x', RECORD);
    memset(out + 7 + 100, 0, 200);
    out[4] = (RECORD - 7) & 0xff;
    out[5] = (RECORD - 7) >> 8;
    out[6] = 1;
}

TEST(an_intact_file_is_not_torn)
{
    begin();
    char path[PATH_MAX];
    ck_assert(!rocks_manifest_is_torn(directory, path, sizeof(path), &cut_at));
    end();
}

TEST(a_torn_end_is_cut_off_and_the_store_opens)
{
    begin();
    uint8_t record[RECORD];
    torn_record(record);
    append(record, sizeof(record));
    off_t before = size_of(manifest) - RECORD;
    struct storage *storage = NULL;
    ck_assert_int_eq(try_open(&storage), ERR_CORRUPT);
    char path[PATH_MAX];
    ck_assert(rocks_manifest_is_torn(directory, path, sizeof(path), &cut_at));
    ck_assert_str_eq(path, manifest);
    ck_assert_uint_eq(cut_at, (uint64_t)before);
    ck_assert_int_eq(rocks_manifest_back_up(directory, kept), 0);
    ck_assert_int_eq(rocks_manifest_truncate(path, cut_at), 0);
    ck_assert_int_eq(size_of(manifest), before);
    put_and_close("after"); /* Check that the store opens and accepts writes. */
    end();
}

TEST(the_backup_keeps_the_torn_record)
{
    begin();
    uint8_t record[RECORD];
    torn_record(record);
    append(record, sizeof(record));
    off_t whole = size_of(manifest);
    ck_assert_int_eq(rocks_manifest_back_up(directory, kept), 0);
    ck_assert_int_eq(rocks_manifest_truncate(manifest, (uint64_t)(whole - RECORD)), 0);
    char copy[PATH_MAX];
    (void)snprintf(copy, sizeof(copy), "%s%s", kept, strrchr(manifest, '/'));
    ck_assert_int_eq(size_of(copy), whole);
    end();
}

/* A truncated last record is not torn: RocksDB opens such a file unaided. */
TEST(a_file_that_ends_early_is_left_to_rocksdb)
{
    begin();
    uint8_t record[RECORD];
    torn_record(record);
    for (size_t i = 1; i <= CUTS; i++) {
        size_t size = i * (RECORD - 1) / CUTS;
        append(record, size);
        char path[PATH_MAX];
        ck_assert(!rocks_manifest_is_torn(directory, path, sizeof(path), &cut_at));
        put_and_close("again"); /* This starts a new MANIFEST. */
    }
    end();
}

TEST(a_file_without_one_whole_record_is_not_cut)
{
    begin();
    uint8_t byte = 0;
    append(&byte, 0);
    int fd = open(manifest, O_WRONLY);
    ck_assert_int_eq(pwrite(fd, "damage", 6, 9), 6);
    close(fd);
    char path[PATH_MAX];
    ck_assert(!rocks_manifest_is_torn(directory, path, sizeof(path), &cut_at));
    end();
}

static void write_current(const char *name)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof(path), "%s/CURRENT", directory);
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_gt(fprintf(file, "%s\n", name), 0);
    ck_assert_int_eq(fclose(file), 0);
}

/* CURRENT names a MANIFEST that is missing or unreadable. */
static void check_the_one_before_counts(bool there)
{
    begin();
    append((const uint8_t *)"", 0); /* Finds the current MANIFEST. */
    char path[PATH_MAX], next[PATH_MAX];
    ck_assert(!rocks_manifest_has_previous(directory, path, sizeof(path)));
    write_current("MANIFEST-000999");
    (void)snprintf(next, sizeof(next), "%s/MANIFEST-000999", directory);
    int fd = there ? open(next, O_WRONLY | O_CREAT, 0600) : -1;
    ck_assert(!there || write(fd, "nothing of this was ever a record", 30) == 30);
    close(fd);
    struct storage *storage = NULL;
    ck_assert_int_eq(try_open(&storage), ERR_CORRUPT);
    ck_assert(rocks_manifest_has_previous(directory, path, sizeof(path)));
    ck_assert_str_eq(path, manifest);
    ck_assert_int_eq(rocks_manifest_set_current(directory, path), 0);
    ck_assert_int_eq(try_open(&storage), OK);
    struct buf out;
    buf_init(&out, 16);
    ck_assert_int_eq(
        storage_get(storage, STORAGE_DATA, BYTES_LITERAL("before"), STORAGE_TIER_ALL, &out), OK);
    buf_release(&out);
    storage_close(storage);
    end();
}

TEST(a_missing_manifest_falls_back_to_the_previous_one)
{
    check_the_one_before_counts(false);
}

TEST(an_unreadable_manifest_falls_back_to_the_previous_one)
{
    check_the_one_before_counts(true);
}

static struct storage *open_store(void)
{
    struct storage *storage = NULL;

    ck_assert_int_eq(try_open(&storage), OK);
    append((const uint8_t *)"", 0); /* Finds the current MANIFEST. */
    return storage;
}

static const struct bytes FILLED_KEY = {(const uint8_t *)"\0\1\0key", 6};

static void load_key(struct storage *storage)
{
    const struct storage_entry entry = {FILLED_KEY, BYTES_LITERAL("value")};
    const struct storage_load part = {
        .entries = &entry, .entries_count = 1, .is_first = true, .is_last = true};
    bool is_behind;

    ck_assert_int_eq(storage_load(storage, &part, &is_behind), OK);
}

static enum err get_key(struct storage *storage)
{
    struct buf value;

    buf_init(&value, SIZE_MAX);
    enum err err = storage_get(storage, STORAGE_DATA, FILLED_KEY, STORAGE_TIER_ALL, &value);
    buf_release(&value);
    return err;
}

/* The attempts change nothing, so they can be repeated. */
static void check_every_cut_is_refused(off_t from)
{
    struct storage *storage = NULL;

    ck_assert_int_lt(from, size_of(manifest));
    for (off_t size = size_of(manifest) - 1; size >= from; size -= CUT_STEP) {
        ck_assert_int_eq(truncate(manifest, size), 0);
        ck_assert_int_eq(try_open(&storage), ERR_CORRUPT);
    }
}

TEST(the_loss_of_an_ingestion_is_detected)
{
    begin();
    struct storage *storage = open_store();
    load_key(storage);
    storage_close(storage);
    check_every_cut_is_refused(0);
    end();
}

TEST(a_later_manifest_cannot_lose_an_ingestion_either)
{
    begin();
    struct storage *storage = open_store();
    load_key(storage);
    storage_close(storage);
    storage_close(open_store());
    for (off_t size = size_of(manifest) - 1; size >= 0; size -= CUT_STEP) {
        ck_assert_int_eq(rocks_manifest_back_up(directory, kept), 0);
        ck_assert_int_eq(truncate(manifest, size), 0);
        if (try_open(&storage) == OK) {
            ck_assert_int_eq(get_key(storage), OK);
            storage_close(storage);
        }
        remove_files(directory);
        ck_assert_int_eq(rename(kept, directory), 0);
    }
    end();
}

/* A scan keeps a dropped file on the disk until it ends, so a kill can leave that file behind. */
TEST(the_loss_of_a_drop_is_detected_although_its_file_is_left)
{
    begin();
    struct storage *storage = open_store();
    load_key(storage);
    off_t before = size_of(manifest);
    ck_assert_int_eq(rocks_manifest_back_up(directory, kept), 0);
    ck_assert_int_eq(storage_drop(storage, &(struct storage_drop){.first_slot = 1, .end_slot = 2}),
                     STORAGE_DROP_CLEAR);
    storage_close(storage);
    DIR *dir = opendir(kept);
    for (struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        char path[PATH_MAX];
        (void)snprintf(path, sizeof(path), "%s/%s", directory, entry->d_name);
        (void)linkat(dirfd(dir), entry->d_name, AT_FDCWD, path, 0); /* Most are still there. */
    }
    closedir(dir);
    check_every_cut_is_refused(before);
    end();
}

TEST(a_changed_byte_before_the_mark_is_not_taken_for_a_torn_end)
{
    char path[PATH_MAX];

    begin();
    struct storage *storage = open_store();
    load_key(storage);
    storage_close(storage);
    int fd = open(manifest, O_WRONLY);
    ck_assert_int_eq(pwrite(fd, "damage", 6, size_of(manifest) - 20), 6);
    close(fd);
    ck_assert(rocks_manifest_is_torn(directory, path, sizeof(path), &cut_at));
    ck_assert_int_eq(rocks_manifest_truncate(path, cut_at), 0);
    ck_assert_int_eq(try_open(&storage), ERR_CORRUPT);
    end();
}

TEST(a_torn_record_after_the_mark_loses_nothing)
{
    uint8_t record[RECORD];
    char path[PATH_MAX];

    begin();
    struct storage *storage = open_store();
    load_key(storage);
    storage_close(storage);
    torn_record(record);
    append(record, sizeof(record));
    ck_assert(rocks_manifest_is_torn(directory, path, sizeof(path), &cut_at));
    ck_assert_int_eq(rocks_manifest_truncate(path, cut_at), 0);
    storage = open_store();
    ck_assert_int_eq(get_key(storage), OK);
    storage_close(storage);
    end();
}

/* RocksDB may be appending a record while the mark is set, and a power failure may cut that one. */
TEST(the_mark_leaves_out_an_unfinished_record)
{
    struct rocks_manifest_mark mark = {0};
    uint8_t record[RECORD];

    begin();
    torn_record(record);
    append(record, RECORD / 2);
    ck_assert_int_eq(rocks_manifest_set_mark(directory, &mark), 0);
    ck_assert_int_eq((off_t)mark.size, size_of(manifest) - RECORD / 2);
    append(record + RECORD / 2, RECORD / 2);
    ck_assert(!rocks_manifest_is_short(directory));
    end();
}

/* The last record stands for that of an ingestion whose sync has failed. A fill then drops its
 * empty range, and a power failure removes the record. */
TEST(only_a_change_of_the_files_moves_the_mark)
{
    const struct storage_load nothing = {.is_first = true, .is_last = true};
    uint8_t record[RECORD];
    bool is_behind;

    begin();
    struct storage *storage = open_store();
    off_t durable = size_of(manifest);
    torn_record(record);
    append(record, sizeof(record));
    ck_assert_int_eq(storage_drop(storage, &(struct storage_drop){.first_slot = 1, .end_slot = 2}),
                     STORAGE_DROP_CLEAR);
    ck_assert_int_eq(storage_load(storage, &nothing, &is_behind), OK);
    storage_close(storage);
    ck_assert_int_eq(truncate(manifest, durable), 0);
    storage_close(open_store());
    end();
}

TEST(a_damaged_mark_is_ignored)
{
    char path[PATH_MAX];

    begin();
    struct storage *storage = open_store();
    load_key(storage);
    storage_close(storage);
    (void)snprintf(path, sizeof(path), "%s/manifest-mark", directory);
    int fd = open(path, O_WRONLY);
    ck_assert_int_eq(pwrite(fd, "x", 1, 0), 1);
    close(fd);
    storage_close(open_store());
    end();
}

UNIT_MAIN(the_loss_of_an_ingestion_is_detected, a_later_manifest_cannot_lose_an_ingestion_either,
          the_loss_of_a_drop_is_detected_although_its_file_is_left,
          a_changed_byte_before_the_mark_is_not_taken_for_a_torn_end,
          a_torn_record_after_the_mark_loses_nothing, the_mark_leaves_out_an_unfinished_record,
          only_a_change_of_the_files_moves_the_mark, a_damaged_mark_is_ignored,
          a_missing_manifest_falls_back_to_the_previous_one,
          an_unreadable_manifest_falls_back_to_the_previous_one, an_intact_file_is_not_torn,
          a_torn_end_is_cut_off_and_the_store_opens, the_backup_keeps_the_torn_record,
          a_file_that_ends_early_is_left_to_rocksdb, a_file_without_one_whole_record_is_not_cut)
