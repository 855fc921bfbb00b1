/* tests/lib/harnesses/txn_cluster.h - a few quorums in virtual time, for tests of the commit
 * protocol.
 *
 * Messages and disks take no time. A test decides the fate of each message with a filter, and can
 * stall disks and restart nodes, so it can script schedules that random runs rarely reach. */
#pragma once

#include "base/arena.h"
#include "keyspace/modules.h"
#include "ring/placement/place.h"
#include "txn/commit/commit.h"

enum { TXN_CLUSTER_MAX = 7, TXN_CLUSTER_PARTITIONS = 4, TXN_CLUSTER_QUEUE_MAX = 1 << 16 };

enum fate { FATE_DELIVER, FATE_DROP, FATE_PARK };

struct txn_cluster;

struct envelope {
    uint16_t from, to;
    const struct message *message;
};

struct txn_cluster_write {
    int family;
    bool deletes;
    struct bytes key, value;
};

struct txn_cluster_node {
    struct txn_cluster *cluster;
    uint16_t index;
    struct keyspace *keyspace; /* NULL once the node is killed. */
    struct timers *timers;
    bool paused;                    /* Its timers do not run. */
    struct quorum_scanned *records; /* The data family, sorted. */
    size_t records_count;
    struct quorum_scanned *due; /* The due index, sorted. */
    size_t due_count;
    unsigned changes_count; /* Calls of io.key_changed. */
    int64_t wall_offset_ms; /* Added to its wall clock. */
    bool stalled;           /* Its disk syncs only in txn_cluster_sync. */
    struct bytes slow_key;  /* A disk read of this key waits for txn_cluster_end_slow_read. */
    uint64_t slow_read_id;  /* Of that read, or 0. */
    struct buf writes;      /* All that it has written: an array of struct txn_cluster_write. */
    size_t synced_size;     /* The bytes of `writes` that survive a restart. */
    uint64_t synced;        /* The sequence of the last batch among them. */
    uint64_t hlc;           /* When it was killed. */
    unsigned starts_count;
};

/* The result of an operation or a transaction. It lives as long as the cluster. */
struct outcome_of {
    bool done, ok;
    enum outcome outcome;     /* Transactions only. */
    struct txn_record record; /* Reads only. */
    uint16_t blocker;
    uint32_t stale_count;          /* This and the rest: as in struct txn_commit_result. */
    bool refuses_job, has_receipt; /* Of the last job that was refused. */
    uint32_t accesses_count;
    struct bytes receipt;
};

struct txn_cluster {
    struct arena arena;
    struct options config;
    struct place place;
    const struct replica_sets *initial; /* By partition, or NULL for those of `place`. */
    struct txn_cluster_node nodes[TXN_CLUSTER_MAX];
    uint16_t count;
    uint64_t now_ns;
    int64_t wall_offset_ms; /* Added to the wall clocks of all nodes. */
    uint32_t timeout_ms;    /* Of txn_cluster_commit; at first a minute. */
    enum fate (*filter)(const struct txn_cluster *cluster, const struct envelope *envelope);
    struct txn_cluster_event *queue; /* Messages and disk reads, in order. */
    size_t queue_first, queue_end;
    struct envelope *parked;
    size_t parked_count;
    unsigned expired_count; /* Calls of io.removed. */
};

/* Start `count` connected nodes with the given N, R and W. */
struct txn_cluster *txn_cluster_new(uint16_t count, uint8_t n, uint8_t r, uint8_t w);
/* Start `count` connected nodes with the given replicas of each partition, which are copied. */
struct txn_cluster *txn_cluster_new_placed(uint16_t count, const struct replica_sets *initial);
/* Free the cluster and all results. */
void txn_cluster_free(struct txn_cluster *cluster);
/* Return the current time. */
struct now txn_cluster_now(const struct txn_cluster *cluster);
/* Run everything that happens within `ms`. */
void txn_cluster_run(struct txn_cluster *cluster, uint32_t ms);
/* Pass the parked messages through `filter`, which replaces the current one. NULL delivers all. */
void txn_cluster_filter(struct txn_cluster *cluster,
                        enum fate (*filter)(const struct txn_cluster *, const struct envelope *));
/* Deliver the parked messages without the filter, which still applies to later ones. */
void txn_cluster_deliver_parked(struct txn_cluster *cluster);
/* Let the read of a node's `slow_key` go on. It must have begun. */
void txn_cluster_end_slow_read(struct txn_cluster *cluster, uint16_t index);
/* Make all that a node has written durable, even if its disk is stalled. */
void txn_cluster_sync(struct txn_cluster *cluster, uint16_t node);
/* Start a node again from what it has synced, after killing it if it runs. The messages that were
 * sent to the earlier process are lost. */
void txn_cluster_restart(struct txn_cluster *cluster, uint16_t node);
/* As txn_cluster_restart, with an empty disk and the next store epoch. */
void txn_cluster_wipe(struct txn_cluster *cluster, uint16_t node);
/* Stop a node. The others notice that at once if `noticed`, and else never. */
void txn_cluster_kill(struct txn_cluster *cluster, uint16_t node, bool noticed);
/* Tell all other nodes how `node` can be reached. */
void txn_cluster_set_reach(struct txn_cluster *cluster, uint16_t node, enum reach reach);
/* Return the stored key of `name` in database 0. */
struct bytes txn_cluster_key(struct txn_cluster *cluster, const char *name);
/* Start a plain operation, and run until nothing happens at the current time. */
const struct outcome_of *txn_cluster_start(struct txn_cluster *cluster, uint16_t node,
                                           struct op op);
/* Call txn_read, and run until nothing happens at the current time. */
const struct outcome_of *txn_cluster_read(struct txn_cluster *cluster, uint16_t node,
                                          struct bytes key);
/* The same with txn_read_latest. */
const struct outcome_of *txn_cluster_read_latest(struct txn_cluster *cluster, uint16_t node,
                                                 struct bytes key);
/* Call txn_commit with a timeout of a minute, and deliver nothing yet. */
const struct outcome_of *txn_cluster_begin_commit(struct txn_cluster *cluster, uint16_t node,
                                                  const struct txn_access *accesses,
                                                  uint32_t count);
/* Call txn_commit, and run until nothing happens at the current time. */
const struct outcome_of *txn_cluster_commit(struct txn_cluster *cluster, uint16_t node,
                                            const struct txn_access *accesses, uint32_t count);
/* Return the number of entries, locks, decisions, segments of the log of votes, and tombstones of
 * the live nodes. */
size_t txn_cluster_leftovers(struct txn_cluster *cluster);
