/* node/io/log.h - the log, with one line per entry on standard error.
 *
 *     2026-11-21T06:51:02.123Z info n1 peer n2 connected
 *     {"time":"2026-11-21T06:51:02.123Z","level":"info","node":"n1","text":"peer n2 connected"}
 *
 * A line that repeats within a second is counted, and log_tick() writes the count. The node never
 * blocks on its log: if the output is not being read, lines are dropped and their number is logged
 * later. Lines of LOG_AUDIT are never counted as repetitions, and wait in memory for the output, up
 * to LOG_BACKLOG_SIZE_MAX bytes. Only log_fatal() and log_last() are thread-safe. Keys, values,
 * passwords and secrets must never be logged. */
#pragma once

#include "node/env/event.h"

enum { LOG_RECENT_COUNT = 16, LOG_LINE_MAX = 1024, LOG_BACKLOG_SIZE_MAX = 8 * 1024 * 1024 };

struct log_recent {
    uint64_t hash; /* Hash of level and text; 0 if the entry is free. */
    uint64_t since_ms;
    uint64_t suppressed; /* Number of repetitions. */
    enum log_level level;
    char text[LOG_LINE_MAX];
};

struct log {
    int fd;
    const struct options *options; /* Borrowed: the level, the format and the node's name. */
    uint64_t lost;                 /* Lines dropped since the last one that was written. */
    struct buf backlog;            /* Complete audit lines. Has no memory while it is empty. */
    struct log_recent recent[LOG_RECENT_COUNT];
};

/* A limit of ten lines per minute, for events that anybody on the network can cause. A zeroed
 * struct is ready for use. */
struct log_limit {
    uint64_t until_ms; /* The end of the current minute. */
    unsigned count;    /* The lines written in that minute. */
};

/* Set up logging to standard error with the level, format and node name of `options`. */
void log_init(struct log *log, const struct options *options);
/* Write one line; control characters and invalid UTF-8 become '?', and text beyond LOG_LINE_MAX is
 * cut. */
void log_line(struct log *log, enum log_level level, const char *format, ...) PRINTF_LIKE(3, 4);
/* Write a line like log_line(), but never suppress it as a repetition. Use this for changes of
 * state, whose order matters. */
void log_change(struct log *log, enum log_level level, const char *format, ...) PRINTF_LIKE(3, 4);
/* Write a line like log_line(). Beyond `limit`, the line has the level LOG_DEBUG. */
void log_limited(struct log *log, struct log_limit *limit, enum log_level level, const char *format,
                 ...) PRINTF_LIKE(4, 5);
/* Write the waiting audit lines, and the counts of suppressed lines whose second has passed. Call
 * about once a second, and with `all` before exiting: that writes every count, and waits for an
 * output that is being read slowly. */
void log_tick(struct log *log, bool all);
/* Write an error and exit at once with status 1. If several threads call this, only the first one's
 * line is written. */
NORETURN void log_fatal(const struct log *log, const char *format, ...) PRINTF_LIKE(2, 3);
/* Write an error like log_fatal(), but let the caller end the process. The function returns only in
 * the first thread that calls it. */
void log_last(const struct log *log, const char *format, ...) PRINTF_LIKE(2, 3);
