#include "redis/session/inflight.h"

#include "redis/session/call.h"

enum {
    GENERATION_MASK = 0x7fffffff, /* The replication layer reserves the top bit of a token. */
    WEIGHT_BYTES = 8 * 1024,
};

struct inflight {
    struct inflight_entry *entries;
    uint32_t capacity, count;
    uint32_t touched;    /* Entries from this index on were never used, so they take no memory. */
    uint32_t first_free; /* The head of the free list, which ends at `touched`. */
    struct inflight_load loads[2]; /* By `is_regional`. */
};

struct inflight *inflight_new(struct clients *clients)
{
    struct inflight *table = mem_alloc_zero(1, sizeof(*table));

    table->capacity = clients->options->requests_max;
    table->entries = mem_alloc_zero(table->capacity, sizeof(*table->entries));
    return table;
}

void inflight_free(struct clients *clients, void (*abandon)(struct inflight_entry *))
{
    struct inflight *table = clients->inflight;

    for (uint32_t i = 0; i < table->touched; i++) {
        if (table->entries[i].call != NULL) {
            struct inflight_entry entry = inflight_remove(clients, &table->entries[i]);
            abandon(&entry);
        }
    }
    mem_free(table->entries);
    mem_free(table);
}

struct inflight_entry *inflight_add(struct call *call, uint32_t part, size_t value_size,
                                    uint64_t *token)
{
    struct inflight *table = call->clients->inflight;

    if (table->count == table->capacity) {
        return NULL;
    }
    uint32_t index = table->first_free;
    struct inflight_entry *entry = &table->entries[index];
    ASSERT(entry->call == NULL);
    table->first_free = index == table->touched ? ++table->touched : entry->next_free;
    *entry = (struct inflight_entry){
        .call = call,
        .part = part,
        .weight = inflight_weight_of(value_size),
        .is_regional = call->consistency.regional,
        .generation = (entry->generation + 1) & GENERATION_MASK,
    };
    table->count++;
    table->loads[entry->is_regional].weight += entry->weight;
    table->loads[entry->is_regional].running++;
    call->pending++;
    *token = (uint64_t)entry->generation << 32 | index;
    return entry;
}

struct inflight_entry *inflight_find(const struct clients *clients, uint64_t token)
{
    uint32_t index = (uint32_t)token;

    if (index >= clients->inflight->touched) {
        return NULL;
    }
    struct inflight_entry *entry = &clients->inflight->entries[index];
    return entry->call != NULL && entry->generation == (uint32_t)(token >> 32) ? entry : NULL;
}

struct inflight_entry inflight_remove(struct clients *clients, struct inflight_entry *entry)
{
    struct inflight *table = clients->inflight;
    struct inflight_entry removed = *entry;

    ASSERT(table->count > 0);
    ASSERT(entry->call->pending > 0);
    entry->call->pending--;
    entry->call = NULL;
    entry->next_free = table->first_free;
    table->first_free = (uint32_t)(entry - table->entries);
    table->count--;
    table->loads[removed.is_regional].weight -= removed.weight;
    table->loads[removed.is_regional].running -= removed.weight != 0;
    return removed;
}

void inflight_set_weight(struct clients *clients, struct inflight_entry *entry, uint32_t weight)
{
    struct inflight_load *load = &clients->inflight->loads[entry->is_regional];

    load->weight += weight - entry->weight;
    load->running += (uint32_t)(weight != 0) - (uint32_t)(entry->weight != 0);
    entry->weight = weight;
}

uint32_t inflight_weight_of(size_t size)
{
    return 1 + (uint32_t)(size / WEIGHT_BYTES);
}

struct inflight_load inflight_load(const struct clients *clients, bool is_regional)
{
    return clients->inflight->loads[is_regional];
}

uint32_t inflight_count(const struct clients *clients)
{
    return clients->inflight->count;
}

uint32_t inflight_capacity(const struct clients *clients)
{
    return clients->inflight->capacity;
}
