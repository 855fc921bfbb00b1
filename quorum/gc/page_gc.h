/* quorum/gc/page_gc.h - the page collector: finds the collections that may have ended.
 *
 * DEL, SET, expiry and FLUSHALL replace only the head of a collection (quorum/record/page.h). A
 * change of a local record queues the collection's id, which is passed to page_reclaim.h a second
 * later. A replica can miss any write and receive the others in any order, so three rules are
 * needed:
 *
 *  1. Every replica that drops a head checks its collection. The responsible replica goes first.
 *  2. The responsible replica checks a collection whose descriptor it adds or drops.
 *  3. The responsible replica checks a collection of which it adds a page but has no descriptor.
 *
 * The queue is bounded and is lost in a crash, so a pass also visits all local collections, with
 * one seek for each. A pass runs every `page-gc-period-s`, soon after anything that may have lost
 * an id, and soon after this node has become responsible for work that it had left to another. A
 * node without pages does no work. Pure. */
#pragma once

#include "base/map.h"
#include "quorum/gc/page_reclaim.h"

struct store;
struct vnode_layer;

/* Why a collection is queued. */
enum page_gc_reason {
    PAGE_GC_CHANGED,  /* Its head or its descriptor has changed. */
    PAGE_GC_NEW_PAGE, /* A page has arrived without a descriptor. */
    PAGE_GC_FAILED,   /* Its reclaim has failed. */
};

/* A collection that may have ended. */
struct page_gc_candidate {
    struct collection_id id;
    uint64_t due_ns;
    uint8_t reason; /* enum page_gc_reason. */
    uint8_t rounds; /* How often the candidate returns to the end of the queue before its turn. */
};

/* The struct must not move after page_gc_init. */
struct page_gc {
    struct env *env;
    struct vnodes *vnodes;
    struct store *store;
    struct page_reclaims reclaims;

    /* The queue of candidates: a ring buffer, in the order of `due_ns`. */
    struct page_gc_candidate *queue;
    uint32_t queue_first, queue_count, queue_capacity;
    struct map queued;     /* The set of the candidates, by a hash of the id and the reason. */
    uint32_t failed_count; /* The candidates with PAGE_GC_FAILED. */
    struct timer queue_timer;

    /* By partition: work was left to another replica, because this node was not responsible. */
    bool *skipped;

    /* By slot: the passes that must still find the slot empty before it is skipped. */
    uint8_t *visits;
    uint32_t slots_count; /* The slots whose entry is not 0. */

    /* The pass. */
    struct timer pass_timer;
    uint64_t pass_due_ns; /* When the next pass starts; UINT64_MAX: none is planned. */
    bool in_pass;
    uint32_t slot;
    struct buf from_key; /* Where the next seek in `slot` begins; empty: at its first page. */
};

/* Initialize the collector. All arguments must outlive it. */
void page_gc_init(struct page_gc *gc, struct vnode_layer *layer, struct coordinator *coordinator,
                  struct txn_protocol *protocol);
/* Free all memory. Work in progress is dropped. */
void page_gc_release(struct page_gc *gc);
/* Record that the first sweep after a start has found a page in `slot`. */
void page_gc_on_page_found(struct page_gc *gc, uint16_t slot);
/* Handle a change in the reachability of a member, which can make this node responsible. */
void page_gc_on_member(struct page_gc *gc);
/* Handle a change in the free disk space of a member, which can make this node responsible. */
void page_gc_on_disk_space(struct page_gc *gc);
/* Make the next pass start within page-gc-period-s, which may have been lowered. */
void page_gc_on_options_changed(struct page_gc *gc);
/* Return the number of collections that are queued or are being reclaimed. */
uint32_t page_gc_pending(const struct page_gc *gc);
