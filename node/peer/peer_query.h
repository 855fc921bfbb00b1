/* node/peer/peer_query.h - sends one request to every live member and collects the responses.
 *
 * A query ends when every member has responded or disconnected, or at its timeout. Members that are
 * not live are not asked, so they delay nothing. */
#pragma once

#include "base/callback.h"
#include "node/peer/link.h"

struct peer_query_request {
    const struct control *control;
    enum wire_type response_type;
    const uint16_t *only_member; /* If not NULL, no other member is asked. */
    uint32_t timeout_ms;
    /* Called exactly once. `responses` has one message per member index, which is NULL if the
     * member has not responded. `request` and `responses` are borrowed for the call. */
    void (*done)(const struct peer_query_request *request, const struct control *const *responses,
                 unsigned members_count);
    struct callback waiter; /* For `done`. */
    uint64_t tag;           /* For `done`. */
};

struct peer_queries {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;

    struct list queries; /* Queries in flight. */
    uint64_t serial;     /* Of the last query. */
};

/* Initialize the module. The caller has set the first three fields and zeroed the rest. */
void peer_query_init(struct peer_queries *queries);
/* Free the queries in flight without finishing them. */
void peer_query_release(struct peer_queries *queries);
/* Start a query. `request` is borrowed for this call, during which `done` may already be called. */
void peer_query_start(struct peer_queries *queries, const struct peer_query_request *request);
/* Send the message of `request` with the number 0, and await no response. `done` is not called. */
void peer_query_notify(struct peer_queries *queries, const struct peer_query_request *request);
/* Record a copy of a response, which may be WIRE_UNSUPPORTED. Ignore one that no query awaits. */
void peer_query_on_response(struct peer_queries *queries, const struct connection *connection,
                            const struct control *control);
/* Restart the timeouts of the queries that `notice` names, because their responses are on the way.
 * Other ids are ignored. */
void peer_query_on_transit(struct peer_queries *queries, const struct message_in_transit *notice);
/* Stop waiting for responses on a connection. A timer finishes the affected queries. */
void peer_query_on_closed(struct peer_queries *queries, const struct connection *connection);
