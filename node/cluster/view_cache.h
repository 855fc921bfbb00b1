/* node/cluster/view_cache.h - builds the snapshot of the cluster that the client side reads.
 *
 * The per-member and per-partition parts are expensive, and are rebuilt only when DIRTY_VIEW is set
 * or they are older than 100 ms and than a millisecond for each member. Age alone does not rebuild
 * the part of healthy partitions. The other fields are refreshed on every call. */
#pragma once

#include "node/cluster/disk_space.h"
#include "node/cluster/force_recover.h"
#include "node/cluster/handshake.h"
#include "node/peer/pubsub_bus.h"
#include "redis/host/cluster_view.h"

/* The caller sets the pointers to modules and zeroes the rest. */
struct view_cache {
    struct node_env *env;
    const struct member_table *members;
    const struct links *links;
    const struct clock_skew *clock_skew;
    const struct pubsub_bus *bus;
    const struct identity *identity;
    const struct durability *durability;
    const struct actor *actor;
    const struct peer_records *records;
    const struct duplicates *duplicates;
    const struct topology *topology;
    const struct progress_tracker *progress;
    struct capacity *capacity;
    const struct disk_space_monitor *disk_space;
    const struct liveness *liveness;
    const struct member_health *health;
    struct heartbeat *heartbeat;
    const struct handshake *handshake;
    const struct rejoin *rejoin;
    struct user_replication *user_replication;
    const struct last_backup *last_backup;
    const struct force_recover *force_recover;
    const struct split *split;

    struct cluster_view view;
    uint64_t built_ns;
    uint64_t status_changes; /* keyspace_status_changes when the partitions were last visited. */
    uint32_t live_replicas_count; /* capacity_count_live_replicas at that time. */
    uint64_t shares_number;       /* The configuration that view.small_share describes. */
    bool had_quorum;              /* Some partition has had a live quorum since the start. */
    uint64_t had_quorum_ns;       /* When had_quorum was set. */
    bool keeps_master;            /* The node reports its choice of the Sentinel master. */
    unsigned catching_up;         /* Local partitions that have a quorum and are behind. */
    unsigned served_count;        /* Local partitions in which some database has a quorum. */
    /* The most members that can acknowledge a strict or a sloppy write to a lost partition. */
    unsigned strict_writers_max, sloppy_writers_max;
    char *map;                   /* The memory of view.map. */
    struct view_member *entries; /* The memory of view.members. */
};

/* Free the snapshot. */
void view_cache_release(struct view_cache *cache);
/* Update the snapshot if DIRTY_VIEW or DIRTY_MASTER is set. The choice of the master for Sentinel
 * clients then follows each failure, whether or not a client asks. */
void view_cache_on_tick(struct view_cache *cache);
/* Return the current snapshot. The next call may overwrite it. */
const struct cluster_view *view_cache_get(struct view_cache *cache);
