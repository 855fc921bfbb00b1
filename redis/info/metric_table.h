/* redis/info/metric_table.h - the rows of figures.h and quorum/env/counters.h as one array.
 *
 * info.h writes Ringfort's sections of INFO from the array, and prometheus.h writes /metrics. Both
 * also write their reference pages from it. Pure. */
#pragma once

#include "redis/info/figures.h"
#include "redis/info/info.h"

enum metric_type { METRIC_COUNTER, METRIC_GAUGE, METRIC_HISTOGRAM, METRIC_TEXT };

/* Where the values of a row come from. */
enum metric_source {
    SOURCE_FIGURE, /* The figure at `offset`. */
    SOURCE_FAMILY, /* The rows that follow. */
    SOURCE_TITLE,  /* The row is a heading of the metrics reference, with its text in `help`. */
    SOURCE_BUILD,
    SOURCE_NODE,
    SOURCE_ALERTS,
    SOURCE_KEYS,
    SOURCE_KEYS_EXPIRING,
    SOURCE_DATABASE_KEYS,
    SOURCE_DATABASE_BYTES,
    SOURCE_COMMAND_CALLS,
    SOURCE_COMMAND_DURATION,
    SOURCE_COMMAND_FAILED,
    SOURCE_COMMAND_REJECTED,
    SOURCE_USER_REQUESTS, /* These five are in the order of enum usage. */
    SOURCE_USER_RUN,
    SOURCE_USER_QUEUED,
    SOURCE_USER_RECEIVED,
    SOURCE_USER_SENT,
    SOURCE_MEMBER_LIVE,
    SOURCE_MEMBER_STATE,
    SOURCE_MEMBER_GOSSIP,
    SOURCE_MEMBER_CLOCK,
    SOURCE_MEMBER_PING,
    SOURCE_REGION_MEMBERS,
    SOURCE_REGION_LIVE,
    SOURCE_REGION_LAG_WRITES,
    SOURCE_REGION_LAG_AGE,
    SOURCE_REGION_BYTES,
    SOURCE_REGION_REPORTS,
};

/* One row. quorum/env/counters.h describes the columns. */
struct metric {
    const char *name;
    enum metric_source source;
    size_t offset; /* In struct figures. */
    enum metric_type type;
    enum info_section section;
    const char *prometheus, *help;
    const char *labels; /* The names of the labels whose values vary, separated by ", "; or NULL. */
};

/* The rows. The last one is followed by a row whose `name` is NULL. */
extern const struct metric METRICS[];

/* Return the address of a row's figure: a uint64_t, a struct duration_histogram for
 * METRIC_HISTOGRAM, or a pointer to a string for METRIC_TEXT. */
const void *metric_figure(const struct metric *metric, const struct figures *figures);
/* Return "counter", "gauge", "histogram" or "text". */
const char *metric_type_name(const struct metric *metric);
