#include "node/command/admin/latency.h"

#include "node/info/command_stats.h"
#include "node/session/invocation.h"

#include <string.h>

/* LATENCY, and how long commands take.
 *
 * One histogram per command that was called: below 16 us one bucket per microsecond, above 16 per
 * power of two, so that a time is known to a sixteenth. LATENCY's other half, the monitor of slow
 * calls, is node/command/admin/latency_monitor.c. */

/* ---- LATENCY HISTOGRAM ---- */

/* Return a bucket bound of Redis's histogram in microseconds: 1 2 4 8 16 33 66 132 264 528 ... */
static uint64_t bound_us(unsigned power)
{
    return (((uint64_t)1024 << power) / 128 * 129 - 1) / 1000;
}

static void reply_latency(struct reply *reply, const struct command *command,
                          const struct latency *latency)
{
    uint64_t bounds[64];
    uint64_t counts[64];
    unsigned count = 0;
    uint64_t before = 0;
    uint64_t seen = 0;
    unsigned bucket = 0;

    for (unsigned power = 0; power < 40 && before < latency->calls; power++) {
        while (bucket < LATENCY_BUCKETS && command_stats_bucket_us(bucket) <= bound_us(power)) {
            seen += latency->counts[bucket++];
        }
        if (seen > before) {
            bounds[count] = bound_us(power);
            counts[count++] = before = seen;
        }
    }
    reply_bulk_text(reply, command->name);
    reply_map(reply, 2);
    reply_bulk_text(reply, "calls");
    reply_integer(reply, (int64_t)latency->calls);
    reply_bulk_text(reply, "histogram_usec");
    reply_map(reply, count);
    for (unsigned i = 0; i < count; i++) {
        reply_integer(reply, (int64_t)bounds[i]);
        reply_integer(reply, (int64_t)counts[i]);
    }
}

/* Reply with the histograms of `named` and its subcommands, or of all commands if `named` is NULL.
 * Return their number. A NULL `reply` only counts. */
static size_t reply_named(struct clients *clients, const struct command *named, struct reply *reply)
{
    size_t count = 0;

    for (unsigned i = 0; i < clients->commands->count; i++) {
        const struct command *command = clients->commands->rows + i;
        bool wanted = named == NULL || command == named || command_is_sub_of(command, named);
        if (wanted && clients->command_stats[i].latency != NULL) {
            count++;
            if (reply != NULL) {
                reply_latency(reply, command, clients->command_stats[i].latency);
            }
        }
    }
    return count;
}

/* LATENCY HISTOGRAM [command ...] */
enum run run_latency_histogram(struct invocation *in)
{
    size_t count = 0;

    if (in->argc == 2) {
        reply_map(&in->reply, reply_named(in->clients, NULL, NULL));
        reply_named(in->clients, NULL, &in->reply);
        return RUN_REPLIED;
    }
    for (int pass = 0; pass < 2; pass++) {
        for (uint32_t i = 2; i < in->argc; i++) {
            const struct command *named = command_find_full(&in->clients->index, in->argv[i]);
            if (named != NULL) {
                count += reply_named(in->clients, named, pass == 0 ? NULL : &in->reply);
            }
        }
        if (pass == 0) {
            reply_map(&in->reply, count);
        }
    }
    return RUN_REPLIED;
}
