/* node/io/trace_file.h - appends the sampled traces to a file, one on each line.
 *
 * A thread of libuv's pool does all file operations, so a slow disk never blocks the event loop.
 * Lines that arrive meanwhile wait in a buffer, and are dropped if that is full. A file that would
 * exceed trace-file-max-bytes is renamed to NAME.1, which replaces the previous one. The file is
 * opened for each write, so it may be moved or deleted at any time. It is never synced. */
#pragma once

#include "node/io/log.h"

#include <uv.h>

enum { TRACE_FILE_BUFFER_MAX = 4 * 1024 * 1024 };

/* Whole lines. */
struct trace_lines {
    struct buf text;
    uint64_t count;
};

struct trace_file {
    uv_loop_t *uv;
    struct log *log;
    struct log_limit log_limit;
    char path[2 * OPTIONS_TEXT_MAX];
    uint64_t size_max;
    struct trace_lines waiting;
    uint64_t written_count, dropped_count; /* Lines, since the start. */

    /* The thread owns these while `writing` has lines. */
    uv_work_t work;
    struct trace_lines writing;
    int error; /* An errno value, or 0. */
};

/* Initialize the writer. No file is created before the first line. `uv` and `log` are borrowed. */
void trace_file_init(struct trace_file *file, uv_loop_t *uv, struct log *log,
                     const struct options *options);
/* Free the buffers. The loop must have run until it had no work, which writes the waiting lines. */
void trace_file_release(struct trace_file *file);
/* Append a copy of `line` and a newline. A line that cannot be written is counted as dropped, and
 * the failure of a system call is logged. */
void trace_file_append(struct trace_file *file, struct bytes line);
