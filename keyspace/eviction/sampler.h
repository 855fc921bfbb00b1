/* keyspace/eviction/sampler.h - reads a sample of the local keys of some databases, for eviction.
 *
 * The sampler picks a partition and a database at random, in proportion to their keys, and reads a
 * few neighbouring records. Each such pair has a cursor that goes round, so every key comes up once
 * per turn. Keys sort by slot and then by database, so a scan that meets another database goes on
 * in the next slot. A small database beside a large one therefore costs at most one short scan per
 * slot of the partition for each key.
 *
 * Keys with a TTL are found in the same way unless they are rare in their database. They then come
 * from the due index (vnode/due_index.h), if they are less rare there.
 *
 * A cursor that meets mostly tombstones starts the index of live keys (live_index.h), and adds the
 * keys that it passes. Meanwhile a scan that finds too few keys is followed by one of the index.
 * After a whole turn the index is complete, and the cursor reads no tombstone again.
 *
 * A sample ends short when it has read a fixed amount for each key that was asked for. The cursors
 * stay, so the next sample reads other records. Pure. */
#pragma once

#include "base/bytes.h"
#include "base/callback.h"
#include "keyspace/eviction/live_index.h"
#include "quorum/record/key.h"

struct env;
struct object;
struct vnode_layer;

struct sample_request {
    uint16_t databases;     /* Bit i: database i. Their policies must be the same. */
    const bool *partitions; /* By partition: it may be sampled. Borrowed until the sample ends. */
    uint32_t count;         /* The keys that are wanted; more than 0. */
};

/* The owner's callbacks. Their arguments are borrowed. */
struct sampler_events {
    /* A key exists, and its policy may evict it. A key may come twice, and may have changed. */
    void (*on_key)(void *context, struct bytes key, const struct object *object);
    /* The sample has ended, and the sampler is idle. */
    void (*on_end)(void *context);
    void *context;
};

/* The struct must not move after sampler_init. */
struct sampler {
    struct env *env;
    struct vnode_layer *layer;
    struct dataset *dataset;
    struct sampler_events events;

    struct sample_cursor *cursors; /* By partition and database; NULL before the first sample. */
    uint32_t scan_max[QUORUM_DATABASES];      /* The records of the next scan. */
    struct buf due_cursors[QUORUM_DATABASES]; /* In the due index; empty: at its beginning. */
    struct live_index live;
    uint64_t live_stops_count; /* As the cursors know it. */

    /* The current sample. */
    struct sample_request request;
    uint8_t database;   /* The first of the request. */
    struct buf sources; /* Each is a struct sample_source. */
    bool is_volatile, uses_expiries;
    uint32_t turns_left; /* How often the end of the index may be reached. */
    uint32_t found_count;
    uint32_t reads_count; /* In flight. */
    uint64_t work;
};

/* Initialize an idle sampler. `dataset` must outlive it. */
void sampler_init(struct sampler *sampler, struct dataset *dataset, struct sampler_events events);
/* Free all memory. Reads in flight must be dropped without a callback. */
void sampler_release(struct sampler *sampler);
/* Return true from sampler_start until on_end. */
bool sampler_is_busy(const struct sampler *sampler);
/* Return how many keys a request could find. */
uint64_t sampler_count(const struct sampler *sampler, const struct sample_request *request);
/* Start a sample for which sampler_count is not 0. The sampler must be idle. The callbacks run in
 * later steps. Records that cannot be read are left out. */
void sampler_start(struct sampler *sampler, const struct sample_request *request);
