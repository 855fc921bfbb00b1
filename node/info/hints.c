/* node/info/hints.c - the hints section of INFO: sloppy quorums and hinted handoff. */
#include "node/info/hints.h"

void info_put_hints(struct clients *clients, enum listener_mode listener_mode, struct buf *out)
{
    struct quorum_stats s;
    int64_t age_ms = 0;

    MAYBE(listener_mode == LISTENER_STANDALONE);
    clients->io.quorum_stats(clients->io.context, &s);
    if (s.hints_oldest_ms != 0 && s.hints_oldest_ms < clients->now.wall_ms) {
        age_ms = clients->now.wall_ms - s.hints_oldest_ms;
    }
    const struct {
        const char *name;
        uint64_t value;
    } FIELDS[] = {
        {"sloppy_writes", s.sloppy_writes},
        {"hints_recovered", s.hints_recovered},
        {"hints_stored", s.hints_stored},
        {"hints_delivered", s.hints_delivered},
        {"hints_merged", s.hints_merged},
        {"hints_corrupt", s.hints_corrupt},
        {"hints_rejected", s.hints_rejected},
        {"hints_pending", s.hints_pending},
        {"hints_pending_bytes", s.hints_pending_bytes},
        {"hints_bytes_max", clients->options->hint_bytes_max},
        {"hints_oldest_age_ms", (uint64_t)age_ms},
    };

    for (size_t i = 0; i < ARRAY_COUNT(FIELDS); i++) {
        buf_printf(out, "%s:%llu\r\n", FIELDS[i].name, (unsigned long long)FIELDS[i].value);
    }
}
