/* node/env/durable_waiters.h - holds back the replies of administrative commands until what they
 * have stored is durable (CLUSTER_QUERY_DURABLE). */
#pragma once

#include "base/callback.h"

struct durable_query;
struct node_env;

/* A zeroed struct is ready for use. */
struct durable_waiters {
    uint64_t durable;                   /* The last commit that is known to be durable. */
    struct durable_query *first, *last; /* The oldest comes first. */
};

/* Free the waiters without calling them. */
void durable_waiters_release(struct durable_waiters *waiters);
/* Call `waiter` with a bool that is true once all that the node has stored so far is durable, which
 * may be at once. The caller limits the number of waiters. */
void durable_waiters_add(struct durable_waiters *waiters, const struct node_env *env,
                         struct callback waiter);
/* Call the waiters for which the commits up to `sequence` suffice. */
void durable_waiters_on_durable(struct durable_waiters *waiters, uint64_t sequence);
