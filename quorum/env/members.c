/* quorum/env/members.c - what this node knows about each member: reachability, disk space and
 * latency. */
#include "quorum/env/members.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "ring/membership/configuration.h"

#include <string.h>

enum { PING_PERIOD_MS = 2000 }; /* Of member.best_ping_us. */

static void note_best_ping(struct member *member, uint64_t now_ns)
{
    uint64_t *best_us = member->best_ping_us;

    if (best_us[0] == 0 || now_ns - member->best_since_ns >= PING_PERIOD_MS * NS_PER_MS) {
        best_us[1] = best_us[0] != 0 ? best_us[0] : member->ping_us;
        best_us[0] = member->ping_us;
        member->best_since_ns = now_ns;
    }
    best_us[0] = MIN(best_us[0], member->ping_us);
}

uint64_t member_patience_ns(const struct env *env, uint16_t member)
{
    enum { STALL_MS = 100, ROUND_TRIPS = 4 };
    const uint64_t *best_us = env->members[member].best_ping_us;

    return STALL_MS * NS_PER_MS + ROUND_TRIPS * MIN(best_us[0], best_us[1]) * NS_PER_US;
}

/* The first heartbeats of a connection wait behind the work of a start or of catching up. */
uint64_t member_round_trip_ns(const struct env *env, uint16_t member)
{
    const struct member *known = &env->members[member];

    if (member == env->options.self) {
        return 0;
    }
    if (!known->live || known->ping_us == 0 ||
        env->now.ns - known->live_since_ns < PING_PERIOD_MS * NS_PER_MS) {
        return UINT64_MAX;
    }
    return MIN(known->best_ping_us[0], known->best_ping_us[1]) * NS_PER_US;
}

bool member_is_live(const struct env *env, uint16_t member)
{
    return member == env->options.self || env->members[member].live;
}

void member_set_disk_space(struct env *env, uint16_t member, enum disk_space space)
{
    ASSERT(member < env->options.members_count);
    env->members[member].disk_space = space;
}

void member_set_stopping(struct env *env, uint16_t member, bool stops)
{
    ASSERT(member < env->options.members_count);
    env->members[member].stops = stops;
}

void member_set_withdrawn(struct env *env, uint16_t member, bool is_withdrawn)
{
    ASSERT(member < env->options.members_count);
    env->members[member].is_withdrawn = is_withdrawn;
}

void member_observe_clock(struct env *env, uint16_t member, uint64_t asked_ns, uint64_t clock_ns)
{
    ASSERT(member < env->options.members_count);
    ASSERT(asked_ns <= env->now.ns);
    struct clock_offset *lag = &env->members[member].lag;
    int64_t vector = (int64_t)MIN(clock_ns, (uint64_t)INT64_MAX / 4);
    struct clock_offset observed = {true, (int64_t)asked_ns - vector,
                                    (int64_t)env->now.ns - vector};
    struct clock_offset both = {true, MAX(lag->least_ns, observed.least_ns),
                                MIN(lag->most_ns, observed.most_ns)};

    /* The bounds conflict if a clock has paused or drifted. The new ones then apply. */
    *lag = lag->known && both.least_ns <= both.most_ns ? both : observed;
    ASSERT(lag->least_ns <= lag->most_ns);
    env->members[member].ping_us = MAX((env->now.ns - asked_ns) / 1000, (uint64_t)1);
    duration_histogram_add(&env->stats.ping_round_trips, env->members[member].ping_us);
    note_best_ping(&env->members[member], env->now.ns);
}

void member_on_response(struct env *env, uint16_t member, enum latency_kind kind, uint64_t id)
{
    struct latency *latency = &env->members[member].latencies[kind];

    ASSERT(member < env->options.members_count);
    if (latency_is_timing(latency, id)) {
        duration_histogram_add(&env->stats.round_trips[kind],
                               (env->now.ns - latency->timed_ns) / 1000);
        latency_received(latency, id, env->now.ns);
    }
}

const char *member_region(const struct env *env, uint16_t member)
{
    ASSERT(member < env->options.members_count);
    return env->members[member].region[0] == '\0' ? REGION_DEFAULT : env->members[member].region;
}

bool members_set_racks(struct env *env, const char *const *racks)
{
    bool changed = false;

    for (uint16_t i = 0; i < env->options.members_count; i++) {
        struct member *member = &env->members[i];
        struct bytes region = region_of(racks[i]);
        bool is_remote = !region_is_same(racks[i], racks[env->options.self]);
        changed = changed || is_remote != member->is_remote ||
                  !bytes_equal(region, bytes_of(member_region(env, i)));
        ASSERT(region.size < sizeof(member->region));
        memcpy(member->region, region.data, region.size);
        member->region[region.size] = '\0';
        member->is_remote = is_remote;
        member->shares_rack =
            racks[i][0] != '\0' && strcmp(racks[i], racks[env->options.self]) == 0;
    }
    return changed;
}

uint64_t members_broadcast_interval_ns(const struct env *env, uint32_t least_ms)
{
    return MAX(least_ms, (uint32_t)env->options.members_count) * NS_PER_MS;
}

void members_grow(struct env *env, uint16_t count)
{
    uint16_t before = env->options.members_count;

    ASSERT(count >= before);
    ASSERT(count <= CONFIGURATION_MEMBERS_MAX);
    env->members = mem_resize(env->members, count * sizeof(struct member));
    memset(env->members + before, 0, (count - before) * sizeof(struct member));
    env->options.members_count = count;
}

void member_reset(struct env *env, uint16_t index, uint64_t admitted)
{
    ASSERT(index < env->options.members_count);
    ASSERT(!env->members[index].live);
    env->members[index] = (struct member){.admitted = admitted,
                                          .store_epoch = env->members[index].store_epoch,
                                          .shares_partition = env->members[index].shares_partition};
}

void members_find_sharing(struct env *env)
{
    if (env->sharing_changes == env->replica_changes) {
        return;
    }
    env->sharing_changes = env->replica_changes;
    for (uint16_t i = 0; i < env->options.members_count; i++) {
        env->members[i].shares_partition = false;
    }
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        const struct replica_list *list = &env->replicas[p];
        if (list->self < 0) {
            continue;
        }
        for (unsigned i = 0; i < list->count; i++) {
            env->members[list->members[i]].shares_partition = true;
        }
    }
}

void member_set_reach(struct env *env, uint16_t index, enum reach reach, bool fresh)
{
    struct member *member = &env->members[index];
    bool live = reach == REACH_LIVE;

    ASSERT(index < env->options.members_count);
    if (member->live != live && fresh) {
        member->lag.known = false; /* The member may run on another machine, with another clock. */
    }
    if (live && !member->live) {
        member->live_since_ns = env->now.ns;
    }
    env->status_changes += member->live != live;
    member->live = live;
    member->silent = reach == REACH_SUSPECT;
}

void member_reset_latencies(struct env *env, uint16_t member)
{
    ASSERT(member < env->options.members_count);
    memset(env->members[member].latencies, 0, sizeof(env->members[member].latencies));
    env->members[member].probes = (struct latency){0};
}
