/* quorum/transfer/schedule.h - decides when the incoming transfers take their next step.
 *
 * All transfers step together, so that the limits on concurrent work apply to their sum. Whatever
 * makes one of them able to continue asks for a step here. */
#pragma once

#include "base/timers.h"

struct env;
struct throttle_stream;

struct transfer_schedule {
    struct env *env;
    struct timer *timer; /* Borrowed. Its owner takes the step. */
    uint64_t at_ns;      /* When the next step is due. The owner of the timer may read it. */
    bool waits_for_sync; /* It is also due as soon as another batch is durable. */
};

/* Initialize a schedule whose first step is due. The arguments must outlive it. */
void transfer_schedule_init(struct transfer_schedule *schedule, struct env *env,
                            struct timer *timer);
/* Ask for a step by the monotonic time `at_ns`; 0 means at once. */
void transfer_schedule_by(struct transfer_schedule *schedule, uint64_t at_ns);
/* Ask for a step of only the fills that are copying. Each of their chunks needs two, and a step of
 * all transfers would cost more than the chunk. */
void transfer_schedule_copies(struct transfer_schedule *schedule);
/* Ask for a step as soon as another batch is durable. */
void transfer_schedule_after_sync(struct transfer_schedule *schedule);
/* Return true if the throttle permits more work now. Otherwise ask for a step when it does. */
bool transfer_schedule_permits(struct transfer_schedule *schedule, struct throttle_stream *stream);

/* Return true if a step is due, which the caller then takes. The next one is due after a polling
 * interval. The caller sets the timer. */
bool transfer_schedule_begin_step(struct transfer_schedule *schedule);
/* Record that another batch is durable. */
void transfer_schedule_on_durable(struct transfer_schedule *schedule);
