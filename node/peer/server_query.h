/* node/peer/server_query.h - carries requests between the Redis servers of the members.
 *
 * RF.ACTIVITY and CLIENT LIST, for example, need what only another node's server knows. To this
 * module, requests and responses are byte strings, whose format depends on the topic. */
#pragma once

#include "node/peer/peer_query.h"
#include "redis/host/cluster_view.h"

struct server_query_events {
    void *context;
    /* Append this node's response to `out`. Return false if `request` is malformed. */
    bool (*respond)(void *context, enum server_topic topic, struct bytes request, struct buf *out);
};

struct server_query {
    struct links *links;
    struct peer_queries *queries;
    struct server_query_events events;
};

/* Start a query. `request` is borrowed for this call. `waiter` receives a struct member_responses
 * within the request's timeout, and possibly during this call. Without a waiter, the members do not
 * respond. */
void server_query_start(struct server_query *server, const struct server_request *request,
                        struct callback waiter);
/* Answer WIRE_SERVER_QUERY. A malformed request closes the connection. */
void server_query_on_request(struct server_query *server, struct connection *connection,
                             const struct control *control);
