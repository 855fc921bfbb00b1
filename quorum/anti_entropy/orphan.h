/* quorum/anti_entropy/orphan.h - orphan resolution: finds stored versions whose dots are in no dot
 * set.
 *
 * Anti-entropy cannot repair such an orphan, because it compares only dot sets. Most orphans are
 * noted when they are stored (vnode/orphan_set.h). If replicas have equal dot sets but different
 * checksums, some may have been missed, and this module scans the partition. It also starts the
 * requests that resolve orphans (adopt in model/partition_model.py). */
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
    uint16_t partition;          /* The partition that is being searched. */
    struct buf cursor; /* The last key that was read; empty: none of this partition yet. */
};

/* Initialize the module. All arguments must outlive it. */
void orphan_scan_init(struct orphan_scan *orphan_scan, struct vnode_layer *layer,
                      struct coordinator *coordinator);
/* Free the module's memory. */
void orphan_scan_release(struct orphan_scan *orphan_scan);
/* Schedule a search of a partition whose replicas differ although their dot sets are equal. */
void orphan_scan_request(struct orphan_scan *orphan_scan, uint16_t partition);
/* Start the next scheduled search, unless one is in progress. */
void orphan_scan_step(struct orphan_scan *orphan_scan);
/* Start requests for a bounded number of the orphans that are due. */
void orphan_resolve_due(struct orphan_scan *orphan_scan);
