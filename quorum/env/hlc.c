/* quorum/env/hlc.c - the hybrid logical clock, and the wall clock by which values expire. */
#include "quorum/env/hlc.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "ring/configuration.h"

/* Who has just started waits so long for others to say what time it is. */
static const uint64_t HEAR_WALL_NS = 60000000000;

/* Most wall clocks have been set ahead: so long they may still be set back. */
static const uint64_t LEAP_NS = 600000000000;

void hlc_observe(struct env *env, uint64_t hlc)
{
    if (!MUTANT(hlc_not_advanced)) {
        env->hlc = MAX(env->hlc, hlc);
    }
}

uint64_t hlc_next(struct env *env, uint64_t seen)
{
    uint64_t wall = env->now.wall_ms > 0 ? (uint64_t)env->now.wall_ms << 16 : 0;

    if (MUTANT(low_timestamp)) {
        return MAX(wall, 1U);
    }
    env->hlc = MAX(MAX(env->hlc + 1, wall), seen + 1);
    return env->hlc;
}

uint64_t hlc_next_unique(struct env *env)
{
    uint64_t above = hlc_next(env, 0);

    _Static_assert((CONFIGURATION_MEMBERS_MAX & (CONFIGURATION_MEMBERS_MAX - 1)) == 0, "digits");
    ASSERT(env->options.self < CONFIGURATION_MEMBERS_MAX);
    if (MUTANT(mset_timestamps_collide)) {
        return env->hlc = (above / CONFIGURATION_MEMBERS_MAX + 1) * CONFIGURATION_MEMBERS_MAX;
    }
    env->hlc =
        (above / CONFIGURATION_MEMBERS_MAX + 1) * CONFIGURATION_MEMBERS_MAX + env->options.self;
    return env->hlc;
}

void wall_clock_observe(struct env *env, int64_t common_ms)
{
    int64_t told_ms = common_ms - (int64_t)(env->now.ns / 1000000);
    bool leaps =
        env->common_wall_ms != 0 && told_ms - env->common_wall_ms > env->options.max_clock_drift_ms;

    env->wall_jump_ns = !leaps ? 0 : env->wall_jump_ns != 0 ? env->wall_jump_ns : env->now.ns;
    if (!leaps || env->now.ns - env->wall_jump_ns >= LEAP_NS || MUTANT(clock_jump_trusted)) {
        env->common_wall_ms = told_ms;
    }
}

int64_t wall_clock_ms(const struct env *env)
{
    int64_t common_ms = env->common_wall_ms + (int64_t)(env->now.ns / 1000000);
    int64_t ahead_ms = env->now.wall_ms - common_ms;
    /* The clock of a machine that comes back may be hours ahead: until others have told, it is
     * 1970, and no value's time is over. */
    bool untold = env->common_wall_ms == 0 && env->now.ns < env->wall_wait_until_ns &&
                  !MUTANT(startup_uses_own_clock);
    bool far = (env->common_wall_ms != 0 || untold) && ahead_ms > env->options.max_clock_drift_ms;

    return far && !MUTANT(expiry_by_own_clock) ? common_ms : env->now.wall_ms;
}

uint64_t wall_clock_reported_ms(const struct env *env)
{
    bool tells = env->now.wall_ms > 0 && !MUTANT(expiry_time_not_sent);

    return tells ? (uint64_t)env->now.wall_ms : 0;
}

void wall_clock_start(struct env *env)
{
    bool alone = env->options.members_count == 1;

    env->wall_wait_until_ns = alone ? 0 : env->now.ns + HEAR_WALL_NS;
}
