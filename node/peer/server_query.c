#include "node/peer/server_query.h"

static void on_done(const struct peer_query_request *request,
                    const struct control *const *responses, unsigned members_count)
{
    struct bytes *bodies = mem_alloc_zero(members_count, sizeof(bodies[0]));

    for (unsigned i = 0; i < members_count; i++) {
        if (responses[i] != NULL) {
            bodies[i] = responses[i]->server_response.body;
        }
    }
    callback_run(&request->waiter, &(struct member_responses){bodies, members_count});
    mem_free(bodies);
}

void server_query_start(struct server_query *server, const struct server_request *request,
                        struct callback waiter)
{
    const struct control control = {.type = WIRE_SERVER_QUERY,
                                    .server_query = {request->body, (uint8_t)request->topic}};
    const struct peer_query_request query = {.control = &control,
                                             .response_type = WIRE_SERVER_RESPONSE,
                                             .only_member = request->only_member,
                                             .timeout_ms = request->timeout_ms,
                                             .done = on_done,
                                             .waiter = waiter};

    if (waiter.on_result == NULL) {
        peer_query_notify(server->queries, &query);
    } else {
        peer_query_start(server->queries, &query);
    }
}

void server_query_on_request(struct server_query *server, struct connection *connection,
                             const struct control *control)
{
    const struct control_server_query *query = &control->server_query;
    struct control response = {.type = WIRE_UNSUPPORTED, .request = control->request};
    uint64_t id = connection->id;
    bool is_valid = true;
    struct buf body;

    ASSERT(connection->state == CONNECTION_ESTABLISHED);
    buf_init(&body, SIZE_MAX);
    if (query->topic < SERVER_TOPICS_COUNT) {
        is_valid = server->events.respond(server->events.context, query->topic, query->body, &body);
        response.type = WIRE_SERVER_RESPONSE;
        response.server_response.body = buf_bytes(&body);
    }
    connection = link_find(server->links, id); /* A client's command may have closed it. */
    if (connection != NULL && !is_valid) {
        link_close_malformed(server->links, connection, control->type);
    } else if (connection != NULL && control->request != 0) {
        link_send_control(server->links, connection, response);
    }
    buf_release(&body);
}
