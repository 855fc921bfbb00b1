/* base/histogram.h - a log-linear histogram, for percentiles with a bounded relative error.
 *
 * The layout is that of Gil Tene's HdrHistogram, whose C library Debian 12 does not package: each
 * power of two is divided into `steps` buckets of equal width, and smaller values are exact. */
#pragma once

#include "base/base.h"

struct histogram;

/* Return an empty histogram with a relative error of at most 1 / `steps`, which must be a power of
 * two. It takes about 500 bytes per step. The caller frees it with mem_free. */
struct histogram *histogram_new(unsigned steps);
/* Forget all values. */
void histogram_clear(struct histogram *histogram);
/* Record one value. */
void histogram_add(struct histogram *histogram, uint64_t value);
/* Return a value that `percent` (0 to 100) of the recorded values do not exceed: the exact
 * percentile, rounded up to the end of its bucket. Return 0 if the histogram is empty. */
uint64_t histogram_percentile(const struct histogram *histogram, double percent);
/* Return the number of values in the buckets that end at or below `limit`. With UINT64_MAX,
 * that is the number of all values. */
uint64_t histogram_count_up_to(const struct histogram *histogram, uint64_t limit);
