/* keyspace/gc/page_reclaim.h - proves that a collection has ended, and deletes its pages.
 *
 * This module implements the deletion of the descriptor and of the pages (rules 6 and 7 of
 * model/collection_model.py). Local records only suggest what to delete. The descriptor is deleted
 * once its key is proved to hold no head with its id, and each batch of pages is deleted by a
 * transaction that finds the descriptor absent. A reclaim can therefore stop at any step, and any
 * number of nodes can repeat it. Pure. */
#pragma once

#include "base/timers.h"
#include "quorum/record/page.h"
#include "txn/commit/record.h"

struct coordinator;
struct env;
struct txn_protocol;
struct vnodes;

enum { PAGE_RECLAIMS_MAX = 256 };

/* The work on one collection. */
struct page_reclaim {
    struct page_reclaims *all;
    /* What `timer` does next; NULL if this entry is free. */
    void (*step)(struct page_reclaim *reclaim);
    struct timer timer;
    struct collection_id id;
    unsigned failures;  /* Since the last progress. */
    uint64_t next_page; /* The local pages with lower numbers are deleted. */
    int64_t retry_ms;   /* For the caller: when it will repeat the reclaim. */

    /* The current attempt or batch. */
    struct arena arena;
    struct txn_record descriptor; /* As it was read. */
    struct txn_record head;       /* As it was read, if it was absent. */
    struct bytes head_key;
    uint64_t *pages; /* The numbers of the pages to delete. */
    uint32_t pages_count;
    uint64_t batch_end; /* The next value of `next_page`; 0: no page follows the batch. */
};

/* `on_end` is called when a reclaim has ended. Unless `is_complete`, this node may still store
 * garbage: a step failed repeatedly, or another replica is responsible. The hook must not start a
 * reclaim. */
struct page_reclaim_hooks {
    void (*on_end)(void *context, const struct page_reclaim *reclaim, bool is_complete);
    void *context;
};

/* The reclaims of this node. The struct must not move after page_reclaims_init. */
struct page_reclaims {
    struct env *env;
    struct vnodes *vnodes;
    struct coordinator *coordinator;
    struct txn_protocol *protocol;
    struct page_reclaim_hooks hooks;
    struct page_reclaim entries[PAGE_RECLAIMS_MAX];
    unsigned count;         /* The entries in use. */
    uint64_t next_batch_ns; /* The throttle lets no batch start earlier. */
    uint32_t credit;        /* The pages that writes have paid for. They bypass the throttle. */
};

/* Initialize without reclaims. All arguments must outlive the struct. */
void page_reclaims_init(struct page_reclaims *all, struct vnodes *vnodes,
                        struct coordinator *coordinator, struct txn_protocol *protocol,
                        struct page_reclaim_hooks hooks);
/* Free all memory, without a callback. */
void page_reclaims_release(struct page_reclaims *all);
/* Record that a page of `size` bytes was added to a partition whose deletes this node runs. One
 * more page may then be deleted beyond the fixed rate. */
void page_reclaims_on_new_page(struct page_reclaims *all, size_t size);
/* Return the reclaim of collection `id` that is in progress, or NULL. */
struct page_reclaim *page_reclaims_find(struct page_reclaims *all, const struct collection_id *id);
/* Start to reclaim a collection, which may turn out to be live. Fewer than PAGE_RECLAIMS_MAX
 * reclaims must be in progress. A node that is not responsible for the partition of the pages
 * deletes only the descriptor. The result is valid until the reclaim ends, in a later step. */
struct page_reclaim *page_reclaim_start(struct page_reclaims *all, const struct collection_id *id);
/* As page_reclaim_start, but end after one local read if this node stores the descriptor. */
struct page_reclaim *page_reclaim_start_if_no_descriptor(struct page_reclaims *all,
                                                         const struct collection_id *id);
