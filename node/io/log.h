/* node/io/log.h - the log, with one line per entry on standard error.
 *
 *     2026-11-21T06:51:02.123Z info n1 peer n2 connected
 *     {"time":"2026-11-21T06:51:02.123Z","level":"info","node":"n1","text":"peer n2 connected"}
 *
 * A line that repeats within a second is counted, and log_tick() writes the count. The node never
 * blocks on its log, because another thread writes it (log_output.h). While LOG_WAITING_SIZE_MAX
 * bytes wait for that thread, lines are dropped, and their number is logged later. Lines of
 * LOG_AUDIT are never counted as repetitions, and may use nearly all of LOG_OUTPUT_SIZE. All
 * functions but log_init() are thread-safe. Keys, values, passwords and secrets must never be
 * logged. */
#pragma once

#include "node/env/event.h"

#include <pthread.h>

enum { LOG_RECENT_COUNT = 16, LOG_LINE_MAX = 1024, LOG_WAITING_SIZE_MAX = 1024 * 1024 };

struct log_recent {
    uint64_t hash; /* Hash of level and text; 0 if the entry is free. */
    uint64_t since_ms;
    uint64_t suppressed; /* Number of repetitions. */
    enum log_level level;
    char text[LOG_LINE_MAX];
};

struct log {
    const char *node_name; /* Borrowed. */
    _Atomic enum log_level level;
    _Atomic bool is_json;
    pthread_mutex_t mutex; /* Protects the following fields. */
    uint64_t lost;         /* Lines dropped since the last notice of that. */
    struct log_recent recent[LOG_RECENT_COUNT];
};

/* A limit of ten lines per minute, for events that anybody on the network can cause. A zeroed
 * struct is ready for use. It belongs to one thread. */
struct log_limit {
    uint64_t until_ms; /* The end of the current minute. */
    unsigned count;    /* The lines written in that minute. */
};

/* Set up logging to standard error with the level, format and node name of `options`. The name is
 * borrowed. */
void log_init(struct log *log, const struct options *options);
/* Adopt the level and the format of `options`. */
void log_configure(struct log *log, const struct options *options);
/* Write one line; control characters and invalid UTF-8 become '?', and text beyond LOG_LINE_MAX is
 * cut. */
void log_line(struct log *log, enum log_level level, const char *format, ...) PRINTF_LIKE(3, 4);
/* Write a line like log_line(), but never suppress it as a repetition. Use this for changes of
 * state, whose order matters. */
void log_change(struct log *log, enum log_level level, const char *format, ...) PRINTF_LIKE(3, 4);
/* Write a line like log_line(). Beyond `limit`, the line has the level LOG_DEBUG. */
void log_limited(struct log *log, struct log_limit *limit, enum log_level level, const char *format,
                 ...) PRINTF_LIKE(4, 5);
/* Write the number of dropped lines, and the counts of suppressed lines whose second has passed.
 * Call about once a second, and with `all` before exiting: that writes every count, and waits like
 * log_output_flush(). */
void log_tick(struct log *log, bool all);
/* Write an error, wait like log_output_flush(), and exit with status 1. If several threads call
 * this, only the first one's line is written. */
NORETURN void log_fatal(const struct log *log, const char *format, ...) PRINTF_LIKE(2, 3);
/* Write an error like log_fatal(), but let the caller end the process. The function returns only in
 * the first thread that calls it. */
void log_last(const struct log *log, const char *format, ...) PRINTF_LIKE(2, 3);
