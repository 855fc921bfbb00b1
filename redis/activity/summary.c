#include "redis/activity/summary.h"

#include "base/hex.h"
#include "base/json.h"
#include "redis/acl/acl.h"
#include "redis/info/figures.h"
#include "redis/session/account.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    EVENTS_MAX = 50,
    SAME_EVENT_MS = 5000, /* Several nodes that log the same text within this time saw one event. */
};

struct node_event {
    struct report_event event;
    unsigned member, nodes_count;
    unsigned order; /* Among the events of its node, the newest first. */
};

/* The arrays are in the arena of `clients`. */
struct summary {
    struct clients *clients;
    const struct cluster_view *view;
    const struct report_request *request;
    struct timeline_counts *samples; /* The sum over all nodes, per interval. */
    struct hot_key *keys;            /* The hot keys of all nodes. */
    struct node_event *events;       /* The events of all nodes. */
    unsigned keys_count, events_count;
};

/* ---- Nodes ---- */

static double per_second(uint64_t count)
{
    return (double)count * 1000 / TIMELINE_INTERVAL_MS;
}

static void put_node(const struct summary *summary, unsigned member, const struct report *report,
                     struct buf *out)
{
    static const char *const NAMES[REPORT_FIGURES] = {
        [REPORT_UPTIME_MS] = "uptime_ms",
        [REPORT_KEYS] = "keys",
        [REPORT_DISK_USED_BYTES] = "disk_used_bytes",
        [REPORT_DISK_FREE_BYTES] = "disk_free_bytes",
        [REPORT_CONNECTIONS] = "connections",
        [REPORT_PARTITIONS_BEHIND] = "partitions_behind",
        [REPORT_CATCH_UP_ETA_MS] = "catch_up_eta_ms",
        [REPORT_CPU_PERCENT] = "cpu_percent",
        [REPORT_MEMORY_BYTES] = "memory_bytes",
        [REPORT_SNAPSHOTS] = "snapshots",
        [REPORT_HINTS_PENDING] = "hints_pending",
        [REPORT_READ_REPAIRS] = "read_repairs",
        [REPORT_SYNC_US] = "sync_us",
        [REPORT_SIBLING_READS] = "sibling_reads",
        [REPORT_SIBLINGS_MAX] = "siblings_read_max",
        [REPORT_SIBLING_REFUSALS] = "sibling_refusals",
    };
    const struct timeline_counts *last = &report->samples[summary->request->intervals_count - 1];
    uint64_t requests =
        last->of[TIMELINE_READS] + last->of[TIMELINE_WRITES] + last->of[TIMELINE_TRANSACTIONS];

    json_begin_object(out, NULL);
    json_put_text(out, "name", summary->view->members[member].name);
    json_put_bool(out, "ready", report->figures[REPORT_READY] != 0);
    for (unsigned i = 0; i < REPORT_FIGURES; i++) {
        if (NAMES[i] != NULL && report->figures[i] != FIGURE_UNKNOWN) {
            json_put_u64(out, NAMES[i], report->figures[i]);
        }
    }
    json_put_double(out, "requests", per_second(requests), 1);
    json_put_double(out, "errors",
                    per_second(last->of[TIMELINE_REJECTED] + last->of[TIMELINE_UNCERTAIN]), 1);
    json_put_double(out, "client_errors", per_second(last->of[TIMELINE_CLIENT_ERRORS]), 1);
    json_put_u64(out, "p99_us", timeline_percentile_us(last, 0.99));
    json_begin_array(out, "alerts");
    for (enum alert_kind kind = 0; kind < ALERT_KINDS_COUNT; kind++) {
        if ((report->figures[REPORT_ALERTS] >> kind & 1) != 0) {
            json_put_text(out, NULL, alerts_kind_name(kind));
        }
    }
    json_end_array(out);
    json_end_object(out);
}

/* Append a node's own figures to `out`, and add the rest of its report to the summary. */
static void add_report(struct summary *summary, unsigned member, const struct report *report,
                       struct buf *out)
{
    put_node(summary, member, report, out);
    for (uint32_t at = 0; at < summary->request->intervals_count; at++) {
        for (unsigned i = 0; i < TIMELINE_COUNTERS; i++) {
            summary->samples[at].of[i] += report->samples[at].of[i];
        }
    }
    for (unsigned i = 0; i < report->hot_keys.count; i++) {
        summary->keys[summary->keys_count++] = report->hot_keys.keys[i];
    }
    for (unsigned i = 0; i < report->events_count; i++) {
        summary->events[summary->events_count++] = (struct node_event){
            .event = report->events[i], .member = member, .nodes_count = 1, .order = i};
    }
}

/* ---- History ---- */

static void put_history(const struct summary *summary, struct buf *out)
{
    static const char *const NAMES[TIMELINE_DURATIONS] = {
        [TIMELINE_READS] = "reads",
        [TIMELINE_WRITES] = "writes",
        [TIMELINE_TRANSACTIONS] = "transactions",
        [TIMELINE_REJECTED] = "rejected",
        [TIMELINE_UNCERTAIN] = "uncertain",
        [TIMELINE_CLIENT_ERRORS] = "client_errors",
    };

    json_put_u64(out, "interval_ms", TIMELINE_INTERVAL_MS);
    json_begin_array(out, "history");
    for (uint32_t at = 0; at < summary->request->intervals_count; at++) {
        const struct timeline_counts *sample = &summary->samples[at];
        uint64_t end_ms = (summary->request->first_interval + at + 1) * TIMELINE_INTERVAL_MS;
        json_begin_object(out, NULL);
        json_put_u64(out, "time_ms", end_ms);
        for (unsigned i = 0; i < TIMELINE_DURATIONS; i++) {
            json_put_double(out, NAMES[i], per_second(sample->of[i]), 1);
        }
        json_put_u64(out, "p50_us", timeline_percentile_us(sample, 0.5));
        json_put_u64(out, "p99_us", timeline_percentile_us(sample, 0.99));
        json_end_object(out);
    }
    json_end_array(out);
}

/* ---- Hot keys ---- */

static int compare_keys(const void *left, const void *right)
{
    const struct hot_key *a = left, *b = right;

    if (a->database != b->database) {
        return a->database - b->database;
    }
    if (a->size != b->size) {
        return a->size < b->size ? -1 : 1;
    }
    return bytes_compare(hot_keys_name(a), hot_keys_name(b));
}

static bool may_inspect(const struct clients *clients, const struct acl_user *user,
                        const struct hot_key *key)
{
    struct bytes name = hot_keys_name(key);

    /* A pattern may match a shortened name but not the whole one. */
    return key->database < QUORUM_DATABASES &&
           acl_may_see(user, (struct acl_sight){.key = key->size > name.size ? NULL : &name,
                                                .databases = 1U << key->database,
                                                .through = command_find_full(
                                                    &clients->index, BYTES_LITERAL("rf.explain"))});
}

static void put_hot_keys(struct summary *summary, const struct acl_user *user, struct buf *out)
{
    struct hot_key *keys = summary->keys;
    struct hot_keys_top top = {.count = 0};

    qsort(keys, summary->keys_count, sizeof(keys[0]), compare_keys);
    for (unsigned i = 0; i < summary->keys_count; i++) {
        if (i + 1 < summary->keys_count && compare_keys(&keys[i], &keys[i + 1]) == 0) {
            keys[i + 1].count += keys[i].count;
        } else {
            hot_keys_rank(&top, &keys[i]);
        }
    }
    json_begin_array(out, "hot_keys");
    for (const struct hot_key *key = top.keys; key < top.keys + top.count; key++) {
        json_begin_object(out, NULL);
        json_put_double(out, "requests",
                        per_second(key->count * ACTIVITY_SAMPLE_EVERY) / ACTIVITY_WINDOW_INTERVALS,
                        1);
        if (may_inspect(summary->clients, user, key)) {
            char hex[2 * sizeof(key->name) + 1];
            json_put_u64(out, "db", key->database);
            json_put_u64(out, "key_size", key->size);
            json_put_text(out, "key_hex", hex_encode(key->name, hot_keys_name(key).size, hex));
        }
        json_end_object(out);
    }
    json_end_array(out);
}

/* ---- Events ---- */

/* Order events from the newest to the oldest. */
static int compare_events(const void *left, const void *right)
{
    const struct node_event *a = left, *b = right;

    if (a->event.wall_ms != b->event.wall_ms) {
        return a->event.wall_ms > b->event.wall_ms ? -1 : 1;
    }
    return a->member != b->member ? (int)a->member - (int)b->member : (int)a->order - (int)b->order;
}

/* Move the newest distinct events to the front of the array, and return their number. */
static unsigned merge_events(struct node_event *events, unsigned count)
{
    unsigned kept = 0;

    qsort(events, count, sizeof(events[0]), compare_events);
    for (const struct node_event *next = events; next < events + count; next++) {
        struct node_event *same = events;
        while (same < events + kept && (same->member == next->member ||
                                        same->event.wall_ms - next->event.wall_ms > SAME_EVENT_MS ||
                                        !bytes_equal(same->event.text, next->event.text))) {
            same++;
        }
        if (same < events + kept) {
            same->nodes_count++;
        } else if (kept < EVENTS_MAX) {
            events[kept++] = *next;
        }
    }
    return kept;
}

static void put_events(struct summary *summary, struct buf *out)
{
    unsigned count = merge_events(summary->events, summary->events_count);

    json_begin_array(out, "events");
    for (const struct node_event *it = summary->events; it < summary->events + count; it++) {
        json_begin_object(out, NULL);
        json_put_i64(out, "time_ms", (int64_t)it->event.wall_ms);
        json_put_text(out, "level",
                      it->event.level == LOG_ERROR     ? "error"
                      : it->event.level == LOG_WARNING ? "warning"
                                                       : "info");
        json_put_u64(out, "nodes", it->nodes_count);
        json_put_text(out, "node", summary->view->members[it->member].name);
        json_put_bytes(out, "text", it->event.text);
        json_end_object(out);
    }
    json_end_array(out);
}

/* ---- Users and databases. Every node has the figures of the whole cluster. ---- */

static void put_users(struct clients *clients, struct buf *out)
{
    json_begin_array(out, "users");
    LIST_FOR (item, accounts_all(clients)) {
        const struct account *account = CONTAINER_OF(item, struct account, link);
        const char *label = account_label(account, &clients->arena);
        if (label == NULL) {
            continue;
        }
        json_begin_object(out, NULL);
        json_put_text(out, "name", label);
        for (enum usage usage = 0; usage < USAGES_COUNT; usage++) {
            json_put_u64(out, USAGE_NAMES[usage], account_total(account, usage));
        }
        json_end_object(out);
    }
    json_end_array(out);
}

static void put_databases(const struct clients *clients, struct buf *out)
{
    const struct dataset_totals *totals = clients_dataset(clients);

    json_put_u64(out, "used_memory", totals->bytes);
    json_put_u64(out, "maxmemory", clients->options->maxmemory);
    json_begin_array(out, "databases");
    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        const struct database_size *size = &totals->databases[i];
        json_begin_object(out, NULL);
        json_put_u64(out, "keys", size->keys);
        json_put_u64(out, "expires", size->expires);
        json_put_u64(out, "bytes", size->bytes);
        json_put_u64(out, "maxmemory", clients->options->databases[i].maxmemory);
        json_put_text(out, "policy", options_policy_name(options_policy(clients->options, i)));
        json_put_u64(out, "evicted", totals->evicted_counts[i]);
        json_end_object(out);
    }
    json_end_array(out);
}

void summary_put_json(struct clients *clients, const struct report_request *request,
                      const struct bytes *reports, unsigned count, const struct acl_user *user,
                      struct buf *out)
{
    struct arena *arena = &clients->arena;
    size_t samples_size = request->intervals_count * sizeof(struct timeline_counts);
    struct report_request own_request = *request;
    struct report report = {.samples = arena_alloc(arena, samples_size)};
    struct buf own;

    ASSERT(request->intervals_count > 0);
    own_request.events_max = EVENT_LOG_SIZE;
    buf_init(&own, SIZE_MAX);
    report_put(clients, &own_request, &own);
    struct summary summary = {
        .clients = clients,
        .view = clients_view(clients),
        .request = request,
        .samples = arena_alloc_zero(arena, samples_size),
        .keys = ARENA_ARRAY(arena, struct hot_key, (count + 1) * HOT_KEYS_TOP),
        .events =
            ARENA_ARRAY(arena, struct node_event, count * request->events_max + EVENT_LOG_SIZE),
    };
    json_begin_object(out, NULL);
    json_begin_array(out, "nodes");
    for (unsigned i = 0; i < summary.view->members_count; i++) {
        if (i == summary.view->self
                ? report_get(buf_bytes(&own), &own_request, &report)
                : i < count && reports[i].size > 0 && report_get(reports[i], request, &report)) {
            add_report(&summary, i, &report, out);
        }
    }
    json_end_array(out);
    put_history(&summary, out);
    put_hot_keys(&summary, user, out);
    put_events(&summary, out);
    put_users(clients, out);
    put_databases(clients, out);
    json_end_object(out);
    buf_put_u8(out, '\n');
    buf_release(&own);
}
