/* keyspace/eviction/live_index.h - an index of the keys that exist, kept only while tombstones
 * outnumber them.
 *
 * A tombstone stays until every replica has it, so during an outage a scan of a cache finds ever
 * fewer keys. The sampler (sampler.h) then starts this index for the database. From then on, a
 * write that creates a key adds an entry, and one that deletes it removes the entry. The sampler
 * adds the older keys as it passes them. Once no partition has many tombstones left, the index is
 * stopped and its entries are removed.
 *
 * The entries are the queue DUE_LIVE of the due index, with the database in place of the time, so
 * they are in the order of the records. An entry may be stale. A restart keeps the entries, but
 * stops the index. Pure. */
#pragma once

#include "base/timers.h"
#include "quorum/env/range_scan.h"
#include "quorum/vnode/due_index.h"

struct dataset;
struct vnode_layer;

/* The struct must not move after live_index_init. */
struct live_index {
    struct env *env;
    struct vnode_layer *layer;
    struct dataset *dataset;

    uint16_t databases;       /* Bit i: the index follows the writes of database i. */
    bool is_observing;        /* Writes cost nothing before the first start. */
    uint64_t stops_count;     /* See live_index_stops_count. */
    struct timer timer;       /* Stops the index, and removes its entries. */
    struct due_reader reader; /* Reads the entries that are removed. */
};

/* Initialize a stopped index. `dataset` must outlive it. There is nothing to release. */
void live_index_init(struct live_index *index, struct dataset *dataset);
/* Follow the writes of `database` in all partitions from now on, and return true. Return false
 * instead if `partition` has few tombstones, or while entries are being removed. */
bool live_index_start(struct live_index *index, uint16_t partition, uint8_t database);
/* Return a number that grows when the index stops, after which it lacks keys. */
uint64_t live_index_stops_count(const struct live_index *index);
/* Add an existing key in the open batch, if the index follows its database. */
void live_index_add(struct live_index *index, struct bytes key);
/* Remove the entry of a key in the open batch. The entry need not exist. */
void live_index_remove(struct live_index *index, struct bytes key);
/* Scan the entries for the keys of `database` in a range of stored keys, whose bounds are borrowed
 * for the call. due_index_decode decodes the results. */
void live_index_scan(struct live_index *index, uint8_t database, struct scan_waiter waiter,
                     struct scan_range range);
