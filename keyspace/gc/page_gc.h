/* keyspace/gc/page_gc.h - the page collector: finds the collections that may have ended.
 *
 * DEL, SET, expiry and FLUSHALL replace only the head of a collection (quorum/record/page.h). A
 * change of a local record adds the collection's id to the due index, in the same batch, and the id
 * is passed to page_reclaim.h a second later. A replica can miss any write and receive the others
 * in any order, so it checks a collection in three cases:
 *
 *  1. It drops a head of the collection.
 *  2. It adds or drops the descriptor.
 *  3. It adds a page but has no descriptor.
 *
 * The responsible replica goes first. The others follow, because it may fail for good or never see
 * the change. A reclaim keeps an entry in the index until this node stores none of the garbage, so
 * it is repeated after a failure or a crash. The scrub also reports every collection that it reads,
 * in case the disk has lost an entry.
 *
 * Checks and deletes have fixed rates. Each new collection and each new page earns credit for work
 * beyond them, so that the collector keeps up with the writers. Pure. */
#pragma once

#include "keyspace/gc/page_reclaim.h"
#include "quorum/vnode/due_index.h"

struct store;
struct vnode_layer;

/* The struct must not move after page_gc_init. */
struct page_gc {
    struct env *env;
    struct vnodes *vnodes;
    struct store *store;
    struct due_index *due;
    struct page_reclaims reclaims;

    struct due_reader reader;
    struct timer timer; /* Starts the next read. */
    uint64_t read_ns;   /* No read starts earlier. */
    uint32_t credit;    /* The checks that writes have paid for. */
    bool serving;
    struct collection_id scrubbed; /* The collection that the scrub has reported last. */
};

/* Initialize the collector. All arguments must outlive it. */
void page_gc_init(struct page_gc *gc, struct vnode_layer *layer, struct coordinator *coordinator,
                  struct txn_protocol *protocol);
/* Free all memory. Work in progress is dropped. */
void page_gc_release(struct page_gc *gc);
/* Record that recovery has ended, and the collector may begin. */
void page_gc_serve(struct page_gc *gc);
/* Return the number of collections that are being reclaimed, and at least 1 if any is waiting. */
uint32_t page_gc_pending(const struct page_gc *gc);
