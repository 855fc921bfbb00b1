/* redis/info/figures.c - the figures of one node at one moment. */
#include "redis/info/figures.h"

#include "redis/info/format.h"
#include "redis/session/admission.h"
#include "redis/session/pubsub.h"
#include "redis/session/session.h"

#include <string.h>

static uint64_t eta_ms(uint32_t eta_s)
{
    return eta_s == ETA_UNKNOWN ? FIGURE_UNKNOWN : (uint64_t)eta_s * 1000;
}

static void take_partitions(struct clients *clients, struct figures *figures)
{
    const struct view *view = figures->view;
    struct cluster_stats *cluster = &figures->cluster;
    struct quorum *quorum = clients_quorum(clients);
    size_t count = quorum != NULL ? strlen(view->map) : 0;
    struct partition_state *partitions =
        ARENA_ARRAY(&clients->arena, struct partition_state, count);
    bool rebuilding[CONFIGURATION_MEMBERS_MAX] = {false};

    for (unsigned i = 0; i < view->members_count; i++) {
        rebuilding[i] = view->members[i].rebuilding;
    }
    for (size_t p = 0; p < count; p++) {
        struct partition_state state = quorum_partition_state(quorum, (uint16_t)p, rebuilding);
        cluster->partitions_under_replicated += state.healthy < state.replicas;
        cluster->partitions_unavailable += !state.available;
        partitions[p] = state;
    }
    cluster->partitions = count;
    figures->partitions = partitions;
    if (quorum != NULL) {
        quorum_replica_stats(quorum, &figures->replicas);
    }
}

static struct cluster_stats cluster_stats_of(const struct view *view, int64_t wall_ms)
{
    int64_t backup_age_ms = MAX(wall_ms - (int64_t)view->backup_ms, (int64_t)0);

    return (struct cluster_stats){
        .members = view->present_count,
        .members_live = format_live_count(view),
        .can_change = view->can_agree,
        .configuration = view->configuration,
        .replication_factor = view->n,
        .partitions_moving = view->moving,
        .copies_left = view->copies_left,
        .copies_eta_ms = eta_ms(view->copies_eta_s),
        .backup_age_ms = view->backup_ms == 0 ? FIGURE_UNKNOWN : (uint64_t)backup_age_ms,
    };
}

static struct node_stats node_stats_of(struct clients *clients, const struct figures *figures)
{
    const struct view *view = figures->view;
    const struct shell_stats *shell = &figures->shell;
    const struct storage_stats *storage = &shell->storage;
    int64_t hint_ms = figures->quorum.hints_oldest_ms;
    bool is_measured = shell->process_id != 0; /* The shell has reported at least once. */

    return (struct node_stats){
        .ready = alerts_why_not_ready(clients) == NULL,
        .serving = view->ready,
        .rebuilding = view->rebuilding,
        .uptime_ms = (clients->now.ns - clients->started_ns) / 1000000,
        .starts = view->members_count > 0 ? view->members[view->self].boot : FIGURE_UNKNOWN,
        .connections = sessions_count(clients),
        .connections_max = clients->options->max_clients,
        .connections_queued = admission_queued_count(clients),
        .admission_limit = admission_window(clients),
        .pubsub_published = clients->pubsub->published,
        .pubsub_delivered = clients->pubsub->delivered,
        .allocated_bytes = mem_used(),
        .budget_bytes = clients->options->clients_max_bytes,
        .budget_commands = clients->io.budget->claimed,
        .budget_buffers = clients->io.budget->buffers,
        .budget_refusals = clients->io.budget->refusals,
        .cpu_us = shell->cpu_user_us + shell->cpu_system_us,
        .certificate_expiry_ms =
            shell->certificate_expiry_ms == 0 ? FIGURE_UNKNOWN : shell->certificate_expiry_ms,
        .disk_used_bytes = storage->disk_bytes + storage->unflushed_bytes,
        .disk_free_bytes = is_measured ? shell->disk_free_bytes : FIGURE_UNKNOWN,
        .disk_reserve_bytes = clients->options->disk_reserve_bytes,
        .write_stalled = storage->write_stopped || storage->write_delayed_rate > 0,
        .hints_max_bytes = clients->options->hint_bytes_max,
        .hints_oldest_ms = hint_ms != 0 && hint_ms < clients->now.wall_ms
                               ? (uint64_t)(clients->now.wall_ms - hint_ms)
                               : 0,
        .scrub_period_ms = (uint64_t)clients->options->scrub_period_s * 1000,
        .catch_up_eta_ms = eta_ms(figures->quorum.sync_eta_s),
        .partitions_local = view->partitions_count,
        .partitions_behind = view->partitions_behind,
        .peer_messages_sent = view->peer_messages_sent,
        .peer_messages_received = view->peer_messages_received,
        .peer_bytes_sent = view->peer_bytes_sent,
        .peer_bytes_received = view->peer_bytes_received,
        .peer_writes_dropped = view->peer_writes_dropped,
        .peer_publishes_dropped = view->peer_publishes_dropped,
        .gossip = view->gossip,
    };
}

const struct figures *figures_take(struct clients *clients)
{
    struct figures *figures = arena_alloc_zero(&clients->arena, sizeof(*figures));
    const struct shell_stats *shell = clients->io.shell_stats(clients->io.context);
    const struct alert *alerts = alerts_list(clients);

    figures->view = clients_view(clients);
    figures->clients = clients->stats;
    figures->errors = clients->errors;
    if (shell != NULL) {
        figures->shell = *shell;
    }
    clients->io.quorum_stats(clients->io.context, &figures->quorum);
    figures->node = node_stats_of(clients, figures);
    for (enum alert_kind kind = 0; kind < ALERT_KINDS_COUNT; kind++) {
        figures->node.alerts[kind] = alerts_count(alerts, kind);
    }
    figures->cluster = cluster_stats_of(figures->view, clients->now.wall_ms);
    take_partitions(clients, figures);
    return figures;
}

const char *figures_why_no_restart(struct clients *clients)
{
    const struct cluster_stats *cluster = &figures_take(clients)->cluster;
    const char *not_ready = alerts_why_not_ready(clients);

    if (not_ready != NULL || cluster->partitions_under_replicated == 0) {
        return not_ready;
    }
    return arena_printf(&clients->arena, "%llu of %llu partitions lack a replica",
                        (unsigned long long)cluster->partitions_under_replicated,
                        (unsigned long long)cluster->partitions);
}
