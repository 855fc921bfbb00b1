/* quorum/env/hlc.c - the hybrid logical clock, and the wall clock by which values expire. */
#include "quorum/env/hlc.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/record/rank.h"
#include "ring/membership/configuration.h"

#include <stdlib.h>

/* A forward jump of the cluster's time is ignored for this long. */
static const uint64_t JUMP_DELAY_NS = 600000000000;

void hlc_observe(struct env *env, uint64_t hlc)
{
    if (!MUTANT(hlc_not_advanced)) {
        env->hlc = MAX(env->hlc, hlc);
    }
}

/* The monotonic clock at 15/16 of its speed, so that the wall clock catches up with any lead. */
static int64_t slowed_ms(const struct env *env)
{
    return (int64_t)((env->now.ns - env->now.ns / 16) / NS_PER_MS);
}

void hlc_note_time(struct env *env)
{
    const int64_t rounding_ms = 2; /* Rounding alone must not put the hybrid clock ahead. */

    env->hlc_lead_ms =
        MAX(env->hlc_lead_ms, (int64_t)(env->hlc >> 16) - slowed_ms(env) - rounding_ms);
}

uint64_t hlc_next(struct env *env, uint64_t seen)
{
    int64_t paced_ms = MUTANT(hlc_stands_still) ? 0 : env->hlc_lead_ms + slowed_ms(env);
    uint64_t wall = (uint64_t)MAX(MAX(env->now.wall_ms, paced_ms), (int64_t)0) << 16;

    env->hlc = MAX(MAX(env->hlc + 1, wall), seen + 1);
    ASSERT(env->hlc >= wall);
    return env->hlc;
}

static int64_t monotonic_ms(const struct env *env)
{
    return (int64_t)(env->now.ns / NS_PER_MS);
}

/* The timestamp of a transaction is up to RANK_HORIZON_MS old. */
static void note_jump(struct env *env, int64_t common_ms)
{
    int64_t slowest_ms = MAX(common_ms - env->config->max_clock_drift_ms, (int64_t)0);
    int64_t hlc_ms = MAX((int64_t)(env->hlc >> 16), slowest_ms);

    env->wall_clock.jump_ms = slowest_ms;
    env->wall_clock.jump_hlc = (uint64_t)MAX(hlc_ms - RANK_HORIZON_MS, (int64_t)0) << 16;
}

void wall_clock_start(struct env *env, int64_t stored_ms)
{
    int64_t confirmed_ms = MUTANT(startup_uses_own_clock) ? env->now.wall_ms : stored_ms;

    env->wall_clock = (struct wall_clock){
        .confirmed_offset_ms = confirmed_ms - monotonic_ms(env),
        .cluster_offset_ms = env->now.wall_ms - monotonic_ms(env),
    };
    note_jump(env, env->now.wall_ms);
}

void wall_clock_observe(struct env *env, int64_t common_ms)
{
    struct wall_clock *clock = &env->wall_clock;
    int64_t offset_ms = common_ms - monotonic_ms(env), drift_ms = env->config->max_clock_drift_ms;

    if (clock->confirm_ns == 0 || llabs(offset_ms - clock->cluster_offset_ms) > drift_ms) {
        clock->confirm_ns = env->now.ns + JUMP_DELAY_NS;
        note_jump(env, common_ms);
    }
    clock->cluster_offset_ms = offset_ms;
    if (offset_ms - clock->confirmed_offset_ms <= drift_ms || env->now.ns >= clock->confirm_ns ||
        MUTANT(clock_jump_trusted)) {
        clock->confirmed_offset_ms = offset_ms;
    }
}

void wall_clock_confirm(struct env *env, int64_t confirmed_ms)
{
    struct wall_clock *clock = &env->wall_clock;
    int64_t offset_ms = MIN(confirmed_ms - monotonic_ms(env), clock->cluster_offset_ms);

    clock->confirmed_offset_ms = MAX(clock->confirmed_offset_ms, offset_ms);
}

int64_t wall_clock_confirmed_ms(const struct env *env)
{
    return MUTANT(clock_jump_passed_on) ? env->now.wall_ms
                                        : env->wall_clock.confirmed_offset_ms + monotonic_ms(env);
}

/* Return the local wall clock, or the time with this offset if the local one is too far ahead. */
static int64_t capped_ms(const struct env *env, int64_t offset_ms)
{
    int64_t cap_ms = offset_ms + monotonic_ms(env);
    bool is_far = env->now.wall_ms - cap_ms > env->config->max_clock_drift_ms;

    return is_far && !MUTANT(expiry_by_own_clock) ? cap_ms : env->now.wall_ms;
}

int64_t wall_clock_ms(const struct env *env)
{
    return capped_ms(env, env->wall_clock.confirmed_offset_ms);
}

int64_t wall_clock_for_ttl_ms(const struct env *env, uint64_t timestamp, int64_t expiry_ms)
{
    const struct wall_clock *clock = &env->wall_clock;
    /* A write can keep an older TTL, or name a time by the clock of its client. */
    bool is_recent = (timestamp > clock->jump_hlc || MUTANT(clock_jump_ends_old_ttls)) &&
                     expiry_ms > clock->jump_ms;
    int64_t any_ms = wall_clock_ms(env);

    return is_recent ? MAX(capped_ms(env, clock->cluster_offset_ms), any_ms) : any_ms;
}

int64_t wall_clock_unconfirmed_ms(const struct env *env)
{
    uint64_t confirm_ns = env->wall_clock.confirm_ns;
    uint64_t left_ns = confirm_ns == 0 ? JUMP_DELAY_NS : confirm_ns - MIN(confirm_ns, env->now.ns);

    return (int64_t)(left_ns / NS_PER_MS);
}

uint64_t wall_clock_reported_ms(const struct env *env)
{
    bool known = env->now.wall_ms > 0 && !MUTANT(expiry_time_not_sent);

    return known ? (uint64_t)env->now.wall_ms : 0;
}
