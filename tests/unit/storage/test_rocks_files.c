/* tests/unit/storage/test_rocks_files.c - the loss of any table or blob file is found before the
 * store is opened. test_rocks_compaction checks that no intact store is accused. */
#include "storage/rocks_files.h"

#include "base/prng.h"
#include "storage/directory.h"
#include "storage/file.h"
#include "storage/rocks_blobs.h"
#include "storage/rocks_manifest.h"
#include "tests/lib/unit.h"

#include <fcntl.h>
#include <glob.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum { FLUSHES_COUNT = 6, KEY_SIZE = 20000 };

static char directory[PATH_MAX / 2];
static struct buf message;

static enum err try_open(struct storage **storage)
{
    const struct rocks_options options = {
        .directory = directory, .cache_bytes = 1 << 20, .create = true, .low_space = true};

    buf_clear(&message);
    return rocks_open(&options, storage, &message);
}

/* Create a store with more table files than any RocksDB reads at its opening, and with blob files.
 * The keys are so long that a record of the MANIFEST has several fragments. Return its files. */
static glob_t create_store(void)
{
    static uint8_t data[ROCKS_BLOB_SIZE_MIN];
    const char *temporary = getenv("TMPDIR");
    char pattern[PATH_MAX];
    struct storage *storage;
    struct prng prng;
    glob_t files;

    snprintf(directory, sizeof(directory), "%s/test_rocks.XXXXXX",
             temporary != NULL ? temporary : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(directory));
    buf_init(&message, SIZE_MAX);
    prng_init(&prng, 1);
    ck_assert_int_eq(try_open(&storage), OK);
    for (unsigned i = 0; i < FLUSHES_COUNT; i++) {
        for (size_t at = 0; at < sizeof(data); at += sizeof(uint64_t)) {
            be64_set(data + at, prng_next(&prng));
        }
        for (size_t family = 0; family < STORAGE_FAMILIES_COUNT; family++) {
            storage_put(storage, (enum storage_family)family, (struct bytes){data, KEY_SIZE},
                        (struct bytes){data, sizeof(data)});
        }
        ck_assert_int_eq(storage_commit(storage), OK);
        rocks_allow_blobs(storage);
        ck_assert_int_eq(rocks_flush(storage), OK);
    }
    storage_close(storage);
    snprintf(pattern, sizeof(pattern), "%s/*.{sst,blob}", directory);
    ck_assert_int_eq(glob(pattern, GLOB_BRACE, NULL, &files), 0);
    ck_assert_uint_eq(files.gl_pathc, (size_t)FLUSHES_COUNT * (STORAGE_FAMILIES_COUNT + 1));
    return files;
}

static void remove_store(glob_t *files)
{
    globfree(files);
    buf_release(&message);
    ck_assert_int_eq(directory_remove(directory), 0);
}

static void expect_loss(const char *path)
{
    const char *name = strrchr(path, '/');
    struct storage *storage;

    ck_assert_ptr_nonnull(name);
    ck_assert_int_eq(try_open(&storage), ERR_CORRUPT);
    buf_put_u8(&message, '\0');
    ck_assert_ptr_nonnull(strstr((const char *)message.data, name + 1));
}

TEST(the_loss_of_any_file_or_of_its_last_byte_is_refused_and_changes_nothing)
{
    glob_t files = create_store();
    struct rocks_manifest_state before, after;
    struct storage *storage;
    struct buf content;

    buf_init(&content, SIZE_MAX);
    ck_assert(rocks_manifest_read(directory, &before));
    for (size_t i = 0; i < files.gl_pathc; i++) {
        const char *path = files.gl_pathv[i];
        buf_clear(&content);
        ck_assert(file_read_all(path, &content));
        ck_assert_int_eq(truncate(path, (off_t)content.size - 1), 0);
        expect_loss(path);
        ck_assert_int_eq(unlink(path), 0);
        expect_loss(path);
        ck_assert_int_eq(file_replace(path, buf_bytes(&content)), 0);
    }
    ck_assert(rocks_manifest_read(directory, &after));
    ck_assert_uint_eq(after.number, before.number);
    ck_assert_int_eq(try_open(&storage), OK);
    storage_close(storage);
    buf_release(&content);
    remove_store(&files);
}

TEST(a_leftover_file_does_not_stand_in_for_a_lost_one)
{
    glob_t files = create_store();
    const char *last = files.gl_pathv[files.gl_pathc - 1];
    char leftover[PATH_MAX];

    snprintf(leftover, sizeof(leftover), "%s/999999.blob", directory);
    ck_assert_int_eq(rename(last, leftover), 0);
    expect_loss(last);
    remove_store(&files);
}

/* The process that holds the lock deletes files, and the caller would set its store aside. */
TEST(a_store_that_another_process_uses_has_no_loss)
{
    glob_t files = create_store();
    char path[PATH_MAX], byte;
    int locked[2], done[2];
    struct storage *storage;

    snprintf(path, sizeof(path), "%s/LOCK", directory);
    ck_assert_int_eq(pipe(locked), 0);
    ck_assert_int_eq(pipe(done), 0);
    pid_t child = fork();
    if (child == 0) {
        close(done[1]);
        int file = open(path, O_RDWR);
        _exit(file < 0 || lockf(file, F_TLOCK, 0) != 0 || write(locked[1], "", 1) != 1 ||
              read(done[0], &byte, 1) != 0);
    }
    close(locked[1]);
    ck_assert_int_eq(read(locked[0], &byte, 1), 1);
    ck_assert_int_eq(unlink(files.gl_pathv[0]), 0);
    ck_assert_int_eq(try_open(&storage), ERR_EXISTS);
    close(done[1]);
    ck_assert_int_eq(waitpid(child, NULL, 0), child);
    expect_loss(files.gl_pathv[0]);
    remove_store(&files);
}

UNIT_MAIN(the_loss_of_any_file_or_of_its_last_byte_is_refused_and_changes_nothing,
          a_leftover_file_does_not_stand_in_for_a_lost_one,
          a_store_that_another_process_uses_has_no_loss)
