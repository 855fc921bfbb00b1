/* base/duration_histogram.c - a histogram of durations with fixed buckets. */
#include "base/duration_histogram.h"

static const uint64_t BOUNDS_US[DURATION_BUCKETS] = {
    50,    100,    250,    500,    1000,    2500,    5000,    10000,    25000,
    50000, 100000, 250000, 500000, 1000000, 2500000, 5000000, 10000000, UINT64_MAX,
};

void duration_histogram_add(struct duration_histogram *histogram, uint64_t us)
{
    unsigned bucket = 0;

    while (us > BOUNDS_US[bucket]) {
        bucket++;
    }
    histogram->counts[bucket]++;
    histogram->sum_us += us;
}

uint64_t duration_histogram_bound_us(unsigned bucket)
{
    ASSERT(bucket < DURATION_BUCKETS);
    return BOUNDS_US[bucket];
}
