/* quorum/env/counters.h - the statistics of the quorum, with one row for each.
 *
 * A row declares a field of struct quorum_stats, its place in INFO and /metrics, and its line in
 * the reference pages. To add a counter, add a STORED row, increment env->stats.NAME, and run
 * `./dev docs`. The rows have these forms:
 *
 *   STORED(name, ...)           A field that a module updates.
 *   SAMPLED(name, value, ...)   A field that keyspace_stats() sets to `value`.
 *   MEMBER(name, member, ...)   An array element or a histogram that the struct declares itself.
 *   FAMILY(type, metric, help)  A Prometheus metric whose series are the next rows.
 *   TITLE(text)                 A heading of the metrics reference.
 *
 * The name is that of the INFO field. Prometheus gets seconds if it ends in _ms or _us. The further
 * columns are:
 *
 *   type        COUNTER, GAUGE or HISTOGRAM.
 *   section     The section of INFO, or NONE.
 *   prometheus  The name of the metric, or "label=value" in a family, or NULL. Names follow the
 *               Prometheus manual, "Metric and label naming".
 *   help        Sentences without backslashes. May be NULL in a family if the section is NONE. */
#pragma once

#include "base/duration_histogram.h"
#include "base/time_units.h"
#include "quorum/env/latency.h"
#include "quorum/record/key.h"
#include "quorum/record/op.h"
#include "quorum/record/transfer_reason.h"

/* clang-format off */
#define QUORUM_METRICS(STORED, SAMPLED, MEMBER, FAMILY, TITLE) \
    TITLE("Operations") \
    MEMBER(ops_get, ops[OP_GET], COUNTER, RINGFORT, NULL, \
        "Reads started here, including those forwarded by peers.") \
    MEMBER(ops_set, ops[OP_SET], COUNTER, RINGFORT, NULL, "Writes started here.") \
    MEMBER(ops_del, ops[OP_DEL], COUNTER, RINGFORT, NULL, "Deletes started here.") \
    MEMBER(ops_causal_get, ops[OP_CAUSAL_GET], COUNTER, RINGFORT, NULL, \
        "Causal reads started here.") \
    MEMBER(ops_causal_set, ops[OP_CAUSAL_SET], COUNTER, RINGFORT, NULL, \
        "Causal writes started here.") \
    MEMBER(ops_causal_del, ops[OP_CAUSAL_DEL], COUNTER, RINGFORT, NULL, \
        "Causal deletes started here.") \
    MEMBER(ops_ttl_update, ops[OP_EXPIRE], COUNTER, RINGFORT, NULL, \
        "Changes of a TTL started here.") \
    MEMBER(ops_increment, ops[OP_INCREMENT], COUNTER, RINGFORT, NULL, "Increments started here.") \
    STORED(ops_forwarded, COUNTER, RINGFORT, "ringfort_operations_forwarded_total", \
        "Single-key operations forwarded to a replica.") \
    SAMPLED(requests_in_flight, keyspace->env.requests_in_flight, GAUGE, RINGFORT, \
        "ringfort_operations_in_flight", \
        "Single-key operations that this node is coordinating or forwarding.") \
    FAMILY(COUNTER, "ringfort_operation_failures_total", \
        "Failed single-key operations, including those forwarded by peers.") \
    STORED(outcome_no_quorum, COUNTER, RINGFORT, "cause=no_quorum", \
        "Operations that had no quorum.") \
    STORED(outcome_uncertain, COUNTER, RINGFORT, "cause=uncertain", \
        "Writes that may or may not have been applied.") \
    STORED(outcome_busy, COUNTER, RINGFORT, "cause=busy", \
        "Operations refused because of overload.") \
    STORED(outcome_corrupt, COUNTER, RINGFORT, "cause=corrupt", \
        "Operations that met a corrupt record.") \
    STORED(outcome_disk_full, COUNTER, RINGFORT, "cause=disk_full", \
        "Writes refused for lack of disk space.") \
    STORED(outcome_too_many_siblings, COUNTER, RINGFORT, "cause=too_many_siblings", \
        "Causal writes refused because the key has too many siblings, or too large ones.") \
    STORED(sibling_reads, COUNTER, RINGFORT, "ringfort_sibling_reads_total", \
        "Reads coordinated here that met a key with several siblings.") \
    STORED(siblings_read, COUNTER, RINGFORT, "ringfort_siblings_read_total", \
        "The siblings that those reads met, added up.") \
    STORED(siblings_read_max, GAUGE, RINGFORT, "ringfort_siblings_read_max", \
        "The most siblings that one of those reads met.") \
    STORED(trace_spans_dropped, COUNTER, RINGFORT, "ringfort_trace_spans_dropped_total", \
        "Spans that were not recorded, because a trace or all traces together had too many.") \
    STORED(suspect_replica_waits, COUNTER, RINGFORT, NULL, \
        "Times that a request waited for unresponsive replicas because it had no quorum without " \
        "them.") \
    STORED(hedgeable_requests, COUNTER, NONE, NULL, "Requests that add to the hedge budget.") \
    STORED(hedges_sent, COUNTER, RINGFORT, "ringfort_hedged_reads_total", \
        "Reads sent to another replica because the first one was slow.") \
    STORED(hedges_denied, COUNTER, RINGFORT, NULL, "Hedged requests that the budget denied.") \
    STORED(hedges_late, COUNTER, RINGFORT, NULL, \
        "Hedged requests sent because half of the timeout had passed.") \
    STORED(slow_replica_probes, COUNTER, RINGFORT, NULL, \
        "Extra requests that check whether a slow replica has recovered.") \
    STORED(reads_without_repair, COUNTER, RINGFORT, NULL, "Reads whose replicas agreed.") \
    STORED(read_repair_started, COUNTER, RINGFORT, "ringfort_read_repairs_total", \
        "Reads that repaired a replica.") \
    STORED(read_repair_applied, COUNTER, RINGFORT, NULL, \
        "Read repairs applied to local replicas.") \
    STORED(replica_rejected_busy, COUNTER, RINGFORT, NULL, \
        "Peer requests rejected because of overload or a write stall.") \
    STORED(replica_writes_applied, COUNTER, RINGFORT, NULL, "Replicated writes applied.") \
    STORED(bulk_keys_written, COUNTER, RINGFORT, NULL, \
        "Keys that this node has stored from the batches of a restore or an import.") \
    STORED(replica_writes_duplicate, COUNTER, RINGFORT, NULL, \
        "Replicated writes that this node already had.") \
    STORED(replica_writes_by_digest, COUNTER, RINGFORT, NULL, \
        "Replicated writes for which a slot digest saved the disk read.") \
    STORED(replica_reads, COUNTER, RINGFORT, NULL, "Read requests from peers.") \
    STORED(replica_reads_matching, COUNTER, RINGFORT, NULL, \
        "Read requests from peers that found no difference.") \
    FAMILY(HISTOGRAM, "ringfort_peer_round_trip_seconds", \
        "Round trips of heartbeats, and of a sample of the read requests, replicated writes and " \
        "forwarded operations. A write includes the peer's fsync.") \
    MEMBER(ping_us, ping_round_trips, HISTOGRAM, NONE, "kind=ping", NULL) \
    MEMBER(read_us, round_trips[LATENCY_READ], HISTOGRAM, NONE, "kind=read", NULL) \
    MEMBER(write_us, round_trips[LATENCY_ACK], HISTOGRAM, NONE, "kind=write", NULL) \
    MEMBER(forward_us, round_trips[LATENCY_RESULT], HISTOGRAM, NONE, "kind=forward", NULL) \
    \
    TITLE("Transactions") \
    FAMILY(COUNTER, "ringfort_transactions_total", \
        "Transactions of this node's clients. Commands such as INCR and HSET are transactions " \
        "too.") \
    STORED(txn_commits, COUNTER, TRANSACTIONS, "result=committed", \
        "Transactions of this node's clients that returned a result, including those that only " \
        "read.") \
    STORED(txn_token_replays, COUNTER, TRANSACTIONS, "result=replayed", \
        "Requests of this node's clients that returned the stored reply of their token.") \
    STORED(txn_uncertain, COUNTER, TRANSACTIONS, "result=uncertain", \
        "Transactions of this node's clients that ended with -UNCERTAIN.") \
    STORED(txn_limit_exceeded, COUNTER, TRANSACTIONS, "result=limit_exceeded", \
        "Transactions of this node's clients that exceeded txn-max-keys, txn-max-bytes or " \
        "txn-max-time-ms.") \
    STORED(txn_refused, COUNTER, TRANSACTIONS, "result=refused", \
        "Transactions of this node's clients that were not applied for any other reason, such " \
        "as a missing quorum.") \
    SAMPLED(txn_in_flight, keyspace->scheduler.programs_count, GAUGE, TRANSACTIONS, \
        "ringfort_transactions_in_flight", \
        "Transactions that are queued or running on this node.") \
    STORED(txn_forwarded, COUNTER, TRANSACTIONS, "ringfort_transactions_forwarded_total", \
        "Transactions sent to another node.") \
    STORED(txn_batches, COUNTER, TRANSACTIONS, "ringfort_transaction_batches_total", \
        "Batches of transactions that this node has committed.") \
    STORED(txn_batched, COUNTER, TRANSACTIONS, NULL, "Transactions in the committed batches.") \
    STORED(txn_batch_size_max, GAUGE, TRANSACTIONS, NULL, "Transactions in the largest batch.") \
    STORED(txn_retries, COUNTER, TRANSACTIONS, "ringfort_transaction_conflicts_total", \
        "Attempts that ended in a conflict and were retried.") \
    STORED(txn_reservations, COUNTER, TRANSACTIONS, NULL, \
        "Batches that reserved their keys after repeated conflicts.") \
    STORED(txn_writes_delayed, COUNTER, TRANSACTIONS, NULL, \
        "Plain writes that waited for a reservation.") \
    STORED(txn_votes_against, COUNTER, TRANSACTIONS, "ringfort_transaction_votes_against_total", \
        "Attempts that this node has voted against.") \
    STORED(txn_second_rounds, COUNTER, TRANSACTIONS, "ringfort_transaction_second_rounds_total", \
        "Attempts of this node that needed a second round.") \
    STORED(txn_recoveries, COUNTER, TRANSACTIONS, "ringfort_transaction_recoveries_total", \
        "Attempts that this node had to decide because their coordinator did not.") \
    SAMPLED(txn_locks, keyspace->vnode.locks.count, GAUGE, TRANSACTIONS, \
        "ringfort_transaction_locks", "Keys on this node that transactions have locked.") \
    SAMPLED(txn_blocked_locks, locks_count_blocked(&keyspace->vnode.locks), GAUGE, \
        TRANSACTIONS, "ringfort_transaction_blocked_locks", \
        "Those of the locks whose transaction lacks a quorum.") \
    SAMPLED(txn_oldest_lock_ms, locks_oldest_ns(&keyspace->vnode.locks) / NS_PER_MS, \
        GAUGE, TRANSACTIONS, "ringfort_transaction_oldest_lock_age_seconds", \
        "Age of the oldest lock, or 0.") \
    SAMPLED(txn_entries, keyspace->txn.voter.entries.by_id.count, GAUGE, TRANSACTIONS, \
        "ringfort_transaction_entries", \
        "Attempts that this node remembers until all their voters have confirmed the outcome.") \
    SAMPLED(txn_entries_bytes, keyspace->txn.voter.entries.size, GAUGE, TRANSACTIONS, \
        "ringfort_transaction_entries_bytes", "Memory of those attempts.") \
    SAMPLED(txn_receipts, keyspace->txn.voter.receipts.count, GAUGE, TRANSACTIONS, \
        "ringfort_transaction_receipts", \
        "Replies of forwarded transactions that this node keeps in case they are repeated.") \
    SAMPLED(txn_receipts_bytes, keyspace->txn.voter.receipts.size, GAUGE, TRANSACTIONS, \
        "ringfort_transaction_receipts_bytes", "Memory of those replies.") \
    \
    TITLE("Records") \
    FAMILY(COUNTER, "ringfort_cache_lookups_total", "Lookups in the record cache.") \
    SAMPLED(cache_hits, keyspace->vnode.store.cache.hits, COUNTER, RINGFORT, "result=hit", \
        "Records found in the record cache.") \
    SAMPLED(cache_misses, keyspace->vnode.store.cache.misses, COUNTER, RINGFORT, "result=miss", \
        "Records not found in the record cache.") \
    SAMPLED(cache_bytes, keyspace->vnode.store.cache.bytes, GAUGE, RINGFORT, \
        "ringfort_cache_bytes", \
        "Size of the record cache.") \
    SAMPLED(cache_entries, keyspace->vnode.store.cache.count, GAUGE, RINGFORT, NULL, \
        "Records in the record cache.") \
    STORED(records_read, COUNTER, RINGFORT, NULL, "Records read from the store individually.") \
    STORED(scan_pages_read_ahead, COUNTER, RINGFORT, NULL, \
        "Pages of SCAN and KEYS that this replica had begun to read before they were requested.") \
    STORED(records_scanned, COUNTER, RINGFORT, NULL, \
        "Records read from the store in range scans.") \
    SAMPLED(disk_reads_in_flight, keyspace->vnode.store.loads_count, GAUGE, RINGFORT, \
        "ringfort_disk_reads_in_flight", "Requests that wait for a record from the store.") \
    SAMPLED(waiting_for_fsync, keyspace->vnode.commit.waiters_count, GAUGE, RINGFORT, \
        "ringfort_fsync_waiters", "Operations and messages that are waiting for a sync.") \
    STORED(corrupt_records, COUNTER, RINGFORT, "ringfort_corrupt_records_total", \
        "Records that failed their checksum.") \
    SAMPLED(records_quarantined, keyspace->vnode.quarantine.records.count, GAUGE, NONE, NULL, \
        "Records that are currently unreadable.") \
    STORED(log_entries, GAUGE, RINGFORT, NULL, "Entries of the dot log in memory.") \
    STORED(log_bytes, GAUGE, RINGFORT, "ringfort_dot_log_bytes", \
        "Size in memory of the log from which anti-entropy finds missed writes.") \
    SAMPLED(log_archive_entries, keyspace->vnode.vnodes.archive.entries, GAUGE, RINGFORT, NULL, \
        "Entries of the dot log that are kept on disk for replicas, backups or consumers.") \
    SAMPLED(log_archive_bytes, keyspace->vnode.vnodes.archive.bytes, GAUGE, RINGFORT, \
        "ringfort_dot_log_archive_bytes", "Size of the dot log on disk.") \
    SAMPLED(log_archive_bytes_max, log_archive_bytes_max(&keyspace->vnode.vnodes), GAUGE, \
        RINGFORT, \
        "ringfort_dot_log_archive_limit_bytes", \
        "Limit of the dot log on disk: log-max-bytes, or less while the disk is nearly full.") \
    STORED(log_archive_written, COUNTER, RINGFORT, NULL, \
        "Entries of the dot log that were moved from memory to disk.") \
    STORED(log_archive_bytes_read, COUNTER, RINGFORT, NULL, \
        "Bytes of the dot log that were read from disk.") \
    SAMPLED(log_segments, keyspace->vnode.vnodes.segments.count, GAUGE, RINGFORT, NULL, \
        "Segments of the dot log.") \
    STORED(log_truncated, COUNTER, RINGFORT, "ringfort_dot_log_truncated_entries_total", \
        "Log entries dropped at log-max-bytes. A replica that missed them needs a " \
        "partition transfer.") \
    SAMPLED(log_holds, keyspace->vnode.vnodes.holds.count, GAUGE, RINGFORT, \
        "ringfort_dot_log_holds", \
        "Cursors of backups and consumers that hold the dot log, one for each partition.") \
    SAMPLED(oldest_cursor_age_s, consumers_oldest_cursor_ms(&keyspace->consumers) / 1000, \
        GAUGE, RINGFORT, "ringfort_oldest_cursor_age_seconds", \
        "Age of the oldest cursor of a backup or consumer. Its hold ends at log-hold-max-age-s.") \
    STORED(changes_keys_sent, COUNTER, RINGFORT, "ringfort_changes_keys_total", \
        "Keys that RF.CHANGES READ has returned.") \
    STORED(changes_partitions_behind, COUNTER, RINGFORT, \
        "ringfort_changes_partitions_behind_total", \
        "Partitions that a consumer gets whole, because no log reaches back to its cursor.") \
    STORED(log_bytes_walked, COUNTER, NONE, NULL, \
        "Bytes of the dot log that its collector has examined.") \
    STORED(tombstones_collected, COUNTER, RINGFORT, "ringfort_tombstones_collected_total", \
        "Tombstones deleted.") \
    STORED(versions_expired, COUNTER, RINGFORT, "ringfort_expired_versions_total", \
        "Versions deleted because their TTL had passed.") \
    STORED(keys_evicted, COUNTER, RINGFORT, "ringfort_evicted_keys_total", \
        "Keys that this node has evicted. Each eviction counts on one node.") \
    STORED(evictions_failed, COUNTER, RINGFORT, "ringfort_evictions_failed_total", \
        "Evictions that found their key changed, or had no quorum.") \
    STORED(eviction_records_read, COUNTER, RINGFORT, NULL, \
        "Records and entries of the due index that were read to find keys to evict.") \
    SAMPLED(expiry_lag_ms, sweep_schedule_lag_ms(&keyspace->vnode.schedule), GAUGE, RINGFORT, \
        NULL, \
        "How long the oldest expired key has been waiting for its deletion.") \
    STORED(tombstones_deferred, COUNTER, RINGFORT, "ringfort_tombstones_deferred_total", \
        "Tombstones that were queued on disk, because their queue in memory was full.") \
    SAMPLED(flush_undo_bytes, keyspace->kept.stored_size, GAUGE, RINGFORT, \
        "ringfort_flush_undo_bytes", \
        "Flushed records that this node stores for ringfort undo-flush, before compression.") \
    STORED(flush_undo_shortages, COUNTER, RINGFORT, "ringfort_flush_undo_shortages_total", \
        "Times that this node has given up those records early, for lack of disk space.") \
    STORED(due_entries_read, COUNTER, RINGFORT, NULL, \
        "Entries of the due index that background tasks have processed.") \
    SAMPLED(page_gc_pending, page_gc_pending(&keyspace->page_gc), GAUGE, RINGFORT, \
        "ringfort_collections_pending_deletion", \
        "Collections that the page collector is working on; at least 1 while any is waiting.") \
    STORED(page_gc_collections_checked, COUNTER, RINGFORT, NULL, \
        "Collections that the page collector has checked.") \
    STORED(page_gc_collections_ended, COUNTER, RINGFORT, NULL, \
        "Collections that the page collector has found deleted.") \
    STORED(page_gc_pages_deleted, COUNTER, RINGFORT, NULL, \
        "Pages that the page collector has deleted.") \
    STORED(page_gc_failures, COUNTER, RINGFORT, NULL, \
        "Checks of a collection that were postponed after repeated errors.") \
    \
    TITLE("Hints") \
    STORED(sloppy_writes, COUNTER, HINTS, NULL, "Writes in which a fallback counted toward W.") \
    FAMILY(COUNTER, "ringfort_hints_total", "Events in the life of hints.") \
    STORED(hints_stored, COUNTER, HINTS, "event=stored", "Hints received.") \
    STORED(hints_recovered, COUNTER, HINTS, "event=recovered", "Hints found on disk at startup.") \
    STORED(hints_delivered, COUNTER, HINTS, "event=delivered", "Hints delivered.") \
    STORED(hints_merged, COUNTER, HINTS, "event=merged", \
        "Hints merged into a later hint for the same key.") \
    STORED(hints_rejected, COUNTER, HINTS, "event=rejected", "Hints rejected.") \
    STORED(hints_corrupt, COUNTER, HINTS, "event=corrupt", \
        "Hints found corrupt, or on an outdated disk.") \
    SAMPLED(hints_pending, keyspace->hints.count, GAUGE, HINTS, "ringfort_hints_pending", \
        "Hints that are stored here and not yet delivered: those stored or recovered, less " \
        "those delivered, merged or corrupt.") \
    SAMPLED(hints_pending_bytes, keyspace->hints.bytes, GAUGE, HINTS, \
        "ringfort_hints_pending_bytes", "Size of the pending hints.") \
    SAMPLED(hints_oldest_ms, (uint64_t)hints_oldest_ms(&keyspace->hints), GAUGE, NONE, NULL, \
        "Unix time at which the oldest pending hint was stored, or 0.") \
    \
    TITLE("Repair") \
    FAMILY(GAUGE, "ringfort_vnodes", \
        "Local vnodes that are ready, are catching up after log truncation, suspected or " \
        "certain data loss or corruption, or take part in a handoff.") \
    MEMBER(vnodes_ready, by_reason[TRANSFER_NONE], GAUGE, REPAIR, "state=ready", \
        "Vnodes that are up to date and count toward quorums.") \
    MEMBER(vnodes_syncing_truncated, by_reason[TRANSFER_TRUNCATED], GAUGE, REPAIR, \
        "state=truncated", \
        "Vnodes catching up after log truncation. They count toward quorums.") \
    MEMBER(vnodes_syncing_suspect, by_reason[TRANSFER_SUSPECT], GAUGE, REPAIR, "state=suspect", \
        "Vnodes catching up after a suspected silent loss. They do not count toward quorums.") \
    MEMBER(vnodes_syncing_data_loss, by_reason[TRANSFER_DATA_LOSS], GAUGE, REPAIR, \
        "state=data_loss", \
        "Vnodes catching up after data loss. They do not count toward quorums.") \
    MEMBER(vnodes_syncing_corrupt, by_reason[TRANSFER_CORRUPT], GAUGE, REPAIR, "state=corrupt", \
        "Vnodes catching up after corruption. They do not count toward quorums.") \
    MEMBER(vnodes_joining, by_reason[TRANSFER_JOINING], GAUGE, REPAIR, "state=joining", \
        "Vnodes merging the state of old replicas during a handoff.") \
    MEMBER(vnodes_draining, by_reason[TRANSFER_DRAINING], GAUGE, REPAIR, "state=draining", \
        "Vnodes merging the state of leaving replicas during a handoff.") \
    MEMBER(vnodes_in_cleanup, by_reason[TRANSFER_DROPPING], GAUGE, REPAIR, "state=cleanup", \
        "Vnodes being deleted after a handoff.") \
    STORED(replica_rejected_syncing, COUNTER, REPAIR, NULL, \
        "Requests that did not count toward a quorum because the vnode was catching up.") \
    FAMILY(COUNTER, "ringfort_repair_received_bytes_total", \
        "Data received to repair local replicas.") \
    STORED(anti_entropy_bytes_received, COUNTER, REPAIR, "mechanism=anti_entropy", \
        "Data received through anti-entropy.") \
    STORED(read_repair_bytes_received, COUNTER, REPAIR, "mechanism=read_repair", \
        "Data received through read repair.") \
    STORED(anti_entropy_vectors_sent, COUNTER, REPAIR, NULL, \
        "Version vectors sent by anti-entropy.") \
    STORED(anti_entropy_digests_sent, COUNTER, REPAIR, NULL, "Digests sent by anti-entropy.") \
    STORED(anti_entropy_digest_mismatches, COUNTER, REPAIR, NULL, \
        "Digests that revealed a difference.") \
    STORED(anti_entropy_responses_sent, COUNTER, REPAIR, NULL, "Anti-entropy responses sent.") \
    STORED(anti_entropy_responses_applied, COUNTER, REPAIR, NULL, \
        "Anti-entropy responses received and applied.") \
    STORED(anti_entropy_keys_sent, COUNTER, REPAIR, "ringfort_anti_entropy_sent_keys_total", \
        "Keys sent to replicas that had missed writes.") \
    STORED(anti_entropy_bytes_sent, COUNTER, REPAIR, NULL, \
        "Data sent to replicas that had missed writes.") \
    STORED(anti_entropy_unverified, COUNTER, NONE, NULL, \
        "Transfers begun because a replica showed no trace of a missed write.") \
    STORED(version_vector_entries, GAUGE, REPAIR, NULL, "Entries in all version vectors.") \
    STORED(version_vector_entries_max, GAUGE, REPAIR, NULL, \
        "Entries in the largest version vector.") \
    STORED(actors_closed, COUNTER, NONE, NULL, \
        "Version vector entries closed because their actor has ended.") \
    STORED(orphan_writes_pending, GAUGE, REPAIR, NULL, \
        "Stored writes that are in no version vector.") \
    STORED(orphan_writes_resolved, COUNTER, REPAIR, NULL, \
        "Writes that were in no version vector and have been resolved.") \
    STORED(counters_compacted, COUNTER, REPAIR, NULL, \
        "Counters whose entries from earlier actors of this node were merged.") \
    STORED(stale_store_epoch_messages, COUNTER, REPAIR, NULL, \
        "Messages dropped because their sender has since lost data.") \
    STORED(older_epoch_requests, COUNTER, REPAIR, NULL, "Requests received from an older epoch.") \
    STORED(newer_epoch_messages, COUNTER, REPAIR, NULL, "Messages received from a newer epoch.") \
    \
    TITLE("Transfers") \
    STORED(transfers_started, COUNTER, REPAIR, "ringfort_transfers_started_total", \
        "Incoming partition transfers started.") \
    STORED(transfers_completed, COUNTER, REPAIR, "ringfort_transfers_completed_total", \
        "Incoming partition transfers completed.") \
    STORED(fills_completed, COUNTER, REPAIR, "ringfort_fills_completed_total", \
        "Partitions that were copied to this node as sorted files.") \
    STORED(fills_failed, COUNTER, REPAIR, "ringfort_fills_failed_total", \
        "Such copies that were given up. The partition is then copied again.") \
    FAMILY(COUNTER, "ringfort_transfer_bytes_total", "Data of partition transfers.") \
    STORED(transfer_bytes_received, COUNTER, REPAIR, "direction=received", \
        "Data of incoming partition transfers.") \
    STORED(transfer_bytes_sent, COUNTER, REPAIR, "direction=sent", \
        "Data of outgoing partition transfers.") \
    MEMBER(transfer_bytes_truncated, transfer_bytes_by_reason[TRANSFER_TRUNCATED], COUNTER, \
        REPAIR, \
        NULL, "Data received after log truncation.") \
    MEMBER(transfer_bytes_suspect, transfer_bytes_by_reason[TRANSFER_SUSPECT], COUNTER, REPAIR, \
        NULL, \
        "Data received after a suspected silent loss.") \
    MEMBER(transfer_bytes_data_loss, transfer_bytes_by_reason[TRANSFER_DATA_LOSS], COUNTER, \
        REPAIR, \
        NULL, "Data received after data loss.") \
    MEMBER(transfer_bytes_corrupt, transfer_bytes_by_reason[TRANSFER_CORRUPT], COUNTER, REPAIR, \
        NULL, \
        "Data received after corruption.") \
    STORED(transfer_batches_received, COUNTER, REPAIR, NULL, \
        "Batches of incoming partition transfers.") \
    STORED(transfer_batches_retried, COUNTER, REPAIR, NULL, "Batches that were requested again.") \
    STORED(transfer_batches_sent, COUNTER, REPAIR, NULL, \
        "Batches of outgoing partition transfers.") \
    STORED(sync_keys, COUNTER, REPAIR, "ringfort_transfer_received_keys_total", \
        "Keys received by partition transfers.") \
    STORED(cleanup_keys_deleted, COUNTER, REPAIR, NULL, "Keys deleted after handoffs.") \
    STORED(background_work_us, COUNTER, REPAIR, NULL, \
        "Microseconds of background work that have counted toward background-share-percent.") \
    STORED(background_slowdowns, COUNTER, REPAIR, "ringfort_background_slowdowns_total", \
        "Times that background work has paused to leave time for clients.") \
    \
    TITLE("Scrub") \
    STORED(scrub_comparisons, COUNTER, REPAIR, NULL, \
        "Comparisons of the replicas of a partition.") \
    FAMILY(COUNTER, "ringfort_scrub_mismatches_total", \
        "Differences found by replica comparisons and by disk scans.") \
    STORED(scrub_mismatches, COUNTER, REPAIR, "check=comparison", \
        "Comparisons that found a difference.") \
    STORED(scrub_scan_mismatches, COUNTER, REPAIR, "check=scan", \
        "Partitions in which a disk scan found damage.") \
    STORED(scrub_undecided, GAUGE, NONE, NULL, "Partitions whose only two replicas differ.") \
    STORED(scrub_corrupt_vnodes, COUNTER, REPAIR, NULL, "Vnodes found corrupt.") \
    SAMPLED(scrub_rebuilds_pending, keyspace->vnode.health.corrupt_count, GAUGE, REPAIR, \
        "ringfort_scrub_rebuilds_pending", "Corrupt vnodes that are waiting for a rebuild.") \
    STORED(scrub_rebuilds_completed, COUNTER, REPAIR, NULL, \
        "Corrupt vnodes that have been rebuilt.") \
    STORED(scrub_rebuilds_cancelled, COUNTER, NONE, NULL, \
        "Rebuilds not started because a replica went down.") \
    STORED(scrub_scanned_partitions, COUNTER, REPAIR, NULL, "Partitions read by disk scans.") \
    STORED(scrub_scanned_bytes, COUNTER, REPAIR, "ringfort_scrub_scanned_bytes_total", \
        "Data read by disk scans.") \
    STORED(scrub_scans_pending, GAUGE, REPAIR, NULL, \
        "Partitions that are waiting for a disk scan.") \
    STORED(scrub_oldest_unverified_ms, GAUGE, NONE, \
        "ringfort_scrub_oldest_unverified_age_seconds", \
        "Time since the least recently verified local partition was scanned.") \
    SAMPLED(scrub_oldest_unverified_s, stats->scrub_oldest_unverified_ms / 1000, GAUGE, REPAIR, \
        NULL, "Age of the oldest unverified data.") \
    STORED(scrub_slots_lost, COUNTER, REPAIR, NULL, \
        "Slots in which a disk scan found that records are missing or outdated.")
/* clang-format on */

/* What a form of row can expand to. */
#define METRIC_FIELD(name, ...) uint64_t name;
#define METRIC_SKIP(...)

struct quorum_stats {
    QUORUM_METRICS(METRIC_FIELD, METRIC_FIELD, METRIC_SKIP, METRIC_SKIP, METRIC_SKIP)
    uint64_t ops[OP_RESOLVE_ORPHANS + 1];
    uint64_t by_reason[TRANSFER_REASONS]; /* Local vnodes by reason; TRANSFER_NONE counts the ready
                                             ones. */
    uint64_t transfer_bytes_by_reason[TRANSFER_REASONS];
    /* One request of each kind per member is timed at a time: see latency.h. */
    struct duration_histogram round_trips[LATENCY_KINDS], ping_round_trips;
    bool has_corrupt_file;
    /* The partitions that wait for an operator: transfer_is_blocked and set_aside_is_blocked_by. */
    struct partition_list {
        uint32_t count;
        uint16_t first[16], last; /* The lowest ones, and the highest. */
    } blocked_transfers, blocking_store;
    uint32_t sync_eta_s; /* Time until no vnode is catching up; or ETA_UNKNOWN. */
};
