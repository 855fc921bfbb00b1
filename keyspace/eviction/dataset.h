/* keyspace/eviction/dataset.h - the keys and the logical size of each database, over the whole
 * cluster.
 *
 * Every node has a table with the figures of every partition. It takes those of its own replicas
 * from the summary (vnode/summary.h), as they change. The others come in MESSAGE_DATASET from the
 * replica that runs the partition's deletes. A report replaces a row, so no partition counts twice
 * while nodes disagree about that replica, and a partition without one keeps its last figures. So
 * does a partition whose replica is catching up, since others would evict for its deleted keys.
 *
 * The cost follows the number of partitions and members, and not that of keys. Pure. */
#pragma once

#include "base/callback.h"
#include "base/map.h"
#include "base/timers.h"
#include "quorum/record/key.h"

struct env;
struct message;
struct vnode_layer;

/* The size of a cluster without keys. Tools expect that used_memory is never 0. */
enum { DATASET_EMPTY_BYTES = 1024 };
/* With a limit, each cycle of eviction waits for reports, so a change is reported this soon. */
enum { DATASET_LIMITED_MS = 10 };

/* The figures of one database, in a partition or in the cluster. */
struct database_size {
    uint64_t keys;
    uint64_t expires; /* The keys with a TTL. */
    uint64_t bytes;   /* The sum of object_logical_size. */
    uint64_t markers; /* Only in the cluster's figures: see dataset_note_marker. */
};

/* The figures of the cluster. */
struct dataset_totals {
    struct database_size databases[QUORUM_DATABASES];
    uint64_t bytes;         /* Of all databases, plus DATASET_EMPTY_BYTES. */
    uint64_t peak_bytes;    /* The highest value of `bytes` that this node has seen. */
    uint64_t evicted_count; /* The keys that any node has evicted, as far as this one has heard. */
    uint64_t evicted_counts[QUORUM_DATABASES]; /* `evicted_count`, by database. */

    uint64_t local_bytes;       /* The part of `bytes` that this node's replicas hold. */
    uint64_t local_freed_bytes; /* The sum of all amounts by which those replicas have shrunk. */
};

struct dataset_row {
    struct database_size databases[QUORUM_DATABASES];
    bool is_local;             /* The figures come from this node's replica. */
    uint16_t marked_databases; /* Those with a marker that this node has noted, as bits. */
};

/* The struct must not move after dataset_init. */
struct dataset {
    struct env *env;
    struct vnode_layer *layer;

    struct dataset_row *rows; /* By partition. */
    struct dataset_totals totals;

    struct timer timer;       /* Sends the reports. */
    uint64_t reported_ns;     /* When the timer last considered all members. */
    bool has_receivers;       /* Some member lacks a partition on which this node reports. */
    uint64_t evicted_count;   /* By this node. */
    struct dataset_peer {     /* By member, which may be this node. */
        bool is_short;        /* See dataset_set_short. */
        bool evicts_for_disk; /* See dataset_set_evicts_for_disk. */
        uint64_t sent_digest; /* Of the last report to the member. */
        uint64_t evicted_counts[QUORUM_DATABASES]; /* In its last report. */
        uint32_t markers_counts[QUORUM_DATABASES];
    } *peers;
    struct map markers; /* A set of the hashes of the markers that this node has noted. */
    struct callback on_changed;
};

/* Initialize for an empty cluster. `layer` must outlive the struct. */
void dataset_init(struct dataset *dataset, struct vnode_layer *layer);
/* Free all memory. */
void dataset_release(struct dataset *dataset);
/* Return the current figures, borrowed until the next call of the module. */
const struct dataset_totals *dataset_totals(struct dataset *dataset);
/* Return the logical size of a partition in bytes, over all databases. */
uint64_t dataset_partition_bytes(struct dataset *dataset, uint16_t partition);
/* Call `watcher`, without a result, when the figures may differ from those that dataset_totals
 * has last returned. The callback must not call the module. */
void dataset_watch(struct dataset *dataset, struct callback watcher);
/* Count a key that this node has evicted from `database`, and tell the other nodes soon. */
void dataset_count_eviction(struct dataset *dataset, uint8_t database);
/* Count the encoded `key` as a marker (marker.h), and tell the other nodes soon. Once only markers
 * are left, writers are then refused instead of waiting for an eviction. Only the replica that runs
 * the partition's deletes counts a marker. It forgets all markers when one may have been deleted,
 * and the next samples find them again. */
void dataset_note_marker(struct dataset *dataset, struct bytes key);
/* Record whether this node's disk is about to reach its reserve, and tell the other nodes soon. */
void dataset_set_short(struct dataset *dataset, bool is_short);
/* Return true if a member, which may be this node, has last reported that. */
bool dataset_is_short(const struct dataset *dataset, uint16_t member);
/* Record whether this node has lately evicted for lack of disk space, and tell the other nodes. */
void dataset_set_evicts_for_disk(struct dataset *dataset, bool evicts);
/* Return true if a member, which may be this node, has last reported that. */
bool dataset_evicts_for_disk(const struct dataset *dataset, uint16_t member);
/* Report soon, because a member has become live and may know no sizes. */
void dataset_on_member_live(struct dataset *dataset);
/* Handle a MESSAGE_DATASET. Entries for unknown partitions are ignored. */
void dataset_on_message(struct dataset *dataset, uint16_t from, const struct message *message);
