/* node/peer/subscriber_count.h - counts a channel's subscribers on the other nodes.
 *
 * In standalone mode, PUBSUB NUMSUB covers the whole cluster. Socket.IO, for example, uses the
 * count to know how many servers will answer a request. The node asks every live member, and a
 * member that does not answer within request-timeout-ms counts as having no subscribers. */
#pragma once

#include "node/peer/peer_query.h"
#include "redis/host/cluster_view.h"

struct subscriber_count_events {
    void *context;
    /* Return the number of local subscribers of a channel. */
    uint64_t (*count_local)(void *context, enum channel_kind kind, struct bytes channel);
};

struct subscriber_count {
    struct node_env *env;
    struct links *links;
    struct peer_queries *queries;
    struct subscriber_count_events events;
};

/* Start a query. `waiter` receives one uint64_t sum per channel, possibly during this call. */
void subscriber_count_start(struct subscriber_count *counter, const struct subscribers_query *query,
                            struct callback waiter);
/* Answer WIRE_SUBSCRIBERS. */
void subscriber_count_on_request(struct subscriber_count *counter, struct connection *connection,
                                 const struct control *control);
