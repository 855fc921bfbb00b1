#include "redis/host/event_log.h"

#include <stdio.h>

void event_log_add(struct event_log *log, int64_t wall_ms, enum log_level level, const char *text)
{
    struct event_log_entry *entry = &log->entries[log->added_count++ % EVENT_LOG_SIZE];

    entry->wall_ms = wall_ms;
    entry->level = level;
    (void)snprintf(entry->text, sizeof(entry->text), "%.*s", EVENT_LOG_TEXT_SIZE - 1, text);
}

const struct event_log_entry *event_log_at(const struct event_log *log, unsigned age)
{
    if (age >= EVENT_LOG_SIZE || age >= log->added_count) {
        return NULL;
    }
    return &log->entries[(log->added_count - 1 - age) % EVENT_LOG_SIZE];
}
