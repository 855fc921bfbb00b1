#include "redis/info/info.h"

#include "redis/info/redis_sections.h"
#include "redis/info/ringfort_sections.h"

/* Entry i describes bit i of enum info_section. */
static const struct {
    const char *name, *title;
    void (*put)(struct clients *, struct buf *); /* NULL if info_put handles the section. */
} SECTIONS[] = {
    {"server", "Server", NULL},
    {"clients", "Clients", redis_sections_put_clients},
    {"memory", "Memory", redis_sections_put_memory},
    {"persistence", "Persistence", redis_sections_put_persistence},
    {"stats", "Stats", redis_sections_put_stats},
    {"replication", "Replication", redis_sections_put_replication},
    {"cpu", "CPU", redis_sections_put_cpu},
    {"modules", "Modules", NULL},
    {"commandstats", "Commandstats", redis_sections_put_commandstats},
    {"errorstats", "Errorstats", redis_sections_put_errorstats},
    {"latencystats", "Latencystats", redis_sections_put_latencystats},
    {"cluster", "Cluster", NULL},
    {"keyspace", "Keyspace", NULL},
    {"ringfort", "Ringfort", ringfort_sections_put_node},
    {"repair", "Repair", ringfort_sections_put_repair},
    {"hints", "Hints", ringfort_sections_put_hints},
    {"gossip", "Gossip", ringfort_sections_put_gossip},
    {"transactions", "Transactions", ringfort_sections_put_transactions},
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

void info_put(struct clients *clients, enum listener_mode listener_mode, unsigned sections,
              const struct count_result *counts, struct buf *out)
{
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
        } else if (1U << i == INFO_CLUSTER) {
            buf_printf(out, "cluster_enabled:%d\r\n", listener_mode == LISTENER_CLUSTER);
        } else if (1U << i == INFO_KEYSPACE) {
            redis_sections_put_keyspace(clients, listener_mode, counts, out);
        } else {
            ASSERT(1U << i == INFO_MODULES); /* Ringfort has no modules. */
        }
    }
}
