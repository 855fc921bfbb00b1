#include "node/command/dispatch.h"

#include <string.h>

/* LATENCY, and how long commands take.
 *
 * One histogram per command that was called: below 16 us one bucket per microsecond, above 16 per
 * power of two, so that a time is known to a sixteenth. LATENCY's other half, the monitor of slow
 * calls, is node/command/admin/latency_monitor.c. */

enum { LINEAR = 16, OCTAVES = 36, BUCKETS = LINEAR + OCTAVES * LINEAR };

struct latency {
    uint64_t calls;
    uint64_t counts[BUCKETS];
};

static unsigned bucket_of(uint64_t us)
{
    unsigned octave = 0;

    while (us >> octave >= 2 * LINEAR && octave < OCTAVES - 1) {
        octave++;
    }
    if (us < LINEAR) {
        return (unsigned)us;
    }
    uint64_t within = MIN(us >> octave, (uint64_t)2 * LINEAR - 1) - LINEAR;
    unsigned bucket = LINEAR + octave * LINEAR + (unsigned)within;
    ASSERT(bucket < BUCKETS);
    return bucket;
}

/* The longest time that falls into the bucket. */
static uint64_t bucket_us(unsigned bucket)
{
    if (bucket < LINEAR) {
        return bucket;
    }
    unsigned octave = (bucket - LINEAR) / LINEAR;
    uint64_t within = (bucket - LINEAR) % LINEAR;
    return ((LINEAR + within + 1) << octave) - 1;
}

void latency_add(struct clients *clients, const struct command *command, uint64_t us)
{
    struct latency **latency = clients->latencies + command_number(command);

    if (!clients->options->latency_tracking) {
        return;
    }
    if (*latency == NULL) {
        *latency = mem_alloc_zero(1, sizeof(**latency));
    }
    (*latency)->calls++;
    (*latency)->counts[bucket_of(us)]++;
}

void latency_reset(struct clients *clients)
{
    for (unsigned i = 0; i < COMMANDS_COUNT; i++) {
        mem_free(clients->latencies[i]);
        clients->latencies[i] = NULL;
    }
}

double latency_percentile_us(const struct clients *clients, const struct command *command,
                             double part)
{
    const struct latency *latency = clients->latencies[command_number(command)];
    uint64_t seen = 0;

    if (latency == NULL) {
        return 0;
    }
    for (unsigned i = 0; i < BUCKETS; i++) {
        seen += latency->counts[i];
        if ((double)seen >= part * (double)latency->calls) {
            return (double)bucket_us(i);
        }
    }
    return (double)bucket_us(BUCKETS - 1);
}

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
        while (bucket < BUCKETS && bucket_us(bucket) <= bound_us(power)) {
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

    for (unsigned i = 0; i < COMMANDS_COUNT; i++) {
        const struct command *command = COMMANDS + i;
        bool wanted = named == NULL || command == named || command_is_sub_of(command, named);
        if (wanted && clients->latencies[i] != NULL) {
            count++;
            if (reply != NULL) {
                reply_latency(reply, command, clients->latencies[i]);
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
            const struct command *named = command_find_full(in->clients, in->argv[i]);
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
