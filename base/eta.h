/* base/eta.h - estimates the remaining time of work that finishes in countable units.
 *
 * The estimate extrapolates the average rate so far. Units can differ in size by any factor, so the
 * estimate becomes unknown when no unit has finished for longer than it predicted. Pure. */
#pragma once

#include <stdint.h>

#define ETA_UNKNOWN UINT32_MAX

/* All zero: no work is in progress. */
struct eta {
    uint32_t total, left; /* Units. */
    uint64_t began_ns, progress_ns;
};

/* Record that `left` units remain at `now_ns`. More units than before restart the estimate. */
void eta_update(struct eta *eta, uint64_t now_ns, uint32_t left);
/* Return the remaining seconds, rounded up: 0 only if no unit remains, or ETA_UNKNOWN. */
uint32_t eta_seconds(const struct eta *eta, uint64_t now_ns);
