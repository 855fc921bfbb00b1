/* redis/info/prometheus.c - writes the metrics and their reference page. */
#include "redis/info/prometheus.h"

#include "base/time_units.h"
#include "redis/info/command_stats.h"
#include "redis/info/figures.h"
#include "redis/info/format.h"
#include "redis/info/metric_table.h"
#include "redis/session/account.h"

#include <string.h>

typedef unsigned long long ull;

/* The metric that is being written. */
struct writer {
    struct clients *clients;
    const struct figures *figures;
    const struct metric *metric; /* The row that names the metric. */
    const struct metric *row;    /* The row of the samples, which differs in a family. */
    struct buf *out;
};

/* The label values of one series, in the order of metric->labels. Unused values are NULL. */
struct label_values {
    const char *first, *second;
};

/* Return whether a row is a series of the family above it. */
static bool is_series(const struct metric *row)
{
    return row->prometheus != NULL && strchr(row->prometheus, '=') != NULL;
}

/* Return the label value of a row for which is_series() holds. */
static const char *series_value(const struct metric *row)
{
    return strchr(row->prometheus, '=') + 1;
}

/* ---- Samples ---- */

static void put_label(struct buf *out, const char *name, const char *value)
{
    buf_printf(out, "%.*s=\"", (int)strcspn(name, ",="), name);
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
    const char *names = is_series(writer->row) ? writer->row->prometheus : writer->row->labels;
    struct buf *out = writer->out;

    buf_printf(out, "%s%s", writer->metric->prometheus, suffix);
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
    const char *suffix = strrchr(writer->row->name, '_');
    bool is_us = suffix != NULL && strcmp(suffix, "_us") == 0;
    bool is_ms = suffix != NULL && strcmp(suffix, "_ms") == 0;
    uint64_t divisor = is_us ? US_PER_SECOND : is_ms ? 1000 : 1;
    uint64_t fraction = figure % divisor;
    int digits = is_us ? 6 : 3;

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

static void put_figure(const struct writer *writer)
{
    const struct metric *row = writer->row;
    const void *figure = metric_figure(row, writer->figures);
    struct label_values values = {.first = is_series(row) ? series_value(row) : NULL};

    if (row->type == METRIC_HISTOGRAM) {
        put_histogram(writer, values, figure);
    } else {
        put_sample(writer, values, *(const uint64_t *)figure);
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
                   alerts_count(writer->figures->alert_list, kind));
    }
}

static void put_databases(const struct writer *writer)
{
    const struct replica_stats *stats = &writer->figures->replicas;
    const uint64_t *counts = writer->metric->source == SOURCE_KEYS ? stats->keys : stats->expiring;

    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        if (d == 0 || stats->keys[d] > 0) {
            const char *number = arena_printf(&writer->clients->arena, "%u", d);
            put_sample(writer, (struct label_values){.first = number}, counts[d]);
        }
    }
}

static void put_dataset(const struct writer *writer)
{
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        const struct database_size *size = &writer->figures->dataset.databases[d];
        if (d == 0 || size->keys > 0) {
            const char *number = arena_printf(&writer->clients->arena, "%u", d);
            put_sample(writer, (struct label_values){.first = number},
                       writer->metric->source == SOURCE_DATABASE_KEYS ? size->keys : size->bytes);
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

static void put_users(const struct writer *writer)
{
    enum usage usage = (enum usage)(writer->metric->source - SOURCE_USER_REQUESTS);

    LIST_FOR (item, accounts_all(writer->clients)) {
        const struct account *account = CONTAINER_OF(item, struct account, link);
        const char *label = account_label(account, &writer->clients->arena);
        if (label != NULL) {
            put_sample(writer, (struct label_values){.first = label},
                       account_total(account, usage));
        }
    }
}

static void put_member(const struct writer *writer, uint16_t index)
{
    const struct view_member *member = &writer->figures->view->members[index];
    const struct keyspace *keyspace = clients_keyspace(writer->clients);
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
        uint64_t us =
            keyspace != NULL && member->live ? keyspace_member_ping_us(keyspace, index) : 0;
        put_sample(writer, values, us > 0 ? us : FIGURE_UNKNOWN);
    }
}

/* Members that have left are omitted, so that they trigger no alerting rule. */
static void put_members(const struct writer *writer)
{
    const struct cluster_view *view = writer->figures->view;

    for (uint16_t i = 0; i < view->members_count; i++) {
        if (view->members[i].status != MEMBER_GONE) {
            put_member(writer, i);
        }
    }
}

static void put_regions(const struct writer *writer)
{
    for (unsigned i = 0; i < writer->figures->regions_count; i++) {
        const struct region_figures *region = &writer->figures->regions[i];
        const uint64_t figures[] = {
            [SOURCE_REGION_MEMBERS] = region->members,
            [SOURCE_REGION_LIVE] = region->members_live,
            [SOURCE_REGION_LAG_WRITES] = region->lag_writes,
            [SOURCE_REGION_LAG_AGE] = region->lag_ms,
            [SOURCE_REGION_BYTES] = region->bytes_sent,
            [SOURCE_REGION_REPORTS] = region->report_bytes_sent,
        };
        put_sample(writer, (struct label_values){.first = region->name},
                   figures[writer->metric->source]);
    }
}

void prometheus_put(struct clients *clients, bool shows_users, struct buf *out)
{
    static void (*const SOURCES[])(const struct writer *) = {
        [SOURCE_FIGURE] = put_figure,
        [SOURCE_BUILD] = put_build,
        [SOURCE_NODE] = put_node,
        [SOURCE_ALERTS] = put_alerts,
        [SOURCE_KEYS] = put_databases,
        [SOURCE_KEYS_EXPIRING] = put_databases,
        [SOURCE_DATABASE_KEYS] = put_dataset,
        [SOURCE_DATABASE_BYTES] = put_dataset,
        [SOURCE_COMMAND_CALLS] = put_commands,
        [SOURCE_COMMAND_DURATION] = put_commands,
        [SOURCE_COMMAND_FAILED] = put_commands,
        [SOURCE_COMMAND_REJECTED] = put_commands,
        [SOURCE_USER_REQUESTS] = put_users,
        [SOURCE_USER_RUN] = put_users,
        [SOURCE_USER_QUEUED] = put_users,
        [SOURCE_USER_RECEIVED] = put_users,
        [SOURCE_USER_SENT] = put_users,
        [SOURCE_MEMBER_LIVE] = put_members,
        [SOURCE_MEMBER_STATE] = put_members,
        [SOURCE_MEMBER_GOSSIP] = put_members,
        [SOURCE_MEMBER_CLOCK] = put_members,
        [SOURCE_MEMBER_PING] = put_members,
        [SOURCE_REGION_MEMBERS] = put_regions,
        [SOURCE_REGION_LIVE] = put_regions,
        [SOURCE_REGION_LAG_WRITES] = put_regions,
        [SOURCE_REGION_LAG_AGE] = put_regions,
        [SOURCE_REGION_BYTES] = put_regions,
        [SOURCE_REGION_REPORTS] = put_regions,
    };
    struct writer writer = {.clients = clients, .figures = figures_take(clients), .out = out};

    for (const struct metric *row = METRICS; row->name != NULL; row++) {
        writer.row = row;
        if (row->prometheus != NULL && !is_series(row)) {
            writer.metric = row;
            buf_printf(out, "# HELP %s %s\n# TYPE %s %s\n", row->prometheus, row->help,
                       row->prometheus, metric_type_name(row));
        }
        if (row->prometheus != NULL && row->source != SOURCE_FAMILY &&
            (shows_users || SOURCES[row->source] != put_users)) {
            SOURCES[row->source](&writer);
        }
    }
}

/* ---- The reference ---- */

static void put_label_list(const struct metric *metric, struct buf *out)
{
    if (metric->source != SOURCE_FAMILY) {
        buf_printf(out, "%s", metric->labels != NULL ? metric->labels : "");
        return;
    }
    buf_printf(out, "%.*s", (int)strcspn(metric[1].prometheus, "="), metric[1].prometheus);
    for (const struct metric *row = metric + 1; is_series(row); row++) {
        buf_printf(out, "%s %s", row == metric + 1 ? ":" : ",", series_value(row));
    }
}

static void put_reference_row(const struct metric *metric, bool markdown, struct buf *out)
{
    bool has_labels = metric->source != SOURCE_FIGURE;

    buf_printf(out,
               markdown     ? "| `%s` | %s | "
               : has_labels ? "  %s (%s by "
                            : "  %s (%s",
               metric->prometheus, metric_type_name(metric));
    put_label_list(metric, out);
    buf_printf(out, markdown ? " | %s |\n" : ")\n      %s\n", metric->help);
}

void prometheus_put_reference(struct buf *out, bool markdown)
{
    if (markdown) {
        buf_printf(out, "# Metrics reference\n\n"
                        "<!-- Generated by `ringfort help metrics --markdown`. Do not edit. -->\n\n"
                        "[Monitor](../operating/monitor.md) explains which metrics to watch, and "
                        "the alerting rules and the dashboard.\n\n");
    }
    buf_printf(out, "With http-listen set, a node serves these metrics at /metrics.\n"
                    "The figures of the process and of RocksDB are refreshed once a second.\n"
                    "CONFIG RESETSTAT resets the counters of requests, commands and connections.\n"
                    "The buckets of all histograms range from 50 microseconds to 10 seconds.\n");
    for (const struct metric *row = METRICS; row->name != NULL; row++) {
        if (row->source == SOURCE_TITLE) {
            buf_printf(out,
                       markdown ? "\n## %s\n\n| Metric | Type | Labels | Meaning |\n"
                                  "| --- | --- | --- | --- |\n"
                                : "\n%s:\n",
                       row->help);
        } else if (row->prometheus != NULL && !is_series(row)) {
            put_reference_row(row, markdown, out);
        }
    }
}
