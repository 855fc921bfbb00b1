#include "node/cluster/dry_run.h"

#include "base/size_text.h"
#include "keyspace/stats.h"
#include "ring/membership/change_target.h"
#include "ring/membership/redundancy.h"

#include <string.h>

typedef unsigned long long ull;

enum { MEGABYTE = 1024 * 1024 };

/* The logical sizes of the data, in bytes. Partitions can differ widely, as with hash tags. */
struct sizes {
    uint64_t before[CONFIGURATION_MEMBERS_MAX], after[CONFIGURATION_MEMBERS_MAX];
    uint64_t incoming[CONFIGURATION_MEMBERS_MAX];
    uint64_t copied;         /* The sum of `incoming`. */
    uint64_t total, largest; /* Of one copy of all partitions, and of the largest one. */
};

/* The outcome of a change. The arrays count partitions per member. */
struct forecast {
    struct configuration next; /* The configuration with the request granted. */
    struct place target;       /* The placement once handoff has finished. */
    struct sizes sizes;
    uint64_t before[CONFIGURATION_MEMBERS_MAX], after[CONFIGURATION_MEMBERS_MAX];
    /* The fair shares by weight, rounded up; 0 for inactive members. */
    uint32_t fair_before[CONFIGURATION_MEMBERS_MAX], fair_after[CONFIGURATION_MEMBERS_MAX];
    unsigned active_count;
};

static bool share_rack(const struct configuration *configuration, unsigned a, unsigned b)
{
    return strcmp(configuration->members[a].ring.rack, configuration->members[b].ring.rack) == 0;
}

/* Set *target to the table with which the change would end. Return false as change_target does. */
static bool find_target(const struct dry_run *dry_run, const struct configuration *next,
                        struct place *target)
{
    uint32_t room[CONFIGURATION_MEMBERS_MAX];
    struct fitted_target fitted;

    capacity_room(dry_run->capacity, room);
    if (!change_target_fit(next, room, dry_run->planner, &fitted)) {
        return false;
    }
    if (fitted.awaited_copies > 0) {
        place_release(&fitted.table);
        return change_target(next, dry_run->planner, target);
    }
    *target = fitted.table;
    return true;
}

static void add_sizes(const struct dry_run *dry_run, struct forecast *forecast, uint32_t partition)
{
    const struct configured_set *holders = topology_complete_replicas(dry_run->topology, partition);
    uint64_t bytes = keyspace_partition_bytes(dry_run->env->keyspace, (uint16_t)partition);
    struct sizes *sizes = &forecast->sizes;

    sizes->total += bytes;
    sizes->largest = MAX(sizes->largest, bytes);
    for (unsigned i = 0; i < holders->count; i++) {
        sizes->before[holders->members[i]] += bytes;
    }
    for (unsigned i = 0; i < place_replicas_count(&forecast->target); i++) {
        uint16_t member = place_replicas(&forecast->target, partition)[i];
        sizes->after[member] += bytes;
        if (!configured_set_has(holders, member)) {
            sizes->incoming[member] += bytes;
            sizes->copied += bytes;
        }
    }
}

/* Return false, with nothing to release, if the planner needs further slices. */
static bool forecast_init(struct forecast *forecast, const struct dry_run *dry_run,
                          const struct change_request *request)
{
    const struct configuration *latest = &dry_run->topology->latest;

    change_preview(latest, request, &forecast->next);
    if (!find_target(dry_run, &forecast->next, &forecast->target)) {
        configuration_release(&forecast->next);
        return false;
    }
    ASSERT(forecast->next.partitions_count == latest->partitions_count);
    for (uint32_t p = 0; p < latest->partitions_count; p++) {
        const struct configured_set *set = &latest->partitions[p].new;
        for (unsigned i = 0; i < set->count; i++) {
            forecast->before[set->members[i]]++;
        }
        for (unsigned i = 0; i < place_replicas_count(&forecast->target); i++) {
            forecast->after[place_replicas(&forecast->target, p)[i]]++;
        }
        add_sizes(dry_run, forecast, p);
    }
    (void)change_target_shares(latest, forecast->fair_before);
    forecast->active_count = change_target_shares(&forecast->next, forecast->fair_after);
    return true;
}

/* -- Cost and balance. */

/* A new replica reads several old ones, and each member sends at most at the configured rate. */
static void put_copies(const struct dry_run *dry_run, const struct forecast *forecast,
                       struct buf *out)
{
    uint32_t copies = change_copies_left(&forecast->next, &forecast->target);
    uint64_t rate = MAX(dry_run->env->options.transfer_bytes_per_second, (uint64_t)1);

    ASSERT(forecast->active_count > 0);
    uint64_t megabytes = forecast->sizes.copied / MEGABYTE;
    uint64_t seconds = forecast->sizes.copied / (rate * forecast->active_count);
    buf_printf(out, "copies:%u partition copies to make", copies);
    if (megabytes > 0) {
        buf_printf(out, ", about %llu MB", (ull)megabytes);
    } else if (copies > 0) {
        buf_printf(out, ", less than 1 MB");
    }
    if (seconds > 0) {
        buf_printf(out, ", at least %llu s (longer under load)", (ull)seconds);
    }
    buf_printf(out, "\n");
}

/* Append the range of `amounts` relative to the fair shares. An average partition has `each`. */
static void put_spread(const uint64_t *amounts, double each, const uint32_t *fair, struct buf *out)
{
    double least = 1e9, most = 0;

    for (unsigned i = 0; i < CONFIGURATION_MEMBERS_MAX; i++) {
        if (fair[i] > 0) {
            double ratio = (double)amounts[i] / (each * fair[i]);
            least = MIN(least, ratio);
            most = MAX(most, ratio);
        }
    }
    buf_printf(out, "%.2f to %.2f", least, most);
}

/* The shares are those of the bytes. A cluster without data can only count its partitions. */
static void put_balance(struct arena *arena, const struct forecast *forecast, struct buf *out)
{
    const struct sizes *sizes = &forecast->sizes;
    bool has_data = sizes->total > 0;
    double each = has_data ? (double)sizes->total / forecast->next.partitions_count : 1;

    buf_printf(out, "balance:members have ");
    put_spread(has_data ? sizes->before : forecast->before, each, forecast->fair_before, out);
    buf_printf(out, " of their fair share now, ");
    put_spread(has_data ? sizes->after : forecast->after, each, forecast->fair_after, out);
    buf_printf(out, " afterward\n");
    if (has_data) {
        buf_printf(out, "data:%s without copies, of which the largest partition has %s\n",
                   size_text(arena, sizes->total), size_text(arena, sizes->largest));
    }
}

static void put_members(const struct dry_run *dry_run, const struct forecast *forecast,
                        struct buf *out)
{
    const struct configuration *next = &forecast->next;
    struct arena *arena = &dry_run->env->step;

    buf_printf(out, "\n%-16s %10s %6s %9s %9s %12s\n", "member", "partitions", "after", "data",
               "after", "on disk now");
    for (uint16_t i = 0; i < next->members_count; i++) {
        if (next->members[i].status == MEMBER_GONE) {
            continue;
        }
        bool is_new = next->members[i].admitted == next->number;
        uint64_t on_disk = is_new ? UINT64_MAX : capacity_disk_of(dry_run->capacity, i).used_bytes;
        buf_printf(out, "%-16s %10llu %6llu %9s %9s %12s\n", next->members[i].ring.name,
                   (ull)forecast->before[i], (ull)forecast->after[i],
                   size_text(arena, forecast->sizes.before[i]),
                   size_text(arena, forecast->sizes.after[i]), size_text(arena, on_disk));
    }
}

/* -- Weakened guarantees. */

/* Return the number of partitions that would have two replicas in one rack. */
static uint32_t count_rack_conflicts(const struct forecast *forecast)
{
    const struct configuration *next = &forecast->next;
    uint32_t count = 0;

    for (uint32_t p = 0; p < next->partitions_count; p++) {
        const uint16_t *replicas = place_replicas(&forecast->target, p);
        bool conflicts = false;
        for (unsigned i = 1; i < place_replicas_count(&forecast->target); i++) {
            for (unsigned j = 0; j < i; j++) {
                conflicts = conflicts || share_rack(next, replicas[i], replicas[j]);
            }
        }
        count += conflicts;
    }
    return count;
}

/* Estimate the disk space for a member's incoming data, if an average partition takes `each` bytes
 * on disk. This allows for compression and metadata. */
static uint64_t incoming_disk_bytes(const struct forecast *forecast, uint16_t member, uint64_t each)
{
    const struct sizes *sizes = &forecast->sizes;
    double share = (double)sizes->incoming[member] / (double)MAX(sizes->total, (uint64_t)1);

    return (uint64_t)MIN(share * (double)each * forecast->next.partitions_count, (double)INT64_MAX);
}

/* Name the members whose disks are too small. `joiner_bytes` is the space on a joining node, or 0
 * if that is unknown. */
static void put_full_disks(const struct dry_run *dry_run, const struct forecast *forecast,
                           uint64_t joiner_bytes, struct buf *out)
{
    const struct configuration *next = &forecast->next;
    uint64_t each = capacity_partition_bytes(dry_run->capacity);
    uint32_t incoming[CONFIGURATION_MEMBERS_MAX];

    change_incoming(next, &forecast->target, incoming);
    for (uint16_t i = 0; i < next->members_count; i++) {
        bool is_new = next->members[i].admitted == next->number;
        bool is_known = is_new ? joiner_bytes > 0 : link_is_up(dry_run->links, i);
        uint64_t available = is_new ? joiner_bytes : capacity_available_bytes(dry_run->capacity, i);
        /* Handoff reserves the average size for each partition, but the real ones must fit too. */
        uint64_t needed = MAX(incoming[i] * each, incoming_disk_bytes(forecast, i, each));
        if (is_known && needed > available) {
            buf_printf(
                out,
                "violates:disk: %s would receive about %llu MB but has only %llu MB free "
                "above disk-reserve: partitions that do not fit stay on their current replicas\n",
                next->members[i].ring.name, (ull)needed / MEGABYTE + 1, (ull)available / MEGABYTE);
        }
    }
}

/* Report on the copies of a write, and on what a quorum needs. `copies` is their number. */
static void put_redundancy(const struct configuration *latest, const struct configuration *next,
                           const struct change_request *request, unsigned copies, struct buf *out)
{
    const char *risk = change_request_risk(latest, request);

    if (risk == NULL && configuration_count_hosts(next, 2) > 1) {
        risk = redundancy_single_copy(next);
    }
    if (risk != NULL) {
        buf_printf(out, "violates:durability: %s\n", risk);
    }
    if (copies > 1 && copies == next->n && next->regions.count < 2 &&
        MAX(next->r, next->w) == copies) {
        buf_printf(out,
                   "violates:availability: a quorum needs all %u copies, so keys are "
                   "unavailable while any node is down\n",
                   copies);
    }
}

static void put_small_share(const struct configuration *next, struct buf *out)
{
    uint32_t share;
    int member = change_target_find_small_share(next, &share);

    if (member >= 0) {
        buf_printf(out,
                   "violates:partitions: %s gets at most %u of the %u partitions, and with fewer "
                   "than %d the load is uneven; the number of partitions cannot be raised\n",
                   next->members[member].ring.name, share, next->partitions_count,
                   CHANGE_TARGET_SHARE_MIN);
    }
}

static void put_violations(const struct dry_run *dry_run, const struct forecast *forecast,
                           const struct change_request *request, struct buf *out)
{
    const struct configuration *next = &forecast->next;
    uint32_t stuck = progress_count_stuck(dry_run->progress);
    uint32_t conflicts = count_rack_conflicts(forecast);
    bool has_racks = false;

    for (unsigned i = 0; i < next->members_count; i++) {
        has_racks = has_racks || (forecast->fair_after[i] > 0 && !share_rack(next, i, 0));
    }
    unsigned copies = place_replicas_count(&forecast->target);
    put_redundancy(&dry_run->topology->latest, next, request, copies, out);
    if (copies < next->n) {
        buf_printf(out,
                   "violates:n: there are %u members, so every key has %u copies instead of %u\n",
                   forecast->active_count, copies, next->n);
    }
    unsigned hosts = configuration_count_hosts(next, next->n);
    if (hosts < copies) {
        buf_printf(out, "violates:hosts: there are %u hosts, so copies of a key share a host\n",
                   hosts);
    }
    if (has_racks && conflicts > 0) {
        buf_printf(out, "violates:racks: %u partitions have two copies in one rack\n", conflicts);
    }
    if (region_counts_weakness(&next->regions) != NULL) {
        buf_printf(out, "violates:regions: %s\n", region_counts_weakness(&next->regions));
    }
    if (forecast->active_count == 2) {
        buf_printf(out, "violates:majority: if either of two members loses its disk, no further "
                        "membership change can be agreed\n");
    }
    if (stuck > 0) {
        buf_printf(out,
                   "violates:quorum: %u partitions cannot move because too many of their replicas "
                   "are down\n",
                   stuck);
    }
    put_small_share(next, out);
    put_full_disks(dry_run, forecast, request->capacity_bytes, out);
    if (change_request_needs_force(&dry_run->topology->latest, request)) {
        buf_printf(out, "force:this change needs --force\n");
    }
}

const char *dry_run_report(const struct dry_run *dry_run, const struct change_request *request,
                           struct buf *out)
{
    const char *problem = change_request_error(&dry_run->topology->latest, request);

    if (problem != NULL) {
        return problem;
    }
    struct forecast *forecast = arena_alloc_zero(&dry_run->env->step, sizeof(*forecast));
    if (!forecast_init(forecast, dry_run, request)) {
        return NULL;
    }
    put_copies(dry_run, forecast, out);
    put_balance(&dry_run->env->step, forecast, out);
    put_violations(dry_run, forecast, request, out);
    put_members(dry_run, forecast, out);
    place_release(&forecast->target);
    configuration_release(&forecast->next);
    return NULL;
}
