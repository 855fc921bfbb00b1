/* cli/bulk/capacity.h - the size of a server's data, its limits, and what it has evicted.
 *
 * The figures come from INFO, whose count of evictions covers all databases. RF.ACTIVITY has one
 * for each database. A node reports on its whole cluster, and its counts begin again when it
 * restarts. Pure. */
#pragma once

#include "config/options.h"

struct capacity_database {
    uint64_t used_bytes, max_bytes; /* The limit is 0 if there is none, or if there is no key. */
    uint64_t evicted_count;
    bool evicts;      /* Its policy is not noeviction. */
    bool is_volatile; /* That policy evicts only keys with a TTL. */
};

struct capacity {
    bool is_known;            /* The user may run INFO. Otherwise all fields are 0. */
    bool has_database_counts; /* Otherwise only the total of the evictions is known. */
    uint64_t process;         /* A hash of the node's id and its process id. */
    uint64_t uptime_s;
    int64_t clock_ms; /* Unix ms; 0: unknown. */
    uint64_t used_bytes, max_bytes, evicted_count;
    uint64_t disk_free_bytes, disk_reserve_bytes; /* Of this node; both 0 for Redis. */
    struct capacity_database databases[OPTIONS_DATABASES_COUNT];
};

/* The databases whose keys must not be evicted, as bits. */
struct capacity_use {
    uint16_t databases;
    uint16_t with_ttls; /* Those of them in which such a key may have a TTL. */
};

/* Return the figures in the sections server, memory, stats, ringfort and databases of INFO. */
struct capacity capacity_of_info(const char *info);
/* Add the counts of the databases in the reply of RF.ACTIVITY, if it has them. */
void capacity_add_activity(struct capacity *capacity, const char *json);
/* Return true if the counts of the two readings are from the same process, and were not reset. */
bool capacity_is_continuous(const struct capacity *before, const struct capacity *after);
/* Return how many keys were evicted between two readings, of those that may be keys in `use`. */
uint64_t capacity_evicted(const struct capacity *before, const struct capacity *after,
                          struct capacity_use use);
/* Return the databases that have keys, as bits. Redis does not tell. */
uint16_t capacity_occupied_databases(const struct capacity *capacity);
/* Return true if a policy allows the eviction of keys in `use`, or if the policies are unknown. */
bool capacity_may_evict(const struct capacity *capacity, struct capacity_use use);
/* Return true if a limit of size can evict keys in `use`. */
bool capacity_is_limited(const struct capacity *capacity, struct capacity_use use);
/* Return true if keys in `use` can be evicted, and the node's disk may be about to require that. */
bool capacity_is_near_reserve(const struct capacity *capacity, struct capacity_use use);
/* Return true if a limit is exceeded or the disk is too full, so that eviction will follow. */
bool capacity_is_exceeded(const struct capacity *capacity, struct capacity_use use);
/* Append each limit that applies to `out`, as ", db.1.maxmemory is 1000". */
void capacity_put_limits(const struct capacity *capacity, struct capacity_use use, struct buf *out);
