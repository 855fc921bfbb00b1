/* node/peer/activity_query.h - fetches the activity reports of the other nodes, for RF.ACTIVITY.
 *
 * Reports travel only on request, so a cluster that nobody watches has no such traffic. A frame's
 * body is one byte (0 request, 1 response) and then bytes that redis/activity/report.h defines. */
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
/* Handle WIRE_ACTIVITY, a request or a response. Return false if the frame is malformed. */
MUST_CHECK bool activity_query_on_frame(struct activity_query *activity,
                                        struct connection *connection, const struct frame *frame);
