/* quorum/env/counters.h - the statistics of the quorum, as INFO reports them. */
#pragma once

#include "base/duration_histogram.h"
#include "quorum/env/latency.h"
#include "quorum/record/key.h"
#include "quorum/record/op.h"
#include "quorum/record/sync_reason.h"

/* The counters of the transaction scheduler. */
struct scheduler_stats {
    /* The results of the transactions that this node's clients have started. */
    uint64_t commits, token_replays, uncertain, limit_exceeded, refused;
    /* The batches that this node has committed, and the transactions in them. */
    uint64_t batches, batched, batch_size_max;
    uint64_t retries; /* Attempts that ended in a conflict. */
    uint64_t forwarded, in_flight;
    uint64_t reservations, writes_delayed;
};

/* The counters of the page collector. */
struct page_gc_stats {
    uint64_t collections_checked, collections_ended, pages_deleted;
    uint64_t passes, failures;
    uint64_t pending; /* The collections that are queued or are being reclaimed. */
};

struct quorum_stats {
    struct page_gc_stats page_gc;
    struct scheduler_stats scheduler;
    /* See struct txn_protocol_stats. */
    uint64_t txn_recoveries, txn_intents, txn_blocked_intents, txn_oldest_intent_ms;
    uint64_t ttl_ms[QUORUM_DATABASES]; /* The mean TTL of the local keys that have one. */

    /* Coordinator. */
    uint64_t ops[OP_RESOLVE_ORPHANS + 1], ops_forwarded, requests_in_flight;
    uint64_t reads_without_repair, read_repair_started;
    uint64_t hedges_sent, hedges_denied, hedges_late, slow_replica_probes, suspect_replica_waits;
    uint64_t hedgeable_requests; /* Requests that add to the hedge budget. */
    uint64_t outcome_no_quorum, outcome_uncertain, outcome_busy, outcome_corrupt, outcome_disk_full;
    uint64_t sloppy_writes; /* Writes in which a fallback counted toward W. */
    uint64_t counters_compacted, orphan_writes_pending, orphan_writes_resolved;

    /* Peers. One request of each kind per member is timed at a time: see latency.h. */
    struct duration_histogram round_trips[LATENCY_KINDS], ping_round_trips;

    /* Replica. */
    uint64_t replica_reads, replica_reads_matching;
    uint64_t replica_writes_applied, replica_writes_duplicate;
    uint64_t replica_rejected_busy, replica_rejected_syncing;
    uint64_t read_repair_applied, read_repair_bytes_received;
    uint64_t older_epoch_requests, newer_epoch_messages, stale_store_epoch_messages;

    /* Hinted handoff: recovered + stored = delivered + merged + corrupt + pending. */
    uint64_t hints_recovered, hints_stored, hints_delivered, hints_merged, hints_corrupt;
    uint64_t hints_rejected, hints_pending, hints_pending_bytes;
    int64_t hints_oldest_ms; /* Unix time at which the oldest pending hint was stored, or 0. */

    /* Store. */
    uint64_t cache_hits, cache_misses, cache_bytes, cache_entries;
    uint64_t records_read, records_scanned, disk_reads_in_flight, waiting_for_fsync;
    uint64_t corrupt_records;
    uint64_t records_quarantined; /* Records that are currently unreadable. */
    uint64_t log_entries, log_bytes, log_segments, log_truncated, log_bytes_walked;
    uint64_t tombstones_collected, versions_expired;
    uint64_t version_vector_entries, version_vector_entries_max;
    uint64_t actors_closed; /* Version vector entries closed because their actor has ended. */
    uint64_t large_values, large_messages_waiting, large_chunks_fetched;

    /* Anti-entropy. */
    uint64_t anti_entropy_digests_sent, anti_entropy_digest_mismatches, anti_entropy_vectors_sent;
    uint64_t anti_entropy_responses_sent, anti_entropy_keys_sent, anti_entropy_bytes_sent;
    uint64_t anti_entropy_responses_applied, anti_entropy_bytes_received;
    /* Transfers begun because a replica showed no trace of a missed write. */
    uint64_t anti_entropy_unverified;

    /* Partition transfer. */
    uint64_t syncing[SYNC_REASONS]; /* Local vnodes by reason; SYNC_NONE counts the ready ones. */
    uint64_t sync_keys;             /* Keys received by transfers. */
    uint32_t sync_eta_s;            /* Time until no vnode is catching up; or ETA_UNKNOWN. */
    uint64_t transfers_started, transfers_completed;
    uint64_t transfer_bytes_received, transfer_bytes_by_reason[SYNC_REASONS];
    uint64_t transfer_batches_received, transfer_batches_retried;
    uint64_t transfer_batches_sent, transfer_bytes_sent, cleanup_keys_deleted;

    /* Scrub. */
    uint64_t scrub_comparisons, scrub_mismatches, scrub_corrupt_vnodes;
    uint64_t scrub_undecided; /* Partitions whose only two replicas differ. */
    uint64_t scrub_rebuilds_pending, scrub_rebuilds_completed;
    uint64_t scrub_rebuilds_cancelled; /* Rebuilds not started because a replica went down. */
    uint64_t scrub_scanned_partitions, scrub_scanned_bytes, scrub_scan_mismatches;
    uint64_t scrub_scans_pending, scrub_oldest_unverified_ms, startup_check_failures;
};
