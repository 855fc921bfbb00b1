/* quorum/scan/scan.h - SCAN: merges pages of keys from R replicas.
 *
 * A page covers consecutive partitions that can be read from the same replicas. Each of R replicas
 * lists the keys that it holds. A key that is live on all of them is returned. Any other live key
 * is first read with a quorum, so that a missed write does not hide it and a missed delete does not
 * show it.
 *
 * While a partition moves, R old and R new replicas are queried. A joining replica may lack most
 * keys, so a key that is missing from its page means nothing. A replica refuses while it catches
 * up, or if its placement differs. Other replicas are then tried, and finally all of them again
 * after a delay, so a SCAN does not fail because partitions move.
 *
 * A position is slot << 32 | key hash. */
#pragma once

#include "base/base.h"
#include "base/callback.h"
#include "base/map.h"

struct group_commit;
struct coordinator;
struct env;
struct intent_index;
struct list_query;
struct message;
struct summary;
struct vnode_layer;
struct vnodes;

/* The SCAN requests of this node, and the local scans that it runs for any node's SCAN. */
struct key_scans {
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;
    struct summary *summary;
    struct intent_index *intents;
    struct coordinator *coordinator;

    struct map local_scans; /* Each struct local_scan (scan_replica.c), by id. Owned. */
};

/* Initialize the module. All arguments must outlive it. */
void key_scans_init(struct key_scans *scans, struct vnode_layer *layer,
                    struct coordinator *coordinator);
/* Free all requests and local scans without a callback. */
void key_scans_release(struct key_scans *scans);
/* Start listing keys. The query is copied. `waiter` receives a struct list_result,
 * possibly before this function returns. The result may end early, at `position_next`. The outcome
 * is OUTCOME_NO_QUORUM or OUTCOME_UNREADABLE if too few replicas list a page, or that of a failed
 * quorum read. */
void key_scan_start(struct key_scans *scans, const struct list_query *query,
                    struct callback waiter);
/* Return true if no request and no local scan is in flight. */
bool key_scans_is_idle(const struct key_scans *scans);
