/* node/snapshot/snapshots.h - the snapshots that clients hold for a backup, and their barriers.
 *
 *     FREE -> REQUESTED -> HOLDING -> OPEN -> FREE
 *                             \-----> FREE  (the barrier's lease has expired)
 *
 * A member holds a barrier until all copies are made (rule 1 of model/snapshot_model.py). Every
 * vote and every acknowledgement waits until its write is durable. A barrier therefore only
 * withholds the news that commits after the snapshot are durable; to the rest of the node, the disk
 * is briefly slow. The lease is a quarter of request-timeout-ms, so a client that stalls or dies
 * makes no request fail.
 *
 * A connection has at most one snapshot and one read in flight. The snapshot is released when the
 * connection closes, or has not used it for a minute. The clients of SYNC read at any pace, so they
 * do not get the last slot, and cannot keep a backup from running.
 *
 * A batch is filled in steps that yield to clients (quorum/env/throttle.h). It is sent unfinished
 * after a few seconds, so that the reader does not take a slow member for a dead one. */
#pragma once

#include "keyspace/snapshot/request.h"
#include "node/env/env.h"
#include "quorum/env/throttle.h"

struct feature_levels;
struct view_cache;

/* This bit marks a client that is no connection of this node, and therefore never closes. */
#define SNAPSHOTS_INDIRECT_CLIENT ((uint64_t)1 << 63)

enum snapshot_state {
    SNAPSHOT_FREE,
    SNAPSHOT_REQUESTED, /* The snapshot is taken at the end of this step. */
    SNAPSHOT_HOLDING,   /* The barrier is raised. */
    SNAPSHOT_OPEN,      /* The snapshot can be read. */
};

struct snapshot_slot {
    enum snapshot_state state;
    uint64_t client;
    uint64_t sequence; /* The last commit in the snapshot. */
    uint64_t until_ns; /* The end of the lease, of the time for a batch, or of the idle time. */
    bool is_reading;   /* A request waits for the throttle or the disk. */
    enum snapshot_action action; /* Of the request that waits for its reply. */
    struct callback waiter;      /* Of that request. */
    struct buf arguments;        /* Its `end`, and then its options. */
    size_t end_size;
    struct snapshot_batch batch; /* Its reply so far. */
    struct timer step;           /* Set while it waits for the throttle. */
    uint64_t step_began_ns; /* When the latest part of the batch was requested from the disk. */
};

/* The owner sets the first group of fields, and zeroes the others. */
struct snapshots {
    struct node_env *env;
    struct view_cache *view;
    const struct feature_levels *levels;
    bool (*is_client_open)(void *context, uint64_t client);
    void *context;

    struct snapshot_slot slots[STORAGE_SNAPSHOTS_MAX];
    unsigned count;     /* The slots that are not free. */
    struct timer timer; /* Set while `count` is positive. */
    struct throttle_stream stream;
    uint64_t durable;   /* The last commit that the disk has reported as durable. */
    uint64_t delivered; /* The last result of snapshots_take_durable. */
};

/* Free the memory of the reads in progress, whose waiters are not called. */
void snapshots_release(struct snapshots *snapshots);
/* Execute a request of the connection `client`. `waiter` receives a struct encoded_reply. */
void snapshots_on_request(struct snapshots *snapshots, uint64_t client,
                          const struct snapshot_request *request, struct callback waiter);
/* Return true if a snapshot waits for snapshots_create. */
bool snapshots_are_requested(const struct snapshots *snapshots);
/* Take one requested snapshot. The open batch must have been committed. */
void snapshots_create(struct snapshots *snapshots);
/* Handle a disk scan, whose `entries` are converted. Return false if the scan belongs to another
 * module. */
bool snapshots_on_scan(struct snapshots *snapshots, const struct event_disk_scan *scan,
                       const struct quorum_scanned *entries);
/* Record that the disk has made all commits up to `sequence` durable. */
void snapshots_on_durable(struct snapshots *snapshots, uint64_t sequence);
/* Return the commit that the node may now treat as durable, or 0 if there is no new one. A stopping
 * node ends its barriers. */
uint64_t snapshots_take_durable(struct snapshots *snapshots);
