/* base/stopwatch.c - divides the duration of a request among the things that it waited for. */
#include "base/stopwatch.h"

void stopwatch_charge_parts(struct stopwatch *stopwatch, uint64_t now_ns, const struct waits *known,
                            enum wait_cause rest)
{
    uint64_t now_us = now_ns / 1000, known_us = 0;

    if (now_us <= stopwatch->charged_us) {
        return;
    }
    uint64_t elapsed_us = MIN(now_us - stopwatch->charged_us, (uint64_t)UINT32_MAX);
    uint64_t left_us = elapsed_us;
    for (enum wait_cause cause = 0; cause < WAIT_CAUSES_COUNT; cause++) {
        known_us += known->us[cause];
    }
    for (enum wait_cause cause = 0; cause < WAIT_CAUSES_COUNT; cause++) {
        uint64_t us = known->us[cause];
        if (us > 0 && known_us > elapsed_us) {
            us = us * elapsed_us / known_us;
        }
        ASSERT(us <= left_us);
        left_us -= us;
        waits_add(&stopwatch->waits, cause, us);
    }
    waits_add(&stopwatch->waits, rest, left_us);
    stopwatch->charged_us = now_us;
}

const char *wait_cause_name(enum wait_cause cause)
{
    static const char *const NAMES[WAIT_CAUSES_COUNT] = {
        [WAIT_QUEUE] = "queue",
        [WAIT_REPLICA] = "replica",
        [WAIT_DISK] = "disk",
        [WAIT_EXECUTION] = "execution",
    };

    ASSERT(cause < WAIT_CAUSES_COUNT);
    return NAMES[cause];
}
