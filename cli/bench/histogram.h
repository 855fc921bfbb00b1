/* cli/bench/histogram.h - a latency histogram with a relative error below 1 %.
 *
 * The layout is that of Gil Tene's HdrHistogram, whose C library Debian 12 does not package: each
 * power of two is divided into HISTOGRAM_STEPS buckets of equal width. */
#pragma once

#include <stdint.h>

enum {
    HISTOGRAM_STEP_BITS = 7,
    HISTOGRAM_STEPS = 1 << HISTOGRAM_STEP_BITS,
    HISTOGRAM_BUCKETS = (65 - HISTOGRAM_STEP_BITS) * HISTOGRAM_STEPS,
};

/* All zero: empty. */
struct histogram {
    uint64_t count, sum, max;
    uint64_t buckets[HISTOGRAM_BUCKETS];
};

/* Record one value. */
void histogram_add(struct histogram *histogram, uint64_t value);
/* Return a value that `percent` (0 to 100) of the recorded values do not exceed. The result is less
 * than 1 % above the exact percentile, and 0 if the histogram is empty. */
uint64_t histogram_percentile(const struct histogram *histogram, double percent);
