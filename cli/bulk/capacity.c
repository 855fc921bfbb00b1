/* cli/bulk/capacity.c - the size of a server's data, its limits, and what it has evicted. */
#include "cli/bulk/capacity.h"

#include "base/hash.h"
#include "client/fields.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* Return what follows the first `name` in `text`, or an empty text. */
static const char *value_of(const char *text, const char *name)
{
    const char *at = strstr(text, name);

    return at == NULL ? "" : at + strlen(name);
}

static uint64_t number_of(const char *text, const char *name)
{
    return strtoull(value_of(text, name), NULL, 10);
}

static void set_policy(struct capacity_database *database, const char *name)
{
    database->evicts = strncmp(name, "noeviction", strlen("noeviction")) != 0;
    database->is_volatile = strncmp(name, "volatile", strlen("volatile")) == 0;
}

struct capacity capacity_of_info(const char *info)
{
    const char *id = value_of(info, "\nrun_id:");
    struct capacity capacity = {
        .is_known = true,
        .process = hash_seeded((struct bytes){(const uint8_t *)id, strcspn(id, "\r")},
                               number_of(info, "\nprocess_id:")),
        .uptime_s = number_of(info, "\nuptime_in_seconds:"),
        .clock_ms = (int64_t)(number_of(info, "\nserver_time_usec:") / 1000),
        .used_bytes = number_of(info, "\nused_memory:"),
        .max_bytes = number_of(info, "\nmaxmemory:"),
        .evicted_count = number_of(info, "\nevicted_keys:"),
        .disk_free_bytes = number_of(info, "\ndisk_free_bytes:"),
        .disk_reserve_bytes = number_of(info, "\ndisk_reserve_bytes:")};

    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        struct capacity_database *database = &capacity.databases[i];
        char name[32];
        snprintf(name, sizeof(name), "\ndatabase%u:", i);
        const char *line = value_of(info, name);
        database->used_bytes = number_of(line, ",bytes=");
        database->max_bytes = number_of(line, ",maxmemory=");
        set_policy(database, line[0] != '\0' ? value_of(line, ",policy=")
                                             : value_of(info, "\nmaxmemory_policy:"));
    }
    return capacity;
}

void capacity_add_activity(struct capacity *capacity, const char *json)
{
    json_t *activity = fields_parse(bytes_of(json));
    const json_t *databases = json_object_get(activity, "databases");

    for (size_t i = 0; i < OPTIONS_DATABASES_COUNT && i < json_array_size(databases); i++) {
        int64_t evicted = fields_integer(json_array_get(databases, i), "evicted", -1);
        capacity->databases[i].evicted_count = (uint64_t)MAX(evicted, 0);
        capacity->has_database_counts = i + 1 == OPTIONS_DATABASES_COUNT && evicted >= 0;
    }
    json_decref(activity);
}

bool capacity_is_continuous(const struct capacity *before, const struct capacity *after)
{
    return before->is_known && after->is_known && before->process == after->process &&
           before->uptime_s <= after->uptime_s && before->evicted_count <= after->evicted_count;
}

/* A count that has fallen has begun again. */
static uint64_t growth(uint64_t before, uint64_t after)
{
    return after >= before ? after - before : after;
}

static bool is_used(struct capacity_use use, unsigned index)
{
    return (use.databases >> index & 1) != 0;
}

/* Return true if a database has keys in `use` that no volatile policy spares. */
static bool is_exposed(const struct capacity *capacity, struct capacity_use use, unsigned index)
{
    return is_used(use, index) &&
           (!capacity->databases[index].is_volatile || (use.with_ttls >> index & 1) != 0);
}

/* The policy may have changed between the readings, so a count is believed whatever it is now. */
uint64_t capacity_evicted(const struct capacity *before, const struct capacity *after,
                          struct capacity_use use)
{
    bool is_by_database =
        after->has_database_counts && (before->has_database_counts || before->evicted_count == 0);
    uint64_t count = 0;

    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        const struct capacity_database *old = &before->databases[i], *new = &after->databases[i];
        if (!is_exposed(after, use, i) && !(old->evicts && is_exposed(before, use, i))) {
            continue;
        }
        if (is_by_database) {
            count += growth(old->evicted_count, new->evicted_count);
        } else if (old->evicts || new->evicts || new->used_bytes == 0) {
            return growth(before->evicted_count, after->evicted_count);
        }
    }
    return count;
}

static bool can_evict(const struct capacity *capacity, struct capacity_use use, unsigned index)
{
    return capacity->databases[index].evicts && is_exposed(capacity, use, index);
}

uint16_t capacity_occupied_databases(const struct capacity *capacity)
{
    unsigned databases = 0;

    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        databases |= (unsigned)(capacity->databases[i].used_bytes > 0) << i;
    }
    return (uint16_t)databases;
}

bool capacity_may_evict(const struct capacity *capacity, struct capacity_use use)
{
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        if (can_evict(capacity, use, i)) {
            return true;
        }
    }
    return !capacity->is_known;
}

bool capacity_is_limited(const struct capacity *capacity, struct capacity_use use)
{
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        if (can_evict(capacity, use, i) &&
            (capacity->max_bytes != 0 || capacity->databases[i].max_bytes != 0)) {
            return true;
        }
    }
    return false;
}

/* Return true if the disk, after `more_bytes` are written, is in the margin above the reserve in
 * which a node evicts (keyspace/eviction/rules.c). The cluster's size stands for the node's. */
static bool is_disk_short(const struct capacity *capacity, uint64_t more_bytes)
{
    uint64_t reserve_bytes = capacity->disk_reserve_bytes;

    return capacity->disk_free_bytes != 0 &&
           capacity->disk_free_bytes <
               reserve_bytes + MIN(reserve_bytes, capacity->used_bytes) / 2 + more_bytes;
}

bool capacity_is_near_reserve(const struct capacity *capacity, struct capacity_use use)
{
    return is_disk_short(capacity, capacity->used_bytes) && capacity_may_evict(capacity, use);
}

bool capacity_is_exceeded(const struct capacity *capacity, struct capacity_use use)
{
    bool is_full = (capacity->max_bytes != 0 && capacity->used_bytes > capacity->max_bytes) ||
                   is_disk_short(capacity, 0);

    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        const struct capacity_database *database = &capacity->databases[i];
        if (can_evict(capacity, use, i) &&
            (is_full || (database->max_bytes != 0 && database->used_bytes > database->max_bytes))) {
            return true;
        }
    }
    return false;
}

void capacity_put_limits(const struct capacity *capacity, struct capacity_use use, struct buf *out)
{
    if (capacity->max_bytes != 0) {
        buf_printf(out, ", maxmemory is %" PRIu64, capacity->max_bytes);
    }
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        if (is_used(use, i) && capacity->databases[i].max_bytes != 0) {
            buf_printf(out, ", db.%u.maxmemory is %" PRIu64, i, capacity->databases[i].max_bytes);
        }
    }
}
