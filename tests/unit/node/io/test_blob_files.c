/* tests/unit/node/io/test_blob_files.c - files of large values, on a real disk. */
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

enum { PIECE = 1000, PIECES = PIECE_FILES_OPEN + 4, DONE = 77 };

/* Set for a process that a full disk has let begin anew: the priority that it should have. */
static const char ANEW[] = "PIECE_FILES_BEGAN_ANEW";

static struct options options;
static struct log log_out;
static struct storage *storage;
static uv_loop_t loop;
static struct wake wake;
static struct piece_files files;
static uint64_t told;

/* The disk could not write this file. A sync is told so, unless the file was closed before: then
 * the system may have forgotten it. */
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
    if (piece_files_kept(&files, &told)) {
        uv_stop(context);
    }
}

static void begin(void)
{
    piece_files_begin(&files, &log_out, &options, storage, &wake);
}

static void setup(void)
{
    (void)snprintf(options.data_dir, sizeof(options.data_dir), "/tmp/piece-files-%d", getpid());
    ck_assert_int_eq(mkdir(options.data_dir, 0700), 0);
    storage = memory_new();
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    wake_init(&wake, &loop, on_wake, &loop);
    begin();
}

static void teardown(void)
{
    char path[OPTIONS_TEXT_MAX + 16];

    piece_files_end(&files);
    wake_close(&wake);
    ck_assert_int_eq(uv_run(&loop, UV_RUN_DEFAULT), 0);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    storage_close(storage);
    (void)snprintf(path, sizeof(path), "%s/store/pieces", options.data_dir);
    ck_assert_int_eq(rmdir(path), 0); /* Nothing was left in it. */
    (void)snprintf(path, sizeof(path), "%s/store", options.data_dir);
    ck_assert_int_eq(rmdir(path), 0);
    ck_assert_int_eq(rmdir(options.data_dir), 0);
}

/* The name of a piece of value `number`. */
static struct bytes key_of(uint8_t number, uint32_t index, uint8_t key[PIECE_FILE_KEY_SIZE])
{
    memset(key, number, BLOB_ID_SIZE);
    be32_set(key + BLOB_ID_SIZE, index);
    return (struct bytes){key, PIECE_FILE_KEY_SIZE};
}

static void write_piece(uint8_t number, uint32_t index)
{
    uint8_t key[PIECE_FILE_KEY_SIZE], piece[PIECE];

    memset(piece, (int)(number + index), sizeof(piece));
    piece_files_write(&files, key_of(number, index, key), (struct bytes){piece, sizeof(piece)});
}

/* All that was asked for before is done when this returns. */
static void keep(uint8_t number)
{
    uint8_t key[PIECE_FILE_KEY_SIZE];

    piece_files_keep(&files, (struct bytes){key_of(number, 0, key).data, BLOB_ID_SIZE}, DONE);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_uint_eq(told, DONE);
    told = 0;
}

static void expect_content(const struct buf *piece, uint8_t content)
{
    ck_assert_uint_ge(piece->size, PIECE);
    for (size_t i = 0; i < PIECE; i++) {
        ck_assert_uint_eq(piece->data[i], content);
    }
}

static void expect_piece(uint8_t number, uint32_t index, enum err expected)
{
    uint8_t key[PIECE_FILE_KEY_SIZE];
    struct buf piece;

    buf_init(&piece, PIECE_FILE_STRIDE);
    ck_assert_int_eq(piece_files_read(&files, key_of(number, index, key), &piece), expected);
    if (expected == OK) {
        expect_content(&piece, (uint8_t)(number + index));
    }
    buf_clear(&piece);
    /* From memory the same, or nothing: not every system can tell what is there. */
    if (piece_files_read_cached(&files, key_of(number, index, key), &piece) == OK) {
        ck_assert_int_eq(expected, OK);
        expect_content(&piece, (uint8_t)(number + index));
    } else {
        ck_assert_uint_eq(piece.size, 0);
    }
    buf_release(&piece);
}

static void remove_value(uint8_t number)
{
    uint8_t key[PIECE_FILE_KEY_SIZE];

    piece_files_remove(&files, (struct bytes){key_of(number, 0, key).data, BLOB_ID_SIZE});
}

TEST(pieces_are_read_as_they_were_written_in_any_order)
{
    setup();
    for (uint8_t number = 1; number <= PIECES; number++) { /* More than are open at a time. */
        write_piece(number, 1);
    }
    for (uint8_t number = 1; number <= PIECES; number++) {
        write_piece(number, 0);
    }
    keep(PIECES);
    for (uint8_t number = 1; number <= PIECES; number++) {
        expect_piece(number, 0, OK);
        expect_piece(number, 1, OK);
        expect_piece(number, 2, ERR_NOT_FOUND);
        remove_value(number);
    }
    keep(1); /* Of a value that is gone. */
    expect_piece(1, 0, ERR_NOT_FOUND);
    ck_assert_uint_eq(atomic_load(&files.bytes), 0);
    teardown();
}

TEST(a_start_deletes_values_that_the_store_does_not_know)
{
    uint8_t name[1 + BLOB_ID_SIZE];

    setup();
    write_piece(1, 0);
    write_piece(2, 0);
    keep(2);
    memset(name, 2, sizeof(name));
    name[0] = 'b';
    storage_put(storage, STORAGE_META, (struct bytes){name, sizeof(name)}, BYTES_LITERAL("head"));
    ck_assert_int_eq(storage_commit(storage), OK);
    piece_files_end(&files);
    begin();
    expect_piece(1, 0, ERR_NOT_FOUND);
    expect_piece(2, 0, OK);
    ck_assert_uint_eq(atomic_load(&files.bytes), PIECE);
    remove_value(2);
    keep(2);
    teardown();
}

/* What a store notes of a whole value of one piece. */
static void note(uint8_t number)
{
    uint8_t name[BLOB_NAME_SIZE], head[BLOB_HEAD_SIZE];
    struct blob_ref ref = {.size = PIECE - 8, .piece_size = PIECE};

    memset(ref.id, number, sizeof(ref.id));
    blob_head_encode(&ref, 0, true, 0, name, head);
    storage_put(storage, STORAGE_META, (struct bytes){name, sizeof(name)},
                (struct bytes){head, sizeof(head)});
    ck_assert_int_eq(storage_commit(storage), OK);
}

static bool is_noted(uint8_t number)
{
    uint8_t name[BLOB_NAME_SIZE];
    struct buf head;

    memset(name, number, sizeof(name));
    name[0] = 'b';
    buf_init(&head, SIZE_MAX);
    enum err err = storage_get(storage, STORAGE_META, (struct bytes){name, sizeof(name)},
                               STORAGE_TIER_ALL, &head);
    buf_release(&head);
    return err == OK;
}

static void path_of_value(uint8_t number, char *path, size_t size)
{
    int length = snprintf(path, size, "%s/store/pieces/", options.data_dir);

    for (size_t i = 0; i < BLOB_ID_SIZE; i++) {
        (void)snprintf(path + length + 2 * i, 3, "%02x", number);
    }
}

/* A power failure, where what is acknowledged need not be synced. */
TEST(a_start_forgets_values_whose_files_are_gone_or_short)
{
    char path[OPTIONS_TEXT_MAX + 64];

    setup();
    for (uint8_t number = 1; number <= 2; number++) {
        write_piece(number, 0);
        note(number);
    }
    note(3);
    keep(2);
    piece_files_end(&files);
    path_of_value(2, path, sizeof(path));
    ck_assert_int_eq(truncate(path, PIECE - 1), 0);
    begin();
    ck_assert(is_noted(1));
    ck_assert(!is_noted(2));
    ck_assert(!is_noted(3));
    expect_piece(1, 0, OK);
    expect_piece(2, 0, ERR_NOT_FOUND);
    remove_value(1);
    keep(1);
    teardown();
}

/* In a process of its own, which takes its own place. */
static void write_to_a_full_disk(void)
{
    char path[OPTIONS_TEXT_MAX + 64];

    ck_assert_int_eq(uv_loop_init(&loop), 0);
    wake_init(&wake, &loop, on_wake, &loop);
    options.disk_reserve_bytes = 1;
    begin();
    path_of_value(2, path, sizeof(path));
    ck_assert_int_eq(symlink("/dev/full", path), 0);
    write_piece(2, 0);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
}

/* How a process ends that runs `body`, which begins by itself and writes value 2. *left: a part of
 * it is still there. */
static int fate_beside(void (*body)(void), bool *left)
{
    char path[OPTIONS_TEXT_MAX + 64];
    struct stat status;

    write_piece(1, 0);
    remove_value(1);
    keep(1);
    piece_files_end(&files); /* No thread but the one that forks. */
    int fate = unit_fate(body);
    path_of_value(2, path, sizeof(path));
    *left = lstat(path, &status) == 0;
    begin(); /* What that process has left is deleted. */
    return fate;
}

/* Nobody but root could give the priority back. */
TEST(a_process_that_a_full_disk_lets_begin_anew_keeps_its_priority_and_has_more_room)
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

TEST(only_a_value_that_is_gone_need_not_be_synced)
{
    bool left;

    setup();
    int fate = fate_beside(sync_what_cannot_be_looked_up, &left);
    ck_assert(left);
    ck_assert(WIFEXITED(fate));
    ck_assert_int_eq(WEXITSTATUS(fate), 1);
    teardown();
}

/* More values are coming than files are open. The first one's is closed, and opened again. */
static void write_to_a_failing_disk(void)
{
    char path[OPTIONS_TEXT_MAX + 64];
    struct stat status;

    ck_assert_int_eq(uv_loop_init(&loop), 0);
    wake_init(&wake, &loop, on_wake, &loop);
    begin();
    write_piece(3, 0);
    keep(3);
    write_piece(2, 0);
    path_of_value(2, path, sizeof(path));
    while (stat(path, &status) != 0 || status.st_size == 0) {
        sched_yield();
    }
    failed_inode = status.st_ino;
    for (uint8_t number = 3; number < 4 + PIECE_FILES_OPEN; number++) {
        write_piece(number, 0);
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
        pieces_are_read_as_they_were_written_in_any_order,
        a_start_deletes_values_that_the_store_does_not_know,
        a_start_forgets_values_whose_files_are_gone_or_short,
        a_process_that_a_full_disk_lets_begin_anew_keeps_its_priority_and_has_more_room,
        only_a_value_that_is_gone_need_not_be_synced,
        a_write_that_failed_is_noticed_though_its_file_was_closed,
    };
    const char *priority = getenv(ANEW);

    if (priority != NULL) {
        return getpriority(PRIO_PROCESS, 0) == atoi(priority) ? EXIT_SUCCESS : EXIT_FAILURE;
    }
    return unit_run(__FILE__, tests, ARRAY_COUNT(tests));
}
