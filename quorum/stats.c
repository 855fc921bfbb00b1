/* quorum/stats.c - what INFO shows of the quorum. */
#include "quorum/hint.h"
#include "quorum/state.h"

/* What the keys that are here and expire have left to live, on average. */
static void average_ttl(const struct quorum *quorum, uint64_t ttl_ms[QUORUM_DATABASES])
{
    double expires[QUORUM_DATABASES] = {0}, ends_ms[QUORUM_DATABASES] = {0};

    for (uint32_t i = 0; i < quorum->options.partitions_count; i++) {
        struct key_counts counts;
        sweep_counts(quorum, (uint16_t)i, &counts);
        for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
            expires[d] += (double)counts.expires[d];
            ends_ms[d] += counts.expires[d] > 0 ? (double)counts.ends_ms[d] : 0;
        }
    }
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        double left_ms = ends_ms[d] / MAX(expires[d], 1.0) - (double)quorum->now.wall_ms;
        ttl_ms[d] = left_ms > 0 ? (uint64_t)left_ms : 0;
    }
}

void quorum_stats(const struct quorum *quorum, struct quorum_stats *out)
{
    *out = quorum->stats;
    out->cache_hits = quorum->cache.hits;
    out->cache_misses = quorum->cache.misses;
    out->cache_bytes = quorum->cache.bytes;
    out->cache_entries = quorum->cache.count;
    out->requests = quorum->requests.count;
    out->sync_eta_s = quorum->sync_eta.left == quorum->syncing_count
                          ? eta_seconds(&quorum->sync_eta, quorum->now.ns)
                      : quorum->syncing_count > 0 ? ETA_UNKNOWN
                                                  : 0;
    out->records_quarantined = quorum->unreadable.count;
    out->loads = quorum->loads_count;
    out->scrub_waiting = quorum->scrub->damaged_count;
    out->waiting_durable = quorum->durable_waiting;
    out->blobs = quorum->blobs.all.count;
    out->blob_messages_waiting = quorum->blobs.parked.count;
    out->log_segments = quorum->segments.count;
    hints_stats(quorum, out);
    average_ttl(quorum, out->ttl_ms);
    for (uint32_t i = 0; i < quorum->options.partitions_count; i++) {
        uint64_t clock_entries = quorum->partitions[i].clock.count;
        out->clock_entries += clock_entries;
        out->clock_entries_max = MAX(out->clock_entries_max, clock_entries);
        out->log_entries += quorum->partitions[i].log.count;
        out->log_bytes += quorum->partitions[i].log.entries.size;
        out->log_truncated += quorum->partitions[i].log.truncated;
        if (owner_index(quorum, (uint16_t)i, quorum->options.self) >= 0) {
            out->patrol_unread_ms =
                MAX(out->patrol_unread_ms, patrol_unread_ms(quorum, (uint16_t)i));
            out->scrub_undecided += quorum->scrub->suspects[i].undecided;
            out->patrol_due += patrol_is_due(quorum, (uint16_t)i);
        }
        if (owner_index(quorum, (uint16_t)i, quorum->options.self) >= 0 ||
            quorum->partitions[i].transfer != NULL) {
            out->syncing[quorum_sync_reason(quorum, (uint16_t)i)]++;
        }
    }
}
