/* redis/info/prometheus.c - writes the metrics and their reference page. */
#include "redis/info/prometheus.h"

#include "redis/info/command_stats.h"
#include "redis/info/figures.h"
#include "redis/info/format.h"
#include "redis/info/metric_table.h"

#include <string.h>

typedef unsigned long long ull;

static const char *const TYPE_NAMES[] = {
    [METRIC_COUNTER] = "counter",
    [METRIC_GAUGE] = "gauge",
    [METRIC_HISTOGRAM] = "histogram",
};

/* The metric that is being written. */
struct writer {
    struct clients *clients;
    const struct figures *figures;
    const struct metric *metric;
    struct buf *out;
};

/* The label values of one series, in the order of metric->labels. Unused values are NULL. */
struct label_values {
    const char *first, *second;
};

/* ---- Samples ---- */

static void put_label(struct buf *out, const char *name, const char *value)
{
    buf_printf(out, "%.*s=\"", (int)strcspn(name, ","), name);
    for (; *value != '\0'; value++) {
        if (*value == '"' || *value == '\\' || *value == '\n') {
            buf_put_u8(out, '\\');
        }
        buf_put_u8(out, *value == '\n' ? 'n' : (uint8_t)*value);
    }
    buf_put_u8(out, '"');
}

/* Append everything that precedes a sample's value. `bound` is a bucket's label `le`, or NULL. */
static void put_name(const struct writer *writer, const char *suffix, struct label_values values,
                     const char *bound)
{
    const char *names = writer->metric->labels;
    struct buf *out = writer->out;

    buf_printf(out, "%s%s", writer->metric->name, suffix);
    if (values.first != NULL) {
        buf_put_u8(out, '{');
        put_label(out, names, values.first);
    }
    if (values.second != NULL) {
        buf_put_u8(out, ',');
        put_label(out, strchr(names, ' ') + 1, values.second);
    }
    if (bound != NULL) {
        buf_put_u8(out, values.first != NULL ? ',' : '{');
        put_label(out, "le", bound);
    }
    buf_printf(out, "%s ", values.first != NULL || bound != NULL ? "}" : "");
}

/* Return a figure in its base unit, exactly and without trailing zeros. */
static const char *format_figure(const struct writer *writer, uint64_t figure)
{
    enum metric_unit unit = writer->metric->unit;
    uint64_t divisor = unit == UNIT_US ? 1000000 : unit == UNIT_MS ? 1000 : 1;
    uint64_t fraction = figure % divisor;
    int digits = unit == UNIT_US ? 6 : 3;

    if (fraction == 0) {
        return arena_printf(&writer->clients->arena, "%llu", (ull)(figure / divisor));
    }
    for (; fraction % 10 == 0; fraction /= 10) {
        digits--;
    }
    return arena_printf(&writer->clients->arena, "%llu.%0*llu", (ull)(figure / divisor), digits,
                        (ull)fraction);
}

static void put_sample(const struct writer *writer, struct label_values values, uint64_t figure)
{
    if (figure != FIGURE_UNKNOWN) {
        put_name(writer, "", values, NULL);
        buf_printf(writer->out, "%s\n", format_figure(writer, figure));
    }
}

static void put_histogram(const struct writer *writer, struct label_values values,
                          const struct duration_histogram *histogram)
{
    uint64_t count = 0;

    ASSERT(writer->metric->unit == UNIT_US);
    for (unsigned i = 0; i < DURATION_BUCKETS; i++) {
        uint64_t bound_us = duration_histogram_bound_us(i);
        count += histogram->counts[i];
        put_name(writer, "_bucket", values,
                 bound_us == UINT64_MAX ? "+Inf" : format_figure(writer, bound_us));
        buf_printf(writer->out, "%llu\n", (ull)count);
    }
    put_name(writer, "_sum", values, NULL);
    buf_printf(writer->out, "%s\n", format_figure(writer, histogram->sum_us));
    put_name(writer, "_count", values, NULL);
    buf_printf(writer->out, "%llu\n", (ull)count);
}

/* ---- Sources ---- */

static void put_series(const struct writer *writer)
{
    const struct metric_series *series = writer->metric->series;

    for (unsigned i = 0; i < METRIC_SERIES_MAX && series[i].offset != 0; i++) {
        const void *figure = (const char *)writer->figures + series[i].offset;
        struct label_values values = {.first = series[i].label_value};
        if (writer->metric->type == METRIC_HISTOGRAM) {
            put_histogram(writer, values, figure);
        } else {
            put_sample(writer, values, *(const uint64_t *)figure);
        }
    }
}

static void put_build(const struct writer *writer)
{
    put_sample(writer, (struct label_values){RINGFORT_VERSION, __VERSION__}, 1);
}

static void put_node(const struct writer *writer)
{
    const struct options *options = writer->clients->options;

    put_sample(writer, (struct label_values){options->cluster_name, options->node_name}, 1);
}

/* Every kind has a sample at all times, so that a rule can be tested before it fires. */
static void put_alerts(const struct writer *writer)
{
    for (enum alert_kind kind = 0; kind < ALERT_KINDS_COUNT; kind++) {
        put_sample(writer, (struct label_values){.first = alerts_kind_name(kind)},
                   writer->figures->node.alerts[kind]);
    }
}

static void put_databases(const struct writer *writer)
{
    const struct replica_stats *stats = &writer->figures->replicas;
    const uint64_t *counts = writer->metric->source == SOURCE_KEYS ? stats->keys : stats->expiring;

    for (unsigned d = 0; stats->counted && d < QUORUM_DATABASES; d++) {
        if (d == 0 || stats->keys[d] > 0) {
            const char *number = arena_printf(&writer->clients->arena, "%u", d);
            put_sample(writer, (struct label_values){.first = number}, counts[d]);
        }
    }
}

/* Commands that were never used are omitted. */
static void put_commands(const struct writer *writer)
{
    const struct clients *clients = writer->clients;
    enum metric_source source = writer->metric->source;

    for (unsigned i = 0; i < clients->commands->count; i++) {
        const struct command_stats *stats = &clients->command_stats[i];
        uint64_t figure = source == SOURCE_COMMAND_CALLS      ? stats->calls
                          : source == SOURCE_COMMAND_DURATION ? stats->us
                          : source == SOURCE_COMMAND_FAILED   ? stats->failed
                                                              : stats->rejected;
        if (stats->calls + stats->rejected > 0) {
            put_sample(writer, (struct label_values){.first = clients->commands->rows[i].name},
                       figure);
        }
    }
}

static void put_member(const struct writer *writer, uint16_t index)
{
    const struct view_member *member = &writer->figures->view->members[index];
    const struct quorum *quorum = clients_quorum(writer->clients);
    struct label_values values = {.first = member->name};
    enum metric_source source = writer->metric->source;

    if (source == SOURCE_MEMBER_LIVE) {
        put_sample(writer, values, member->live);
    } else if (source == SOURCE_MEMBER_STATE) {
        put_sample(writer, (struct label_values){member->name, format_member_state(member)}, 1);
    } else if (source == SOURCE_MEMBER_GOSSIP) {
        put_sample(writer, values, member->verdict.state);
    } else if (source == SOURCE_MEMBER_CLOCK) {
        put_name(writer, "", values, NULL);
        buf_printf(writer->out, "%.3f\n", (double)member->wall_ahead_ms / 1000);
    } else {
        ASSERT(source == SOURCE_MEMBER_PING);
        uint64_t us = quorum != NULL && member->live ? quorum_member_ping_us(quorum, index) : 0;
        put_sample(writer, values, us > 0 ? us : FIGURE_UNKNOWN);
    }
}

/* Members that have left are omitted, so that they trigger no alerting rule. */
static void put_members(const struct writer *writer)
{
    const struct view *view = writer->figures->view;

    for (uint16_t i = 0; i < view->members_count; i++) {
        if (view->members[i].status != MEMBER_GONE) {
            put_member(writer, i);
        }
    }
}

void prometheus_put(struct clients *clients, struct buf *out)
{
    static void (*const SOURCES[])(const struct writer *) = {
        [SOURCE_SERIES] = put_series,
        [SOURCE_BUILD] = put_build,
        [SOURCE_NODE] = put_node,
        [SOURCE_ALERTS] = put_alerts,
        [SOURCE_KEYS] = put_databases,
        [SOURCE_KEYS_EXPIRING] = put_databases,
        [SOURCE_COMMAND_CALLS] = put_commands,
        [SOURCE_COMMAND_DURATION] = put_commands,
        [SOURCE_COMMAND_FAILED] = put_commands,
        [SOURCE_COMMAND_REJECTED] = put_commands,
        [SOURCE_MEMBER_LIVE] = put_members,
        [SOURCE_MEMBER_STATE] = put_members,
        [SOURCE_MEMBER_GOSSIP] = put_members,
        [SOURCE_MEMBER_CLOCK] = put_members,
        [SOURCE_MEMBER_PING] = put_members,
    };
    struct writer writer = {.clients = clients, .figures = figures_take(clients), .out = out};
    size_t count;
    const struct metric *metrics = metric_table(&count);

    for (size_t i = 0; i < count; i++) {
        const struct metric *metric = writer.metric = &metrics[i];
        if (metric->name != NULL) {
            buf_printf(out, "# HELP %s %s\n# TYPE %s %s\n", metric->name, metric->help,
                       metric->name, TYPE_NAMES[metric->type]);
            SOURCES[metric->source](&writer);
        }
    }
}

/* ---- The reference ---- */

static void put_label_list(const struct metric *metric, struct buf *out)
{
    buf_printf(out, "%s", metric->labels != NULL ? metric->labels : "");
    for (unsigned i = 0; i < METRIC_SERIES_MAX && metric->series[i].label_value != NULL; i++) {
        buf_printf(out, "%s %s", i == 0 ? ":" : ",", metric->series[i].label_value);
    }
}

static void put_markdown_row(const struct metric *metric, struct buf *out)
{
    if (metric->name == NULL) {
        buf_printf(out,
                   "\n## %s\n\n| Metric | Type | Labels | Meaning |\n| --- | --- | --- | --- |\n",
                   metric->help);
        return;
    }
    buf_printf(out, "| `%s` | %s | ", metric->name, TYPE_NAMES[metric->type]);
    put_label_list(metric, out);
    buf_printf(out, " | %s |\n", metric->help);
}

static void put_text_row(const struct metric *metric, struct buf *out)
{
    if (metric->name == NULL) {
        buf_printf(out, "\n%s:\n", metric->help);
        return;
    }
    buf_printf(out, "  %s (%s%s", metric->name, TYPE_NAMES[metric->type],
               metric->labels != NULL ? " by " : "");
    put_label_list(metric, out);
    buf_printf(out, ")\n      %s\n", metric->help);
}

void prometheus_put_reference(struct buf *out, bool markdown)
{
    size_t count;
    const struct metric *metrics = metric_table(&count);

    if (markdown) {
        buf_printf(out, "# Metrics reference\n\n"
                        "Generated by `ringfort help metrics --markdown`. Do not edit.\n\n"
                        "[Monitor](../operating/monitor.md) explains the alerting rules and the "
                        "dashboard.\n");
    }
    buf_printf(out, "With http-listen set, a node serves these metrics at /metrics.\n"
                    "The figures of the process and of RocksDB are refreshed once a second.\n"
                    "CONFIG RESETSTAT resets the counters of requests, commands and connections.\n"
                    "The buckets of all histograms range from 50 microseconds to 10 seconds.\n");
    for (size_t i = 0; i < count; i++) {
        (markdown ? put_markdown_row : put_text_row)(&metrics[i], out);
    }
}
