/* keyspace/stats.c - collects the statistics of all modules, for INFO and the metrics. */
#include "keyspace/stats.h"

#include "keyspace/modules.h"
#include "quorum/env/placement.h"
#include "quorum/transfer/estimate.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/readiness.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

void keyspace_average_ttl(const struct keyspace *keyspace, uint64_t ttl_ms[QUORUM_DATABASES])
{
    double expires[QUORUM_DATABASES] = {0}, ends_ms[QUORUM_DATABASES] = {0};

    for (uint32_t i = 0; i < keyspace->env.options.partitions_count; i++) {
        struct key_counts counts;
        summary_counts(&keyspace->vnode.summary, (uint16_t)i, &counts);
        for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
            expires[d] += (double)counts.expires[d];
            ends_ms[d] += counts.expires[d] > 0 ? (double)counts.ends_ms[d] : 0;
        }
    }
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        double left_ms = ends_ms[d] / MAX(expires[d], 1.0) - (double)keyspace->env.now.wall_ms;
        ttl_ms[d] = left_ms > 0 ? (uint64_t)left_ms : 0;
    }
}

static void list_partition(struct partition_list *list, uint16_t partition)
{
    if (list->count < ARRAY_COUNT(list->first)) {
        list->first[list->count] = partition;
    }
    list->count++;
    list->last = partition;
}

/* Compute the figures that are a sum or a maximum over the partitions. */
static void add_partitions(const struct keyspace *keyspace, struct quorum_stats *stats)
{
    for (uint32_t i = 0; i < keyspace->env.options.partitions_count; i++) {
        uint16_t partition = (uint16_t)i;
        const struct vnode *vnode = &keyspace->vnode.vnodes.partitions[partition];
        bool is_replica = replica_index(&keyspace->env, partition, keyspace->env.options.self) >= 0;
        stats->version_vector_entries += vnode->vector.count;
        stats->version_vector_entries_max =
            MAX(stats->version_vector_entries_max, (uint64_t)vnode->vector.count);
        stats->log_entries += vnode->log.count;
        stats->log_bytes += vnode->log.entries.size;
        if (is_replica) {
            stats->scrub_oldest_unverified_ms =
                MAX(stats->scrub_oldest_unverified_ms,
                    disk_scan_age_ms(&keyspace->disk_scan, partition));
            stats->scrub_undecided += keyspace->scrub.comparisons[partition].undecided;
            stats->scrub_scans_pending += disk_scan_is_due(&keyspace->disk_scan, partition);
        }
        if (transfer_is_blocked(&keyspace->transfers, partition)) {
            list_partition(&stats->blocked_transfers, partition);
        }
        if (set_aside_is_blocked_by(&keyspace->scrub.set_aside, partition)) {
            list_partition(&stats->blocking_store, partition);
        }
        if (is_replica || vnode->transfer != NULL) {
            stats->by_reason[vnode_transfer_reason(&keyspace->vnode.vnodes, partition)]++;
        }
    }
}

void keyspace_stats(const struct keyspace *keyspace, struct quorum_stats *stats)
{
    *stats = keyspace->env.stats;
    stats->sync_eta_s =
        keyspace->transfers.catching_up_count > 0 ? estimate_seconds(&keyspace->transfers) : 0;
    stats->has_corrupt_file = keyspace->vnode.health.file_corrupt;
    add_partitions(keyspace, stats);
#define SAMPLE(name, value, ...) stats->name = (value);
    QUORUM_METRICS(METRIC_SKIP, SAMPLE, METRIC_SKIP, METRIC_SKIP, METRIC_SKIP)
}

/* Return the most writes that the local vnode lacks, compared with any one replica's report. */
static uint64_t writes_missing(const struct vnode *vnode, const struct replica_list *replicas)
{
    uint64_t missing = 0;

    ASSERT(replicas->self >= 0);
    for (unsigned i = 0; i < replicas->count; i++) {
        uint64_t count = vnode->report_valid[i] && (int)i != replicas->self
                             ? dotset_missing_count(&vnode->reports[i], &vnode->vector)
                             : 0;
        missing = MAX(missing, count);
    }
    return missing;
}

void keyspace_replica_stats(struct keyspace *keyspace, struct replica_stats *out)
{
    *out = (struct replica_stats){0};
    for (uint32_t p = 0; p < keyspace->env.options.partitions_count; p++) {
        const struct replica_list *replicas = &keyspace->env.replicas[p];
        const struct vnode *vnode = &keyspace->vnode.vnodes.partitions[p];
        struct key_counts counts;
        if (replicas->self < 0) {
            continue;
        }
        summary_counts(&keyspace->vnode.summary, (uint16_t)p, &counts);
        for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
            out->keys[d] += counts.keys[d];
            out->expiring[d] += counts.expires[d];
        }
        out->writes_missing += writes_missing(vnode, replicas);
        for (unsigned i = 0; i < replicas->count; i++) {
            if (vnode->report_valid[i] && (int)i != replicas->self) {
                out->writes_missing_at_peers +=
                    dotset_missing_count(&vnode->vector, &vnode->reports[i]);
            }
        }
    }
}

const struct dataset_totals *keyspace_dataset(struct keyspace *keyspace)
{
    return dataset_totals(&keyspace->dataset);
}

uint64_t keyspace_partition_bytes(struct keyspace *keyspace, uint16_t partition)
{
    return dataset_partition_bytes(&keyspace->dataset, partition);
}

struct unconfirmed keyspace_region_lag(const struct keyspace *keyspace, uint16_t member)
{
    return member < keyspace->env.options.members_count
               ? region_lag_of(&keyspace->anti_entropy.lag, member)
               : (struct unconfirmed){0};
}

struct partition_state keyspace_partition_state(struct keyspace *keyspace, uint16_t partition,
                                                const bool *rebuilding)
{
    const struct vnodes *vnodes = &keyspace->vnode.vnodes;

    ASSERT(partition < keyspace->env.options.partitions_count);
    const struct replica_list *replicas = &keyspace->env.replicas[partition];
    uint32_t holders = replicas->old != 0 ? replicas->old : replicas->new, healthy = 0;
    for (unsigned i = 0; i < replicas->count; i++) {
        bool is_stale = (int)i == replicas->self
                            ? readiness_is_behind(&keyspace->vnode.readiness, partition) &&
                                  writes_missing(&vnodes->partitions[partition], replicas) > 0
                            : replicas->self < 0 && rebuilding[replicas->members[i]];
        if (replica_is_current(vnodes, partition, i) && !is_stale) {
            mask_add(&healthy, i);
        }
    }
    return (struct partition_state){
        .replicas = (uint8_t)replica_count(holders),
        .healthy = (uint8_t)replica_count(holders & healthy),
        .lacks_own = replicas->self >= 0 && mask_has(holders & ~healthy, (unsigned)replicas->self),
        .available = vnode_has_quorum(vnodes, partition),
    };
}

uint64_t keyspace_member_ping_us(const struct keyspace *keyspace, uint16_t member)
{
    return member < keyspace->env.options.members_count ? keyspace->env.members[member].ping_us : 0;
}
