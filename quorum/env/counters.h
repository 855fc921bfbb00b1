/* quorum/env/counters.h - the statistics of the quorum, as INFO reports them. */
#pragma once

#include "quorum/record/key.h"
#include "quorum/record/op.h"
#include "quorum/record/sync_reason.h"

struct quorum_stats {
    uint64_t ttl_ms[QUORUM_DATABASES]; /* Of the keys here that expire, on average. */
    uint64_t ops[OP_SETTLE + 1], forwarded, fast_reads, write_backs, hedges, hedges_denied,
        hedges_late, probes, asking;
    uint64_t no_quorum, hoped, uncertain, busy, busy_refusals, unreadable, no_room;
    uint64_t deltas_applied, deltas_duplicate, repairs_applied, asks, answers_same;
    uint64_t cache_hits, cache_misses, cache_bytes, cache_entries;
    uint64_t records_read, records_scanned; /* One by one, and in ranges. */
    uint64_t log_entries, log_bytes, log_segments, log_truncated, log_bytes_walked,
        tombstones_collected, versions_expired;
    uint64_t clocks_sent, states_sent, states_joined, state_keys, corrupt_records;
    /* Intervals in the clocks of all partitions, and in the largest one: an actor has one or more.
     */
    uint64_t clock_entries, clock_entries_max;
    uint64_t requests, loads, waiting_durable;
    uint64_t syncing[SYNC_REASONS]; /* Own vnodes by reason; [SYNC_NONE]: those that are READY. */
    /* Received, by cause: missed writes, read repair, full sync. */
    uint64_t missed_bytes, read_repair_bytes, sync_bytes_of[SYNC_REASONS];
    uint64_t sync_keys, sync_bytes, sync_chunks, sync_chunks_sent, sync_bytes_sent,
        sync_chunks_again;
    uint32_t sync_eta_s;          /* Until no vnode is SYNCING, as eta_seconds returns it. */
    uint64_t records_quarantined; /* Records that cannot be read now. */
    uint64_t scrub_undecided;     /* Partitions whose only two replicas differ. */
    uint64_t digests_sent, digests_differing, state_bytes;
    uint64_t scrub_compared, scrub_differing, scrub_damaged, scrub_waiting, scrub_healed;
    uint64_t doubts;           /* Starts that found that something had vanished from the store. */
    uint64_t scrub_called_off; /* Copies that were about to be healed when an owner went away. */
    uint64_t patrol_partitions, patrol_bytes, patrol_differing, patrol_due, patrol_unread_ms;
    uint64_t epochs_refused, epochs_behind; /* Messages of older epochs, and of newer ones. */
    uint64_t drops_keys;                    /* Deleted here because others own them now. */
    uint64_t syncs_begun, syncs_ended, sync_refusals, stale_epoch_messages, adopted;
    uint64_t clocks_closed; /* For actors that are no more. */
    uint64_t folded;        /* Keys whose counters of this node's earlier actors became one. */
    uint64_t unsettled;     /* Dots that are stored here and in no clock, as far as noted. */
    /* recovered + stored = delivered + joined + damaged + pending; see quorum/replica/hint_store.h.
     */
    uint64_t hints_recovered, hints_stored, hints_delivered, hints_joined, hints_damaged;
    uint64_t hints_refused, hints_pending, hints_pending_bytes;
    int64_t hints_oldest_ms; /* Unix ms at which the oldest pending one was stored; 0: none. */
    uint64_t sloppy_writes;  /* Done with the help of fallbacks. */
    uint64_t stamps_read;    /* Keys that were read for the timestamp of an MSET. */
    uint64_t stamps_refused; /* Writes that an owner refused because theirs was too old. */
    uint64_t blobs, blob_messages_waiting, blob_pieces_fetched; /* Large values. */
};
