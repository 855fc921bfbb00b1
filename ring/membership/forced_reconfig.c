#include "ring/membership/forced_reconfig.h"

#include "base/mutant.h"

#include <string.h>

enum { SERIES_SHIFT = 32, SERIES_RANDOM_SHIFT = 12 };

/* Return the first number of a new configuration series. The high 32 bits count forced
 * reconfigurations. The low bits are random, with 4096 numbers between possible starting points. */
static uint64_t next_series(uint64_t number, uint32_t random)
{
    uint64_t first = (uint64_t)(random >> 1 >> SERIES_RANDOM_SHIFT) << SERIES_RANDOM_SHIFT;

    return ((number >> SERIES_SHIFT) + 1) << SERIES_SHIFT | (first + 1);
}

bool forced_reconfig_is_later_series(uint64_t number, uint64_t other)
{
    return number >> SERIES_SHIFT > other >> SERIES_SHIFT;
}

/* Append the surviving members of `from` that are not yet in `to`. Return the new count. */
static unsigned append(const uint16_t *from, unsigned count, const bool *lost, uint16_t *to,
                       unsigned to_count)
{
    for (unsigned i = 0; i < count; i++) {
        bool there = false;
        for (unsigned j = 0; j < to_count; j++) {
            there = there || to[j] == from[i];
        }
        if (!lost[from[i]] && !there) {
            to[to_count++] = from[i];
        }
    }
    return to_count;
}

/* Return the replica set that holds every acknowledged write. */
static const struct configured_set *authoritative_set(const struct configured_partition *partition)
{
    return partition->old.count > 0 ? &partition->old : &partition->new;
}

static void count_loss(const struct configuration *now, const struct configured_set *replicas,
                       unsigned left, struct forced_reconfig_loss *loss)
{
    unsigned gone = replicas->count - left;
    uint8_t r, w;

    ASSERT(left <= replicas->count);
    configuration_quorums(now, replicas, &r, &w);
    if (left > 0) {
        loss->at_risk += gone >= w;
        loss->cannot_move += gone < w && left < 1U + replicas->count - MIN(r, w);
    }
}

/* Return the surviving replicas or, if none survives, members that hold part of the data. The set
 * is empty if no copy is left. */
static struct configured_set surviving_holders(const struct configured_partition *partition,
                                               const bool *lost)
{
    const struct configured_set *replicas = authoritative_set(partition);
    struct configured_set left = {0};

    if (MUTANT(recover_ignores_survivors)) {
        return left;
    }
    left.count = (uint8_t)append(replicas->members, replicas->count, lost, left.members, 0);
    if (left.count == 0) {
        left.count =
            (uint8_t)append(partition->new.members, partition->new.count, lost, left.members, 0);
    }
    for (unsigned i = 0; i < partition->leaving_count && left.count == 0; i++) {
        left.count = (uint8_t)append(&partition->leaving[i], 1, lost, left.members, 0);
    }
    return left;
}

/* Reassign `partition` to its survivors, or to `default_member` if it has none, and update `loss`.
 */
static void reassign(const struct configuration *now, const bool *lost, uint16_t default_member,
                     struct configured_partition *partition, struct forced_reconfig_loss *loss)
{
    const struct configured_partition before = *partition;
    const struct configured_set *replicas = authoritative_set(&before);
    uint16_t all[2 * CONFIGURATION_REPLICAS_MAX + CONFIGURATION_LEAVING_MAX];
    struct configured_set left = surviving_holders(&before, lost);
    unsigned surviving = 0;

    ASSERT(!lost[default_member]);
    for (unsigned i = 0; i < replicas->count; i++) {
        surviving += !lost[replicas->members[i]];
    }
    count_loss(now, replicas, surviving, loss);
    bool empty = left.count == 0;
    loss->empty += empty;
    if (empty) {
        left = (struct configured_set){.count = 1, .members = {default_member}};
    }
    if (surviving == replicas->count) { /* No replica was lost, so R and W remain valid. */
        left.r = replicas->r;
        left.w = replicas->w;
    }
    *partition = (struct configured_partition){.new = left};
    if (empty || (surviving > 1 && surviving < replicas->count)) {
        /* Enter a joint epoch in which reads need every survivor, because an acknowledged write may
         * remain on only one. An empty partition does so too, so that its new replica does not
         * conclude that it has lost data. */
        partition->old = left;
        partition->old.r = left.count;
        partition->old.w = 1;
    }
    unsigned count = append(before.old.members, before.old.count, lost, all, 0);
    count = append(before.new.members, before.new.count, lost, all, count);
    count = append(before.leaving, before.leaving_count, lost, all, count);
    for (unsigned i = 0; i < count; i++) {
        if (!configured_set_has(&left, all[i]) &&
            partition->leaving_count < CONFIGURATION_LEAVING_MAX) {
            partition->leaving[partition->leaving_count++] = all[i];
        }
    }
}

void forced_reconfig_build(const struct configuration *now, const bool *lost,
                           const uint32_t *epochs, uint32_t random, struct configuration *next,
                           struct forced_reconfig_loss *loss)
{
    unsigned active = 0;
    uint16_t default_member = CONFIGURATION_NO_MEMBER;

    ASSERT(next != now);
    *loss = (struct forced_reconfig_loss){0};
    configuration_copy(next, now, 0);
    next->number = next_series(now->number, random);
    next->paused = false;
    next->target_digest = 0; /* The planner starts from the replicas that survive. */
    for (uint16_t i = 0; i < next->members_count; i++) {
        struct configured_member *member = &next->members[i];
        loss->lost += lost[i] && member->status != MEMBER_GONE;
        if (lost[i]) {
            member->status = MEMBER_GONE;
        } else {
            member->epoch = epochs[i];
        }
        active += configured_member_stores(member);
    }
    for (uint16_t i = 0; i < next->members_count; i++) {
        struct configured_member *member = &next->members[i];
        if (active == 0 && member->status == MEMBER_LEAVING) {
            member->status = MEMBER_ACTIVE; /* No active member is left to take over. */
        }
        if (configured_member_stores(member) && default_member == CONFIGURATION_NO_MEMBER) {
            default_member = i;
        }
    }
    ASSERT(default_member != CONFIGURATION_NO_MEMBER);
    for (uint32_t p = 0; p < next->partitions_count; p++) {
        reassign(now, lost, default_member, &next->partitions[p], loss);
        next->partitions[p].epoch = next->number;
    }
    configuration_set_baseline(next);
    next->settled_uses_copysets = now->settled_uses_copysets; /* A reshaping continues. */
}
