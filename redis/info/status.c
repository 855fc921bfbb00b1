#include "redis/info/status.h"

#include "redis/info/alerts.h"
#include "redis/info/figures.h"
#include "redis/info/format.h"

#include <string.h>

typedef unsigned long long ull;

static const char *self_name(const struct view *view)
{
    return view->members_count > 0 ? view->members[view->self].name : "";
}

static const char *mode_of(const struct options *options)
{
    return options->consistency == CONSISTENCY_LINEARIZABLE ? "linearizable" : "quorum";
}

static const char *sync_of(const struct options *options)
{
    static const char *const NAMES[] = {
        [SYNC_ALWAYS] = "always",
        [SYNC_INTERVAL] = "interval (a power loss can undo the last plain writes)",
        [SYNC_OS] = "os (a power loss can undo the last plain writes)",
    };

    return NAMES[options->sync];
}

/* Return "host:port", "[host]:port" for IPv6, or "-" if the listener is off or unknown. */
static const char *address_text(struct arena *arena, const char *host, unsigned port)
{
    bool v6 = strchr(host, ':') != NULL;

    return port == 0 ? "-" : arena_printf(arena, v6 ? "[%s]:%u" : "%s:%u", host, port);
}

/* Return how long a member has been in its state. For this node, that is its uptime. */
static uint64_t since_ms(const struct clients *clients, const struct view_member *member)
{
    return member->self ? (clients->now.ns - clients->started_ns) / 1000000 : member->since_ms;
}

/* Count each member's partitions and primary partitions. All counts are 0 before bootstrap. */
static void member_loads(struct clients *clients, const struct view *view, uint32_t **partitions,
                         uint32_t **primaries)
{
    size_t size = sizeof(uint32_t) * (view->members_count + 1);

    *partitions = arena_alloc_zero(&clients->arena, size);
    *primaries = arena_alloc_zero(&clients->arena, size);
    if (view->place != NULL) {
        ASSERT(view->place->members_count <= view->members_count);
        place_loads(view->place, *partitions, *primaries);
    }
}

/* A blocked handoff has no estimate. */
static uint32_t copies_eta_s(const struct view *view, const struct alert *alerts)
{
    unsigned blocked =
        alerts_count(alerts, ALERT_HANDOFF_BLOCKED) + alerts_count(alerts, ALERT_HANDOFF_STUCK);

    return blocked > 0 ? ETA_UNKNOWN : view->copies_eta_s;
}

static void put_eta(uint32_t eta_s, struct buf *out)
{
    if (eta_s == ETA_UNKNOWN) {
        buf_printf(out, ", remaining time unknown\n");
    } else {
        buf_printf(out, ", about %u s remaining\n", eta_s);
    }
}

static uint64_t catching_up_count(const struct quorum_stats *stats)
{
    return stats->syncing[SYNC_TRUNCATED] + stats->syncing[SYNC_SUSPECT] +
           stats->syncing[SYNC_DATA_LOSS] + stats->syncing[SYNC_CORRUPT];
}

/* Append a line if any local vnodes are catching up. */
static void put_syncing(struct clients *clients, struct buf *out)
{
    struct quorum_stats s;

    clients->io.quorum_stats(clients->io.context, &s);
    uint64_t syncing = catching_up_count(&s);
    if (syncing > 0) {
        buf_printf(
            out,
            "syncing:%llu partitions on this node are catching up (%llu after data loss), of which "
            "%llu do not count toward quorums; %llu keys received",
            (ull)syncing, (ull)s.syncing[SYNC_DATA_LOSS],
            (ull)(syncing - s.syncing[SYNC_TRUNCATED]), (ull)s.sync_keys);
        put_eta(s.sync_eta_s, out);
    }
}

static void put_check(const char *name, const char *problem, struct buf *out)
{
    buf_printf(out, "%s:%s%s\n", name, problem == NULL ? "yes" : "no, ",
               problem == NULL ? "" : problem);
}

/* Append a line about the keys that the partitions without a quorum block in other partitions. */
static void put_blocked(struct clients *clients, struct buf *out)
{
    struct quorum_stats s;

    clients->io.quorum_stats(clients->io.context, &s);
    buf_printf(out,
               "transactions:%llu keys on this node are blocked by unfinished transactions whose "
               "outcome is stored in a partition without a quorum; other nodes report their own\n",
               (ull)s.txn_blocked_intents);
}

/* Append the readiness, one line per alert, and the work in progress. */
static void put_health(struct clients *clients, const struct view *view, struct buf *out)
{
    const struct alert *alerts = alerts_list(clients);
    const struct figures *figures = figures_take(clients);

    put_check("ready", alerts_why_not_ready(clients), out);
    put_check("accepts_traffic", alerts_why_no_traffic(clients), out);
    put_check("safe_to_restart", figures_why_no_restart(clients), out);
    if (view->lost == 0) {
        buf_printf(out, "quorum:every partition in the cluster has a quorum\n");
    }
    if (figures->partitions_under_replicated > 0) {
        buf_printf(out, "replication:%llu of %llu partitions are under-replicated\n",
                   (ull)figures->partitions_under_replicated, (ull)figures->cluster_partitions);
    }
    for (const struct alert *alert = alerts; alert != NULL; alert = alert->next) {
        buf_printf(out, "%s:%s\n", alerts_kind_label(alert->kind), alert->text);
    }
    if (view->lost > 0) {
        put_blocked(clients, out);
    }
    if (view->moving + view->copies_left > 0) {
        buf_printf(out, "handoff:%u partitions are moving to new replicas; %u copies left",
                   view->moving, view->copies_left);
        put_eta(copies_eta_s(view, alerts), out);
    }
    put_syncing(clients, out);
}

static void put_gossip(const struct verdict *verdict, struct buf *out)
{
    char age[FORMAT_DURATION_SIZE];

    buf_printf(out, "%s", format_gossip_state(verdict));
    if (verdict->state != RUMOR_ALIVE) {
        format_duration(verdict->since_ms, age);
        buf_printf(out, " for %s", age);
    }
    if (verdict->accusers[0] != '\0') {
        buf_printf(out, ", reported by %s", verdict->accusers);
    }
}

static void put_gossip_json(const struct verdict *verdict, struct buf *out)
{
    buf_printf(out, "\"gossip\":\"%s\",\"gossip_since_ms\":%llu,\"reported_by\":[",
               format_gossip_state(verdict), (ull)verdict->since_ms);
    for (const char *at = verdict->accusers; *at != '\0';) {
        size_t size = strcspn(at, " ");
        buf_printf(out, "%s\"%.*s\"", at == verdict->accusers ? "" : ",", (int)size, at);
        at += size + (at[size] == ' ');
    }
    buf_printf(out, "]");
}

enum { COLUMNS_COUNT = 10, NUMERIC_COLUMNS_FIRST = 7 };

/* One row of the member table, without the last column, whose width does not matter. */
struct row {
    const char *cells[COLUMNS_COUNT];
    const struct verdict *verdict; /* NULL in the heading. */
};

static struct row member_row(struct clients *clients, const struct view_member *member,
                             uint32_t partitions, uint32_t primaries)
{
    struct arena *arena = &clients->arena;
    char *age = arena_alloc(arena, FORMAT_DURATION_SIZE);

    format_duration(since_ms(clients, member), age);
    return (struct row){
        {member->name, format_member_state(member), age,
         address_text(arena, member->client_host, member->client_port),
         address_text(arena, member->cluster_host, member->cluster_port),
         address_text(arena, member->peer_host, member->peer_port),
         member->rack[0] == '\0' ? "-" : member->rack, arena_printf(arena, "%u", member->weight),
         arena_printf(arena, "%u", partitions), arena_printf(arena, "%u", primaries)},
        &member->verdict};
}

/* Append one row per member. Each column is as wide as its widest cell. */
static void put_member_table(struct clients *clients, const struct view *view, struct buf *out)
{
    struct row *rows = arena_alloc(&clients->arena, sizeof(*rows) * (view->members_count + 1));
    unsigned count = 0;
    int widths[COLUMNS_COUNT] = {0};
    uint32_t *partitions;
    uint32_t *primaries;

    member_loads(clients, view, &partitions, &primaries);
    rows[count++] =
        (struct row){.cells = {"member", "state", "since", "client address", "cluster mode",
                               "peer address", "rack", "weight", "partitions", "primary"}};
    for (unsigned i = 0; i < view->members_count; i++) {
        if (view->members[i].status != MEMBER_GONE) {
            rows[count++] = member_row(clients, view->members + i, partitions[i], primaries[i]);
        }
    }
    for (unsigned r = 0; r < count; r++) {
        for (unsigned c = 0; c < COLUMNS_COUNT; c++) {
            widths[c] = MAX(widths[c], (int)strlen(rows[r].cells[c]));
        }
    }
    for (unsigned r = 0; r < count; r++) {
        for (unsigned c = 0; c < COLUMNS_COUNT; c++) {
            int width = c < NUMERIC_COLUMNS_FIRST ? -widths[c] : widths[c];
            buf_printf(out, "%*s  ", width, rows[r].cells[c]);
        }
        if (rows[r].verdict == NULL) {
            buf_printf(out, "gossip");
        } else {
            put_gossip(rows[r].verdict, out);
        }
        buf_put_u8(out, '\n');
    }
}

void status_put_text(struct clients *clients, struct buf *out)
{
    const struct view *view = clients_view(clients);
    const struct options *options = clients->options;
    char age[FORMAT_DURATION_SIZE];

    format_duration((clients->now.ns - clients->started_ns) / 1000000, age);
    buf_printf(out, "version:%s\ncluster:%s\nnode:%s\nuptime:%s\n", RINGFORT_VERSION,
               view->cluster_name, self_name(view), age);
    buf_printf(out, "state:%s\n",
               view->ready             ? "serving"
               : view->waiting == NULL ? "starting"
                                       : view->waiting);
    buf_printf(out, "configuration:%llu\nn:%u\nr:%u\nw:%u\nconsistency:%s\nsync:%s\n",
               (ull)view->configuration, view->n, view->r, view->w, mode_of(options),
               sync_of(options));
    buf_printf(out, "members:%u, %u live\n", view->present_count, format_live_count(view));
    buf_printf(out, "partitions:%u on this node, %u with a quorum\n", view->partitions_count,
               view->partitions_reachable);
    put_health(clients, view, out);
    buf_put_u8(out, '\n');
    put_member_table(clients, view, out);
}

/* ---- JSON ---- */

static const char *json_bool(bool value)
{
    return value ? "true" : "false";
}

static void put_json_member(struct clients *clients, struct buf *out,
                            const struct view_member *member, uint32_t partitions,
                            uint32_t primaries)
{
    struct arena *arena = &clients->arena;
    const char *client = address_text(arena, member->client_host, member->client_port);
    const char *cluster = address_text(arena, member->cluster_host, member->cluster_port);
    const char *peer = address_text(arena, member->peer_host, member->peer_port);

    buf_printf(out, "{");
    format_json_string(out, "name", member->name);
    buf_printf(out, ",");
    format_json_string(out, "id", member->id);
    buf_printf(out, ",");
    format_json_string(out, "rack", member->rack);
    buf_printf(out, ",\"weight\":%u,", member->weight);
    format_json_string(out, "state", format_member_state(member));
    buf_printf(out, ",\"self\":%s,\"live\":%s,\"connected\":%s,\"since_ms\":%llu,",
               json_bool(member->self), json_bool(member->live), json_bool(member->connected),
               (ull)since_ms(clients, member));
    put_gossip_json(&member->verdict, out);
    buf_printf(out, ",");
    format_json_string(out, "client", client);
    buf_printf(out, ",");
    format_json_string(out, "cluster_client", cluster);
    buf_printf(out, ",");
    format_json_string(out, "peer", peer);
    buf_printf(out,
               ",\"clock_ahead_ms\":%lld,\"partitions\":%u,\"partitions_primary\":%u,"
               "\"partitions_incoming\":%u,\"disk_shortfall_bytes\":%llu}",
               (long long)member->wall_ahead_ms, partitions, primaries, member->incoming,
               (ull)member->missing);
}

static void put_json_health(struct clients *clients, const struct view *view, struct buf *out)
{
    const struct alert *alerts = alerts_list(clients);
    const char *not_ready = alerts_why_not_ready(clients);
    uint32_t eta_s = copies_eta_s(view, alerts);

    buf_printf(out, ",\"copies_eta_s\":%s,\"partitions_behind\":%u,\"ready\":%s,",
               eta_s == ETA_UNKNOWN ? "null" : arena_printf(&clients->arena, "%u", eta_s),
               view->partitions_behind, json_bool(not_ready == NULL));
    format_json_string(out, "not_ready", not_ready == NULL ? "" : not_ready);
    buf_printf(out, ",\"accepts_traffic\":%s,\"safe_to_restart\":%s",
               json_bool(alerts_why_no_traffic(clients) == NULL),
               json_bool(figures_why_no_restart(clients) == NULL));
    buf_printf(out, ",\"last_backup_ms\":%s",
               view->backup_ms == 0 ? "null"
                                    : arena_printf(&clients->arena, "%llu", (ull)view->backup_ms));
    buf_printf(out, ",\"needs_operator\":%s,\"alerts\":[", json_bool(alerts != NULL));
    for (const struct alert *alert = alerts; alert != NULL; alert = alert->next) {
        buf_printf(out, "{\"kind\":\"%s\",", alerts_kind_name(alert->kind));
        format_json_string(out, "text", alert->text);
        buf_printf(out, alert->next != NULL ? "}," : "}");
    }
    buf_printf(out, "]");
}

/* Append the counts, and the map of the view with '-' for each under-replicated partition that
 * still has a quorum. */
static void put_json_partitions(struct clients *clients, const struct view *view, struct buf *out)
{
    const struct figures *figures = figures_take(clients);
    char *map = arena_printf(&clients->arena, "%s", view->map);

    for (size_t p = 0; p < figures->cluster_partitions; p++) {
        if (map[p] != VIEW_LOST &&
            figures->partition_states[p].healthy < figures->partition_states[p].replicas) {
            map[p] = '-';
        }
    }
    buf_printf(out,
               ",\"partitions_under_replicated\":%llu,\"partitions_without_quorum\":%u,"
               "\"map\":\"%s\"",
               (ull)figures->partitions_under_replicated, view->lost, map);
}

void status_put_json(struct clients *clients, struct buf *out)
{
    const struct view *view = clients_view(clients);
    const struct options *options = clients->options;
    uint32_t *partitions;
    uint32_t *primaries;

    buf_printf(out, "{");
    format_json_string(out, "version", RINGFORT_VERSION);
    buf_printf(out, ",");
    format_json_string(out, "cluster", view->cluster_name);
    buf_printf(out, ",");
    format_json_string(out, "node", self_name(view));
    buf_printf(out, ",\"uptime_ms\":%llu,\"serving\":%s,",
               (ull)((clients->now.ns - clients->started_ns) / 1000000), json_bool(view->ready));
    format_json_string(out, "waiting", view->ready || view->waiting == NULL ? "" : view->waiting);
    buf_printf(out, ",\"rebuilding\":%s,\"store_epoch\":%u", json_bool(view->rebuilding),
               view->identity.store_epoch);
    buf_printf(out, ",\"configuration\":%llu,\"n\":%u,\"r\":%u,\"w\":%u,", (ull)view->configuration,
               view->n, view->r, view->w);
    buf_printf(out, "\"n_configured\":%u,", MAX((unsigned)view->agreed->n, view->n));
    format_json_string(out, "consistency", mode_of(options));
    struct quorum_stats s;
    clients->io.quorum_stats(clients->io.context, &s);
    buf_printf(out, ",\"partitions\":%u,\"partitions_reachable\":%u", view->partitions_count,
               view->partitions_reachable);
    buf_printf(out,
               ",\"paused\":%s,\"copies_left\":%u,\"partitions_moving\":%u,"
               "\"partitions_syncing\":%llu",
               json_bool(view->agreed->paused), view->copies_left, view->moving,
               (ull)catching_up_count(&s));
    put_json_health(clients, view, out);
    put_json_partitions(clients, view, out);
    buf_printf(out, ",\"members\":[");
    member_loads(clients, view, &partitions, &primaries);
    const char *comma = "";
    for (unsigned i = 0; i < view->members_count; i++) {
        if (view->members[i].status != MEMBER_GONE) {
            buf_printf(out, "%s", comma);
            put_json_member(clients, out, view->members + i, partitions[i], primaries[i]);
            comma = ",";
        }
    }
    buf_printf(out, "]}\n");
}
