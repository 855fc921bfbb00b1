/* redis/info/figures.h - the figures of one node at one moment, as the metrics export them.
 *
 * The modules count their own events, and nothing here runs on the path of a request. figures_take
 * copies those counters and derives the other figures, at a cost proportional to the number of
 * partitions. Pure. */
#pragma once

#include "redis/info/alerts.h"
#include "redis/session/env.h"

/* The value of a figure that is not known at the moment. */
#define FIGURE_UNKNOWN UINT64_MAX

/* The state of the node. Every figure is a uint64_t, so that the table of metrics can address it by
 * its offset. Conditions are 0 or 1. */
struct node_stats {
    uint64_t ready, serving, rebuilding, uptime_ms, starts;
    uint64_t alerts[ALERT_KINDS_COUNT];
    uint64_t connections, connections_max, connections_queued, admission_limit;
    uint64_t pubsub_published, pubsub_delivered;
    uint64_t allocated_bytes, cpu_us;
    uint64_t certificate_expiry_ms;
    uint64_t budget_bytes, budget_commands, budget_buffers, budget_refusals;
    uint64_t disk_used_bytes, disk_free_bytes, disk_reserve_bytes, write_stalled;
    uint64_t hints_max_bytes, hints_oldest_ms, scrub_period_ms, catch_up_eta_ms;
    uint64_t partitions_local, partitions_behind;
    uint64_t peer_messages_sent, peer_messages_received, peer_bytes_sent, peer_bytes_received;
    uint64_t peer_writes_dropped, peer_publishes_dropped;
    struct gossip_stats gossip;
};

/* The state of the whole cluster, as this node sees it. */
struct cluster_stats {
    uint64_t members, members_live, can_change, configuration, replication_factor;
    uint64_t partitions, partitions_under_replicated, partitions_unavailable, partitions_moving;
    uint64_t copies_left, copies_eta_ms;
    uint64_t backup_age_ms;
};

struct figures {
    const struct view *view;
    const struct partition_state *partitions; /* By partition; cluster.partitions entries. */
    struct node_stats node;
    struct cluster_stats cluster;
    struct clients_stats clients;
    struct reply_errors errors;
    struct quorum_stats quorum;
    struct replica_stats replicas;
    struct shell_stats shell; /* The shell refreshes these once a second. */
};

/* Return the current figures. The result lives in the arena of `clients`, until the event ends. The
 * function works while the node is not serving. */
const struct figures *figures_take(struct clients *clients);
/* Return NULL if this node is safe to restart: it is ready, and every partition in the cluster has
 * all its replicas.
 * Otherwise return the reason, which lives in the arena of `clients`. */
const char *figures_why_no_restart(struct clients *clients);
