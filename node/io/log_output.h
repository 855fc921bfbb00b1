/* node/io/log_output.h - writes lines to standard error on a thread of its own.
 *
 * Standard error can be a pipe that nobody reads, or a file on a device that hangs. Lines therefore
 * wait in a bounded buffer, and only the thread calls write(2). It makes one call for each line, so
 * that the lines of several processes do not mix.
 *
 * A process has one buffer and one thread, which starts with the first line. From then on, exit(3)
 * and abort_with() call log_output_flush(). A caller of _exit(2) or execv(3) must do so itself. The
 * child of a fork must not use this module if its parent has. All functions are thread-safe. */
#pragma once

#include "base/bytes.h"

enum {
    LOG_OUTPUT_SIZE = 8 * 1024 * 1024,
    LOG_OUTPUT_STALL_MS = 3000,
    LOG_OUTPUT_FLUSH_MS = 10000,
};

/* Queue a copy of `line`, which ends with a newline. Return false, and drop the line, if more than
 * `size_max` bytes would then be waiting. `size_max` is at most LOG_OUTPUT_SIZE. */
MUST_CHECK bool log_output_put(struct bytes line, size_t size_max);
/* Wait until the lines that are now queued have been written. Give up once the output has taken
 * nothing for LOG_OUTPUT_STALL_MS, or after LOG_OUTPUT_FLUSH_MS in all. */
void log_output_flush(void);
/* Flush, and write later lines to `fd` in place of standard error. This is for tests. */
void log_output_redirect(int fd);
