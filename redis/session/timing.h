/* redis/session/timing.h - the times of one call, for SLOWLOG and the request metrics. Pure. */
#pragma once

#include "base/stopwatch.h"

struct call_timing {
    uint64_t clock_ns;          /* clients_read_clock at the start. */
    uint64_t queued_us;         /* From the arrival of the request until `clock_ns`. */
    struct stopwatch stopwatch; /* What the call has waited for since `clock_ns`. */
};

/* The whole time from the arrival of a request until its reply, and its parts. */
struct call_duration {
    uint64_t total_us;
    struct waits waits;
};

/* Return the duration of a call that has run for `run_us`. Time that was not charged to a wait
 * counts as execution. */
static inline struct call_duration call_timing_finish(const struct call_timing *timing,
                                                      uint64_t run_us)
{
    struct call_duration duration = {timing->queued_us + run_us, timing->stopwatch.waits};
    uint32_t *us = duration.waits.us;
    uint64_t waited_us = (uint64_t)us[WAIT_QUEUE] + us[WAIT_REPLICA] + us[WAIT_DISK];

    us[WAIT_EXECUTION] = 0;
    waits_add(&duration.waits, WAIT_EXECUTION, run_us - MIN(run_us, waited_us));
    waits_add(&duration.waits, WAIT_QUEUE, timing->queued_us);
    return duration;
}
