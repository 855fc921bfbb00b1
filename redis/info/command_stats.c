#include "redis/info/command_stats.h"

void command_stats_init(struct clients *clients)
{
    clients->command_stats = mem_alloc_zero(clients->commands->count, sizeof(struct command_stats));
}

void command_stats_release(struct clients *clients)
{
    command_stats_reset(clients);
    mem_free(clients->command_stats);
}

void command_stats_reset(struct clients *clients)
{
    for (unsigned i = 0; i < clients->commands->count; i++) {
        mem_free(clients->command_stats[i].latency);
        clients->command_stats[i] = (struct command_stats){.latency = NULL};
    }
}

static unsigned bucket_of(uint64_t us)
{
    unsigned octave = 0;

    if (us < LATENCY_STEPS) {
        return (unsigned)us;
    }
    while (us >> octave >= 2 * LATENCY_STEPS && octave < LATENCY_OCTAVES - 1) {
        octave++;
    }
    uint64_t step = MIN(us >> octave, (uint64_t)2 * LATENCY_STEPS - 1) - LATENCY_STEPS;
    unsigned bucket = LATENCY_STEPS + octave * LATENCY_STEPS + (unsigned)step;
    ASSERT(bucket < LATENCY_BUCKETS);
    return bucket;
}

uint64_t command_stats_bucket_us(unsigned bucket)
{
    if (bucket < LATENCY_STEPS) {
        return bucket;
    }
    unsigned octave = (bucket - LATENCY_STEPS) / LATENCY_STEPS;
    uint64_t step = (bucket - LATENCY_STEPS) % LATENCY_STEPS;
    return ((LATENCY_STEPS + step + 1) << octave) - 1;
}

void command_stats_add(struct clients *clients, const struct command *command, uint64_t us,
                       bool failed)
{
    struct command_stats *stats =
        &clients->command_stats[command_number(clients->commands, command)];

    stats->calls++;
    stats->failed += failed;
    stats->us += us;
    if (!clients->options->latency_tracking) {
        return;
    }
    if (stats->latency == NULL) {
        stats->latency = mem_alloc_zero(1, sizeof(*stats->latency));
    }
    stats->latency->calls++;
    stats->latency->counts[bucket_of(us)]++;
}

static enum request_class class_of(const struct command *command)
{
    if ((command->traits & (COMMAND_SCRIPT | COMMAND_NO_SLOWLOG)) != 0) {
        return REQUEST_CLASS_TRANSACTION; /* Only EXEC has COMMAND_NO_SLOWLOG. */
    }
    if ((command->traits & COMMAND_WRITE) != 0) {
        return REQUEST_CLASS_WRITE;
    }
    return (command->traits & COMMAND_READ) != 0 ? REQUEST_CLASS_READ : REQUEST_CLASS_OTHER;
}

void command_stats_add_request(struct clients *clients, const struct command *command,
                               const struct call_duration *duration)
{
    duration_histogram_add(&clients->stats.durations[class_of(command)], duration->total_us);
    for (enum wait_cause cause = 0; cause < WAIT_CAUSES_COUNT; cause++) {
        clients->stats.waits_us[cause] += duration->waits.us[cause];
    }
}

void command_stats_add_rejected(struct clients *clients, const struct command *command)
{
    clients->command_stats[command_number(clients->commands, command)].rejected++;
}

double command_stats_percentile_us(const struct command_latency *latency, double fraction)
{
    uint64_t calls = 0;

    for (unsigned i = 0; i < LATENCY_BUCKETS; i++) {
        calls += latency->counts[i];
        if ((double)calls >= fraction * (double)latency->calls) {
            return (double)command_stats_bucket_us(i);
        }
    }
    return (double)command_stats_bucket_us(LATENCY_BUCKETS - 1);
}
