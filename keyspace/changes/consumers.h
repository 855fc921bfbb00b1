/* keyspace/changes/consumers.h - creates, moves and deletes the cursors of consumers and backups.
 *
 * Any node runs these requests, and keeps nothing between them. A request is a sequence of stages,
 * each of which is a poll (poll.h) or a task for each of some partitions. The task of a READ is:
 *
 *     read the cursor -> get a page from a replica (source.h) -> return it with the next cursor
 *                           ^          | the page has nothing for the consumer
 *                           +-- store the next cursor
 *
 * A consumer exists if it has a cursor in partition 0, which is created last and deleted first. A
 * partition whose cursor is missing is sent whole. model/changes_model.py is the specification.
 *
 * A CREATE that fails deletes its cursors. If that fails too, or a DELETE does, or their node does,
 * the replicas of the remaining cursors find that the consumer does not exist, and delete them.
 *
 * The owner of a consumer is in a record of partition 0 whose name has "o" in place of the kind:
 *
 *     owner   Unix ms u64 | name of the user
 *
 * It is written before the cursors and deleted after them, and of several siblings the oldest
 * counts. While the consumer does not exist, it reserves the name only for a short time.
 *
 * Nothing tells the cluster that a backup has been abandoned. If CURSORS_MAX backups have holds, a
 * new one therefore displaces the oldest, and preferably that of a backup's first snapshot. */
#pragma once

#include "base/callback.h"
#include "base/list.h"
#include "base/timers.h"
#include "quorum/record/changes_query.h"

/* The start of the name of a hold that a backup has for its first snapshot. */
#define CONSUMERS_FIRST_HOLD_PREFIX "backup-first-"

struct change_source;
struct vnode_layer;

struct consumers {
    struct vnode_layer *layer;
    struct change_source *source;
    struct list requests; /* Owned. */
    uint32_t requests_count;
    struct timer timer;                    /* Examines one name for abandoned cursors. */
    uint8_t examined[1 + CURSOR_NAME_MAX]; /* The last such name. */
    size_t examined_size;
};

/* Initialize the module. The arguments must outlive it. */
void consumers_init(struct consumers *consumers, struct vnode_layer *layer,
                    struct change_source *source);
/* Free all requests without a callback. */
void consumers_release(struct consumers *consumers);
/* Start a request, which is copied. `waiter` receives a struct changes_result, possibly before this
 * function returns. Its failure is OUTCOME_BUSY if too many requests are in flight, or that of a
 * read or write. A request that has failed may have changed some cursors, and can be repeated. A
 * CREATE that may have made the consumer fails with OUTCOME_UNCERTAIN. */
void consumers_start(struct consumers *consumers, const struct changes_query *query,
                     struct callback waiter);
/* Return the age in ms of this node's oldest cursor, whether or not it still holds the log, or 0.
 * The marks of cut-overs do not count. */
uint64_t consumers_oldest_cursor_ms(const struct consumers *consumers);
