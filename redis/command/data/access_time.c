#include "redis/command/data/access_time.h"

#include "base/time_units.h"
#include "redis/session/call.h"
#include "redis/session/env.h"

enum { ENTRIES_COUNT = 32768 };

/* When a key was last used through this node. */
struct access_time {
    uint32_t tag, at_s;
};

struct access_time *access_time_new(void)
{
    return mem_alloc_zero(ENTRIES_COUNT, sizeof(struct access_time));
}

void access_time_free(struct clients *clients)
{
    mem_free(clients->access_times);
}

static struct access_time *entry_of(const struct clients *clients, uint8_t database,
                                    uint64_t position, uint32_t *tag)
{
    /* The tag combines the remaining hash bits, part of the slot, and the database. */
    *tag = (uint32_t)(position / ENTRIES_COUNT) ^ (uint32_t)database << 28;
    return clients->access_times + position % ENTRIES_COUNT;
}

void access_time_record(struct clients *clients, uint8_t database, uint64_t position)
{
    uint32_t tag;
    struct access_time *entry = entry_of(clients, database, position, &tag);

    *entry = (struct access_time){tag, (uint32_t)(clients->now.wall_ms / 1000)};
}

int64_t access_time_idle_s(const struct clients *clients, uint8_t database, uint64_t position,
                           int64_t written_ms)
{
    uint32_t tag;
    const struct access_time *entry = entry_of(clients, database, position, &tag);
    int64_t used_ms = MAX(written_ms, entry->tag == tag ? entry->at_s * (int64_t)1000 : 0);
    int64_t uptime_ms = (int64_t)((clients->now.ns - clients->started_ns) / NS_PER_MS);

    return MIN(MAX(clients->now.wall_ms - used_ms, (int64_t)0), uptime_ms) / 1000;
}

int64_t access_time_idle_of_result(const struct call *call, uint64_t position,
                                   const struct op_result *result)
{
    return access_time_idle_s(call->clients, call->database, position,
                              (int64_t)(result->timestamp >> 16));
}
