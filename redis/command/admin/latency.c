#include "redis/command/admin/latency.h"

#include "redis/info/command_stats.h"
#include "redis/session/invocation.h"

#include <stdio.h>
#include <string.h>

/* ---- LATENCY HISTOGRAM ---- */

/* Return a bucket bound of Redis's histogram in microseconds: 1 2 4 8 16 33 66 132 264 528 ... */
static uint64_t bound_us(unsigned power)
{
    return (((uint64_t)1024 << power) / 128 * 129 - 1) / 1000;
}

static void reply_latency(struct reply *reply, const struct command *command,
                          const struct histogram *latency)
{
    uint64_t bounds[64];
    uint64_t counts[64];
    unsigned count = 0;
    uint64_t before = 0, calls = histogram_count_up_to(latency, UINT64_MAX);

    for (unsigned power = 0; power < 40 && before < calls; power++) {
        uint64_t seen = histogram_count_up_to(latency, bound_us(power));
        if (seen > before) {
            bounds[count] = bound_us(power);
            counts[count++] = before = seen;
        }
    }
    reply_bulk_text(reply, command->name);
    reply_map(reply, 2);
    reply_bulk_text(reply, "calls");
    reply_integer(reply, (int64_t)calls);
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

/* ---- The latency monitor ---- */

enum { SAMPLES_MAX = 160, COLUMNS_MAX = 80, ROWS = 4 };
enum { EVENT_COMMAND, EVENT_FAST, EVENTS_COUNT };

static const char *const NAMES[EVENTS_COUNT] = {"command", "fast-command"};

struct spike {
    int64_t unix_s;
    uint32_t ms;
};

struct spikes {
    struct spike samples[SAMPLES_MAX]; /* Oldest first. */
    uint32_t count, worst_ms;          /* `worst_ms` is the maximum since LATENCY RESET. */
};

struct latency_events {
    struct spikes by_event[EVENTS_COUNT];
};

void latency_monitor_add(struct clients *clients, const struct command *command, uint64_t us)
{
    uint32_t threshold_ms = clients->options->latency_threshold_ms;
    uint32_t ms = (uint32_t)MIN(us / 1000, (uint64_t)UINT32_MAX);

    if (threshold_ms == 0 || ms < threshold_ms) {
        return;
    }
    if (clients->latency_events == NULL) {
        clients->latency_events = mem_alloc_zero(1, sizeof(*clients->latency_events));
    }
    bool fast = strstr(command->flags, "fast") != NULL;
    struct spikes *event = clients->latency_events->by_event + (fast ? EVENT_FAST : EVENT_COMMAND);
    int64_t unix_s = clients->now.wall_ms / 1000;
    event->worst_ms = MAX(event->worst_ms, ms);
    if (event->count > 0 && event->samples[event->count - 1].unix_s == unix_s) {
        struct spike *last = event->samples + event->count - 1;
        last->ms = MAX(last->ms, ms);
        return;
    }
    if (event->count == SAMPLES_MAX) {
        memmove(event->samples, event->samples + 1, sizeof(event->samples[0]) * (SAMPLES_MAX - 1));
        event->count--;
    }
    event->samples[event->count++] = (struct spike){unix_s, ms};
}

/* Return the named event, or NULL if it is unknown or has no samples. */
static struct spikes *event_find(struct clients *clients, struct bytes name)
{
    for (unsigned i = 0; clients->latency_events != NULL && i < EVENTS_COUNT; i++) {
        struct spikes *event = clients->latency_events->by_event + i;
        if (event->count > 0 && bytes_equal(name, bytes_of(NAMES[i]))) {
            return event;
        }
    }
    return NULL;
}

enum run run_latency_history(struct invocation *in)
{
    const struct spikes *event = event_find(in->clients, in->argv[2]);

    reply_array(&in->reply, event == NULL ? 0 : event->count);
    for (uint32_t i = 0; event != NULL && i < event->count; i++) {
        reply_array(&in->reply, 2);
        reply_integer(&in->reply, event->samples[i].unix_s);
        reply_integer(&in->reply, event->samples[i].ms);
    }
    return RUN_REPLIED;
}

enum run run_latency_latest(struct invocation *in)
{
    const struct spikes *events[EVENTS_COUNT];
    size_t count = 0;

    for (unsigned i = 0; i < EVENTS_COUNT; i++) {
        events[i] = event_find(in->clients, bytes_of(NAMES[i]));
        count += events[i] != NULL;
    }
    reply_array(&in->reply, count);
    for (unsigned i = 0; i < EVENTS_COUNT; i++) {
        if (events[i] == NULL) {
            continue;
        }
        const struct spike *last = events[i]->samples + events[i]->count - 1;
        reply_array(&in->reply, 4);
        reply_bulk_text(&in->reply, NAMES[i]);
        reply_integer(&in->reply, last->unix_s);
        reply_integer(&in->reply, last->ms);
        reply_integer(&in->reply, events[i]->worst_ms);
    }
    return RUN_REPLIED;
}

enum run run_latency_reset(struct invocation *in)
{
    int64_t count = 0;

    for (unsigned i = 0; i < EVENTS_COUNT; i++) {
        struct spikes *event = event_find(in->clients, bytes_of(NAMES[i]));
        bool named = in->argc == 2;
        for (uint32_t j = 2; j < in->argc; j++) {
            named = named || bytes_equal(in->argv[j], bytes_of(NAMES[i]));
        }
        if (event != NULL && named) {
            *event = (struct spikes){.count = 0};
            count++;
        }
    }
    reply_integer(&in->reply, count);
    return RUN_REPLIED;
}

/* ---- LATENCY GRAPH ---- */

/* Format an age as at most three digits and a unit. */
static void put_age(char out[8], int64_t seconds)
{
    if (seconds < 60) {
        snprintf(out, 8, "%ds", (int)MAX(seconds, (int64_t)0));
    } else if (seconds < 3600) {
        snprintf(out, 8, "%dm", (int)(seconds / 60));
    } else if (seconds < 3600 * 24) {
        snprintf(out, 8, "%dh", (int)(seconds / 3600));
    } else {
        snprintf(out, 8, "%dd", (int)MIN(seconds / (3600 * 24), (int64_t)999));
    }
}

/* Draw one column per sample, scaled to twelve heights between `low_ms` and `high_ms`. */
static void put_columns(struct buf *out, const struct spike *samples, uint32_t count,
                        uint32_t low_ms, uint32_t high_ms)
{
    static const char MARKS[] = "_o#";
    enum { MARKS_COUNT = 3, HEIGHTS = ROWS * MARKS_COUNT };

    for (int row = ROWS - 1; row >= 0; row--) {
        for (uint32_t i = 0; i < count; i++) {
            uint64_t above = samples[i].ms - low_ms;
            uint64_t span = MAX(high_ms - low_ms, 1U);
            int height = (int)MIN(above * HEIGHTS / span, (uint64_t)HEIGHTS - 1);
            int mark = height - row * MARKS_COUNT;
            buf_put_u8(out, (uint8_t)(mark < 0 ? ' ' : mark < MARKS_COUNT ? MARKS[mark] : '|'));
        }
        buf_put_u8(out, '\n');
    }
}

/* Draw an empty line, then each sample's age vertically under its column. */
static void put_ages(struct buf *out, const struct spike *samples, uint32_t count, int64_t now_s)
{
    size_t lines = 1;

    for (size_t line = 0; line < lines; line++) {
        for (uint32_t i = 0; i < count; i++) {
            char age[8];
            put_age(age, now_s - samples[i].unix_s);
            size_t length = strlen(age);
            lines = MAX(lines, length + 1);
            buf_put_u8(out, line > 0 && line <= length ? (uint8_t)age[line - 1] : ' ');
        }
        buf_put_u8(out, '\n');
    }
}

enum run run_latency_graph(struct invocation *in)
{
    struct bytes name = in->argv[2];
    const struct spikes *event = event_find(in->clients, name);
    uint32_t low_ms = UINT32_MAX;
    uint32_t high_ms = 0;
    struct buf out;

    if (event == NULL) {
        reply_error_with_argument(&in->reply, "ERR No samples available for event '", name, "'");
        return RUN_REPLIED;
    }
    uint32_t count = MIN(event->count, (uint32_t)COLUMNS_MAX);
    const struct spike *samples = event->samples + event->count - count;
    for (uint32_t i = 0; i < count; i++) {
        low_ms = MIN(low_ms, samples[i].ms);
        high_ms = MAX(high_ms, samples[i].ms);
    }
    buf_init(&out, 4096);
    buf_printf(&out, "%.*s - high %u ms, low %u ms (all time high %u ms)\n", (int)name.size,
               (const char *)name.data, high_ms, low_ms, event->worst_ms);
    for (unsigned i = 0; i < COLUMNS_MAX; i++) {
        buf_put_u8(&out, '-');
    }
    buf_put_u8(&out, '\n');
    put_columns(&out, samples, count, low_ms, high_ms);
    put_ages(&out, samples, count, in->clients->now.wall_ms / 1000);
    reply_verbatim(&in->reply, buf_bytes(&out));
    buf_release(&out);
    return RUN_REPLIED;
}

/* ---- LATENCY DOCTOR ---- */

static void put_summary(struct buf *out, const char *name, const struct spikes *event)
{
    uint64_t sum_ms = 0;

    for (uint32_t i = 0; i < event->count; i++) {
        sum_ms += event->samples[i].ms;
    }
    uint64_t mean_ms = sum_ms / event->count;
    buf_printf(out,
               "%s: %u spikes recorded, %llu ms on average. The longest since the last reset took "
               "%u ms.\n",
               name, event->count, (unsigned long long)mean_ms, event->worst_ms);
}

enum run run_latency_doctor(struct invocation *in)
{
    struct buf out;
    bool any = false;

    buf_init(&out, 4096);
    for (unsigned i = 0; i < EVENTS_COUNT; i++) {
        const struct spikes *event = event_find(in->clients, bytes_of(NAMES[i]));
        if (event != NULL) {
            any = true;
            put_summary(&out, NAMES[i], event);
        }
    }
    if (any) {
        buf_printf(&out, "\nSLOWLOG GET lists the slow commands. Their times include waiting for "
                         "replicas and disks; `ringfort status` shows which are slow.\n");
    } else if (in->clients->options->latency_threshold_ms == 0) {
        buf_printf(&out, "The latency monitor is off. To record slow commands, set "
                         "latency-monitor-threshold to a number of milliseconds.\n");
    } else {
        buf_printf(&out, "No command has taken %u ms or more.\n",
                   in->clients->options->latency_threshold_ms);
    }
    reply_verbatim(&in->reply, buf_bytes(&out));
    buf_release(&out);
    return RUN_REPLIED;
}

void latency_monitor_release(struct clients *clients)
{
    mem_free(clients->latency_events);
}
