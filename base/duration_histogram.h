/* base/duration_histogram.h - a histogram of durations with fixed buckets, for Prometheus.
 *
 * The bounds follow the series 1, 2.5, 5 from 50 microseconds to 10 seconds. All histograms have
 * the same bounds, so those of different nodes can be added. Pure; a zeroed struct is empty. */
#pragma once

#include "base/base.h"

enum { DURATION_BUCKETS = 18 };

struct duration_histogram {
    uint64_t counts[DURATION_BUCKETS]; /* Not cumulative. */
    uint64_t sum_us;
};

/* Record one duration. */
void duration_histogram_add(struct duration_histogram *histogram, uint64_t us);
/* Return the longest duration that belongs to a bucket. The last bucket has UINT64_MAX. */
uint64_t duration_histogram_bound_us(unsigned bucket);
