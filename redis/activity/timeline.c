#include "redis/activity/timeline.h"

void timeline_add(struct timeline *timeline, uint64_t interval,
                  const struct timeline_counts *totals)
{
    struct timeline_sample *sample = &timeline->samples[interval % TIMELINE_INTERVALS];

    if (sample->interval != interval) {
        *sample = (struct timeline_sample){.interval = interval};
    }
    for (unsigned i = 0; i < TIMELINE_COUNTERS; i++) {
        if (totals->of[i] < timeline->totals.of[i]) {
            timeline->totals = (struct timeline_counts){{0}};
        }
    }
    for (unsigned i = 0; i < TIMELINE_COUNTERS; i++) {
        sample->counts[i] += (uint32_t)(totals->of[i] - timeline->totals.of[i]);
    }
    timeline->totals = *totals;
}

struct timeline_counts timeline_at(const struct timeline *timeline, uint64_t interval)
{
    const struct timeline_sample *sample = &timeline->samples[interval % TIMELINE_INTERVALS];
    struct timeline_counts counts = {{0}};

    for (unsigned i = 0; i < TIMELINE_COUNTERS && sample->interval == interval; i++) {
        counts.of[i] = sample->counts[i];
    }
    return counts;
}

uint64_t timeline_percentile_us(const struct timeline_counts *counts, double fraction)
{
    const uint64_t *buckets = counts->of + TIMELINE_DURATIONS;
    double rank = 0;
    uint64_t low_us = 0;

    for (unsigned i = 0; i < DURATION_BUCKETS; i++) {
        rank += (double)buckets[i] * fraction;
    }
    if (rank <= 0) {
        return 0;
    }
    for (unsigned i = 0; i + 1 < DURATION_BUCKETS; i++) {
        uint64_t high_us = duration_histogram_bound_us(i);
        if (rank <= (double)buckets[i]) {
            return low_us + (uint64_t)((double)(high_us - low_us) * rank / (double)buckets[i]);
        }
        rank -= (double)buckets[i];
        low_us = high_us;
    }
    return low_us; /* The last bucket has no upper bound. */
}
