/* quorum/repair/orphan.h - orphan resolution: finds stored dots that no dot set has, and starts
 * requests for them. */
#pragma once

#include "base/bytes.h"

struct coordinator;
struct env;
struct orphan_set;
struct store;
struct vnode_layer;
struct vnodes;

/* The search for orphans in partitions whose replicas differ. */
struct orphan_scan {
    struct env *env;
    struct vnodes *vnodes;
    struct orphan_set *orphans;
    struct store *store;
    struct coordinator *coordinator;

    bool *due; /* By partition: it must be searched. */
    uint32_t due_count;
    uint64_t scan_id, scan_next; /* The scan in flight; 0: there is none. */
    uint16_t partition;
    struct buf cursor; /* The last key that was read; empty: none of this partition yet. */
};

/* Initialize the module. All arguments must outlive it. */
void orphan_scan_init(struct orphan_scan *orphan_scan, struct vnode_layer *layer,
                      struct coordinator *coordinator);
void orphan_scan_release(struct orphan_scan *orphan_scan);
/* Owners of this partition differ although their clocks do not: look through it. */
void orphan_scan_request(struct orphan_scan *orphan_scan, uint16_t partition);
/* Begin what is due. */
void orphan_scan_step(struct orphan_scan *orphan_scan);
/* Start requests for a bounded number of the orphans that are due. */
void orphan_resolve_due(struct orphan_scan *orphan_scan);
