/* quorum/coordinator/coordinator.h - the coordinator: runs each operation as a request to R or W
 * replicas.
 *
 * start.h begins a request, query.h and decide.h are its query phase, and replicate.h is its write
 * phase. request.h has the states. */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "quorum/env/hedge.h"

struct blobs;
struct commit;
struct env;
struct fence;
struct fold;
struct health;
struct orphan_set;
struct store;
struct summary;
struct vnode_layer;
struct vnodes;

/* The requests that this node coordinates or has forwarded. */
struct coordinator {
    struct env *env;
    struct commit *commit;
    struct vnodes *vnodes;
    struct summary *summary;
    struct orphan_set *orphans;
    struct health *health;
    struct store *store;
    struct blobs *blobs;
    struct fence *fence;

    struct map requests;       /* By id. */
    struct list requests_free; /* Finished requests, kept for reuse. */
    size_t requests_free_count;
    uint32_t suspect_waits_count; /* The requests in state REQUEST_HOPING. */
    struct hedge_budget hedges;
    struct fold *compactions; /* Counter compactions that some replica may still lack. Owned. */
    uint32_t compactions_count;
};

/* Initialize the coordinator. All arguments must outlive it. */
void coordinator_init(struct coordinator *coordinator, struct vnode_layer *layer,
                      struct blobs *blobs, struct fence *fence);
/* Free all memory. Requests in flight are dropped without a callback. */
void coordinator_release(struct coordinator *coordinator);
/* Requests that wait for members that have fallen silent; see quorum/coordinator/request.c. */
uint32_t coordinator_suspect_waits(const struct coordinator *coordinator);
