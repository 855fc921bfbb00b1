/* quorum/env/hlc.c - the hybrid logical clock, and the wall clock by which values expire. */
#include "quorum/env/hlc.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "ring/configuration.h"

/* A starting node waits this long for the cluster's time. */
static const uint64_t WALL_WAIT_NS = 60000000000;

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
    return (int64_t)((env->now.ns - env->now.ns / 16) / 1000000);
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

void wall_clock_observe(struct env *env, int64_t common_ms)
{
    int64_t offset_ms = common_ms - (int64_t)(env->now.ns / 1000000);
    bool jumps = env->common_wall_ms != 0 &&
                 offset_ms - env->common_wall_ms > env->config->max_clock_drift_ms;

    env->wall_jump_ns = !jumps ? 0 : env->wall_jump_ns != 0 ? env->wall_jump_ns : env->now.ns;
    if (!jumps || env->now.ns - env->wall_jump_ns >= JUMP_DELAY_NS || MUTANT(clock_jump_trusted)) {
        env->common_wall_ms = offset_ms;
    }
}

int64_t wall_clock_ms(const struct env *env)
{
    int64_t common_ms = env->common_wall_ms + (int64_t)(env->now.ns / 1000000);
    int64_t ahead_ms = env->now.wall_ms - common_ms;
    /* The clock of a restarted machine may be hours ahead. Until the cluster's time is known, the
     * result is a time in 1970, so nothing expires. */
    bool unknown = env->common_wall_ms == 0 && env->now.ns < env->wall_wait_until_ns &&
                   !MUTANT(startup_uses_own_clock);
    bool far = (env->common_wall_ms != 0 || unknown) && ahead_ms > env->config->max_clock_drift_ms;

    return far && !MUTANT(expiry_by_own_clock) ? common_ms : env->now.wall_ms;
}

uint64_t wall_clock_reported_ms(const struct env *env)
{
    bool known = env->now.wall_ms > 0 && !MUTANT(expiry_time_not_sent);

    return known ? (uint64_t)env->now.wall_ms : 0;
}

void wall_clock_start(struct env *env)
{
    bool alone = env->options.members_count == 1;

    env->wall_wait_until_ns = alone ? 0 : env->now.ns + WALL_WAIT_NS;
}
