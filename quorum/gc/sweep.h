/* quorum/gc/sweep.h - the sweep: the first pass after a start, active expiry and range
 * tombstones.
 *
 * The sweep scans the local records in the background. Its first pass visits every slot, to count
 * the keys and compute the checksums. Afterwards it visits a slot only when a value in it has
 * expired (allowing for clock drift) or a range tombstone must be applied to it. Such a visit skips
 * the pages of collections, which neither expire nor are flushed. */
#pragma once

#include "base/bytes.h"
#include "base/timers.h"

struct blobs;
struct group_commit;
struct coordinator;
struct env;
struct health;
struct intent_index;
struct orphan_set;
struct page_gc;
struct store;
struct summary;
struct sweep_schedule;
struct vnode_layer;
struct vnodes;

/* The progress of the sweep. vnode/sweep_schedule.h says which slots are due. */
struct sweep {
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;
    struct sweep_schedule *schedule;
    struct summary *summary;
    struct orphan_set *orphans;
    struct health *health;
    struct store *store;
    struct intent_index *intents;
    struct blobs *blobs;
    struct coordinator *coordinator;
    struct page_gc *page_gc;

    struct timer timer; /* Starts the next scan. */

    /* The scan in flight. */
    uint64_t scan_id; /* 0: there is none. */
    uint64_t scan_next;
    uint32_t slot, slot_end;
    bool counting;       /* The scan belongs to the first pass. */
    uint32_t retries;    /* The keys that the scan has scheduled for another attempt. */
    struct buf from_key; /* Where the scan, or its continuation, begins. */

    uint32_t indexing; /* The intents and decisions that the first pass is still loading. */
    uint32_t cursor;   /* The slot at which the search for due slots continues. */
    uint32_t gap;      /* How many slots that are not due one scan may bridge. */
    int64_t wall_ms;   /* The wall clock at the previous step. */
    uint64_t idle_ns;  /* When the sweep last found nothing to do. */
};

/* Initialize the sweep. All arguments must outlive it. */
void sweep_init(struct sweep *sweep, struct vnode_layer *layer, struct blobs *blobs,
                struct coordinator *coordinator, struct page_gc *page_gc);
/* Free the sweep's memory. */
void sweep_release(struct sweep *sweep);
/* Record that recovery has ended, and the sweep may begin. */
void sweep_serve(struct sweep *sweep);
/* Expire the versions of one key and collect its tombstones, now or once its record is loaded. */
void sweep_key(struct sweep *sweep, struct bytes key);
