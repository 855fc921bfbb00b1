/* redis/activity/report.h - the report in which one node describes its recent activity to another.
 *
 * All integers are varints, and a string is its size and then its bytes. A reader ignores figures,
 * counters and trailing bytes that it does not know.
 *
 *     request   first interval | number of intervals | number of events
 *     report    n | n figures | n | n hot keys | n | n events | n | n samples
 *     hot key   samples | database | size of the whole name | name
 *     event     wall-clock ms | log level | text
 *     sample    n | n counters, without the trailing zeros
 *
 * Pure. */
#pragma once

#include "redis/activity/activity.h"
#include "redis/host/event_log.h"

/* The order is part of the peer protocol. A value may be FIGURE_UNKNOWN. */
enum report_figure {
    REPORT_READY,
    REPORT_ALERTS, /* A bit per enum alert_kind. */
    REPORT_UPTIME_MS,
    REPORT_KEYS,
    REPORT_DISK_USED_BYTES,
    REPORT_DISK_FREE_BYTES,
    REPORT_CONNECTIONS,
    REPORT_PARTITIONS_BEHIND,
    REPORT_CATCH_UP_ETA_MS,
    REPORT_CPU_PERCENT,
    REPORT_MEMORY_BYTES,
    REPORT_SNAPSHOTS, /* The open ones. */
    REPORT_HINTS_PENDING,
    REPORT_READ_REPAIRS,  /* Since the node has started. */
    REPORT_SYNC_US,       /* See activity_sync_us. A node before 2.3 reports 0. */
    REPORT_SIBLING_READS, /* Since the start. A node before 3.0 reports 0 for these three. */
    REPORT_SIBLINGS_MAX,
    REPORT_SIBLING_REFUSALS,
    REPORT_FIGURES,
};

struct report_request {
    uint64_t first_interval;
    uint32_t intervals_count, events_max;
};

struct report_event {
    uint64_t wall_ms;
    enum log_level level;
    struct bytes text;
};

struct report {
    uint64_t figures[REPORT_FIGURES];
    struct hot_keys_top hot_keys;
    struct report_event events[EVENT_LOG_SIZE]; /* The newest first. */
    unsigned events_count;
    struct timeline_counts *samples; /* The caller provides one per requested interval. */
};

/* Append an encoded request. */
void report_put_request(const struct report_request *request, struct buf *out);
/* Decode a request, and reduce its counts to what a node keeps. Return false if it is malformed. */
MUST_CHECK bool report_get_request(struct bytes in, struct report_request *out);
/* Append this node's report. */
void report_put(struct clients *clients, const struct report_request *request, struct buf *out);
/* Decode the response to `request`. The texts borrow from `in`. Return false if the report is
 * malformed; `out` is then undefined. */
MUST_CHECK bool report_get(struct bytes in, const struct report_request *request,
                           struct report *out);
