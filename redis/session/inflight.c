#include "redis/session/inflight.h"

#include "base/time_units.h"
#include "redis/session/account.h"
#include "redis/session/call.h"

enum {
    GENERATION_MASK = 0x7fffffff, /* The replication layer reserves the top bit of a token. */
    WEIGHT_BYTES = 8 * 1024,
    INTERVAL_MIN_DIVISOR = 32, /* Of request-timeout-ms. Several peers may report at once. */
};

/* When an entry was added. */
enum age { AGE_THIS_INTERVAL, AGE_LAST_INTERVAL, AGE_EARLIER, AGES_COUNT };

struct inflight {
    struct inflight_entry *entries;
    uint32_t capacity, count;
    uint32_t touched;    /* Entries from this index on were never used, so they take no memory. */
    uint32_t first_free; /* The head of the free list, which ends at `touched`. */
    struct inflight_load loads[2];          /* By `is_regional`. */
    uint32_t running_by_age[2][AGES_COUNT]; /* The parts of `running` in `loads`. */
    uint32_t interval;                      /* Wraps around. */
    uint64_t interval_began_ns;
};

static enum age age_of(const struct inflight *table, const struct inflight_entry *entry)
{
    return (enum age)MIN(table->interval - entry->interval, (uint32_t)AGE_EARLIER);
}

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
    mem_prefetch(table->entries + table->first_free, sizeof(*entry));
    *entry = (struct inflight_entry){
        .call = call,
        .part = part,
        .weight = inflight_weight_of(value_size),
        .interval = table->interval,
        .is_regional = call->consistency.regional,
        .generation = (entry->generation + 1) & GENERATION_MASK,
    };
    table->count++;
    table->loads[entry->is_regional].weight += entry->weight;
    call->account->admission.weights[entry->is_regional] += entry->weight;
    table->loads[entry->is_regional].running++;
    table->running_by_age[entry->is_regional][AGE_THIS_INTERVAL]++;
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
    removed.call->account->admission.weights[removed.is_regional] -= removed.weight;
    table->loads[removed.is_regional].running -= removed.weight != 0;
    table->running_by_age[removed.is_regional][age_of(table, &removed)] -= removed.weight != 0;
    return removed;
}

void inflight_set_weight(struct clients *clients, struct inflight_entry *entry, uint32_t weight)
{
    struct inflight *table = clients->inflight;
    struct inflight_load *load = &table->loads[entry->is_regional];
    uint32_t change = (uint32_t)(weight != 0) - (uint32_t)(entry->weight != 0);

    load->weight += weight - entry->weight;
    entry->call->account->admission.weights[entry->is_regional] += weight - entry->weight;
    load->running += change;
    table->running_by_age[entry->is_regional][age_of(table, entry)] += change;
    entry->weight = weight;
}

void inflight_on_transit(struct clients *clients)
{
    struct inflight *table = clients->inflight;
    uint64_t least_ns = clients->options->request_timeout_ms * NS_PER_MS / INTERVAL_MIN_DIVISOR;

    if (clients->now.ns < table->interval_began_ns + least_ns) {
        return;
    }
    table->interval++;
    table->interval_began_ns = clients->now.ns;
    for (size_t i = 0; i < ARRAY_COUNT(table->running_by_age); i++) {
        uint32_t *counts = table->running_by_age[i];
        counts[AGE_EARLIER] += counts[AGE_LAST_INTERVAL];
        counts[AGE_LAST_INTERVAL] = counts[AGE_THIS_INTERVAL];
        counts[AGE_THIS_INTERVAL] = 0;
    }
}

bool inflight_awaits_link(const struct clients *clients, const struct inflight_entry *entry)
{
    return age_of(clients->inflight, entry) == AGE_EARLIER;
}

uint32_t inflight_link_waits(const struct clients *clients, bool is_regional)
{
    const struct inflight *table = clients->inflight;

    return MIN(table->running_by_age[is_regional][AGE_EARLIER], table->capacity / 2);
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
