#include "node/snapshot_peers.h"

#include "base/hash.h"
#include "node/wiring.h"

#include <stdio.h>

enum { TAKE_TIMEOUT_MS = 3000, READ_TIMEOUT_MS = 20000, ERROR_SIZE = 256 };

/* A request of a member, which can be this node, to this node's snapshots. */
struct request {
    struct list link;
    struct node *node;
    uint64_t connection;    /* 0 for this node. */
    uint64_t number;        /* Of the member's request. */
    struct callback waiter; /* Of this node's request. */
};

void snapshot_peers_init(struct snapshot_peers *peers)
{
    list_init(&peers->requests);
}

void snapshot_peers_release(struct snapshot_peers *peers)
{
    LIST_FOR_SAFE (item, after, &peers->requests) {
        mem_free(CONTAINER_OF(item, struct request, link));
    }
}

/* -- Answering. */

static void on_reply(void *context, uint64_t token, const void *result)
{
    const struct snapshot_reply *reply = result;
    const struct request request = *(struct request *)context;
    struct node *node = request.node;

    (void)token;
    list_remove(&((struct request *)context)->link);
    mem_free(context);
    if (request.connection == 0) {
        callback_run(&request.waiter, &(struct snapshot_member_reply){node->members.self, *reply});
        return;
    }
    struct connection *connection = link_find(&node->links, request.connection);
    if (connection != NULL) {
        link_send_control(
            &node->links, connection,
            (struct control){.type = WIRE_SNAPSHOT_RESPONSE,
                             .request = request.number,
                             .snapshot_response = {
                                 reply->body, bytes_of(reply->error != NULL ? reply->error : "")}});
    }
}

static void execute(struct request origin, uint64_t client, const struct snapshot_request *request)
{
    struct request *waiting = mem_alloc(sizeof(*waiting));
    uint8_t name[sizeof(client)];

    *waiting = origin;
    list_push_back(&origin.node->snapshot_peers.requests, &waiting->link);
    be64_set(name, client);
    uint64_t owner = hash_seeded((struct bytes){name, sizeof(name)}, origin.connection);
    snapshots_on_request(origin.node, owner | SNAPSHOTS_INDIRECT_CLIENT, request,
                         (struct callback){on_reply, waiting, 0});
}

void snapshot_peers_on_request(struct node *node, struct connection *connection,
                               const struct control *control)
{
    const struct control_snapshot_request *body = &control->snapshot_request;

    execute(
        (struct request){.node = node, .connection = connection->id, .number = control->request},
        body->client,
        &(struct snapshot_request){(enum snapshot_action)body->action, body->key, body->end,
                                   body->options});
}

/* -- Asking. */

static void on_response(const struct peer_query_request *query,
                        const struct control *const *responses, unsigned members_count)
{
    uint16_t member = (uint16_t)query->tag;
    const struct control *response = member < members_count ? responses[member] : NULL;
    struct snapshot_member_reply result = {member, {.error = "the member does not respond"}};
    char error[ERROR_SIZE];

    if (response != NULL) {
        const struct control_snapshot_response *body = &response->snapshot_response;
        snprintf(error, sizeof(error), "%.*s", (int)body->error.size,
                 body->error.size > 0 ? (const char *)body->error.data : "");
        result.reply = (struct snapshot_reply){body->error.size > 0 ? error : NULL, body->body};
    }
    callback_run(&query->waiter, &result);
}

void snapshot_peers_start(struct node *node, const struct cluster_query *query)
{
    const struct snapshot_request *request = query->snapshot.request;
    uint16_t member = query->snapshot.member;

    if (member == node->members.self) {
        execute((struct request){.node = node, .waiter = query->waiter}, query->snapshot.client,
                request);
        return;
    }
    const struct control control = {.type = WIRE_SNAPSHOT_REQUEST,
                                    .snapshot_request = {query->snapshot.client,
                                                         (uint8_t)request->action, request->key,
                                                         request->end, request->options}};
    peer_query_start(&node->queries,
                     &(struct peer_query_request){.control = &control,
                                                  .response_type = WIRE_SNAPSHOT_RESPONSE,
                                                  .only_member = &member,
                                                  .timeout_ms = request->action == SNAPSHOT_CREATE
                                                                    ? TAKE_TIMEOUT_MS
                                                                    : READ_TIMEOUT_MS,
                                                  .done = on_response,
                                                  .waiter = query->waiter,
                                                  .tag = member});
}
