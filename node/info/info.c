#include "node/info/info.h"

#include "node/info/alerts.h"
#include "node/info/anti_entropy.h"
#include "node/info/command_stats.h"
#include "node/info/gossip.h"
#include "node/info/hints.h"
#include "node/info/process.h"
#include "node/info/status.h"
#include "node/resp/slot_map.h"
#include "node/session/admission.h"
#include "node/session/hold.h"
#include "node/session/large_value.h"
#include "node/session/session.h"
#include "ring/slot.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { ONE_S_NS = 1000000000 };

typedef unsigned long long ull;

static const struct view_member *self_of(const struct view *view)
{
    return view->members_count > 0 ? view->members + view->self : NULL;
}

static void put_server(struct clients *clients, enum listener_mode listener_mode, struct buf *out)
{
    const struct view_member *self = self_of(clients_view(clients));
    const struct shell_stats *shell = clients->io.shell_stats(clients->io.context);
    uint64_t up_s = (clients->now.ns - clients->started_ns) / ONE_S_NS;
    bool cluster = listener_mode == LISTENER_CLUSTER;
    unsigned port = self == NULL ? 0 : cluster ? self->cluster_port : self->client_port;

    buf_printf(out, "redis_version:%s\r\nredis_git_sha1:00000000\r\nredis_git_dirty:0\r\n",
               REDIS_VERSION);
    buf_printf(out, "redis_build_id:ringfort-%s\r\nredis_mode:%s\r\n", RINGFORT_VERSION,
               cluster ? "cluster" : "standalone");
    buf_printf(out, "server_name:ringfort\r\nringfort_version:%s\r\n", RINGFORT_VERSION);
    buf_printf(out, "os:Linux\r\narch_bits:%zu\r\nmultiplexing_api:epoll\r\ngcc_version:%s\r\n",
               sizeof(void *) * 8, __VERSION__);
    buf_printf(out, "monotonic_clock:POSIX clock_gettime\r\natomicvar_api:c11-builtin\r\n");
    buf_printf(out, "process_id:%u\r\nprocess_supervised:no\r\n",
               shell == NULL ? 0 : shell->process_id);
    buf_printf(out, "run_id:%s\r\ntcp_port:%u\r\n", self == NULL ? "" : self->id, port);
    buf_printf(out, "server_time_usec:%lld\r\n", (long long)clients->now.wall_ms * 1000);
    buf_printf(out, "uptime_in_seconds:%llu\r\nuptime_in_days:%llu\r\n", (ull)up_s,
               (ull)(up_s / 86400));
    buf_printf(out, "hz:10\r\nconfigured_hz:10\r\nlru_clock:%llu\r\n",
               (ull)(clients->now.wall_ms / 1000) & 0xffffff);
    buf_printf(out, "executable:ringfort\r\nconfig_file:\r\nio_threads_active:0\r\n");
}

static void put_clients(struct clients *clients, enum listener_mode listener_mode, struct buf *out)
{
    MAYBE(listener_mode == LISTENER_STANDALONE);
    buf_printf(out, "connected_clients:%u\r\ncluster_connections:0\r\nmaxclients:%u\r\n",
               sessions_count(clients), clients->options->max_clients);
    size_t input_max = 0;
    uint64_t output_max = 0;
    unsigned blocked = 0; /* Only CLIENT PAUSE blocks a client. */
    LIST_FOR (item, sessions_all(clients)) {
        const struct session *session = CONTAINER_OF(item, struct session, link);
        blocked += session->block == BLOCK_PAUSE;
        input_max = MAX(input_max, session->input.buf.capacity);
        output_max = MAX(output_max, session->calls.held_bytes + session->output.unread_bytes);
    }
    buf_printf(out,
               "client_recent_max_input_buffer:%zu\r\nclient_recent_max_output_buffer:%llu\r\n",
               input_max, (ull)output_max);
    buf_printf(out, "blocked_clients:%u\r\ntracking_clients:0\r\nclients_in_timeout_table:0\r\n",
               blocked);
    buf_printf(out, "paused_clients:%u\r\npeak_clients:%u\r\n", sessions_paused_count(clients),
               clients->stats.clients_peak);
}

static void put_replication(struct clients *clients, enum listener_mode listener_mode,
                            struct buf *out)
{
    const struct view_member *self = self_of(clients_view(clients));

    MAYBE(listener_mode == LISTENER_STANDALONE);
    buf_printf(out, "role:master\r\nconnected_slaves:0\r\nmaster_failover_state:no-failover\r\n");
    buf_printf(out,
               "master_replid:%s\r\nmaster_replid2:%040d\r\nmaster_repl_offset:0\r\nsecond_repl_"
               "offset:-1\r\n",
               self == NULL ? "" : self->id, 0);
    buf_printf(out, "repl_backlog_active:0\r\nrepl_backlog_size:0\r\n"
                    "repl_backlog_first_byte_offset:0\r\nrepl_backlog_histlen:0\r\n");
}

static void put_cpu(struct clients *clients, enum listener_mode listener_mode, struct buf *out)
{
    const struct shell_stats *shell = clients->io.shell_stats(clients->io.context);
    uint64_t system_us = shell == NULL ? 0 : shell->cpu_system_us;
    uint64_t user_us = shell == NULL ? 0 : shell->cpu_user_us;

    MAYBE(listener_mode == LISTENER_STANDALONE);
    buf_printf(out, "used_cpu_sys:%llu.%06llu\r\nused_cpu_user:%llu.%06llu\r\n",
               (ull)(system_us / 1000000), (ull)(system_us % 1000000), (ull)(user_us / 1000000),
               (ull)(user_us % 1000000));
    buf_printf(out, "used_cpu_sys_children:0.000000\r\nused_cpu_user_children:0.000000\r\n");
    buf_printf(out,
               "used_cpu_sys_main_thread:%llu.%06llu\r\nused_cpu_user_main_thread:%llu.%06llu\r\n",
               (ull)(system_us / 1000000), (ull)(system_us % 1000000), (ull)(user_us / 1000000),
               (ull)(user_us % 1000000));
}

static void put_modules(struct clients *clients, enum listener_mode listener_mode, struct buf *out)
{
    MAYBE(listener_mode == LISTENER_STANDALONE);
    MAYBE(hold_is_draining(clients));
    MAYBE(out->size > 0); /* Ringfort has no modules. */
}

/* usec is the time from request to reply, including waits for replicas and disks. */
static void put_commandstats(struct clients *clients, enum listener_mode listener_mode,
                             struct buf *out)
{
    MAYBE(listener_mode == LISTENER_STANDALONE);
    for (unsigned i = 0; i < clients->commands->count; i++) {
        const struct command_stats *stats = clients->command_stats + i;
        if (stats->calls + stats->rejected > 0) {
            buf_printf(out,
                       "cmdstat_%s:calls=%llu,usec=%llu,usec_per_call=%.2f,rejected_calls=%llu,"
                       "failed_calls=%llu\r\n",
                       clients->commands->rows[i].name, (ull)stats->calls, (ull)stats->us,
                       stats->calls == 0 ? 0.0 : (double)stats->us / (double)stats->calls,
                       (ull)stats->rejected, (ull)stats->failed);
        }
    }
}

static void put_latencystats(struct clients *clients, enum listener_mode listener_mode,
                             struct buf *out)
{
    MAYBE(listener_mode == LISTENER_STANDALONE);
    for (unsigned i = 0; i < clients->commands->count; i++) {
        const char *percentile = clients->options->latency_percentiles;
        if (clients->command_stats[i].latency == NULL || *percentile == '\0') {
            continue;
        }
        buf_printf(out, "latency_percentiles_usec_%s:", clients->commands->rows[i].name);
        while (*percentile != '\0') {
            int size = (int)strcspn(percentile, " ");
            double part = strtod(percentile, NULL) / 100;
            buf_printf(out, "p%.*s=%.3f", size, percentile,
                       command_stats_percentile_us(clients->command_stats[i].latency, part));
            percentile += size;
            if (*percentile == ' ') {
                buf_put_u8(out, ',');
                percentile++;
            }
        }
        buf_printf(out, "\r\n");
    }
}

static void put_errorstats(struct clients *clients, enum listener_mode listener_mode,
                           struct buf *out)
{
    MAYBE(listener_mode == LISTENER_STANDALONE);
    for (unsigned i = 0; i < clients->errors.count; i++) {
        buf_printf(out, "errorstat_%s:count=%llu\r\n", clients->errors.items[i].prefix,
                   (ull)clients->errors.items[i].count);
    }
}

static void put_cluster(struct clients *clients, enum listener_mode listener_mode, struct buf *out)
{
    MAYBE(hold_is_draining(clients));
    buf_printf(out, "cluster_enabled:%d\r\n", listener_mode == LISTENER_CLUSTER);
}

/* ---- # Ringfort ---- */

static void put_quorum(struct clients *clients, struct buf *out)
{
    struct quorum_stats s;

    clients->io.quorum_stats(clients->io.context, &s);
    const struct {
        const char *name;
        uint64_t value;
    } FIELDS[] = {
        {"ops_get", s.ops[OP_GET]},
        {"ops_set", s.ops[OP_SET]},
        {"ops_del", s.ops[OP_DEL]},
        {"ops_causal_get", s.ops[OP_CAUSAL_GET]},
        {"ops_causal_set", s.ops[OP_CAUSAL_SET]},
        {"ops_causal_del", s.ops[OP_CAUSAL_DEL]},
        {"ops_ttl_update", s.ops[OP_TOUCH]},
        {"ops_increment", s.ops[OP_INCREMENT]},
        {"ops_forwarded", s.ops_forwarded},
        {"reads_without_repair", s.reads_without_repair},
        {"read_repair_started", s.read_repair_started},
        {"hedges_sent", s.hedges_sent},
        {"hedges_denied", s.hedges_denied},
        {"hedges_late", s.hedges_late},
        {"slow_replica_probes", s.slow_replica_probes},
        {"outcome_no_quorum", s.outcome_no_quorum},
        {"suspect_replica_waits", s.suspect_replica_waits},
        {"outcome_uncertain", s.outcome_uncertain},
        {"outcome_busy", s.outcome_busy},
        {"outcome_corrupt", s.outcome_corrupt},
        {"outcome_disk_full", s.outcome_disk_full},
        {"replica_rejected_busy", s.replica_rejected_busy},
        {"replica_writes_applied", s.replica_writes_applied},
        {"replica_writes_duplicate", s.replica_writes_duplicate},
        {"read_repair_applied", s.read_repair_applied},
        {"replica_reads", s.replica_reads},
        {"replica_reads_matching", s.replica_reads_matching},
        {"cache_hits", s.cache_hits},
        {"cache_misses", s.cache_misses},
        {"cache_bytes", s.cache_bytes},
        {"cache_entries", s.cache_entries},
        {"records_read", s.records_read},
        {"records_scanned", s.records_scanned},
        {"log_entries", s.log_entries},
        {"log_bytes", s.log_bytes},
        {"log_segments", s.log_segments},
        {"log_truncated", s.log_truncated},
        {"tombstones_collected", s.tombstones_collected},
        {"versions_expired", s.versions_expired},
        {"corrupt_records", s.corrupt_records},
        {"large_values", s.large_values},
        {"large_chunks_fetched", s.large_chunks_fetched},
        {"large_messages_waiting", s.large_messages_waiting},
        {"large_bytes_in_memory", large_value_memory(clients)},
        {"requests_in_flight", s.requests_in_flight},
        {"disk_reads_in_flight", s.disk_reads_in_flight},
        {"waiting_for_fsync", s.waiting_for_fsync},
    };

    for (size_t i = 0; i < ARRAY_COUNT(FIELDS); i++) {
        buf_printf(out, "%s:%llu\r\n", FIELDS[i].name, (ull)FIELDS[i].value);
    }
}

static void put_process_stats(struct clients *clients, struct buf *out)
{
    const struct shell_stats *shell = clients->io.shell_stats(clients->io.context);

    if (shell == NULL) {
        return;
    }
    const struct storage_stats *storage = &shell->storage;
    buf_printf(out, "syscalls_read:%llu\r\nsyscalls_write:%llu\r\nfsyncs:%llu\r\n",
               (ull)shell->syscalls_read, (ull)shell->syscalls_write, (ull)shell->syncs);
    buf_printf(out, "admission_limit:%u\r\nclients_queued:%u\r\n", admission_window(clients),
               admission_queued_count(clients));
    buf_printf(out, "event_loop_stall_ms_max:%llu\r\n", (ull)shell->slice_us_max / 1000);
    static const char *const ROOM[] = {"ok", "low", "full"};
    buf_printf(out, "disk_free_bytes:%llu\r\ndisk_bytes:%llu\r\n", (ull)shell->disk_free_bytes,
               (ull)storage->disk_bytes);
    const struct view *view = clients_view(clients);
    buf_printf(out,
               "disk_reserve_bytes:%llu\r\ndisk_space_level:%s\r\ndisk_shortfall_bytes:%llu\r\n",
               (ull)clients->options->disk_reserve_bytes, ROOM[view->room],
               view->members_count == 0 ? 0 : (ull)view->members[view->self].missing);
    buf_printf(out, "storage_gets:%llu\r\nstorage_gets_from_disk:%llu\r\n", (ull)storage->gets,
               (ull)storage->gets_missed_memory);
    buf_printf(out, "storage_puts:%llu\r\nstorage_deletes:%llu\r\nstorage_commits:%llu\r\n",
               (ull)storage->puts, (ull)storage->deletes, (ull)storage->commits);
    buf_printf(out, "storage_commit_bytes:%llu\r\nstorage_background_errors:%llu\r\n",
               (ull)storage->commit_bytes, (ull)storage->background_errors);
    buf_printf(out, "storage_write_stopped:%d\r\nstorage_write_delayed_rate:%llu\r\n",
               storage->write_stopped, (ull)storage->write_delayed_rate);
}

/* The states are those of RF.STATUS. The gossip section adds the reporters of a failure. */
static void put_member_states(const struct view *view, struct buf *out)
{
    for (unsigned i = 0; i < view->members_count; i++) {
        const struct view_member *member = &view->members[i];
        if (member->status != MEMBER_GONE) {
            buf_printf(out, "member%u:name=%s,state=%s,since_ms=%llu\r\n", i, member->name,
                       info_member_state(member), (ull)member->since_ms);
        }
    }
}

static void put_ringfort(struct clients *clients, enum listener_mode listener_mode, struct buf *out)
{
    const struct view *view = clients_view(clients);
    const struct view_member *self = self_of(view);

    MAYBE(listener_mode == LISTENER_STANDALONE);
    buf_printf(out, "ringfort_version:%s\r\ncluster_name:%s\r\nnode_name:%s\r\nnode_id:%s\r\n",
               RINGFORT_VERSION, view->cluster_name, self == NULL ? "" : self->name,
               self == NULL ? "" : self->id);
    buf_printf(out, "boot_count:%llu\r\nactor:%016llx\r\nconfiguration:%llu\r\n", (ull)view->boot,
               (ull)view->actor, (ull)view->configuration);
    buf_printf(out, "serving:%d\r\nn:%u\r\nr:%u\r\nw:%u\r\n", view->ready, view->n, view->r,
               view->w);
    buf_printf(out, "ready:%d\r\npartitions_behind:%u\r\nalerts:%u\r\n",
               alerts_why_not_ready(clients) == NULL, view->partitions_behind,
               alerts_count(alerts_list(clients), ALERT_KINDS_COUNT));
    buf_printf(out, "waiting:%s\r\n", view->waiting == NULL ? "" : view->waiting);
    buf_printf(out, "rebuilding:%d\r\nstore_epoch:%u\r\n", view->rebuilding, view->store_epoch);
    buf_printf(out, "members:%u\r\nmembers_live:%u\r\npartitions:%u\r\npartitions_reachable:%u\r\n",
               view->present_count, info_count_live(view), view->partitions_count,
               view->partitions_reachable);
    buf_printf(out, "partitions_without_quorum:%u\r\npartitions_moving:%u\r\ncopies_left:%u\r\n",
               view->lost, view->moving, view->copies_left);
    put_member_states(view, out);
    buf_printf(out, "peer_messages_sent:%llu\r\npeer_messages_received:%llu\r\n",
               (ull)view->peer_messages_sent, (ull)view->peer_messages_received);
    buf_printf(
        out, "peer_bytes_sent:%llu\r\npeer_bytes_received:%llu\r\npeer_writes_dropped:%llu\r\n",
        (ull)view->peer_bytes_sent, (ull)view->peer_bytes_received, (ull)view->peer_writes_dropped);
    buf_printf(out,
               "pubsub_published:%llu\r\npubsub_delivered:%llu\r\npeer_publishes_dropped:%llu\r\n",
               (ull)clients->pubsub->published, (ull)clients->pubsub->delivered,
               (ull)view->peer_publishes_dropped);
    put_quorum(clients, out);
    put_process_stats(clients, out);
}

/* ---- # Keyspace ---- */

/* A node's share of the slots, as a range in which the shares of all members are laid end to
 * end. */
struct share {
    unsigned first, end;
};

static struct share slot_share_of(const struct view *view, enum listener_mode listener_mode)
{
    struct share share = {0, 0};

    if (listener_mode == LISTENER_STANDALONE || view->place == NULL) {
        return (struct share){0, SLOTS_COUNT};
    }
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        unsigned primary = slot_map_primary(view, slot);
        share.first += primary < view->self;
        share.end += primary <= view->self;
    }
    return share;
}

/* Append this node's share of the cluster-wide counts. Tools add up the shares of all nodes, so
 * the rounding must preserve the sum. */
static void put_database(unsigned database, uint64_t keys, uint64_t expires, uint64_t ttl_ms,
                         struct share share, struct buf *out)
{
    uint64_t first = keys * share.first / SLOTS_COUNT;
    uint64_t end = keys * share.end / SLOTS_COUNT;

    if (end > first) {
        buf_printf(out, "db%u:keys=%llu,expires=%llu,avg_ttl=%llu\r\n", database,
                   (ull)(end - first), (ull)(expires * end / keys - expires * first / keys),
                   (ull)ttl_ms);
    }
}

static void put_keyspace(struct clients *clients, enum listener_mode listener_mode,
                         const struct count_result *counts, struct buf *out)
{
    struct share share = slot_share_of(clients_view(clients), listener_mode);
    struct quorum_stats stats;

    if (counts == NULL || counts->outcome != OUTCOME_DONE) {
        return;
    }
    clients->io.quorum_stats(clients->io.context, &stats);
    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        put_database(i, counts->keys[i], counts->expires[i], stats.ttl_ms[i], share, out);
    }
}

/* ---- Sections ---- */

static const struct {
    const char *name, *title;
    void (*put)(struct clients *, enum listener_mode, struct buf *);
} SECTIONS[] = {
    {"server", "Server", put_server},
    {"clients", "Clients", put_clients},
    {"memory", "Memory", info_put_memory},
    {"persistence", "Persistence", info_put_persistence},
    {"stats", "Stats", info_put_stats},
    {"replication", "Replication", put_replication},
    {"cpu", "CPU", put_cpu},
    {"modules", "Modules", put_modules},
    {"commandstats", "Commandstats", put_commandstats},
    {"errorstats", "Errorstats", put_errorstats},
    {"latencystats", "Latencystats", put_latencystats},
    {"cluster", "Cluster", put_cluster},
    {"keyspace", "Keyspace", NULL},
    {"ringfort", "Ringfort", put_ringfort},
    {"repair", "Repair", info_put_repair},
    {"hints", "Hints", info_put_hints},
    {"gossip", "Gossip", info_put_gossip},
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
            SECTIONS[i].put(clients, listener_mode, out);
        } else {
            put_keyspace(clients, listener_mode, counts, out);
        }
    }
}
