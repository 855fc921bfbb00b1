/* node/cluster/capacity.h - estimates whether incoming partitions fit on each member's disk.
 *
 * Every PING reports how much data its sender holds and how much more it can accept. The proposer
 * of a configuration assigns no member more partitions than fit (ring/membership/change.h). A node
 * with a small disk therefore takes what it can, and the other nodes keep the rest.
 *
 *     free space:   |<- disk-reserve ->|<- a quarter of it ->|<- available for partitions ->
 *
 * The extra quarter absorbs the transfers in flight, so that client writes can continue. */
#pragma once

#include "node/cluster/topology.h"
#include "ring/membership/change.h"

/* Whether this node's incoming partitions fit on its disk: all, some, or not one more. */
enum capacity_fit { CAPACITY_ALL, CAPACITY_SOME, CAPACITY_NONE };

/* A member's disk as it is displayed. A figure that is unknown is UINT64_MAX. */
struct capacity_disk {
    uint64_t used_bytes, free_bytes;
};

/* The caller sets the first five fields and zeroes the rest. */
struct capacity {
    struct node_env *env;
    const struct member_table *members;
    const struct links *links;
    const struct topology *topology;
    struct planner *planner;

    enum capacity_fit fit; /* As last logged. */
    struct {
        uint64_t available_bytes, used_bytes; /* Both are 0 until the member reports them. */
        struct capacity_disk disk;
        bool is_known;
    } reports[CONFIGURATION_MEMBERS_MAX];
    uint32_t incoming[CONFIGURATION_MEMBERS_MAX]; /* The cache of capacity_incoming. */
    uint64_t incoming_number;                     /* The configuration of that cache. */
    struct timer next_slice;                      /* Set while the planner works for the cache. */
};

/* Return the bytes that a member has available for partitions, or UINT64_MAX if it cannot know. */
uint64_t capacity_available_bytes(const struct capacity *capacity, uint16_t member);
/* Return the size of this node's store in bytes, without the garbage of its blob files. */
uint64_t capacity_used_bytes(const struct capacity *capacity);
/* Return the disk of a member, which may be this node. It is unknown unless the member is live. */
struct capacity_disk capacity_disk_of(const struct capacity *capacity, uint16_t member);
/* Return the number of complete replicas on the live members. This visits every partition. */
uint32_t capacity_count_live_replicas(const struct capacity *capacity);
/* Return the bytes that the live members store, divided by `replicas_count` unless that is 0. */
uint64_t capacity_bytes_per_replica(const struct capacity *capacity, uint32_t replicas_count);
/* Return the average size of a partition on the live members in bytes, which may be 0. */
uint64_t capacity_partition_bytes(const struct capacity *capacity);
/* Return how many partitions a member has yet to receive. While the planner works on the latest
 * configuration, the result is that of an earlier one, or 0. */
uint32_t capacity_incoming(struct capacity *capacity, uint16_t member);
/* Write, for each member, how many more partitions fit on its disk. */
void capacity_limits(const struct capacity *capacity, uint32_t *out);
/* Like capacity_limits, for choosing a target: write CONFIGURATION_MEMBERS_MAX entries, which are
 * UINT32_MAX for a member that has not reported its disk, or has yet to join. */
void capacity_room(const struct capacity *capacity, uint32_t *out);
/* Forget the report of a member whose index passes to a new member. */
void capacity_forget_member(struct capacity *capacity, uint16_t member);
/* Log a warning when new shell statistics show that this node's incoming partitions do not fit. */
void capacity_on_stats(struct capacity *capacity);
/* Write this node's figures for a PING. Return false if it cannot know them. */
bool capacity_describe(const struct capacity *capacity, struct control_capacity *out);
/* Record the figures in a member's PING. NULL, or an absurd `available_mb`, means unlimited. */
void capacity_on_report(struct capacity *capacity, uint16_t member,
                        const struct control_capacity *report);
