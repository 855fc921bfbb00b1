/* keyspace/eviction/size_limit.h - the limits on the logical size of the data, and what they mean
 * for a write.
 *
 * There is a limit for each database, one for the cluster, and one that a disk near its reserve
 * sets for this node's replicas. A write that adds data meets three of them.
 *
 *     used   0 -------------- limit ------------- limit + 1/32 ------------->
 *                 writes run    |   eviction runs too   |   writes are slowed
 *
 * Eviction follows the writes, so the data exceeds a limit a little. Beyond that slack, a node
 * admits writes at a part of the rate at which the size falls, and none while it is higher than at
 * the last of them. Only if nothing can be evicted for seconds does a write pass anyway. If no key
 * may be evicted, writes are refused as soon as the limit of their database or of the cluster is
 * exceeded.
 *
 *     free space   0 ------- reserve ------------------------ reserve + margin ------->
 *                    refused    |  writes wait   |   eviction runs   |
 *
 * Evicted keys free space only when they are compacted, and the writers wait for that. A compaction
 * first takes space, so a node that waits for one may use a part of its reserve. Pure. */
#pragma once

#include "keyspace/eviction/dataset.h"
#include "keyspace/eviction/rules.h"

/* The limits before these are those of the databases. */
enum { LIMIT_CLUSTER = QUORUM_DATABASES, LIMIT_DISK, LIMITS_COUNT };

struct size_limits {
    struct env *env;
    struct dataset *dataset;

    struct size_descent descents[LIMITS_COUNT]; /* By limit. */

    /* While the disk is near its reserve. */
    uint64_t free_bytes;
    uint64_t wanted_bytes; /* To be deleted in the current period; 0: nothing. */
    uint64_t freed_before; /* dataset_totals.local_freed_bytes when that period began. */
    uint64_t period_end_ns;
    uint64_t short_ns;    /* When this node's disk last became short of space. */
    uint64_t wait_end_ns; /* Until then, writers wait for the disks; 0: enough have space. */
    uint64_t checked_ns;  /* When `wait_end_ns` was last computed for a write. */
};

/* Initialize the module. `dataset` must outlive it. There is nothing to release. */
void size_limits_init(struct size_limits *limits, struct dataset *dataset);
/* Record the free space of this node's disk in bytes; UINT64_MAX: it is unknown. */
void size_limits_on_disk(struct size_limits *limits, uint64_t free_bytes);
/* Return true if the disk is near or below its reserve, but eviction may yet free enough space. */
bool size_limits_expect_space(struct size_limits *limits);
/* Return the current state of the limit with this index. */
struct size_limit size_limit_of(struct size_limits *limits, unsigned index);
/* Return how many of the keys in `size` the policy of `database` may evict. */
uint64_t size_limit_evictable(const struct env *env, uint8_t database,
                              const struct database_size *size);
/* Return true if commands that add data to `database` must be refused. */
bool size_limits_refuse(struct size_limits *limits, uint8_t database);
/* Return true if the size is within `bytes` of a limit that refuses writes, on either side. */
bool size_limits_are_near_refusal(struct size_limits *limits, uint64_t bytes);
/* Return true if a write that adds about `bytes` to `database` may start now, while this node has
 * such writes of `running_bytes` in flight. Otherwise the caller must ask again soon. */
bool size_limits_admit(struct size_limits *limits, uint8_t database, uint64_t bytes,
                       uint64_t running_bytes);
