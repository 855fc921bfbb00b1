#include "base/histogram.h"

#include <string.h>

struct histogram {
    uint64_t steps;
    uint64_t buckets[];
};

static uint64_t bucket_of(uint64_t steps, uint64_t value)
{
    if (value < steps) {
        return value;
    }
    unsigned shift = (unsigned)(__builtin_clzll(steps) - __builtin_clzll(value));
    return shift * steps + (value >> shift);
}

static size_t buckets_size(uint64_t steps)
{
    return (bucket_of(steps, UINT64_MAX) + 1) * sizeof(uint64_t);
}

/* Return the largest value that falls into `bucket`. */
static uint64_t bucket_limit(uint64_t steps, uint64_t bucket)
{
    uint64_t shift = bucket < steps ? 0 : bucket / steps - 1;

    return ((bucket - shift * steps + 1) << shift) - 1;
}

struct histogram *histogram_new(unsigned steps)
{
    ASSERT(__builtin_popcount(steps) == 1);
    struct histogram *histogram = mem_alloc_zero(1, sizeof(*histogram) + buckets_size(steps));
    histogram->steps = steps;
    return histogram;
}

void histogram_clear(struct histogram *histogram)
{
    memset(histogram->buckets, 0, buckets_size(histogram->steps));
}

void histogram_add(struct histogram *histogram, uint64_t value)
{
    histogram->buckets[bucket_of(histogram->steps, value)]++;
}

uint64_t histogram_percentile(const struct histogram *histogram, double percent)
{
    uint64_t count = histogram_count_up_to(histogram, UINT64_MAX);
    double rank = MAX(percent * (double)count / 100, 1.0);
    uint64_t bucket = 0, seen = histogram->buckets[0];

    while (seen < count && (double)seen < rank) {
        seen += histogram->buckets[++bucket];
    }
    return bucket_limit(histogram->steps, bucket);
}

uint64_t histogram_count_up_to(const struct histogram *histogram, uint64_t limit)
{
    uint64_t last = bucket_of(histogram->steps, limit), count = 0;
    uint64_t end = bucket_limit(histogram->steps, last) == limit ? last + 1 : last;

    for (uint64_t bucket = 0; bucket < end; bucket++) {
        count += histogram->buckets[bucket];
    }
    return count;
}
