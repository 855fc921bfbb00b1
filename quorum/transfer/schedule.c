/* quorum/transfer/schedule.c - decides when the incoming transfers take their next step. */
#include "quorum/transfer/schedule.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/throttle.h"

/* Transfers have no timers of their own, so this is how late they can notice a timeout. */
enum { POLL_MS = 50 };

void transfer_schedule_init(struct transfer_schedule *schedule, struct env *env,
                            struct timer *timer)
{
    *schedule = (struct transfer_schedule){.env = env, .timer = timer};
}

void transfer_schedule_by(struct transfer_schedule *schedule, uint64_t at_ns)
{
    schedule->at_ns = MIN(schedule->at_ns, at_ns);
    timer_set_by(schedule->env->background, schedule->timer, at_ns);
}

void transfer_schedule_copies(struct transfer_schedule *schedule)
{
    timer_set_by(schedule->env->background, schedule->timer, 0);
}

void transfer_schedule_after_sync(struct transfer_schedule *schedule)
{
    schedule->waits_for_sync = true;
}

bool transfer_schedule_permits(struct transfer_schedule *schedule, struct throttle_stream *stream)
{
    uint64_t retry_ns;

    if (throttle_permits(schedule->env, stream, &retry_ns)) {
        return true;
    }
    transfer_schedule_by(schedule, retry_ns);
    return false;
}

bool transfer_schedule_begin_step(struct transfer_schedule *schedule)
{
    if (schedule->at_ns > schedule->env->now.ns) {
        return false;
    }
    schedule->at_ns = schedule->env->now.ns + POLL_MS * NS_PER_MS;
    return true;
}

void transfer_schedule_on_durable(struct transfer_schedule *schedule)
{
    transfer_schedule_by(schedule, schedule->waits_for_sync ? 0 : UINT64_MAX);
    schedule->waits_for_sync = false;
}
