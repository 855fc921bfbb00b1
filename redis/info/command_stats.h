/* redis/info/command_stats.h - counters and a latency histogram for each command.
 *
 * Times are in microseconds, and run from the start of a call to its reply. Pure. */
#pragma once

#include "base/histogram.h"
#include "redis/session/env.h"
#include "redis/session/timing.h"

struct command_stats {
    uint64_t calls, us;
    uint64_t rejected;         /* Requests that were refused before the handler ran. */
    uint64_t failed;           /* Calls that replied with an error. */
    struct histogram *latency; /* NULL until a call is recorded with latency-tracking on. */
};

/* Return a new clients->command_stats, an array indexed by command_number that other modules may
 * read. */
struct command_stats *command_stats_new(struct clients *clients);
/* Free clients->command_stats. */
void command_stats_free(struct clients *clients);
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
