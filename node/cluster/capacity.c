#include "node/cluster/capacity.h"

#include <string.h>

typedef unsigned long long ull;

enum { MEGABYTE = 1024 * 1024 };

uint64_t capacity_available_bytes(const struct capacity *capacity, uint16_t member)
{
    ASSERT(member < capacity->members->count);
    if (member != capacity->members->self) {
        return capacity->reports[member].available_bytes;
    }
    uint64_t bytes =
        options_usable_disk_bytes(&capacity->env->options, capacity->env->shell.disk_free_bytes);
    /* A PING carries whole MiB. This node must see the figure by which the proposer decides. */
    return bytes == UINT64_MAX ? bytes : bytes - bytes % MEGABYTE;
}

uint64_t capacity_used_bytes(const struct capacity *capacity)
{
    const struct storage_stats *storage = &capacity->env->shell.storage;

    return storage->disk_bytes - MIN(storage->garbage_bytes, storage->disk_bytes) +
           storage->unflushed_bytes;
}

uint64_t capacity_bytes_per_replica(const struct capacity *capacity, uint32_t replicas_count)
{
    uint64_t bytes = capacity_used_bytes(capacity);

    for (uint16_t i = 0; i < capacity->members->count; i++) {
        bytes += capacity->links->peers[i].live && member_table_stores(capacity->members, i)
                     ? capacity->reports[i].used_bytes
                     : 0;
    }
    return bytes / MAX(replicas_count, 1U);
}

uint32_t capacity_count_live_replicas(const struct capacity *capacity)
{
    uint32_t replicas = 0;

    for (uint32_t p = 0; p < capacity->topology->latest.partitions_count; p++) {
        const struct configured_set *set = topology_complete_replicas(capacity->topology, p);
        for (unsigned i = 0; i < set->count; i++) {
            replicas += link_is_up(capacity->links, set->members[i]);
        }
    }
    return replicas;
}

uint64_t capacity_partition_bytes(const struct capacity *capacity)
{
    return capacity_bytes_per_replica(capacity, capacity_count_live_replicas(capacity));
}

static void count_incoming(void *context, struct timer *timer)
{
    struct capacity *capacity = context;
    const struct configuration *latest = &capacity->topology->latest;
    struct place target;

    if (latest->copies == 0) {
        memset(capacity->incoming, 0, sizeof(capacity->incoming));
    } else if (change_target(latest, capacity->planner, &target)) {
        change_incoming(latest, &target, capacity->incoming);
        place_release(&target);
    } else {
        timer->fire = count_incoming;
        timer->context = capacity;
        timer_set(capacity->env->timers, timer, capacity->env->now.ns + 1);
        return;
    }
    capacity->incoming_number = latest->number;
}

uint32_t capacity_incoming(struct capacity *capacity, uint16_t member)
{
    const struct configuration *latest = &capacity->topology->latest;

    ASSERT(member < latest->members_count);
    if (capacity->incoming_number != latest->number &&
        timer_at_ns(&capacity->next_slice) == UINT64_MAX) {
        count_incoming(capacity, &capacity->next_slice);
    }
    return capacity->incoming[member];
}

void capacity_limits(const struct capacity *capacity, uint32_t *out)
{
    uint64_t each = MAX(capacity_partition_bytes(capacity), (uint64_t)1);

    for (uint16_t i = 0; i < capacity->members->count; i++) {
        out[i] = (uint32_t)MIN(capacity_available_bytes(capacity, i) / each, (uint64_t)UINT32_MAX);
    }
}

void capacity_room(const struct capacity *capacity, uint32_t *out)
{
    const struct member_table *members = capacity->members;

    capacity_limits(capacity, out);
    for (uint16_t i = 0; i < CONFIGURATION_MEMBERS_MAX; i++) {
        if (i >= members->count || member_table_has_left(members, i) ||
            (i != members->self && !capacity->reports[i].is_known)) {
            out[i] = UINT32_MAX;
        }
    }
}

void capacity_forget_member(struct capacity *capacity, uint16_t member)
{
    ASSERT(member_table_is_peer(capacity->members, member));
    memset(&capacity->reports[member], 0, sizeof(capacity->reports[member]));
}

/* Compaction makes sizes fluctuate, so the result has hysteresis: it returns to CAPACITY_ALL only
 * when the handoff has ended. `incoming` is set only if the result depends on it. */
static enum capacity_fit next_fit(struct capacity *capacity, uint64_t available, uint64_t each,
                                  uint32_t *incoming)
{
    uint32_t copies = capacity->topology->latest.copies;
    uint64_t resume_bytes = MAX(2 * each, capacity->env->options.disk_reserve_bytes / 4);
    enum capacity_fit fit = capacity->fit;

    if (copies == 0) {
        return CAPACITY_ALL;
    }
    if (available / copies > each) { /* Every pending copy in the cluster would fit here. */
        return fit == CAPACITY_ALL ? CAPACITY_ALL : CAPACITY_SOME;
    }
    *incoming = capacity_incoming(capacity, capacity->members->self);
    if (*incoming > 0 &&
        (available == 0 || available < (fit == CAPACITY_NONE ? resume_bytes : each))) {
        return CAPACITY_NONE;
    }
    return fit == CAPACITY_ALL && available >= *incoming * each ? CAPACITY_ALL : CAPACITY_SOME;
}

void capacity_on_stats(struct capacity *capacity)
{
    struct node_env *env = capacity->env;
    uint64_t available = capacity_available_bytes(capacity, capacity->members->self);
    uint64_t each = capacity_partition_bytes(capacity);
    uint32_t incoming = 0;
    enum capacity_fit fit = next_fit(capacity, available, each, &incoming);
    ull needed_mb = (ull)(incoming * each / MEGABYTE) + 1;

    ASSERT(fit != CAPACITY_NONE || incoming > 0);
    if (fit == CAPACITY_NONE && capacity->fit != CAPACITY_NONE) {
        node_env_log_change(env, LOG_WARNING,
                            "this node accepts no more partitions: %llu MB free on %s, "
                            "disk-reserve is %llu MB, and the %u remaining partitions need about "
                            "%llu MB. Handoff resumes when space is free; `ringfort cancel` "
                            "reverts the change",
                            (ull)env->shell.disk_free_bytes / MEGABYTE, env->options.data_dir,
                            (ull)env->options.disk_reserve_bytes / MEGABYTE, incoming, needed_mb);
    } else if (fit == CAPACITY_SOME && capacity->fit == CAPACITY_ALL) {
        node_env_log_change(env, LOG_WARNING,
                            "this node is assigned %u more partitions, about %llu MB, but %s has "
                            "space for %llu MB: the node accepts as many as fit",
                            incoming, needed_mb, env->options.data_dir, (ull)available / MEGABYTE);
    } else if (fit != CAPACITY_NONE && capacity->fit == CAPACITY_NONE) {
        node_env_log_change(env, LOG_INFO,
                            capacity->topology->latest.copies > 0
                                ? "this node has disk space for more partitions again"
                                : "no more partitions are assigned to this node");
    }
    capacity->fit = fit;
}

struct capacity_disk capacity_disk_of(const struct capacity *capacity, uint16_t member)
{
    if (member == capacity->members->self) {
        return (struct capacity_disk){capacity_used_bytes(capacity),
                                      capacity->env->shell.disk_free_bytes};
    }
    if (!link_is_up(capacity->links, member) || !capacity->reports[member].is_known) {
        return (struct capacity_disk){UINT64_MAX, UINT64_MAX};
    }
    return capacity->reports[member].disk;
}

bool capacity_describe(const struct capacity *capacity, struct control_capacity *out)
{
    uint64_t available = capacity_available_bytes(capacity, capacity->members->self);
    uint64_t used = capacity_used_bytes(capacity);

    if (available == UINT64_MAX) {
        return false;
    }
    *out = (struct control_capacity){
        .used_mb = used / MEGABYTE,
        .available_mb = available / MEGABYTE,
        .free_mb = 1 + capacity->env->shell.disk_free_bytes / MEGABYTE,
        .used_rest_kb = (uint16_t)(used % MEGABYTE / 1024),
    };
    return true;
}

void capacity_on_report(struct capacity *capacity, uint16_t member,
                        const struct control_capacity *report)
{
    const uint64_t max_mb = (UINT64_MAX >> 20) / CONFIGURATION_MEMBERS_MAX; /* Sums cannot wrap. */
    struct capacity_disk disk = {UINT64_MAX, UINT64_MAX};
    uint64_t used_bytes = 0, available_bytes = UINT64_MAX;

    ASSERT(member_table_is_peer(capacity->members, member));
    if (report != NULL) {
        used_bytes = MIN(report->used_mb, max_mb) << 20;
        disk.used_bytes = used_bytes + report->used_rest_kb * 1024ULL;
        if (report->available_mb <= max_mb) {
            available_bytes = report->available_mb << 20;
        }
        if (report->free_mb > 0) {
            disk.free_bytes = MIN(report->free_mb - 1, max_mb) << 20;
        }
    }
    capacity->reports[member].is_known = true;
    capacity->reports[member].used_bytes = used_bytes;
    capacity->reports[member].available_bytes = available_bytes;
    capacity->reports[member].disk = disk;
}
