/* redis/activity/timeline.h - the requests, latencies and errors of one node in the last 15
 * minutes.
 *
 * Time is divided into intervals, numbered from the Unix epoch so that the samples of different
 * nodes can be added. A sample is the growth of the node's cumulative counters during one interval,
 * so a request does no extra work. Pure; a zeroed struct is empty. */
#pragma once

#include "base/duration_histogram.h"

enum { TIMELINE_INTERVAL_MS = 2000, TIMELINE_INTERVALS = 450 };

/* The order is part of the peer protocol. */
enum timeline_counter {
    TIMELINE_READS,
    TIMELINE_WRITES,
    TIMELINE_TRANSACTIONS,
    TIMELINE_REJECTED,      /* Errors that the cluster caused, after which nothing was applied. */
    TIMELINE_UNCERTAIN,     /* -UNCERTAIN. */
    TIMELINE_CLIENT_ERRORS, /* All other errors, except redirections. */
    TIMELINE_DURATIONS,     /* The first bucket of a duration histogram. */
    TIMELINE_COUNTERS = TIMELINE_DURATIONS + DURATION_BUCKETS,
};

struct timeline_counts {
    uint64_t of[TIMELINE_COUNTERS];
};

struct timeline {
    struct timeline_counts totals; /* The cumulative counters at the last call of timeline_add. */
    struct timeline_sample {
        uint64_t interval;
        uint32_t counts[TIMELINE_COUNTERS];
    } samples[TIMELINE_INTERVALS];
};

/* Attribute the growth of `totals` since the last call to `interval`. If a counter has decreased,
 * all counters are taken to have restarted from 0. */
void timeline_add(struct timeline *timeline, uint64_t interval,
                  const struct timeline_counts *totals);
/* Return the counts of an interval. They are 0 if it was idle or is no longer kept. */
struct timeline_counts timeline_at(const struct timeline *timeline, uint64_t interval);
/* Return the duration in microseconds that `fraction` (0 to 1) of the requests did not exceed, or 0
 * without requests. The result is interpolated within a bucket, as Prometheus does. */
uint64_t timeline_percentile_us(const struct timeline_counts *counts, double fraction);
