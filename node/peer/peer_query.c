#include "node/peer/peer_query.h"

/* This bit distinguishes the module's request numbers from those of the keyspace. */
static const uint64_t REQUEST_BIT = 1ULL << 63;

struct query {
    struct list link;
    struct peer_query_request request; /* Without its pointers. */
    uint64_t number;
    struct timer timer; /* The timeout, or at once when the last connection has closed. */
    struct arena arena; /* Holds the two arrays and the responses. */
    uint64_t *awaited;  /* By member: the id of the connection that owes a response, or 0. */
    const struct control **responses; /* By member. */
    unsigned members_count, pending;
};

static void query_free(struct query *query)
{
    list_remove(&query->link);
    arena_release(&query->arena);
    mem_free(query);
}

static void finish(void *context, struct timer *timer)
{
    struct peer_queries *queries = context;
    struct query *query = CONTAINER_OF(timer, struct query, timer);

    timer_cancel(queries->env->timers, timer);
    list_remove(&query->link);
    query->request.done(&query->request, query->responses, query->members_count);
    query_free(query);
}

/* Stop waiting for a connection. Return false if the query was not waiting for it. */
static bool stop_waiting(struct query *query, const struct connection *connection)
{
    ASSERT(connection->id != 0);
    if (connection->member >= query->members_count ||
        query->awaited[connection->member] != connection->id) {
        return false;
    }
    ASSERT(query->pending > 0);
    query->awaited[connection->member] = 0;
    query->pending--;
    return true;
}

void peer_query_init(struct peer_queries *queries)
{
    ASSERT(queries->serial == 0);
    list_init(&queries->queries);
}

void peer_query_release(struct peer_queries *queries)
{
    while (!list_empty(&queries->queries)) {
        query_free(CONTAINER_OF(queries->queries.next, struct query, link));
    }
}

/* Return the connection on which a member is asked, or NULL. */
static struct connection *connection_for(const struct peer_queries *queries,
                                         const struct peer_query_request *request, unsigned member)
{
    const struct link_peer *peer = &queries->links->peers[member];
    bool is_wanted = request->only_member == NULL || *request->only_member == member;

    return is_wanted && peer->connection != NULL && !peer->connection->blocked && peer->live
               ? peer->connection
               : NULL;
}

void peer_query_notify(struct peer_queries *queries, const struct peer_query_request *request)
{
    ASSERT(request->control->request == 0);
    for (unsigned i = 0; i < queries->members->count; i++) {
        struct connection *connection = connection_for(queries, request, i);
        if (connection != NULL) {
            link_send_control(queries->links, connection, *request->control);
        }
    }
}

void peer_query_start(struct peer_queries *queries, const struct peer_query_request *request)
{
    struct query *query = mem_alloc_zero(1, sizeof(*query));
    unsigned count = queries->members->count;
    struct control control = *request->control;

    query->request = *request;
    query->request.control = NULL;
    query->request.only_member = NULL;
    control.request = query->number = REQUEST_BIT | ++queries->serial;
    query->timer = (struct timer){.fire = finish, .context = queries};
    timer_set(queries->env->timers, &query->timer,
              node_env_after_ns(queries->env, request->timeout_ms));
    arena_init(&query->arena, 4096);
    query->awaited = arena_alloc_zero(&query->arena, count * sizeof(query->awaited[0]));
    query->responses = arena_alloc_zero(&query->arena, count * sizeof(query->responses[0]));
    query->members_count = count;
    list_push_back(&queries->queries, &query->link);
    for (unsigned i = 0; i < count; i++) {
        struct connection *connection = connection_for(queries, request, i);
        if (connection != NULL) {
            query->awaited[i] = connection->id;
            query->pending++;
            link_send_control(queries->links, connection, control);
        }
    }
    if (query->pending == 0) {
        finish(queries, &query->timer);
    }
}

void peer_query_on_response(struct peer_queries *queries, const struct connection *connection,
                            const struct control *control)
{
    LIST_FOR (item, &queries->queries) {
        struct query *query = CONTAINER_OF(item, struct query, link);
        if (query->number == control->request && stop_waiting(query, connection)) {
            if (control->type == query->request.response_type) {
                query->responses[connection->member] = control_copy(control, &query->arena);
            }
            if (query->pending == 0) {
                finish(queries, &query->timer);
            }
            return;
        }
    }
}

static void restart_timeout(struct peer_queries *queries, uint64_t number)
{
    LIST_FOR (item, &queries->queries) {
        struct query *query = CONTAINER_OF(item, struct query, link);
        if (query->number == number && query->pending > 0) {
            timer_set(queries->env->timers, &query->timer,
                      node_env_after_ns(queries->env, query->request.timeout_ms));
        }
    }
}

void peer_query_on_transit(struct peer_queries *queries, const struct message_in_transit *notice)
{
    for (uint32_t i = 0; i < notice->ids_count; i++) {
        if ((notice->ids[i] & REQUEST_BIT) != 0) {
            restart_timeout(queries, notice->ids[i]);
        }
    }
}

void peer_query_on_closed(struct peer_queries *queries, const struct connection *connection)
{
    LIST_FOR (item, &queries->queries) {
        struct query *query = CONTAINER_OF(item, struct query, link);
        if (stop_waiting(query, connection) && query->pending == 0) {
            timer_set(queries->env->timers, &query->timer, queries->env->now.ns);
        }
    }
}
