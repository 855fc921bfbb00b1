/* quorum/scan/dbsize.h - DBSIZE: counts the keys of the whole cluster.
 *
 * Each partition is counted by one ready replica, preferably the local one. A member refuses if it
 * no longer replicates one of the requested partitions, or may lack keys. After a refusal or the
 * loss of a member, the count starts again. It therefore survives partition moves and node
 * failures, and omits no partition. Shortly after a start, the result is an estimate. */
#pragma once

#include "base/map.h"

struct env;
struct intent_index;
struct message;
struct summary;
struct vnode_layer;
struct vnodes;

/* The DBSIZE requests of this node. */
struct dbsize {
    struct env *env;
    struct vnodes *vnodes;
    struct summary *summary;
    const struct intent_index *intents;

    struct map all; /* Each struct count_request, by id. Owned. */
};

/* Initialize the module. All arguments must outlive it. */
void dbsize_init(struct dbsize *dbsize, struct vnode_layer *layer);
/* Free all requests without a callback. */
void dbsize_release(struct dbsize *dbsize);
/* Handle a count request or a count response from member `from`. Late responses are ignored. */
void dbsize_on_message(struct dbsize *dbsize, uint16_t from, const struct message *message);
/* Restart the counts that wait for `member`, unless it is `live`. */
void dbsize_on_member(struct dbsize *dbsize, uint16_t member, bool live);
/* Return the time of the next retry or timeout, or UINT64_MAX. `context` is the module. */
uint64_t dbsize_deadline_ns(const void *context);
/* Run the retries and timeouts that are due. `context` is the module. */
void dbsize_on_timer(void *context);
/* Shorten all deadlines to that of the graceful shutdown. */
void dbsize_drain(struct dbsize *dbsize);
/* Extend all deadlines by `slept_ns`, the time for which the process was paused. */
void dbsize_on_resume(struct dbsize *dbsize, uint64_t slept_ns);
/* Start a count. The `counted` callback receives `token` exactly once, possibly before this
 * function returns. The outcome is OUTCOME_NO_QUORUM on a timeout, or if a partition has no
 * quorum. */
void dbsize_start(struct dbsize *dbsize, uint32_t timeout_ms, uint64_t token);
