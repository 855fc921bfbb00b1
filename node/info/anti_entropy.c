/* node/info/anti_entropy.c - the section # Repair of INFO: what brings replicas together again. */
#include "node/info/info.h"

#include "node/command/clients.h"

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
        {"cleanup_keys_deleted", s.drops_keys},
        {"scrub_comparisons", s.scrub_compared},
        {"scrub_mismatches", s.scrub_differing},
        {"scrub_corrupt_vnodes", s.scrub_damaged},
        {"startup_check_failures", s.doubts},
        {"scrub_rebuilds_pending", s.scrub_waiting},
        {"scrub_rebuilds_completed", s.scrub_healed},
        {"scrub_scanned_partitions", s.patrol_partitions},
        {"scrub_scanned_bytes", s.patrol_bytes},
        {"scrub_scan_mismatches", s.patrol_differing},
        {"scrub_scans_pending", s.patrol_due},
        {"scrub_oldest_unverified_s", s.patrol_unread_ms / 1000},
        {"anti_entropy_bytes_received", s.missed_bytes},
        {"read_repair_bytes_received", s.read_repair_bytes},
        {"transfer_bytes_truncated", s.sync_bytes_of[SYNC_TRUNCATED]},
        {"transfer_bytes_data_loss", s.sync_bytes_of[SYNC_AMNESIAC]},
        {"transfer_bytes_corrupt", s.sync_bytes_of[SYNC_DAMAGED]},
        {"orphan_writes_resolved", s.adopted},
        {"orphan_writes_pending", s.unsettled},
        {"counters_compacted", s.folded},
        {"transfers_started", s.syncs_begun},
        {"transfers_completed", s.syncs_ended},
        {"sync_keys", s.sync_keys},
        {"transfer_bytes_received", s.sync_bytes},
        {"transfer_batches_received", s.sync_chunks},
        {"transfer_batches_retried", s.sync_chunks_again},
        {"transfer_batches_sent", s.sync_chunks_sent},
        {"transfer_bytes_sent", s.sync_bytes_sent},
        {"replica_rejected_syncing", s.sync_refusals},
        {"stale_store_epoch_messages", s.stale_epoch_messages},
        {"older_epoch_requests", s.epochs_refused},
        {"newer_epoch_messages", s.epochs_behind},
        {"version_vector_entries", s.clock_entries},
        {"version_vector_entries_max", s.clock_entries_max},
        {"anti_entropy_vectors_sent", s.clocks_sent},
        {"anti_entropy_digests_sent", s.digests_sent},
        {"anti_entropy_digest_mismatches", s.digests_differing},
        {"anti_entropy_responses_sent", s.states_sent},
        {"anti_entropy_responses_applied", s.states_joined},
        {"anti_entropy_keys_sent", s.state_keys},
        {"anti_entropy_bytes_sent", s.state_bytes},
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
