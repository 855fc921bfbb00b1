/* quorum/changes/consumers.h - creates, moves and deletes the cursors of consumers and backups.
 *
 * Any node runs these requests, and keeps nothing between them. A request is a sequence of stages,
 * each of which is a poll (poll.h) or a task for each of some partitions. The task of a READ is:
 *
 *     read the cursor -> get a page from a replica (source.h) -> return it with the next cursor
 *                           ^          | the page has nothing for the consumer
 *                           +-- store the next cursor
 *
 * A consumer exists if it has a cursor in partition 0, which is created last and deleted first. A
 * partition whose cursor is missing is sent whole. model/changes_model.py is the specification. */
#pragma once

#include "base/callback.h"
#include "base/list.h"
#include "quorum/record/changes_query.h"

struct change_source;
struct vnode_layer;

struct consumers {
    struct vnode_layer *layer;
    struct change_source *source;
    struct list requests; /* Owned. */
    uint32_t requests_count;
};

/* Initialize the module. The arguments must outlive it. */
void consumers_init(struct consumers *consumers, struct vnode_layer *layer,
                    struct change_source *source);
/* Free all requests without a callback. */
void consumers_release(struct consumers *consumers);
/* Start a request, which is copied. `waiter` receives a struct changes_result, possibly before this
 * function returns. Its failure is OUTCOME_BUSY if too many requests are in flight, or that of a
 * read or write. A request that has failed may have changed some cursors, and can be repeated. */
void consumers_start(struct consumers *consumers, const struct changes_query *query,
                     struct callback waiter);
