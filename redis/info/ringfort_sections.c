#include "redis/info/ringfort_sections.h"

#include "redis/info/alerts.h"
#include "redis/info/format.h"
#include "redis/session/admission.h"
#include "redis/session/large_value.h"
#include "redis/session/session.h"

typedef unsigned long long ull;

struct field {
    const char *name;
    uint64_t value;
};

static void put_fields(const struct field *fields, size_t count, struct buf *out)
{
    for (size_t i = 0; i < count; i++) {
        buf_printf(out, "%s:%llu\r\n", fields[i].name, (ull)fields[i].value);
    }
}

static void put_quorum(struct clients *clients, struct buf *out)
{
    struct quorum_stats s;

    clients->io.quorum_stats(clients->io.context, &s);
    const struct field fields[] = {
        {"ops_get", s.ops[OP_GET]},
        {"ops_set", s.ops[OP_SET]},
        {"ops_del", s.ops[OP_DEL]},
        {"ops_causal_get", s.ops[OP_CAUSAL_GET]},
        {"ops_causal_set", s.ops[OP_CAUSAL_SET]},
        {"ops_causal_del", s.ops[OP_CAUSAL_DEL]},
        {"ops_ttl_update", s.ops[OP_EXPIRE]},
        {"ops_increment", s.ops[OP_INCREMENT]},
        {"ops_forwarded", s.ops_forwarded},
        {"requests_in_flight", s.requests_in_flight},
        {"outcome_no_quorum", s.outcome_no_quorum},
        {"outcome_uncertain", s.outcome_uncertain},
        {"outcome_busy", s.outcome_busy},
        {"outcome_corrupt", s.outcome_corrupt},
        {"outcome_disk_full", s.outcome_disk_full},
        {"suspect_replica_waits", s.suspect_replica_waits},
        {"hedges_sent", s.hedges_sent},
        {"hedges_denied", s.hedges_denied},
        {"hedges_late", s.hedges_late},
        {"slow_replica_probes", s.slow_replica_probes},
        {"reads_without_repair", s.reads_without_repair},
        {"read_repair_started", s.read_repair_started},
        {"read_repair_applied", s.read_repair_applied},
        {"replica_rejected_busy", s.replica_rejected_busy},
        {"replica_writes_applied", s.replica_writes_applied},
        {"replica_writes_duplicate", s.replica_writes_duplicate},
        {"replica_reads", s.replica_reads},
        {"replica_reads_matching", s.replica_reads_matching},
        {"cache_hits", s.cache_hits},
        {"cache_misses", s.cache_misses},
        {"cache_bytes", s.cache_bytes},
        {"cache_entries", s.cache_entries},
        {"records_read", s.records_read},
        {"records_scanned", s.records_scanned},
        {"disk_reads_in_flight", s.disk_reads_in_flight},
        {"waiting_for_fsync", s.waiting_for_fsync},
        {"corrupt_records", s.corrupt_records},
        {"log_entries", s.log_entries},
        {"log_bytes", s.log_bytes},
        {"log_segments", s.log_segments},
        {"log_truncated", s.log_truncated},
        {"tombstones_collected", s.tombstones_collected},
        {"versions_expired", s.versions_expired},
        {"page_gc_pending", s.page_gc.pending},
        {"page_gc_collections_checked", s.page_gc.collections_checked},
        {"page_gc_collections_ended", s.page_gc.collections_ended},
        {"page_gc_pages_deleted", s.page_gc.pages_deleted},
        {"page_gc_passes", s.page_gc.passes},
        {"page_gc_failures", s.page_gc.failures},
        {"large_values", s.large_values},
        {"large_chunks_fetched", s.large_chunks_fetched},
        {"large_messages_waiting", s.large_messages_waiting},
        {"large_bytes_in_memory", large_value_memory(clients)},
        {"client_memory_max", clients->options->clients_max_bytes},
        {"client_memory_commands", clients->io.budget->claimed},
        {"client_memory_buffers", clients->io.budget->buffers},
        {"client_memory_peak", clients->io.budget->peak},
        {"client_memory_refusals", clients->io.budget->refusals},
    };

    put_fields(fields, ARRAY_COUNT(fields), out);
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
    static const char *const LEVELS[] = {"ok", "low", "full"};
    buf_printf(out, "disk_free_bytes:%llu\r\ndisk_bytes:%llu\r\n", (ull)shell->disk_free_bytes,
               (ull)storage->disk_bytes);
    const struct view *view = clients_view(clients);
    buf_printf(out,
               "disk_reserve_bytes:%llu\r\ndisk_space_level:%s\r\ndisk_shortfall_bytes:%llu\r\n",
               (ull)clients->options->disk_reserve_bytes, LEVELS[view->disk_space],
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
                       format_member_state(member), (ull)member->since_ms);
        }
    }
}

void ringfort_sections_put_node(struct clients *clients, struct buf *out)
{
    const struct view *view = clients_view(clients);
    const struct view_member *self = view->members_count > 0 ? view->members + view->self : NULL;

    buf_printf(out, "ringfort_version:%s\r\ncluster_name:%s\r\nnode_name:%s\r\nnode_id:%s\r\n",
               RINGFORT_VERSION, view->cluster_name, self == NULL ? "" : self->name,
               self == NULL ? "" : self->id);
    buf_printf(out, "boot_count:%llu\r\nactor:%016llx\r\nconfiguration:%llu\r\n",
               (ull)view->members[view->self].boot, (ull)view->identity.actor,
               (ull)view->configuration);
    buf_printf(out, "serving:%d\r\nn:%u\r\nr:%u\r\nw:%u\r\n", view->ready, view->n, view->r,
               view->w);
    buf_printf(out, "ready:%d\r\npartitions_behind:%u\r\nalerts:%u\r\n",
               alerts_why_not_ready(clients) == NULL, view->partitions_behind,
               alerts_count(alerts_list(clients), ALERT_KINDS_COUNT));
    buf_printf(out, "waiting:%s\r\n", view->waiting == NULL ? "" : view->waiting);
    buf_printf(out, "rebuilding:%d\r\nstore_epoch:%u\r\n", view->rebuilding,
               view->identity.store_epoch);
    buf_printf(out, "members:%u\r\nmembers_live:%u\r\npartitions:%u\r\npartitions_reachable:%u\r\n",
               view->present_count, format_live_count(view), view->partitions_count,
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

void ringfort_sections_put_repair(struct clients *clients, struct buf *out)
{
    struct quorum_stats s;

    clients->io.quorum_stats(clients->io.context, &s);
    const struct field fields[] = {
        {"read_repair_bytes_received", s.read_repair_bytes_received},
        {"replica_rejected_syncing", s.replica_rejected_syncing},
        {"vnodes_ready", s.syncing[SYNC_NONE]},
        {"vnodes_syncing_truncated", s.syncing[SYNC_TRUNCATED]},
        {"vnodes_syncing_suspect", s.syncing[SYNC_SUSPECT]},
        {"vnodes_syncing_data_loss", s.syncing[SYNC_DATA_LOSS]},
        {"vnodes_syncing_corrupt", s.syncing[SYNC_CORRUPT]},
        {"vnodes_joining", s.syncing[SYNC_JOINING]},
        {"vnodes_draining", s.syncing[SYNC_DRAINING]},
        {"vnodes_in_cleanup", s.syncing[SYNC_DROPPING]},
        {"anti_entropy_bytes_received", s.anti_entropy_bytes_received},
        {"anti_entropy_vectors_sent", s.anti_entropy_vectors_sent},
        {"anti_entropy_digests_sent", s.anti_entropy_digests_sent},
        {"anti_entropy_digest_mismatches", s.anti_entropy_digest_mismatches},
        {"anti_entropy_responses_sent", s.anti_entropy_responses_sent},
        {"anti_entropy_responses_applied", s.anti_entropy_responses_applied},
        {"anti_entropy_keys_sent", s.anti_entropy_keys_sent},
        {"anti_entropy_bytes_sent", s.anti_entropy_bytes_sent},
        {"version_vector_entries", s.version_vector_entries},
        {"version_vector_entries_max", s.version_vector_entries_max},
        {"transfers_started", s.transfers_started},
        {"transfers_completed", s.transfers_completed},
        {"transfer_bytes_truncated", s.transfer_bytes_by_reason[SYNC_TRUNCATED]},
        {"transfer_bytes_suspect", s.transfer_bytes_by_reason[SYNC_SUSPECT]},
        {"transfer_bytes_data_loss", s.transfer_bytes_by_reason[SYNC_DATA_LOSS]},
        {"transfer_bytes_corrupt", s.transfer_bytes_by_reason[SYNC_CORRUPT]},
        {"transfer_bytes_received", s.transfer_bytes_received},
        {"transfer_batches_received", s.transfer_batches_received},
        {"transfer_batches_retried", s.transfer_batches_retried},
        {"transfer_batches_sent", s.transfer_batches_sent},
        {"transfer_bytes_sent", s.transfer_bytes_sent},
        {"sync_keys", s.sync_keys},
        {"cleanup_keys_deleted", s.cleanup_keys_deleted},
        {"scrub_comparisons", s.scrub_comparisons},
        {"scrub_mismatches", s.scrub_mismatches},
        {"scrub_corrupt_vnodes", s.scrub_corrupt_vnodes},
        {"scrub_rebuilds_pending", s.scrub_rebuilds_pending},
        {"scrub_rebuilds_completed", s.scrub_rebuilds_completed},
        {"scrub_scanned_partitions", s.scrub_scanned_partitions},
        {"scrub_scanned_bytes", s.scrub_scanned_bytes},
        {"scrub_scan_mismatches", s.scrub_scan_mismatches},
        {"scrub_scans_pending", s.scrub_scans_pending},
        {"scrub_oldest_unverified_s", s.scrub_oldest_unverified_ms / 1000},
        {"startup_check_failures", s.startup_check_failures},
        {"orphan_writes_resolved", s.orphan_writes_resolved},
        {"orphan_writes_pending", s.orphan_writes_pending},
        {"counters_compacted", s.counters_compacted},
        {"stale_store_epoch_messages", s.stale_store_epoch_messages},
        {"older_epoch_requests", s.older_epoch_requests},
        {"newer_epoch_messages", s.newer_epoch_messages},
    };

    put_fields(fields, ARRAY_COUNT(fields), out);
    const struct view *view = clients_view(clients);
    if (s.syncing[SYNC_JOINING] > 0) { /* More partitions may follow the current ones. */
        s.sync_eta_s = MAX(s.sync_eta_s, view->copies_eta_s);
    }
    /* Anti-entropy has no estimate, but its remaining time is not 0. */
    bool other_work = view->partitions_behind + s.syncing[SYNC_JOINING] > 0;
    if (s.sync_eta_s == ETA_UNKNOWN || (s.sync_eta_s == 0 && other_work)) {
        buf_printf(out, "sync_eta_s:unknown\r\n");
    } else {
        buf_printf(out, "sync_eta_s:%u\r\n", s.sync_eta_s);
    }
}

void ringfort_sections_put_hints(struct clients *clients, struct buf *out)
{
    struct quorum_stats s;
    int64_t age_ms = 0;

    clients->io.quorum_stats(clients->io.context, &s);
    if (s.hints_oldest_ms != 0 && s.hints_oldest_ms < clients->now.wall_ms) {
        age_ms = clients->now.wall_ms - s.hints_oldest_ms;
    }
    const struct field fields[] = {
        {"sloppy_writes", s.sloppy_writes},
        {"hints_recovered", s.hints_recovered},
        {"hints_stored", s.hints_stored},
        {"hints_delivered", s.hints_delivered},
        {"hints_merged", s.hints_merged},
        {"hints_corrupt", s.hints_corrupt},
        {"hints_rejected", s.hints_rejected},
        {"hints_pending", s.hints_pending},
        {"hints_pending_bytes", s.hints_pending_bytes},
        {"hints_bytes_max", clients->options->hint_bytes_max},
        {"hints_oldest_age_ms", (uint64_t)age_ms},
    };

    put_fields(fields, ARRAY_COUNT(fields), out);
}

void ringfort_sections_put_transactions(struct clients *clients, struct buf *out)
{
    struct quorum_stats s;

    clients->io.quorum_stats(clients->io.context, &s);
    const struct field fields[] = {
        {"txn_commits", s.scheduler.commits},
        {"txn_token_replays", s.scheduler.token_replays},
        {"txn_uncertain", s.scheduler.uncertain},
        {"txn_limit_exceeded", s.scheduler.limit_exceeded},
        {"txn_refused", s.scheduler.refused},
        {"txn_in_flight", s.scheduler.in_flight},
        {"txn_forwarded", s.scheduler.forwarded},
        {"txn_batches", s.scheduler.batches},
        {"txn_batched", s.scheduler.batched},
        {"txn_batch_size_max", s.scheduler.batch_size_max},
        {"txn_retries", s.scheduler.retries},
        {"txn_reservations", s.scheduler.reservations},
        {"txn_writes_delayed", s.scheduler.writes_delayed},
        {"txn_recoveries", s.txn_recoveries},
        {"txn_intents", s.txn_intents},
        {"txn_blocked_intents", s.txn_blocked_intents},
        {"txn_oldest_intent_ms", s.txn_oldest_intent_ms},
    };

    put_fields(fields, ARRAY_COUNT(fields), out);
}

void ringfort_sections_put_gossip(struct clients *clients, struct buf *out)
{
    const struct view *view = clients_view(clients);
    const struct gossip_stats *stats = &view->gossip;
    const struct field fields[] = {
        {"gossip_probe_ms", clients->options->gossip.probe_ms},
        {"gossip_local_health", stats->health},
        {"gossip_probes", stats->probes},
        {"gossip_probes_failed", stats->probes_failed},
        {"gossip_refutations", stats->refutations},
        {"gossip_local_pauses", stats->pauses},
        {"gossip_sent", stats->sent},
        {"gossip_sent_bytes", stats->bytes_sent},
        {"gossip_received", stats->received},
        {"gossip_received_bytes", stats->bytes_received},
        {"gossip_rejected", stats->refused},
        {"gossip_replayed", stats->replayed},
    };

    put_fields(fields, ARRAY_COUNT(fields), out);
    for (unsigned i = 0; i < view->members_count; i++) {
        const struct verdict *verdict = &view->members[i].verdict;
        buf_printf(out, "gossip_member%u:name=%s,state=%s,since_ms=%llu,reported_by=", i,
                   view->members[i].name, format_gossip_state(verdict), (ull)verdict->since_ms);
        for (const char *at = verdict->accusers; *at != '\0'; at++) {
            buf_put_u8(out, *at == ' ' ? '+' : (uint8_t)*at);
        }
        buf_printf(out, "\r\n");
    }
}
