/* tests/unit/node/io/test_trace_file.c - the limits of the trace file, and its failures. */
#include "node/io/trace_file.h"

#include "tests/lib/unit.h"

#include <fcntl.h>
#include <sys/stat.h>

enum { LINE_SIZE = 1000, FILE_SIZE_MAX = 10 * LINE_SIZE + 500 };

static struct options options = {.node_name = "n1", .trace_file_max_bytes = FILE_SIZE_MAX};
static struct log log_out;
static struct trace_file file;
static uv_loop_t uv;
static char previous[sizeof(file.path) + 2];

static void begin(void)
{
    snprintf(options.trace_dir, sizeof(options.trace_dir), "/tmp/ringfort-traces-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(options.trace_dir));
    options.log_level = OPTION_LOG_ERROR;
    log_init(&log_out, &options);
    ck_assert_int_eq(uv_loop_init(&uv), 0);
    trace_file_init(&file, &uv, &log_out, &options);
    snprintf(previous, sizeof(previous), "%s.1", file.path);
}

static void end(void)
{
    trace_file_release(&file);
    ck_assert_int_eq(uv_loop_close(&uv), 0);
    (void)unlink(file.path);
    (void)unlink(previous);
    ck_assert_int_eq(rmdir(options.trace_dir), 0);
}

/* The loop does not run between the lines, as if the disk were stalled. */
static void append(unsigned count)
{
    uint8_t line[LINE_SIZE - 1];

    memset(line, 'x', sizeof(line));
    for (unsigned i = 0; i < count; i++) {
        trace_file_append(&file, (struct bytes){line, sizeof(line)});
    }
    (void)uv_run(&uv, UV_RUN_DEFAULT);
}

static int64_t size_of(const char *path)
{
    struct stat status;

    return stat(path, &status) == 0 ? status.st_size : -1;
}

TEST(a_full_file_replaces_the_previous_one)
{
    begin();
    ck_assert_int_eq(size_of(file.path), -1);
    for (unsigned i = 0; i < 33; i++) {
        append(1);
    }
    ck_assert_int_eq(size_of(previous), 10 * LINE_SIZE);
    ck_assert_int_eq(size_of(file.path), 3 * LINE_SIZE);
    ck_assert_uint_eq(file.written_count, 33);
    end();
}

TEST(lines_beyond_the_buffer_are_dropped_while_the_disk_is_slow)
{
    begin();
    append(100);
    ck_assert_uint_eq(file.written_count, 11);
    ck_assert_uint_eq(file.dropped_count, 89);
    ck_assert_int_le(size_of(file.path), FILE_SIZE_MAX);
    end();
}

TEST(an_incomplete_line_does_not_spoil_the_next)
{
    begin();
    append(1);
    ck_assert_int_eq(truncate(file.path, 10), 0);
    append(1);
    ck_assert_int_eq(size_of(file.path), 10 + 1 + LINE_SIZE);
    end();
}

TEST(a_link_or_a_pipe_is_refused_until_it_is_gone)
{
    begin();
    ck_assert_int_eq(symlink(previous, file.path), 0);
    append(1);
    ck_assert_int_eq(size_of(previous), -1);
    ck_assert_int_eq(unlink(file.path), 0);
    ck_assert_int_eq(mkfifo(file.path, 0600), 0);
    append(1);
    ck_assert_uint_eq(file.dropped_count, 2);
    ck_assert_int_eq(unlink(file.path), 0);
    append(1);
    ck_assert_int_eq(size_of(file.path), LINE_SIZE);
    end();
}

UNIT_MAIN(a_full_file_replaces_the_previous_one,
          lines_beyond_the_buffer_are_dropped_while_the_disk_is_slow,
          an_incomplete_line_does_not_spoil_the_next, a_link_or_a_pipe_is_refused_until_it_is_gone)
