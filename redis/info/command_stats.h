/* redis/info/command_stats.h - counters and a latency histogram for each command.
 *
 * A histogram has one bucket per microsecond below 16 us, and 16 buckets per power of two above, so
 * its relative error is at most 1/16. Times run from the start of a call to its reply. Pure. */
#pragma once

#include "redis/session/env.h"
#include "redis/session/timing.h"

enum {
    LATENCY_STEPS = 16, /* Buckets per power of two. */
    LATENCY_OCTAVES = 36,
    LATENCY_BUCKETS = LATENCY_STEPS + LATENCY_OCTAVES * LATENCY_STEPS,
};

struct command_latency {
    uint64_t calls;
    uint64_t counts[LATENCY_BUCKETS];
};

struct command_stats {
    uint64_t calls, us;
    uint64_t rejected;               /* Requests that were refused before the handler ran. */
    uint64_t failed;                 /* Calls that replied with an error. */
    struct command_latency *latency; /* NULL until a call is recorded with latency-tracking on. */
};

/* Create clients->command_stats, an array indexed by command_number that other modules may read. */
void command_stats_init(struct clients *clients);
/* Free clients->command_stats. */
void command_stats_release(struct clients *clients);
/* Clear all counters and histograms. */
void command_stats_reset(struct clients *clients);
/* Record a call that took `us` microseconds. */
void command_stats_add(struct clients *clients, const struct command *command, uint64_t us,
                       bool failed);
/* Record a whole request in the histogram of its class, in clients->stats. */
void command_stats_add_request(struct clients *clients, const struct command *command,
                               const struct call_duration *duration);
/* Record a rejected request. */
void command_stats_add_rejected(struct clients *clients, const struct command *command);
/* Return the longest time in microseconds that falls into a bucket. */
uint64_t command_stats_bucket_us(unsigned bucket);
/* Return the time in microseconds that `fraction` (0 to 1) of the recorded calls did not exceed. */
double command_stats_percentile_us(const struct command_latency *latency, double fraction);
