/* node/info/anti_entropy.c - the repair section of INFO: anti-entropy, partition transfer and
 * scrub. */
#include "node/info/anti_entropy.h"

typedef unsigned long long ull;

void info_put_repair(struct clients *clients, enum listener_mode listener_mode, struct buf *out)
{
    struct quorum_stats s;

    MAYBE(listener_mode == LISTENER_STANDALONE);
    clients->io.quorum_stats(clients->io.context, &s);
    const struct {
        const char *name;
        uint64_t value;
    } FIELDS[] = {
        {"vnodes_ready", s.syncing[SYNC_NONE]},
        {"vnodes_syncing_truncated", s.syncing[SYNC_TRUNCATED]},
        {"vnodes_syncing_data_loss", s.syncing[SYNC_AMNESIAC]},
        {"vnodes_syncing_corrupt", s.syncing[SYNC_DAMAGED]},
        {"vnodes_joining", s.syncing[SYNC_JOINING]},
        {"vnodes_draining", s.syncing[SYNC_DRAINING]},
        {"vnodes_in_cleanup", s.syncing[SYNC_DROPPING]},
        {"cleanup_keys_deleted", s.cleanup_keys_deleted},
        {"scrub_comparisons", s.scrub_comparisons},
        {"scrub_mismatches", s.scrub_mismatches},
        {"scrub_corrupt_vnodes", s.scrub_corrupt_vnodes},
        {"startup_check_failures", s.startup_check_failures},
        {"scrub_rebuilds_pending", s.scrub_rebuilds_pending},
        {"scrub_rebuilds_completed", s.scrub_rebuilds_completed},
        {"scrub_scanned_partitions", s.scrub_scanned_partitions},
        {"scrub_scanned_bytes", s.scrub_scanned_bytes},
        {"scrub_scan_mismatches", s.scrub_scan_mismatches},
        {"scrub_scans_pending", s.scrub_scans_pending},
        {"scrub_oldest_unverified_s", s.scrub_oldest_unverified_ms / 1000},
        {"anti_entropy_bytes_received", s.anti_entropy_bytes_received},
        {"read_repair_bytes_received", s.read_repair_bytes_received},
        {"transfer_bytes_truncated", s.transfer_bytes_by_reason[SYNC_TRUNCATED]},
        {"transfer_bytes_data_loss", s.transfer_bytes_by_reason[SYNC_AMNESIAC]},
        {"transfer_bytes_corrupt", s.transfer_bytes_by_reason[SYNC_DAMAGED]},
        {"orphan_writes_resolved", s.orphan_writes_resolved},
        {"orphan_writes_pending", s.orphan_writes_pending},
        {"counters_compacted", s.counters_compacted},
        {"transfers_started", s.transfers_started},
        {"transfers_completed", s.transfers_completed},
        {"sync_keys", s.sync_keys},
        {"transfer_bytes_received", s.transfer_bytes_received},
        {"transfer_batches_received", s.transfer_batches_received},
        {"transfer_batches_retried", s.transfer_batches_retried},
        {"transfer_batches_sent", s.transfer_batches_sent},
        {"transfer_bytes_sent", s.transfer_bytes_sent},
        {"replica_rejected_syncing", s.replica_rejected_syncing},
        {"stale_store_epoch_messages", s.stale_store_epoch_messages},
        {"older_epoch_requests", s.older_epoch_requests},
        {"newer_epoch_messages", s.newer_epoch_messages},
        {"version_vector_entries", s.version_vector_entries},
        {"version_vector_entries_max", s.version_vector_entries_max},
        {"anti_entropy_vectors_sent", s.anti_entropy_vectors_sent},
        {"anti_entropy_digests_sent", s.anti_entropy_digests_sent},
        {"anti_entropy_digest_mismatches", s.anti_entropy_digest_mismatches},
        {"anti_entropy_responses_sent", s.anti_entropy_responses_sent},
        {"anti_entropy_responses_applied", s.anti_entropy_responses_applied},
        {"anti_entropy_keys_sent", s.anti_entropy_keys_sent},
        {"anti_entropy_bytes_sent", s.anti_entropy_bytes_sent},
    };

    for (size_t i = 0; i < ARRAY_COUNT(FIELDS); i++) {
        buf_printf(out, "%s:%llu\r\n", FIELDS[i].name, (ull)FIELDS[i].value);
    }
    /* Anti-entropy and handoff have no estimate here, but their remaining time is not 0. */
    bool other_work = clients_view(clients)->partitions_behind + s.syncing[SYNC_JOINING] > 0;
    if (s.sync_eta_s == ETA_UNKNOWN || (s.sync_eta_s == 0 && other_work)) {
        buf_printf(out, "sync_eta_s:unknown\r\n");
    } else {
        buf_printf(out, "sync_eta_s:%u\r\n", s.sync_eta_s);
    }
}
