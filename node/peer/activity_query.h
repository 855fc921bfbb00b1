/* node/peer/activity_query.h - fetches the activity reports of the other nodes, for RF.ACTIVITY.
 *
 * Reports travel only on request, so a cluster that nobody watches has no such traffic.
 * redis/activity/report.h defines the requests and the reports. */
#pragma once

#include "node/peer/peer_query.h"

struct activity_query_events {
    void *context;
    /* Append this node's report to `out`. Return false if `request` is malformed. */
    bool (*report)(void *context, struct bytes request, struct buf *out);
};

struct activity_query {
    struct links *links;
    struct peer_queries *queries;
    struct activity_query_events events;
};

/* Start a query. `waiter` receives a struct member_responses within a second, and possibly during
 * this call. */
void activity_query_start(struct activity_query *activity, struct bytes request,
                          struct callback waiter);
/* Answer WIRE_ACTIVITY. A malformed request closes the connection. */
void activity_query_on_request(struct activity_query *activity, struct connection *connection,
                               const struct control *control);
