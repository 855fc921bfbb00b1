#include "node/info/metrics.h"

#include "node/info/alerts.h"
#include "node/info/command_stats.h"
#include "node/info/format.h"
#include "node/info/info.h"
#include "node/info/ring_svg.h"
#include "node/info/status.h"

#include <string.h>

typedef unsigned long long ull;

static bool is_number(struct bytes text)
{
    unsigned digits = 0;
    unsigned points = 0;

    for (size_t i = 0; i < text.size; i++) {
        bool digit = text.data[i] >= '0' && text.data[i] <= '9';
        digits += digit;
        points += text.data[i] == '.';
        if (!digit && text.data[i] != '.' && !(i == 0 && text.data[i] == '-')) {
            return false;
        }
    }
    return digits > 0 && points <= 1;
}

/* Export each numeric INFO field with the prefix ringfort_. */
static void put_numbers(struct clients *clients, struct buf *out)
{
    const struct bytes all = BYTES_LITERAL("default");
    struct buf info;

    buf_init(&info, SIZE_MAX);
    info_put(clients, LISTENER_STANDALONE, info_sections(&all, 1), NULL, &info);
    for (size_t at = 0; at < info.size;) {
        const uint8_t *line = info.data + at;
        const uint8_t *end = memchr(line, '\n', info.size - at);
        size_t size = end == NULL ? info.size - at : (size_t)(end - line) + 1;
        const uint8_t *colon = memchr(line, ':', size);
        at += size;
        if (colon == NULL || end == NULL) {
            continue;
        }
        struct bytes value = {colon + 1, (size_t)(end - colon) - 2}; /* Without CR LF. */
        if (is_number(value)) {
            buf_printf(out, "ringfort_%.*s %.*s\n", (int)(colon - line), line, (int)value.size,
                       value.data);
        }
    }
    buf_release(&info);
}

static void put_commands(struct clients *clients, struct buf *out)
{
    static const char *const NAMES[] = {"calls", "usec", "rejected", "failed"};

    for (unsigned field = 0; field < ARRAY_COUNT(NAMES); field++) {
        buf_printf(out, "# TYPE ringfort_command_%s_total counter\n", NAMES[field]);
        for (unsigned i = 0; i < clients->commands->count; i++) {
            const struct command_stats *stats = &clients->command_stats[i];
            const uint64_t values[] = {stats->calls, stats->us, stats->rejected, stats->failed};
            if (stats->calls + stats->rejected > 0) {
                buf_printf(out, "ringfort_command_%s_total{command=\"%s\"} %llu\n", NAMES[field],
                           clients->commands->rows[i].name, (ull)values[field]);
            }
        }
    }
}

/* Export the state of each member. Members that have left are omitted, so that they trigger no
 * alerting rule. */
static void put_members(const struct view *view, struct buf *out)
{
    buf_printf(out, "# TYPE ringfort_member_live gauge\n");
    for (unsigned i = 0; i < view->members_count; i++) {
        if (view->members[i].status != MEMBER_GONE) {
            buf_printf(out, "ringfort_member_live{member=\"%s\"} %d\n", view->members[i].name,
                       view->members[i].live);
        }
    }
    buf_printf(out, "# HELP ringfort_member_clock_ahead_seconds Offset from the median clock.\n"
                    "# TYPE ringfort_member_clock_ahead_seconds gauge\n");
    for (unsigned i = 0; i < view->members_count; i++) {
        if (view->members[i].status != MEMBER_GONE) {
            buf_printf(out, "ringfort_member_clock_ahead_seconds{member=\"%s\"} %.3f\n",
                       view->members[i].name, (double)view->members[i].wall_ahead_ms / 1000);
        }
    }
    buf_printf(out, "# TYPE ringfort_member_state gauge\n");
    for (unsigned i = 0; i < view->members_count; i++) {
        if (view->members[i].status != MEMBER_GONE) {
            buf_printf(out, "ringfort_member_state{member=\"%s\",state=\"%s\"} 1\n",
                       view->members[i].name, format_member_state(&view->members[i]));
        }
    }
    buf_printf(out, "# HELP ringfort_member_gossip 0 alive, 1 suspect, 2 dead, 3 stopped\n"
                    "# TYPE ringfort_member_gossip gauge\n");
    for (unsigned i = 0; i < view->members_count; i++) {
        if (view->members[i].status != MEMBER_GONE) {
            buf_printf(out, "ringfort_member_gossip{member=\"%s\"} %d\n", view->members[i].name,
                       (int)view->members[i].verdict.state);
        }
    }
}

/* Every kind has a sample at all times, so that a rule can be tested before it fires. */
static void put_alerts(const struct alert *alerts, struct buf *out)
{
    buf_printf(out, "# HELP ringfort_alert Active alerts of this kind.\n"
                    "# TYPE ringfort_alert gauge\n");
    for (enum alert_kind kind = 0; kind < ALERT_KINDS_COUNT; kind++) {
        buf_printf(out, "ringfort_alert{kind=\"%s\"} %u\n", alerts_kind_name(kind),
                   alerts_count(alerts, kind));
    }
}

unsigned metrics_http_get(struct clients *clients, struct bytes path, struct buf *out)
{
    if (bytes_equal(path, BYTES_LITERAL("/healthz"))) {
        buf_printf(out, "ok\n"); /* Liveness only; /readyz reports readiness. */
        return 200;
    }
    if (bytes_equal(path, BYTES_LITERAL("/readyz"))) {
        const char *not_ready = alerts_why_not_ready(clients);
        buf_printf(out, "%s\n", not_ready == NULL ? "ready" : not_ready);
        return not_ready == NULL ? 200 : 503;
    }
    if (bytes_equal(path, BYTES_LITERAL("/status.json"))) {
        status_put_json(clients, out);
        return 200;
    }
    if (bytes_equal(path, BYTES_LITERAL("/ring.svg"))) {
        ring_svg_put(clients_view(clients), out);
        return 200;
    }
    if (bytes_equal(path, BYTES_LITERAL("/metrics"))) {
        put_numbers(clients, out);
        put_alerts(alerts_list(clients), out);
        put_commands(clients, out);
        put_members(clients_view(clients), out);
        return 200;
    }
    buf_printf(
        out, "not found; the paths are /, /healthz, /readyz, /metrics, /status.json, /ring.svg and "
             "/v1/keys/KEY\n");
    return 404;
}
