/* keyspace/stats.h - collects the statistics of all modules. */
#pragma once

#include "keyspace/eviction/dataset.h"
#include "quorum/anti_entropy/region_lag.h"
#include "quorum/env/counters.h"

struct keyspace;

/* The state of one partition's replicas, as this node sees it. */
struct partition_state {
    uint8_t replicas; /* The size of the set that holds the data: the old one during a handoff. */
    uint8_t healthy;  /* Replicas of that set that are responsive and are not catching up. */
    bool lacks_own;   /* This node is in that set, and is not healthy. */
    bool available;   /* Reads and writes with the default R and W have a quorum. */
};

/* What the replicas on this node hold, and what anti-entropy has yet to repair. */
struct replica_stats {
    uint64_t keys[QUORUM_DATABASES], expiring[QUORUM_DATABASES];
    uint64_t writes_missing;          /* Writes that other replicas have and this node lacks. */
    uint64_t writes_missing_at_peers; /* Writes that other replicas lacked in their last report. */
};

/* Fill in `stats` with the current statistics. */
void keyspace_stats(const struct keyspace *keyspace, struct quorum_stats *stats);
/* Set `ttl_ms` to the average remaining TTL of this node's expiring keys in each database, or to 0
 * if it has none. The cost is proportional to the number of partitions. */
void keyspace_average_ttl(const struct keyspace *keyspace, uint64_t ttl_ms[QUORUM_DATABASES]);
/* Fill in `out`. The cost is proportional to the number of partitions. */
void keyspace_replica_stats(struct keyspace *keyspace, struct replica_stats *out);
/* Return the keys and the logical size of each database over the whole cluster, borrowed until the
 * next call of the keyspace. The figures of other nodes' partitions can be a moment old. */
const struct dataset_totals *keyspace_dataset(struct keyspace *keyspace);
/* Return the logical size in bytes of any partition of the cluster, from the same figures. */
uint64_t keyspace_partition_bytes(struct keyspace *keyspace, uint16_t partition);
/* Return the state of a partition. Only replicas exchange their state, so for a partition that
 * this node does not store, `rebuilding` says by member index which members are catching up. */
struct partition_state keyspace_partition_state(struct keyspace *keyspace, uint16_t partition,
                                                const bool *rebuilding);
/* Return what the region of `member` has yet to confirm; see region_lag_of. */
struct unconfirmed keyspace_region_lag(const struct keyspace *keyspace, uint16_t member);
/* Return the round trip of the last heartbeat to a member in microseconds, or 0 if there was none.
 */
uint64_t keyspace_member_ping_us(const struct keyspace *keyspace, uint16_t member);
