/* base/histogram.h - a histogram of durations with fixed buckets, for Prometheus.
 *
 * The bounds follow the series 1, 2.5, 5 from 50 microseconds to 10 seconds. All histograms have
 * the same bounds, so those of different nodes can be added. Pure; a zeroed struct is empty. */
#pragma once

#include "base/base.h"

enum { HISTOGRAM_BUCKETS = 18 };

struct histogram {
    uint64_t counts[HISTOGRAM_BUCKETS]; /* Not cumulative. */
    uint64_t sum_us;
};

/* Record one duration. */
void histogram_add(struct histogram *histogram, uint64_t us);
/* Return the longest duration that belongs to a bucket. The last bucket has UINT64_MAX. */
uint64_t histogram_bound_us(unsigned bucket);
/* Return the number of recorded durations. */
uint64_t histogram_count(const struct histogram *histogram);
