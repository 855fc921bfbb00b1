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
    /* A query has finished. `reports` has one entry per member index, which is empty if the member
     * has not responded, and is borrowed for the call. */
    void (*done)(void *context, uint64_t token, const struct bytes *reports, unsigned count);
};

struct activity_query {
    struct links *links;
    struct peer_queries *queries;
    struct activity_query_events events;
};

/* Start a query. `done` is called exactly once with `token`: within a second, and possibly during
 * this call. */
void activity_query_start(struct activity_query *activity, struct bytes request, uint64_t token);
/* Handle WIRE_ACTIVITY, a request or a response. Return false if the frame is malformed. */
MUST_CHECK bool activity_query_on_frame(struct activity_query *activity,
                                        struct connection *connection, const struct frame *frame);
