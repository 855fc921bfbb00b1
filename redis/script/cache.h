/* redis/script/cache.h - a node's copies of the stored scripts and libraries.
 *
 * A call must not depend on the replicas of its script, so it takes the script from here. A quorum
 * read gives a copy a lease (Gray and Cheriton, SOSP 1989), and a command that removes code replies
 * only when the leases from before its commit have ended. A copy without a lease is kept for the
 * time when its record has no quorum. model/script_cache_model.py is the specification. Pure. */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "quorum/record/rank.h"
#include "redis/host/member_counts.h"

enum {
    SCRIPT_CACHE_SIZE = 8 * 1024 * 1024, /* All copies together, with their names. */
};

struct script_copy {
    struct bytes value;
    struct rank rank;      /* Of the version that was read. */
    uint64_t lease_end_ns; /* Monotonic; 0 without a lease. */
};

struct script_cache {
    struct map by_name; /* By the hash of the name. Of two names with one hash, only one is kept. */
    struct list entries; /* The least recently used first. */
    size_t size;
    uint64_t seed;
};

/* Initialize an empty cache. `seed` seeds the hash of the names. */
void script_cache_init(struct script_cache *cache, uint64_t seed);
/* Free all copies. */
void script_cache_release(struct script_cache *cache);
/* Return the copy of the record `name`, or NULL. It is valid until the cache is next changed. */
const struct script_copy *script_cache_get(struct script_cache *cache, struct bytes name);
/* Replace the copy of `name`, and drop the least recently used copies as far as necessary. Both
 * arguments are copied. Return false, with the old copy removed, if the value exceeds half of the
 * cache. */
bool script_cache_put(struct script_cache *cache, struct bytes name,
                      const struct script_copy *copy);
/* Remove the copy of `name`, if there is one. */
void script_cache_remove(struct script_cache *cache, struct bytes name);

/* Return when the lease of a copy ends whose quorum read began at `began_ns`. `counts` may be NULL
 * for a single node. */
uint64_t script_lease_end_ns(const struct member_counts *counts, uint64_t began_ns);
/* Return the nanoseconds after which all leases of earlier reads have ended, on every member.
 * `counts` may be NULL for a single node. */
uint64_t script_lease_wait_ns(const struct member_counts *counts);
