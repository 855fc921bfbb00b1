/* redis/info/metric_table.h - the definition of every metric.
 *
 * prometheus.h generates both /metrics and docs/reference/metrics.md from this table. The names
 * follow the Prometheus manual, "Metric and label naming": base units, the suffix _total for
 * counters, and labels for the variants of one quantity.
 *
 * To add a metric, make its figure a uint64_t or a struct duration_histogram within struct figures,
 * add a row, and run `./dev docs`. */
#pragma once

#include "base/base.h"

enum metric_type { METRIC_COUNTER, METRIC_GAUGE, METRIC_HISTOGRAM };

/* The unit of a figure in struct figures. Times are exported in seconds. */
enum metric_unit { UNIT_BASE, UNIT_MS, UNIT_US };

/* Where the series of a metric come from. */
enum metric_source {
    SOURCE_SERIES, /* The `series` of the row. The other sources have labels that vary. */
    SOURCE_BUILD,
    SOURCE_NODE,
    SOURCE_ALERTS,
    SOURCE_KEYS,
    SOURCE_KEYS_EXPIRING,
    SOURCE_COMMAND_CALLS,
    SOURCE_COMMAND_DURATION,
    SOURCE_COMMAND_FAILED,
    SOURCE_COMMAND_REJECTED,
    SOURCE_MEMBER_LIVE,
    SOURCE_MEMBER_STATE,
    SOURCE_MEMBER_GOSSIP,
    SOURCE_MEMBER_CLOCK,
    SOURCE_MEMBER_PING,
};

enum { METRIC_SERIES_MAX = 10 };

struct metric_series {
    const char *label_value; /* NULL if the metric has no label. */
    size_t offset;           /* Of the figure in struct figures. 0 ends the list. */
};

/* A row with a NULL `name` starts a section of the reference, and `help` is its title. */
struct metric {
    const char *name;
    enum metric_type type;
    enum metric_unit unit;
    const char *help;   /* Without backslashes and line breaks. */
    const char *labels; /* Names, separated by ", "; at most one for SOURCE_SERIES. May be NULL. */
    enum metric_source source;
    struct metric_series series[METRIC_SERIES_MAX];
};

/* Return the rows, and store their number in `count`. */
const struct metric *metric_table(size_t *count);
