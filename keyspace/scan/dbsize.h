/* keyspace/scan/dbsize.h - DBSIZE: counts the keys of the whole cluster.
 *
 * Each partition is counted by one ready replica, preferably the local one. A member refuses if it
 * no longer replicates one of the requested partitions, or may lack keys. After a refusal, or if a
 * member is lost or very slow, the count starts again and prefers other members. It therefore
 * survives partition moves and node failures, and omits no partition.
 *
 * One replica may have missed a write, so a transaction has each partition counted by R replicas,
 * which also watch the database. Two of them could have the same number of different keys. They are
 * therefore compared by a digest, and the caller scans the partitions in which they differ. */
#pragma once

#include "base/base.h"
#include "base/callback.h"
#include "quorum/record/multikey_op.h"

struct env;
struct group_commit;
struct locks;
struct message;
struct summary;
struct txn_protocol;
struct vnode_layer;
struct vnodes;

/* The DBSIZE requests of this node. */
struct dbsize {
    struct env *env;
    struct vnodes *vnodes;
    struct summary *summary;
    const struct locks *locks;
    struct group_commit *commit;
    struct txn_protocol *protocol;
};

/* Initialize the module. All arguments must outlive it. */
void dbsize_init(struct dbsize *dbsize, struct vnode_layer *layer, struct txn_protocol *protocol);
/* Free all requests without a callback. */
void dbsize_release(struct dbsize *dbsize);
/* Return true if no count is in flight. */
bool dbsize_is_idle(const struct dbsize *dbsize);
/* Respond to the MESSAGE_COUNT of member `from`. */
void dbsize_on_request(struct dbsize *dbsize, uint16_t from, const struct message *message);
/* Start a count. `waiter` receives a struct count_result, possibly before this function returns.
 * The outcome is OUTCOME_SLOW_QUORUM on a timeout, and OUTCOME_NO_QUORUM if a partition has none.
 */
void dbsize_start(struct dbsize *dbsize, struct count_query query, struct callback waiter);
