/* quorum/gc/sweep.h - the sweep: active expiry and the backlog of tombstones.
 *
 * The sweep loads only the records that the due index names (vnode/sweep_schedule.h), a batch at a
 * time. A batch has a fixed share, plus a key for each entry that writes have added meanwhile, so
 * the sweep keeps up with any load and a client waits for at most one batch.
 *
 * Clients await expiry, so it has no rate. The fixed share of a backlog of tombstones, which nobody
 * awaits, is paced by the throttle (env/throttle.h). */
#pragma once

#include "base/bytes.h"
#include "base/callback.h"
#include "base/timers.h"
#include "quorum/env/throttle.h"
#include "quorum/vnode/due_index.h"

struct coordinator;
struct env;
struct field_expiry;
struct health;
struct locks;
struct orphan_set;
struct store;
struct summary;
struct sweep_schedule;
struct vnode_layer;
struct vnodes;

/* The expired fields of a hash are removed by a transaction, which is a higher layer. The sweep
 * passes such hashes on through these hooks. keyspace/gc/field_expiry.h has the functions of these
 * names. */
struct field_hooks {
    struct field_expiry *expiry; /* The first argument of each hook. */
    uint32_t (*room)(const struct field_expiry *expiry, uint32_t credit);
    void (*visit)(struct field_expiry *expiry, struct bytes key, int64_t until_ms);
};

/* The kinds of queues, which take turns. */
enum sweep_lane { SWEEP_EXPIRIES, SWEEP_FIELDS, SWEEP_RETRIES, SWEEP_BACKLOGS, SWEEP_LANES };

/* The progress of the sweep. vnode/sweep_schedule.h says which records are due. */
struct sweep {
    struct env *env;
    struct vnodes *vnodes;
    struct sweep_schedule *schedule;
    struct summary *summary;
    struct orphan_set *orphans;
    struct health *health;
    struct store *store;
    const struct locks *locks;
    struct coordinator *coordinator;

    struct field_hooks fields;
    struct timer timer; /* Starts the next scan. */

    struct due_reader reader;
    uint32_t turn;            /* Which lane is tried first for the next batch. */
    uint16_t partition;       /* The partition whose backlog was read last. */
    uint32_t deletes;         /* The quorum deletes in flight. */
    uint32_t loads;           /* The records that sweep_key is loading. */
    uint64_t resume_ns;       /* No batch begins earlier. */
    uint32_t unpaused_visits; /* The visits since the last pause. */

    struct sweep_batch {
        enum sweep_lane lane;
        uint64_t began_ns;
        uint32_t visits;
        uint32_t loads;   /* The visits that have read the disk. */
        uint32_t deletes; /* The visits that have started a quorum delete. */
    } batch;

    uint32_t credit[SWEEP_LANES]; /* The visits that writes have paid for. */
    uint64_t added_count; /* The entries that are the sweep's own, or have earned their credit. */
    struct throttle_stream stream;
};

/* Initialize the sweep. All arguments must outlive it. */
void sweep_init(struct sweep *sweep, struct vnode_layer *layer, struct coordinator *coordinator,
                struct field_hooks fields);
/* Return the callback that tells the sweep that `fields.room` may have ceased to be 0. */
struct callback sweep_room_callback(struct sweep *sweep);
/* Expire the versions of one key and collect its tombstones, now or once its record is loaded.
 * If many records are being loaded already, the key goes to its partition's backlog instead, which
 * yields to clients. */
void sweep_key(struct sweep *sweep, struct bytes key);
/* Do the same for a record that is in the cache, and apply the range tombstones to it. Return false
 * if the record is not in the cache. */
bool sweep_cached_key(struct sweep *sweep, struct bytes key);
