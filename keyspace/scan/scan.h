/* keyspace/scan/scan.h - SCAN: merges pages of keys from R replicas.
 *
 * A page covers consecutive partitions that can be read from the same replicas. Each of R replicas
 * lists the live keys that it holds and that pass the filter. A key that all of them list alike is
 * returned. Any other listed key is first read with a quorum, so that a missed write does not hide
 * it and a missed delete does not show it. Pages from different replicas are requested in parallel,
 * as far ahead as the keys seen so far suggest, and are merged in order.
 *
 * If those pages would ask a member more than once, they are requested as one batch (scan_batch.h).
 * After a batch that fails or ends early, the request goes on with separate pages.
 *
 * While a partition moves, R old and R new replicas are queried. A joining replica may lack most
 * keys, so a key that is missing from its page means nothing, and it lists absent keys too. A
 * replica refuses while it catches up, or if its placement differs. Other replicas are then tried,
 * and finally all of them again after a delay, so a SCAN does not fail because partitions move.
 *
 * In a transaction, each replica is told to watch the range before it is asked for a page
 * (txn/commit/range_watch.h).
 *
 * A position is slot << 32 | key hash. */
#pragma once

#include "base/base.h"
#include "base/callback.h"
#include "base/list.h"
#include "base/map.h"

struct group_commit;
struct coordinator;
struct env;
struct locks;
struct list_query;
struct message;
struct summary;
struct txn_protocol;
struct vnode_layer;
struct vnodes;

/* The SCAN requests of this node, and the local scans that it runs for any node's SCAN. */
struct key_scans {
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;
    struct summary *summary;
    struct locks *locks;
    struct coordinator *coordinator;
    struct txn_protocol *protocol;

    uint32_t requests_count;
    uint32_t parts_ahead; /* The pages in flight beyond the first of each request. */

    /* scan_replica.c */
    struct list kept, unkept; /* Each struct local_scan, by whether it outlives a request. Owned. */
    uint32_t kept_count;
    struct map reads;         /* The local scans that are reading, by the id of the read. */
    uint32_t empty_run_slots; /* A read ends at a run of this many empty slots. */
    uint32_t removed_count;   /* Records removed since that number was last reset. */
};

/* Initialize the module. All arguments must outlive it. */
void key_scans_init(struct key_scans *scans, struct vnode_layer *layer,
                    struct txn_protocol *protocol);
/* Free all requests and local scans without a callback. */
void key_scans_release(struct key_scans *scans);
/* Start listing keys. The query is copied. `waiter` receives a struct list_result,
 * possibly before this function returns. The result may end early, at `position_next`. The outcome
 * is OUTCOME_NO_QUORUM, OUTCOME_SLOW_QUORUM, OUTCOME_UNREADABLE or OUTCOME_BLOCKED if too few
 * replicas list a page, or that of a failed quorum read. */
void key_scan_start(struct key_scans *scans, const struct list_query *query,
                    struct callback waiter);
/* Return true if no request of this node is in flight. */
bool key_scans_is_idle(const struct key_scans *scans);
/* Return true if a read of the store is in flight, for this node or for a peer. */
bool key_scans_await_disk(const struct key_scans *scans);
