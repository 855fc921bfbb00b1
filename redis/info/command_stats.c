#include "redis/info/command_stats.h"

enum { LATENCY_STEPS = 16 }; /* Percentiles are accurate to 1/16. */

struct command_stats *command_stats_new(struct clients *clients)
{
    return mem_alloc_zero(clients->commands->count, sizeof(struct command_stats));
}

void command_stats_free(struct clients *clients)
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
        stats->latency = histogram_new(LATENCY_STEPS);
    }
    histogram_add(stats->latency, us);
}

static enum request_class class_of(const struct command *command)
{
    if (command->traits.transaction.script || command->in_multi == IN_MULTI_EXEC) {
        return REQUEST_CLASS_TRANSACTION;
    }
    if (command->traits.access.writes) {
        return REQUEST_CLASS_WRITE;
    }
    return command->traits.access.reads ? REQUEST_CLASS_READ : REQUEST_CLASS_OTHER;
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
