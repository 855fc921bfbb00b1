/* node/io/log.h - one line per fact on standard error.
 *
 *     2026-11-21T06:51:02.123Z info n1 peer n2 connected
 *     {"time":"2026-11-21T06:51:02.123Z","level":"info","node":"n1","text":"peer n2 connected"}
 *
 * Shell; one thread. A line that repeats within a second is counted instead, and the count follows
 * with log_tick. Where nobody reads (a full pipe, a terminal that was stopped) lines are lost, and
 * their number is told once somebody does: no node waits for its log. Keys, values, passwords and
 * the secret must never be logged. */
#pragma once

#include "node/node.h"

enum { LOG_RECENT_COUNT = 16, LOG_LINE_MAX = 1024 };

struct log_recent {
    uint64_t hash; /* Of level and text; 0: free. */
    uint64_t since_ms;
    uint64_t suppressed; /* How often the line came again. */
    enum log_level level;
    char text[LOG_LINE_MAX];
};

struct log {
    int fd;
    enum log_level level; /* Lower ones are not written. */
    enum log_format format;
    char name[64]; /* Of the node. */
    uint64_t lost; /* Lines that nobody read, since the last one that was written. */
    struct log_recent recent[LOG_RECENT_COUNT];
};

void log_init(struct log *log, const struct options *options);
/* Write one line; control characters and invalid UTF-8 become '?', and text beyond LOG_LINE_MAX is
 * cut. */
void log_line(struct log *log, enum log_level level, const char *format, ...) PRINTF_LIKE(3, 4);
/* As log_line, for a change of state: it is written at once, even when the same words were written
 * less than a second ago, since what was true in between would not be seen otherwise. */
void log_change(struct log *log, enum log_level level, const char *format, ...) PRINTF_LIKE(3, 4);
/* Write the counts of lines whose second is over. Called about once a second, and before an exit
 * with `all` for the rest. */
void log_tick(struct log *log, bool all);
/* Write one line at level error and end the process with status 1 at once: nothing more is sent to
 * anybody. May be called from any thread; the first one's line is the only one. */
NORETURN void log_fatal(const struct log *log, const char *format, ...) PRINTF_LIKE(2, 3);
/* The line alone: the caller ends the process. Only one thread ever comes back from here. */
void log_last(const struct log *log, const char *format, ...) PRINTF_LIKE(2, 3);
