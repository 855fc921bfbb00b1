#include "redis/info/info.h"

#include "redis/info/format.h"
#include "redis/info/metric_table.h"
#include "redis/info/redis_sections.h"
#include "redis/session/session.h"

typedef unsigned long long ull;

/* Entry i describes bit i of enum info_section. */
static const struct {
    const char *name, *title;
    void (*put)(struct clients *, struct buf *); /* NULL if info_put writes the section. */
} SECTIONS[] = {
    {"server", "Server", NULL},
    {"clients", "Clients", NULL},
    {"memory", "Memory", redis_sections_put_memory},
    {"persistence", "Persistence", redis_sections_put_persistence},
    {"stats", "Stats", NULL},
    {"replication", "Replication", NULL},
    {"cpu", "CPU", redis_sections_put_cpu},
    {"modules", "Modules", NULL},
    {"commandstats", "Commandstats", redis_sections_put_commandstats},
    {"errorstats", "Errorstats", redis_sections_put_errorstats},
    {"latencystats", "Latencystats", redis_sections_put_latencystats},
    {"cluster", "Cluster", NULL},
    {"keyspace", "Keyspace", NULL},
    {"ringfort", "Ringfort", NULL},
    {"repair", "Repair", NULL},
    {"hints", "Hints", NULL},
    {"gossip", "Gossip", NULL},
    {"transactions", "Transactions", NULL},
    {"users", "Users", NULL},
    {"databases", "Databases", NULL},
};

enum {
    INFO_EVERYTHING = (1 << ARRAY_COUNT(SECTIONS)) - 1,
    INFO_ALL = INFO_EVERYTHING, /* Includes modules, as in Redis. */
    INFO_DEFAULT = INFO_EVERYTHING & ~(INFO_COMMANDSTATS | INFO_LATENCYSTATS),
};

unsigned info_sections(const struct bytes *names, uint32_t count)
{
    unsigned sections = count == 0 ? INFO_DEFAULT : 0;

    for (uint32_t i = 0; i < count; i++) {
        if (bytes_match_option(names[i], "default")) {
            sections |= INFO_DEFAULT;
        } else if (bytes_match_option(names[i], "all")) {
            sections |= INFO_ALL;
        } else if (bytes_match_option(names[i], "everything")) {
            sections |= INFO_EVERYTHING;
        }
        for (unsigned j = 0; j < ARRAY_COUNT(SECTIONS); j++) {
            sections |= bytes_match_option(names[i], SECTIONS[j].name) ? 1U << j : 0;
        }
    }
    return sections;
}

static void put_member_state(const struct view_member *member, struct buf *out)
{
    buf_printf(out, "state=%s,since_ms=%llu", format_member_state(member), (ull)member->since_ms);
}

static void put_member_gossip(const struct verdict *verdict, struct buf *out)
{
    buf_printf(out, "state=%s,since_ms=%llu,reported_by=", format_gossip_state(verdict),
               (ull)verdict->since_ms);
    for (const char *at = verdict->accusers; *at != '\0'; at++) {
        buf_put_u8(out, *at == ' ' ? '+' : (uint8_t)*at);
    }
}

static void put_members(const struct metric *metric, const struct cluster_view *view,
                        struct buf *out)
{
    for (unsigned i = 0; i < view->members_count; i++) {
        const struct view_member *member = &view->members[i];
        if (metric->source == SOURCE_MEMBER_STATE && member->status == MEMBER_GONE) {
            continue;
        }
        buf_printf(out, "%s%u:name=%s,", metric->name, i, member->name);
        if (metric->source == SOURCE_MEMBER_STATE) {
            put_member_state(member, out);
        } else {
            put_member_gossip(&member->verdict, out);
        }
        buf_printf(out, "\r\n");
    }
}

static void put_regions(const struct figures *figures, struct buf *out)
{
    for (unsigned i = 0; i < figures->regions_count; i++) {
        const struct region_figures *region = &figures->regions[i];
        buf_printf(out,
                   "region%u:name=%s,members=%llu,live=%llu,lag_writes=%llu,lag_ms=%llu,"
                   "bytes_sent=%llu,report_bytes_sent=%llu\r\n",
                   i, region->name, (ull)region->members, (ull)region->members_live,
                   (ull)region->lag_writes, (ull)region->lag_ms, (ull)region->bytes_sent,
                   (ull)region->report_bytes_sent);
    }
}

static void put_databases(const struct options *options, const struct figures *figures,
                          struct buf *out)
{
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        const struct database_size *size = &figures->dataset.databases[d];
        if (size->keys > 0) {
            buf_printf(out,
                       "database%u:keys=%llu,expires=%llu,bytes=%llu,maxmemory=%llu,policy=%s\r\n",
                       d, (ull)size->keys, (ull)size->expires, (ull)size->bytes,
                       (ull)options->databases[d].maxmemory,
                       options_policy_name(options_policy(options, d)));
        }
    }
}

static void put_users(struct clients *clients, struct buf *out)
{
    unsigned count = 0;

    LIST_FOR (item, accounts_all(clients)) {
        const struct account *account = CONTAINER_OF(item, struct account, link);
        const char *label = account_label(account, &clients->arena);
        if (label == NULL) {
            continue;
        }
        buf_printf(out, "user%u:name=%s", count++, label);
        for (enum usage usage = 0; usage < USAGES_COUNT; usage++) {
            buf_printf(out, ",%s=%llu", USAGE_NAMES[usage], (ull)account_total(account, usage));
        }
        buf_printf(out, "\r\n");
    }
}

static void put_field(struct clients *clients, const struct metric *metric,
                      const struct figures *figures, struct buf *out)
{
    if (metric->source == SOURCE_USER_REQUESTS) {
        put_users(clients, out);
    } else if (metric->source == SOURCE_REGION_MEMBERS) {
        put_regions(figures, out);
    } else if (metric->source == SOURCE_DATABASE_KEYS) {
        put_databases(clients->options, figures, out);
    } else if (metric->source != SOURCE_FIGURE) {
        put_members(metric, figures->view, out);
    } else if (metric->type == METRIC_TEXT) {
        const char *const *text = metric_figure(metric, figures);
        buf_printf(out, "%s:%s\r\n", metric->name, *text);
    } else {
        const uint64_t *value = metric_figure(metric, figures);
        buf_printf(out, "%s:%llu\r\n", metric->name, *value == FIGURE_UNKNOWN ? 0 : (ull)*value);
    }
}

void info_put(struct session *session, unsigned sections, const struct count_result *counts,
              const struct client_counts *others, struct buf *out)
{
    struct clients *clients = session->clients;
    enum listener_mode listener_mode = session->listener_mode;
    const struct figures *figures = sections >= INFO_RINGFORT ? figures_take(clients) : NULL;
    bool first = true;

    for (unsigned i = 0; i < ARRAY_COUNT(SECTIONS); i++) {
        if ((sections & 1U << i) == 0) {
            continue;
        }
        buf_printf(out, "%s# %s\r\n", first ? "" : "\r\n", SECTIONS[i].title);
        first = false;
        if (SECTIONS[i].put != NULL) {
            SECTIONS[i].put(clients, out);
        } else if (1U << i == INFO_SERVER) {
            redis_sections_put_server(clients, listener_mode, out);
        } else if (1U << i == INFO_CLIENTS) {
            redis_sections_put_clients(clients, others, out);
        } else if (1U << i == INFO_STATS) {
            redis_sections_put_stats(clients, listener_mode, out);
        } else if (1U << i == INFO_REPLICATION) {
            redis_sections_put_replication(session, out);
        } else if (1U << i == INFO_CLUSTER) {
            buf_printf(out, "cluster_enabled:%d\r\n", listener_mode == LISTENER_CLUSTER);
        } else if (1U << i == INFO_KEYSPACE) {
            redis_sections_put_keyspace(clients, counts, out);
        }
        for (const struct metric *metric = METRICS; metric->name != NULL; metric++) {
            if (metric->section == 1U << i) {
                put_field(clients, metric, figures, out);
            }
        }
    }
}

/* Return whether a field is a counter that is not worth a Prometheus metric. */
static bool is_diagnostic(const struct metric *metric)
{
    return metric->type == METRIC_COUNTER && metric->prometheus == NULL;
}

static void put_diagnostic_names(struct buf *out, unsigned section)
{
    bool is_first = true;

    for (const struct metric *metric = METRICS; metric->name != NULL; metric++) {
        if (metric->section == section && is_diagnostic(metric)) {
            buf_printf(out, "%s`%s`", is_first ? "\nDiagnostic counters:\n" : ",\n", metric->name);
            is_first = false;
        }
    }
    buf_printf(out, "%s", is_first ? "" : "\n");
}

void info_put_reference(struct buf *out, bool markdown)
{
    for (unsigned i = (unsigned)__builtin_ctz(INFO_RINGFORT); i < ARRAY_COUNT(SECTIONS); i++) {
        buf_printf(out,
                   markdown
                       ? "\n## Section `%s`\n\n| Field | Type | Meaning |\n| --- | --- | --- |\n"
                       : "\nSection %s:\n",
                   SECTIONS[i].name);
        for (const struct metric *metric = METRICS; metric->name != NULL; metric++) {
            if (metric->section == 1U << i && !(markdown && is_diagnostic(metric))) {
                buf_printf(out, markdown ? "| `%s%s` | %s | %s |\n" : "  %s%s (%s)\n      %s\n",
                           metric->name, metric->source == SOURCE_FIGURE ? "" : "0",
                           metric_type_name(metric), metric->help);
            }
        }
        if (markdown) {
            put_diagnostic_names(out, 1U << i);
        }
    }
}
