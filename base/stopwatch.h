/* base/stopwatch.h - divides the duration of a request among the things that it waited for.
 *
 * The owner charges the time since the previous charge to one cause whenever the request's state
 * changes. A layer that has waited for a lower layer, or for another node, adopts that layer's
 * breakdown. The parts therefore never add up to more than the elapsed time. The caller supplies
 * the time, so no clock is read. Pure; owns no memory. */
#pragma once

#include "base/base.h"

/* The numbers are on the wire. */
enum wait_cause {
    WAIT_QUEUE,     /* Admission, earlier requests, or other transactions on the same keys. */
    WAIT_REPLICA,   /* The network, and responses of other replicas. */
    WAIT_DISK,      /* Reads and fsyncs of the replica that coordinates the key. */
    WAIT_EXECUTION, /* Everything else, such as a running script. */
    WAIT_CAUSES_COUNT,
};

/* Microseconds by cause. Each part saturates at UINT32_MAX, which is 71 minutes. */
struct waits {
    uint32_t us[WAIT_CAUSES_COUNT];
};

struct stopwatch {
    struct waits waits;
    uint64_t charged_us; /* The monotonic time up to which `waits` is complete. */
};

/* Return a stopwatch that starts at the monotonic time `now_ns`. */
static inline struct stopwatch stopwatch_start(uint64_t now_ns)
{
    return (struct stopwatch){.charged_us = now_ns / 1000};
}

/* Add `us` microseconds to one cause. */
static inline void waits_add(struct waits *waits, enum wait_cause cause, uint64_t us)
{
    waits->us[cause] = (uint32_t)MIN(waits->us[cause] + us, (uint64_t)UINT32_MAX);
}

/* Charge the time since the previous charge to `cause`. An earlier `now_ns` charges nothing. */
static inline void stopwatch_charge(struct stopwatch *stopwatch, uint64_t now_ns,
                                    enum wait_cause cause)
{
    uint64_t now_us = now_ns / 1000;

    if (now_us > stopwatch->charged_us) {
        waits_add(&stopwatch->waits, cause, now_us - stopwatch->charged_us);
        stopwatch->charged_us = now_us;
    }
}

/* Charge the time since the previous charge as `known` divides it, and the remainder to `rest`. If
 * `known` is longer than that time, as after parallel operations, it is scaled down. `known` may
 * come from a peer and hold any values. */
void stopwatch_charge_parts(struct stopwatch *stopwatch, uint64_t now_ns, const struct waits *known,
                            enum wait_cause rest);
/* Return the name of a cause in SLOWLOG and in metrics. */
const char *wait_cause_name(enum wait_cause cause);
