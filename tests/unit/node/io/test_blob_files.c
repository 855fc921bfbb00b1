/* tests/unit/node/io/test_blob_files.c - the files of large values, on a real disk. */
#include "node/io/blob_files.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "quorum/record/blob_ref.h"
#include "storage/memory.h"
#include "tests/lib/unit.h"

enum { CHUNK = 1000, BLOBS = BLOB_FILES_OPEN_MAX + 4, DONE = 77 };

/* Set in a process that restarted after a full disk: the priority that it should have. */
static const char ANEW[] = "BLOB_FILES_BEGAN_ANEW";

static struct options options;
static struct log log_out = {.options = &options};
static struct storage *storage;
static uv_loop_t loop;
static struct wake wake;
static struct blob_files files;
static uint64_t reported;

/* The file whose writeback failed. A sync reports the error only if the file has stayed open. */
static atomic_ullong failed_inode;

static bool has_failed(int fd)
{
    struct stat status;

    return failed_inode != 0 && fstat(fd, &status) == 0 && status.st_ino == failed_inode;
}

int fdatasync(int fd)
{
    if (has_failed(fd)) {
        errno = EIO;
        return -1;
    }
    return (int)syscall(SYS_fdatasync, fd);
}

int close(int fd)
{
    failed_inode = has_failed(fd) ? 0 : failed_inode;
    return (int)syscall(SYS_close, fd);
}

static void on_wake(void *context)
{
    if (blob_files_take_synced(&files, &reported)) {
        uv_stop(context);
    }
}

static void begin(void)
{
    blob_files_init(&files, &log_out, &options, storage, &wake);
}

static void setup(void)
{
    (void)snprintf(options.data_dir, sizeof(options.data_dir), "/tmp/blob-files-%d", getpid());
    ck_assert_int_eq(mkdir(options.data_dir, 0700), 0);
    storage = memory_new();
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    wake_init(&wake, &loop, on_wake, &loop);
    begin();
}

static void teardown(void)
{
    char path[OPTIONS_TEXT_MAX + 16];

    blob_files_release(&files);
    wake_close(&wake);
    ck_assert_int_eq(uv_run(&loop, UV_RUN_DEFAULT), 0);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    storage_close(storage);
    (void)snprintf(path, sizeof(path), "%s/store/blobs", options.data_dir);
    ck_assert_int_eq(rmdir(path), 0); /* The directory must be empty. */
    (void)snprintf(path, sizeof(path), "%s/store", options.data_dir);
    ck_assert_int_eq(rmdir(path), 0);
    ck_assert_int_eq(rmdir(options.data_dir), 0);
}

/* Return the key of a chunk of value `number`. */
static struct bytes key_of(uint8_t number, uint32_t index, uint8_t key[BLOB_FILE_KEY_SIZE])
{
    memset(key, number, BLOB_ID_SIZE);
    be32_set(key + BLOB_ID_SIZE, index);
    return (struct bytes){key, BLOB_FILE_KEY_SIZE};
}

static void write_chunk(uint8_t number, uint32_t index)
{
    uint8_t key[BLOB_FILE_KEY_SIZE], chunk[CHUNK];

    memset(chunk, (int)(number + index), sizeof(chunk));
    blob_files_write(&files, key_of(number, index, key), (struct bytes){chunk, sizeof(chunk)});
}

/* Wait until all earlier jobs are done. */
static void keep(uint8_t number)
{
    uint8_t key[BLOB_FILE_KEY_SIZE];

    blob_files_sync(&files, (struct bytes){key_of(number, 0, key).data, BLOB_ID_SIZE}, DONE);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_uint_eq(reported, DONE);
    reported = 0;
}

static void expect_content(const struct buf *chunk, uint8_t content)
{
    ck_assert_uint_ge(chunk->size, CHUNK);
    for (size_t i = 0; i < CHUNK; i++) {
        ck_assert_uint_eq(chunk->data[i], content);
    }
}

static void expect_chunk(uint8_t number, uint32_t index, enum err expected)
{
    uint8_t key[BLOB_FILE_KEY_SIZE];
    struct buf chunk;

    buf_init(&chunk, BLOB_FILE_STRIDE);
    ck_assert_int_eq(blob_files_read(&files, key_of(number, index, key), &chunk), expected);
    if (expected == OK) {
        expect_content(&chunk, (uint8_t)(number + index));
    }
    buf_clear(&chunk);
    /* A cached read returns the same bytes or nothing; some systems do not support it. */
    if (blob_files_read_cached(&files, key_of(number, index, key), &chunk) == OK) {
        ck_assert_int_eq(expected, OK);
        expect_content(&chunk, (uint8_t)(number + index));
    } else {
        ck_assert_uint_eq(chunk.size, 0);
    }
    buf_release(&chunk);
}

static void remove_value(uint8_t number)
{
    uint8_t key[BLOB_FILE_KEY_SIZE];

    blob_files_remove(&files, (struct bytes){key_of(number, 0, key).data, BLOB_ID_SIZE});
}

TEST(chunks_are_read_back_whatever_the_write_order)
{
    setup();
    /* More values than can be open at once. */
    for (uint8_t number = 1; number <= BLOBS; number++) {
        write_chunk(number, 1);
    }
    for (uint8_t number = 1; number <= BLOBS; number++) {
        write_chunk(number, 0);
    }
    keep(BLOBS);
    for (uint8_t number = 1; number <= BLOBS; number++) {
        expect_chunk(number, 0, OK);
        expect_chunk(number, 1, OK);
        expect_chunk(number, 2, ERR_NOT_FOUND);
        remove_value(number);
    }
    keep(1); /* This value has been deleted. */
    expect_chunk(1, 0, ERR_NOT_FOUND);
    ck_assert_uint_eq(atomic_load(&files.bytes), 0);
    teardown();
}

TEST(a_start_deletes_values_that_the_store_does_not_know)
{
    uint8_t name[1 + BLOB_ID_SIZE];

    setup();
    write_chunk(1, 0);
    write_chunk(2, 0);
    keep(2);
    memset(name, 2, sizeof(name));
    name[0] = 'b';
    storage_put(storage, STORAGE_META, (struct bytes){name, sizeof(name)}, BYTES_LITERAL("head"));
    ck_assert_int_eq(storage_commit(storage), OK);
    blob_files_release(&files);
    begin();
    expect_chunk(1, 0, ERR_NOT_FOUND);
    expect_chunk(2, 0, OK);
    ck_assert_uint_eq(atomic_load(&files.bytes), CHUNK);
    remove_value(2);
    keep(2);
    teardown();
}

/* Store the metadata of a complete value with one chunk. */
static void note(uint8_t number)
{
    uint8_t name[BLOB_NAME_SIZE], head[BLOB_HEAD_SIZE];
    struct blob_ref ref = {.size = CHUNK - 8, .chunk_size = CHUNK};

    memset(ref.id, number, sizeof(ref.id));
    blob_head_encode(&ref, 0, BLOB_COMPLETE, 0, name, head);
    storage_put(storage, STORAGE_META, (struct bytes){name, sizeof(name)},
                (struct bytes){head, sizeof(head)});
    ck_assert_int_eq(storage_commit(storage), OK);
}

static enum blob_state state_of(uint8_t number)
{
    uint8_t name[BLOB_NAME_SIZE];
    struct buf head;

    memset(name, number, sizeof(name));
    name[0] = 'b';
    buf_init(&head, SIZE_MAX);
    enum err err = storage_get(storage, STORAGE_META, (struct bytes){name, sizeof(name)},
                               STORAGE_TIER_ALL, &head);
    ck_assert_int_eq(err, OK);
    enum blob_state state = (enum blob_state)head.data[14];
    buf_release(&head);
    return state;
}

static void path_of_value(uint8_t number, char *path, size_t size)
{
    int length = snprintf(path, size, "%s/store/blobs/", options.data_dir);

    for (size_t i = 0; i < BLOB_ID_SIZE; i++) {
        (void)snprintf(path + length + 2 * i, 3, "%02x", number);
    }
}

/* Simulate a disk that loses synced data. */
TEST(a_start_marks_values_whose_files_are_gone_or_short)
{
    char path[OPTIONS_TEXT_MAX + 64];

    setup();
    for (uint8_t number = 1; number <= 2; number++) {
        write_chunk(number, 0);
        note(number);
    }
    note(3);
    keep(2);
    blob_files_release(&files);
    path_of_value(2, path, sizeof(path));
    ck_assert_int_eq(truncate(path, CHUNK - 1), 0);
    begin();
    ck_assert_int_eq(state_of(1), BLOB_COMPLETE);
    ck_assert_int_eq(state_of(2), BLOB_INCOMPLETE);
    ck_assert_int_eq(state_of(3), BLOB_INCOMPLETE);
    expect_chunk(1, 0, OK);
    expect_chunk(2, 0, ERR_NOT_FOUND);
    remove_value(1);
    keep(1);
    teardown();
}

/* This runs in a child process, which restarts itself. */
static void write_to_a_full_disk(void)
{
    char path[OPTIONS_TEXT_MAX + 64];

    ck_assert_int_eq(uv_loop_init(&loop), 0);
    wake_init(&wake, &loop, on_wake, &loop);
    options.disk_reserve_bytes = 1;
    begin();
    path_of_value(2, path, sizeof(path));
    ck_assert_int_eq(symlink("/dev/full", path), 0);
    write_chunk(2, 0);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
}

/* Run `body`, which writes value 2, in a child process and return its status. `*left` is set if the
 * file of that value remains. */
static int fate_beside(void (*body)(void), bool *left)
{
    char path[OPTIONS_TEXT_MAX + 64];
    struct stat status;

    write_chunk(1, 0);
    remove_value(1);
    keep(1);
    blob_files_release(&files); /* Only the forking thread may exist. */
    int fate = unit_fate(body);
    path_of_value(2, path, sizeof(path));
    *left = lstat(path, &status) == 0;
    begin(); /* Startup deletes the child's leftovers. */
    return fate;
}

/* Only root could raise the priority again. */
TEST(a_restart_after_a_full_disk_keeps_the_priority_and_frees_space)
{
    char priority[16];
    bool left;

    setup();
    (void)snprintf(priority, sizeof(priority), "%d", getpriority(PRIO_PROCESS, 0));
    ck_assert_int_eq(setenv(ANEW, priority, 1), 0);
    ck_assert_int_eq(fate_beside(write_to_a_full_disk, &left), 0);
    ck_assert(!left);
    ck_assert_int_eq(unsetenv(ANEW), 0);
    teardown();
}

static void sync_what_cannot_be_looked_up(void)
{
    char path[OPTIONS_TEXT_MAX + 64];

    ck_assert_int_eq(uv_loop_init(&loop), 0);
    wake_init(&wake, &loop, on_wake, &loop);
    begin();
    path_of_value(2, path, sizeof(path));
    ck_assert_int_eq(symlink(path, path), 0);
    keep(2);
}

TEST(only_a_deleted_value_skips_its_sync)
{
    bool left;

    setup();
    int fate = fate_beside(sync_what_cannot_be_looked_up, &left);
    ck_assert(left);
    ck_assert(WIFEXITED(fate));
    ck_assert_int_eq(WEXITSTATUS(fate), 1);
    teardown();
}

/* Write more values than can be open, so that the first file is closed and reopened. */
static void write_to_a_failing_disk(void)
{
    char path[OPTIONS_TEXT_MAX + 64];
    struct stat status;

    ck_assert_int_eq(uv_loop_init(&loop), 0);
    wake_init(&wake, &loop, on_wake, &loop);
    begin();
    write_chunk(3, 0);
    keep(3);
    write_chunk(2, 0);
    path_of_value(2, path, sizeof(path));
    while (stat(path, &status) != 0 || status.st_size == 0) {
        sched_yield();
    }
    failed_inode = status.st_ino;
    for (uint8_t number = 3; number < 4 + BLOB_FILES_OPEN_MAX; number++) {
        write_chunk(number, 0);
    }
    keep(2);
}

TEST(a_write_that_failed_is_noticed_though_its_file_was_closed)
{
    bool left;

    setup();
    int fate = fate_beside(write_to_a_failing_disk, &left);
    MAYBE(left);
    ck_assert(WIFEXITED(fate));
    ck_assert_int_eq(WEXITSTATUS(fate), 1);
    teardown();
}

int main(void)
{
    const TTest *const tests[] = {
        chunks_are_read_back_whatever_the_write_order,
        a_start_deletes_values_that_the_store_does_not_know,
        a_start_marks_values_whose_files_are_gone_or_short,
        a_restart_after_a_full_disk_keeps_the_priority_and_frees_space,
        only_a_deleted_value_skips_its_sync,
        a_write_that_failed_is_noticed_though_its_file_was_closed,
    };
    const char *priority = getenv(ANEW);

    if (priority != NULL) {
        return getpriority(PRIO_PROCESS, 0) == atoi(priority) ? EXIT_SUCCESS : EXIT_FAILURE;
    }
    return unit_run(__FILE__, tests, ARRAY_COUNT(tests));
}
