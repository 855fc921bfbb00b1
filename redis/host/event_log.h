/* redis/host/event_log.h - the most recent changes of state that a node has logged, for the
 * console.
 *
 * The log is a ring in memory. Its texts never contain keys or values. A zeroed struct is empty. */
#pragma once

#include "redis/host/process.h"

enum { EVENT_LOG_SIZE = 64, EVENT_LOG_TEXT_SIZE = 240 };

struct event_log_entry {
    int64_t wall_ms;
    enum log_level level;
    char text[EVENT_LOG_TEXT_SIZE];
};

struct event_log {
    struct event_log_entry entries[EVENT_LOG_SIZE];
    uint64_t added_count;
};

/* Add a copy of `text`, which may be truncated. A full log drops its oldest entry. */
void event_log_add(struct event_log *log, int64_t wall_ms, enum log_level level, const char *text);
/* Return the entry that has `age` newer entries, or NULL if there is none. */
const struct event_log_entry *event_log_at(const struct event_log *log, unsigned age);
