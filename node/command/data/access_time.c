#include "node/command/data/access_time.h"

#include "node/session/env.h"

enum { ENTRIES_COUNT = 32768 };

/* When a key was last read through this node. */
struct access_time {
    uint32_t tag, at_s;
};

void access_time_init(struct clients *clients)
{
    clients->access_times = mem_alloc_zero(ENTRIES_COUNT, sizeof(*clients->access_times));
}

void access_time_release(struct clients *clients)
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

uint32_t access_time_find(const struct clients *clients, uint8_t database, uint64_t position)
{
    uint32_t tag;
    const struct access_time *entry = entry_of(clients, database, position, &tag);

    return entry->tag == tag ? entry->at_s : 0;
}
