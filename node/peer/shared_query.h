/* node/peer/shared_query.h - lets many clients share the rounds of one query to all members.
 *
 * At most one round is in flight. Its result may be older than a query that arrives meanwhile, so
 * all such queries share the next round, and may wait for two timeouts. The table of client
 * operations bounds their number. */
#pragma once

#include "keyspace/cluster_query.h"
#include "node/env/env.h"

struct shared_query {
    struct node_env *env;
    /* Start a round, like clients_io.query. */
    void (*start)(void *context, const struct cluster_query *query);
    void *context;
    size_t result_size; /* The result must contain no pointer. */

    struct cluster_query latest;
    struct buf waiters; /* Each struct callback, in the order of arrival. */
    size_t round_count; /* So many of them belong to the current round. */
    void *result;
    struct timer timer;
};

/* Initialize the module. The caller has set the first four fields and zeroed the rest. */
void shared_query_init(struct shared_query *shared);
/* Free all memory, without a callback. */
void shared_query_release(struct shared_query *shared);
/* Give the waiter of `query` the result of a round that begins now or later, possibly during this
 * call. A round has the arguments of its latest query, whose pointers must stay valid. */
void shared_query_join(struct shared_query *shared, const struct cluster_query *query);
