#include "node/snapshot/snapshot_peers.h"

#include "base/hash.h"
#include "node/peer/peer_query.h"
#include "node/snapshot/snapshots.h"

#include <stdio.h>

enum { TAKE_TIMEOUT_MS = 3000, READ_TIMEOUT_MS = 30000, ERROR_SIZE = 256, REQUESTS_MAX = 2048 };

/* Where the reply to a request goes. */
struct origin {
    uint64_t connection;    /* 0 for this node. */
    uint64_t number;        /* Of another member's request. */
    struct callback waiter; /* Of this node's request. */
    bool is_urgent;         /* The reply must not wait for the window of the link. */
};

/* A request of a member, which can be this node, to this node's snapshots. */
struct request {
    struct list link;
    struct snapshot_peers *peers;
    struct origin origin;
    uint64_t client; /* As node/snapshot/snapshots.h knows it. */
    bool is_started;
    struct snapshot_request arguments; /* They point into `bytes`. */
    uint8_t bytes[];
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

static void answer(struct snapshot_peers *peers, const struct origin *origin,
                   const struct encoded_reply *reply)
{
    if (origin->connection == 0) {
        callback_run(&origin->waiter,
                     &(struct snapshot_member_reply){peers->members->self, *reply});
        return;
    }
    struct connection *connection = link_find(peers->links, origin->connection);
    const struct bytes error = bytes_of(reply->error != NULL ? reply->error : "");
    const struct control response = {.type = WIRE_SNAPSHOT_RESPONSE,
                                     .request = origin->number,
                                     .snapshot_response = {reply->body, error}};
    if (connection == NULL) {
        return;
    }
    if (origin->is_urgent) {
        link_send_control(peers->links, connection, response);
    } else {
        link_send_response(peers->links, connection, response);
    }
}

static void on_reply(void *context, uint64_t token, const void *result);

/* Start the oldest request of a client, unless it has been started. */
static void start_next(struct snapshot_peers *peers, uint64_t client)
{
    LIST_FOR (item, &peers->requests) {
        struct request *request = CONTAINER_OF(item, struct request, link);
        if (request->client != client) {
            continue;
        }
        if (!request->is_started) {
            request->is_started = true;
            snapshots_on_request(peers->snapshots, client, &request->arguments,
                                 (struct callback){on_reply, request, 0});
        }
        return;
    }
}

static void on_reply(void *context, uint64_t token, const void *result)
{
    struct request *request = context;
    struct snapshot_peers *peers = request->peers;
    uint64_t client = request->client;

    (void)token;
    answer(peers, &request->origin, result);
    list_remove(&request->link);
    peers->requests_count--;
    mem_free(request);
    start_next(peers, client);
}

static void enqueue(struct snapshot_peers *peers, struct origin origin, uint64_t client,
                    const struct snapshot_request *arguments)
{
    uint8_t name[sizeof(client)];

    if (peers->requests_count == REQUESTS_MAX) {
        answer(peers, &origin, &(struct encoded_reply){.error = "BUSY too many requests wait"});
        return;
    }
    struct request *request = mem_alloc(sizeof(*request) + arguments->key.size +
                                        arguments->end.size + arguments->options.size);
    struct bytes *fields[] = {&request->arguments.key, &request->arguments.end,
                              &request->arguments.options};
    be64_set(name, client);
    client = hash_seeded((struct bytes){name, sizeof(name)}, origin.connection) |
             SNAPSHOTS_INDIRECT_CLIENT;
    *request = (struct request){
        .peers = peers, .origin = origin, .client = client, .arguments = *arguments};
    for (size_t i = 0, at = 0; i < ARRAY_COUNT(fields); at += fields[i++]->size) {
        if (fields[i]->size > 0) {
            fields[i]->data = memcpy(request->bytes + at, fields[i]->data, fields[i]->size);
        }
    }
    list_push_back(&peers->requests, &request->link);
    peers->requests_count++;
    start_next(peers, client);
}

void snapshot_peers_on_request(struct snapshot_peers *peers, struct connection *connection,
                               const struct control *control)
{
    const struct control_snapshot_request *body = &control->snapshot_request;
    /* The barriers of a new snapshot hold up writes until all members have replied. */
    const struct origin origin = {.connection = connection->id,
                                  .number = control->request,
                                  .is_urgent = body->action == SNAPSHOT_CREATE};

    enqueue(peers, origin, body->client,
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
        result.reply = (struct encoded_reply){body->error.size > 0 ? error : NULL, body->body};
    }
    callback_run(&query->waiter, &result);
}

void snapshot_peers_start(struct snapshot_peers *peers, const struct cluster_query *query)
{
    const struct snapshot_request *request = query->snapshot.request;
    uint16_t member = query->snapshot.member;

    if (member == peers->members->self) {
        enqueue(peers, (struct origin){.waiter = query->waiter}, query->snapshot.client, request);
        return;
    }
    const struct control control = {.type = WIRE_SNAPSHOT_REQUEST,
                                    .snapshot_request = {query->snapshot.client,
                                                         (uint8_t)request->action, request->key,
                                                         request->end, request->options}};
    peer_query_start(peers->queries,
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
