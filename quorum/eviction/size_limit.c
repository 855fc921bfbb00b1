/* quorum/eviction/size_limit.c - the limits on the logical size of the data. */
#include "quorum/eviction/size_limit.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"

enum {
    /* Eviction has stalled if no node has evicted a key for this long. That is longer than a delete
     * may take, so eviction that is only slow does not count. */
    STALLED_MS = 3000,
    /* One write then passes at this interval: no client waits for ever, and little is added. */
    TRICKLE_MS = 250,
    /* Compaction frees the space of deleted data within about this time. */
    DISK_PERIOD_MS = 15000,
    DISK_WAIT_MS = 2 * DISK_PERIOD_MS,
};

void size_limits_init(struct size_limits *limits, struct dataset *dataset)
{
    *limits = (struct size_limits){.env = dataset->env, .dataset = dataset};
}

/* Make the writers of caches wait if the disks that are not short of space may be too few for a
 * quorum. The wait is limited, since something else may have filled them. */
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

/* A delete frees no space at once, so the free space cannot tell when to stop. It gives the amount
 * to delete in each period instead: nothing at the margin, and half of the data at the reserve. The
 * store compacts a range only when a good part of it is deleted, so less would free nothing.
 * Nothing is deleted if the disk would be below its reserve even without the data. */
void size_limits_on_disk(struct size_limits *limits, uint64_t free_bytes)
{
    const struct env *env = limits->env;
    const struct dataset_totals *totals = dataset_totals(limits->dataset);
    uint64_t reserve_bytes = env->config->disk_reserve_bytes;

    if (limits->wanted_bytes == 0 || env->now.ns >= limits->period_end_ns) {
        begin_period(limits);
    }
    uint64_t data_bytes = totals->local_bytes + totals->local_freed_bytes - limits->freed_before;
    uint64_t disk_bytes = data_bytes * MAX(env->config->instances, 1U);
    bool can_help = disk_bytes > reserve_bytes - MIN(free_bytes, reserve_bytes);
    uint64_t margin_bytes = can_help ? MIN(reserve_bytes, disk_bytes) / 2 : 0;
    uint64_t above_bytes = MIN(free_bytes - MIN(free_bytes, reserve_bytes), margin_bytes);
    double depth = 1 - (double)above_bytes / (double)MAX(margin_bytes, (uint64_t)1);
    bool is_short = above_bytes < margin_bytes / 2;

    /* Writes have replaced what was deleted so far, and the writers will now wait for more. */
    if (is_short && !dataset_is_short(limits->dataset, env->options.self)) {
        limits->short_ns = env->now.ns;
        data_bytes = totals->local_bytes;
        begin_period(limits);
    }
    limits->free_bytes = free_bytes;
    limits->wanted_bytes = margin_bytes > 0 ? (uint64_t)(depth * (double)data_bytes / 2) : 0;
    dataset_set_short(limits->dataset, is_short);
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

    return policy == POLICY_NO_EVICTION ? 0
           : policy_is_volatile(policy) ? size->expires
                                        : size->keys;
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
    return limit;
}

static bool refuses(struct size_limits *limits, unsigned index)
{
    const struct size_limit limit = size_limit_of(limits, index);

    return limit.used_bytes > limit.max_bytes && limit.databases == 0;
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

/* The size cannot tell whether eviction has stalled, because the writes raise it meanwhile. */
static void note_progress(struct size_limits *limits, struct size_descent *descent,
                          uint16_t databases)
{
    const struct dataset_totals *totals = dataset_totals(limits->dataset);
    uint64_t count = 0;

    for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
        count += (databases >> d & 1) != 0 ? totals->evicted_counts[d] : 0;
    }
    if (descent->ceiling_bytes == 0 || count != descent->evicted_count) {
        descent->evicted_count = count;
        descent->stalled_ns = limits->env->now.ns + STALLED_MS * NS_PER_MS;
    }
}

/* Admit a write that costs `cost_bytes` of the fall in size. At most the slack of that fall is kept
 * for later writes. A short request can add much data, as SETRANGE does, so the ceiling never
 * follows the size upward while the limit stays. */
static bool descend(struct size_limits *limits, struct size_descent *descent,
                    const struct size_limit *limit, uint64_t cost_bytes)
{
    uint64_t now_ns = limits->env->now.ns, needed_bytes = limit->used_bytes + cost_bytes;

    note_progress(limits, descent, limit->databases);
    if (descent->ceiling_bytes == 0 || descent->max_bytes != limit->max_bytes) {
        descent->ceiling_bytes = MAX(descent->ceiling_bytes, limit->used_bytes);
        descent->max_bytes = limit->max_bytes;
    }
    descent->ceiling_bytes =
        MIN(descent->ceiling_bytes, needed_bytes + limit->max_bytes / LIMIT_SLACK_DIVISOR);
    if (descent->ceiling_bytes >= needed_bytes) {
        descent->ceiling_bytes -= cost_bytes;
        return true;
    }
    if (now_ns >= descent->stalled_ns) {
        descent->stalled_ns = now_ns + TRICKLE_MS * NS_PER_MS;
        return true;
    }
    return false;
}

/* Every member may be admitting as much. A database that is never evicted has twice the slack, so
 * that the writers of a cache beside it are slowed first. */
bool size_limits_admit(struct size_limits *limits, uint8_t database, uint64_t bytes,
                       uint64_t running_bytes)
{
    const struct env *env = limits->env;
    const unsigned indexes[] = {database, LIMIT_CLUSTER, LIMIT_DISK};
    uint64_t members = env->options.members_count;
    bool is_kept = options_policy(env->config, database) == POLICY_NO_EVICTION;

    if (env->now.ns >= limits->checked_ns + NS_PER_MS) { /* The check is linear in the members. */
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
        struct size_descent *descent = &limits->descents[indexes[i]];
        uint64_t slack_bytes = limit.max_bytes / LIMIT_SLACK_DIVISOR;
        if (limit.max_bytes == UINT64_MAX || limit.used_bytes <= limit.max_bytes + slack_bytes) {
            descent->ceiling_bytes = 0;
        }
        if (limit.max_bytes == UINT64_MAX) {
            continue;
        }
        uint64_t top_bytes = limit.max_bytes + slack_bytes * (is_kept ? 2 : 1);
        if (limit.used_bytes <= top_bytes
                ? running_bytes * members > top_bytes - limit.used_bytes
                : limit.databases != 0 && !descend(limits, descent, &limit, 2 * bytes * members)) {
            return false;
        }
    }
    return true;
}
