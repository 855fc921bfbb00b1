/* redis/info/info.h - the reply of INFO: selects the sections and assembles them.
 *
 * redis_sections.h provides the sections of Redis. Ringfort's own sections consist of the rows of
 * metric_table.h. Pure. */
#pragma once

#include "redis/session/env.h"

enum info_section {
    INFO_NONE = 0,
    INFO_SERVER = 1 << 0,
    INFO_CLIENTS = 1 << 1,
    INFO_MEMORY = 1 << 2,
    INFO_PERSISTENCE = 1 << 3,
    INFO_STATS = 1 << 4,
    INFO_REPLICATION = 1 << 5,
    INFO_CPU = 1 << 6,
    INFO_MODULES = 1 << 7,
    INFO_COMMANDSTATS = 1 << 8,
    INFO_ERRORSTATS = 1 << 9,
    INFO_LATENCYSTATS = 1 << 10,
    INFO_CLUSTER = 1 << 11,
    INFO_KEYSPACE = 1 << 12,
    INFO_RINGFORT = 1 << 13, /* The first of Ringfort's own sections. */
    INFO_REPAIR = 1 << 14,
    INFO_HINTS = 1 << 15,
    INFO_GOSSIP = 1 << 16,
    INFO_TRANSACTIONS = 1 << 17,
    INFO_USERS = 1 << 18,
    INFO_DATABASES = 1 << 19,
};

/* Return the enum info_section bits that the arguments of INFO select. The names "default",
 * "all" and "everything" select groups, no arguments select "default", and unknown names are
 * ignored. */
unsigned info_sections(const struct bytes *names, uint32_t count);
/* Append the selected sections with their headings. `counts` holds the cluster's key counts, or
 * is NULL if they are unknown. `others` is added to the numbers of this node's clients. */
void info_put(struct session *session, unsigned sections, const struct count_result *counts,
              const struct client_counts *others, struct buf *out);
/* Append a description of the fields of Ringfort's own sections, as plain text or as Markdown.
 * The Markdown only names the counters that have no Prometheus metric. */
void info_put_reference(struct buf *out, bool markdown);
