/* keyspace/eviction/size_limit.c - the limits on the logical size of the data. */
#include "keyspace/eviction/size_limit.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"

enum {
    /* Compaction frees the space of deleted data within about this time. */
    DISK_PERIOD_MS = 15000,
    /* Something else may have filled the disk, so writers wait for only two periods. */
    DISK_WAIT_MS = 2 * DISK_PERIOD_MS,
};

void size_limits_init(struct size_limits *limits, struct dataset *dataset)
{
    *limits = (struct size_limits){.env = dataset->env, .dataset = dataset};
}

/* Make the writers of caches wait if the disks that are not short of space may be too few for a
 * quorum. */
static void check_disks(struct size_limits *limits)
{
    const struct env *env = limits->env;
    unsigned short_count = 0, down_count = 0;

    for (uint16_t m = 0; m < env->options.members_count; m++) {
        bool is_live = member_is_live(env, m);
        down_count += !is_live && !env->members[m].is_gone;
        short_count += is_live && (dataset_is_short(limits->dataset, m) ||
                                   env->members[m].disk_space != DISK_SPACE_OK);
    }
    if (short_count == 0 || short_count + down_count + env->w <= env->n) {
        limits->wait_end_ns = 0;
    } else if (limits->wait_end_ns == 0) {
        limits->wait_end_ns = env->now.ns + DISK_WAIT_MS * NS_PER_MS;
    }
}

static void begin_period(struct size_limits *limits)
{
    limits->freed_before = dataset_totals(limits->dataset)->local_freed_bytes;
    limits->period_end_ns = limits->env->now.ns + DISK_PERIOD_MS * NS_PER_MS;
}

void size_limits_on_disk(struct size_limits *limits, uint64_t free_bytes)
{
    const struct env *env = limits->env;
    const struct dataset_totals *totals = dataset_totals(limits->dataset);

    if (limits->wanted_bytes == 0 || env->now.ns >= limits->period_end_ns) {
        begin_period(limits);
    }
    uint64_t data_bytes = totals->local_bytes + totals->local_freed_bytes - limits->freed_before;
    const struct disk_pressure pressure = rules_disk_pressure(
        free_bytes, env->config->disk_reserve_bytes, data_bytes * MAX(env->config->instances, 1U));

    /* When the disk becomes short, writes may have replaced all that this period has deleted. The
     * writers would then wait until its end, so a new period begins. */
    if (pressure.is_short && !dataset_is_short(limits->dataset, env->options.self)) {
        limits->short_ns = env->now.ns;
        data_bytes = totals->local_bytes;
        begin_period(limits);
    }
    limits->free_bytes = free_bytes;
    limits->wanted_bytes = (uint64_t)(pressure.part * (double)data_bytes);
    dataset_set_short(limits->dataset, pressure.is_short);
    check_disks(limits);
}

bool size_limits_expect_space(struct size_limits *limits)
{
    const struct env *env = limits->env;
    const struct dataset_totals *totals = dataset_totals(limits->dataset);
    uint64_t evictable_count = 0;

    for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
        evictable_count += size_limit_evictable(env, d, &totals->databases[d]);
    }
    return evictable_count > 0 && dataset_is_short(limits->dataset, env->options.self) &&
           env->now.ns < limits->short_ns + DISK_WAIT_MS * NS_PER_MS;
}

uint64_t size_limit_evictable(const struct env *env, uint8_t database,
                              const struct database_size *size)
{
    enum eviction_policy policy = MUTANT(eviction_ignores_database)
                                      ? env->config->policy
                                      : options_policy(env->config, database);

    if (policy == POLICY_NO_EVICTION) {
        return 0;
    }
    if (policy_is_volatile(policy)) {
        return size->expires;
    }
    return size->keys - MIN(size->markers, size->keys);
}

/* Return the databases that have keys to evict for the limit with this index, as bits. */
static uint16_t evictable_databases(struct size_limits *limits, unsigned index)
{
    const struct dataset_totals *totals = dataset_totals(limits->dataset);
    uint16_t databases = 0;

    for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
        if ((index == d || index >= LIMIT_CLUSTER) &&
            size_limit_evictable(limits->env, d, &totals->databases[d]) > 0) {
            databases |= (uint16_t)(1U << d);
        }
    }
    return databases;
}

struct size_limit size_limit_of(struct size_limits *limits, unsigned index)
{
    const struct options *config = limits->env->config;
    const struct dataset_totals *totals = dataset_totals(limits->dataset);
    struct size_limit limit = {.max_bytes = UINT64_MAX};

    ASSERT(index < LIMITS_COUNT);
    if (index == LIMIT_DISK) {
        uint64_t freed_bytes = totals->local_freed_bytes - limits->freed_before;
        limit.used_bytes = totals->local_bytes;
        if (limits->wanted_bytes > freed_bytes) {
            limit.max_bytes =
                limit.used_bytes - MIN(limits->wanted_bytes - freed_bytes, limit.used_bytes);
        }
    } else {
        bool is_cluster = index == LIMIT_CLUSTER;
        uint64_t max_bytes = is_cluster ? config->maxmemory : config->databases[index].maxmemory;
        limit.used_bytes = is_cluster ? totals->bytes : totals->databases[index].bytes;
        limit.max_bytes = max_bytes == 0 ? UINT64_MAX : max_bytes;
    }
    limit.databases = limit.used_bytes > limit.max_bytes ? evictable_databases(limits, index) : 0;
    for (uint8_t d = 0; limit.databases >> d != 0; d++) {
        limit.evicted_count += (limit.databases >> d & 1) != 0 ? totals->evicted_counts[d] : 0;
    }
    return limit;
}

static bool refuses(struct size_limits *limits, unsigned index)
{
    const struct size_limit limit = size_limit_of(limits, index);

    return limit.used_bytes > limit.max_bytes &&
           (limit.databases == 0 || MUTANT(cache_refuses_writes));
}

bool size_limits_refuse(struct size_limits *limits, uint8_t database)
{
    return refuses(limits, database) || refuses(limits, LIMIT_CLUSTER);
}

bool size_limits_are_near_refusal(struct size_limits *limits, uint64_t bytes)
{
    for (unsigned index = 0; index <= LIMIT_CLUSTER; index++) {
        const struct size_limit limit = size_limit_of(limits, index);
        if (MAX(limit.used_bytes, limit.max_bytes) - MIN(limit.used_bytes, limit.max_bytes) <=
                bytes &&
            evictable_databases(limits, index) == 0) {
            return true;
        }
    }
    return false;
}

bool size_limits_admit(struct size_limits *limits, uint8_t database, uint64_t bytes,
                       uint64_t running_bytes)
{
    const struct env *env = limits->env;
    enum { CHECKED_PER_MS = 16 };
    const unsigned indexes[] = {database, LIMIT_CLUSTER, LIMIT_DISK};
    const struct write_request write = {
        bytes, running_bytes, env->now.ns, env->options.members_count,
        .is_kept = options_policy(env->config, database) == POLICY_NO_EVICTION};

    /* check_disks visits every member, which is too slow for each write. */
    if (env->now.ns >=
        limits->checked_ns + (1U + env->options.members_count / CHECKED_PER_MS) * NS_PER_MS) {
        limits->checked_ns = env->now.ns;
        check_disks(limits);
    }
    if (env->now.ns < limits->wait_end_ns &&
        size_limit_evictable(env, database, &dataset_totals(limits->dataset)->databases[database]) >
            0) {
        return false;
    }
    for (size_t i = 0; i < ARRAY_COUNT(indexes); i++) {
        const struct size_limit limit = size_limit_of(limits, indexes[i]);
        if (!rules_admit(&limits->descents[indexes[i]], &limit, &write)) {
            return false;
        }
    }
    return true;
}
