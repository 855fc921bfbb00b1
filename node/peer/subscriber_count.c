#include "node/peer/subscriber_count.h"

#include "base/pack.h"

/* This bit distinguishes the module's request numbers from those of the quorum layer. */
static const uint64_t REQUEST_BIT = 1ULL << 63;

enum field { FIELD_KIND, FIELD_NAMES, FIELD_COUNTS };

struct query {
    struct list link;
    uint64_t number, token, deadline_ns;
    uint64_t *awaited; /* Connection ids. An entry becomes 0 when its member has responded. */
    unsigned awaited_count, pending;
    uint64_t *counts;
    uint32_t names_count;
};

static void query_free(struct query *query)
{
    list_remove(&query->link);
    mem_free(query->awaited);
    mem_free(query->counts);
    mem_free(query);
}

static struct query *query_find(struct subscriber_count *counter, uint64_t number)
{
    LIST_FOR (item, &counter->queries) {
        struct query *query = CONTAINER_OF(item, struct query, link);
        if (query->number == number) {
            return query;
        }
    }
    return NULL;
}

/* Stop waiting for a connection. Return false if the query was not waiting for it. */
static bool query_cross_off(struct query *query, const struct connection *connection)
{
    ASSERT(connection->id != 0);
    for (unsigned i = 0; i < query->awaited_count; i++) {
        if (query->awaited[i] == connection->id) {
            ASSERT(query->pending > 0);
            query->awaited[i] = 0;
            query->pending--;
            return true;
        }
    }
    return false;
}

void subscriber_count_init(struct subscriber_count *counter)
{
    ASSERT(counter->serial == 0);
    list_init(&counter->queries);
}

void subscriber_count_release(struct subscriber_count *counter)
{
    while (!list_empty(&counter->queries)) {
        query_free(CONTAINER_OF(counter->queries.next, struct query, link));
    }
}

void subscriber_count_on_tick(struct subscriber_count *counter)
{
    struct list *item = counter->queries.next;

    while (item != &counter->queries) {
        struct query *query = CONTAINER_OF(item, struct query, link);
        item = item->next;
        ASSERT(query->pending <= query->awaited_count);
        if (query->pending == 0 || counter->env->now.ns >= query->deadline_ns) {
            list_remove(&query->link);
            counter->events.done(counter->events.context, query->token, query->counts);
            query_free(query);
            item = counter->queries.next; /* The callback may have changed the list. */
        }
    }
}

void subscriber_count_start(struct subscriber_count *counter, const struct subscribers_query *query,
                            uint64_t token)
{
    struct query *started = mem_alloc_zero(1, sizeof(*started));
    struct buf body;

    ASSERT(query->kind == CHANNEL_NAME || query->kind == CHANNEL_SHARD);
    started->number = REQUEST_BIT | ++counter->serial;
    started->token = token;
    started->deadline_ns =
        node_env_after_ns(counter->env, counter->env->options.request_timeout_ms);
    started->awaited = mem_alloc_zero(counter->members->count, sizeof(started->awaited[0]));
    started->counts = mem_alloc_zero(query->names_count, sizeof(started->counts[0]));
    started->names_count = query->names_count;
    list_push_back(&counter->queries, &started->link);
    buf_init(&body, SIZE_MAX);
    pack_map(&body, 2);
    pack_u64(&body, FIELD_KIND);
    pack_u64(&body, query->kind);
    pack_u64(&body, FIELD_NAMES);
    pack_array(&body, query->names_count);
    for (uint32_t i = 0; i < query->names_count; i++) {
        pack_bin(&body, query->names[i]);
    }
    for (uint16_t i = 0; i < counter->members->count; i++) {
        const struct link_peer *peer = &counter->links->peers[i];
        if (peer->connection != NULL && !peer->connection->blocked && peer->live) {
            started->awaited[started->awaited_count++] = peer->connection->id;
            link_send_request(counter->links, peer->connection, WIRE_SUBSCRIBERS, started->number,
                              buf_bytes(&body));
        }
    }
    ASSERT(started->awaited_count < counter->members->count);
    started->pending = started->awaited_count;
    buf_release(&body);
    subscriber_count_on_tick(counter);
}

static bool on_response(struct subscriber_count *counter, const struct connection *connection,
                        uint64_t number, struct unpack *in)
{
    struct query *query = query_find(counter, number);
    uint32_t count = unpack_array(in);

    if (query == NULL) { /* The query has timed out. */
        for (uint32_t i = 0; i < count && !in->failed; i++) {
            unpack_skip(in);
        }
        return !in->failed;
    }
    if (count != query->names_count || !query_cross_off(query, connection)) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        query->counts[i] += unpack_u64(in) & UINT32_MAX;
    }
    return !in->failed;
}

static void on_request(struct subscriber_count *counter, struct connection *connection,
                       uint64_t number, enum channel_kind kind, struct unpack *in)
{
    uint32_t count = unpack_array(in);
    struct buf body;

    ASSERT(kind == CHANNEL_NAME || kind == CHANNEL_SHARD);
    buf_init(&body, SIZE_MAX);
    pack_map(&body, 1);
    pack_u64(&body, FIELD_COUNTS);
    pack_array(&body, count);
    for (uint32_t i = 0; i < count && !in->failed; i++) {
        struct bytes name = unpack_bin(in);
        pack_u64(&body, counter->events.count_local(counter->events.context, kind, name));
    }
    if (!in->failed) {
        link_send_request(counter->links, connection, WIRE_SUBSCRIBERS, number, buf_bytes(&body));
    }
    buf_release(&body);
}

bool subscriber_count_on_frame(struct subscriber_count *counter, struct connection *connection,
                               const struct frame *frame)
{
    struct unpack in = unpack_of(frame->body, &counter->env->step);
    uint32_t fields = unpack_map(&in);
    uint64_t kind = CHANNEL_KINDS_COUNT;
    bool is_valid = true;

    ASSERT(connection->state == CONNECTION_ESTABLISHED);
    for (uint32_t i = 0; i < fields && is_valid && !in.failed; i++) {
        switch (unpack_u64(&in)) {
        case FIELD_KIND:
            kind = unpack_u64(&in);
            is_valid = kind == CHANNEL_NAME || kind == CHANNEL_SHARD;
            break;
        case FIELD_NAMES:
            is_valid = kind != CHANNEL_KINDS_COUNT;
            if (is_valid) {
                on_request(counter, connection, frame->request, (enum channel_kind)kind, &in);
            }
            break;
        case FIELD_COUNTS:
            is_valid = on_response(counter, connection, frame->request, &in);
            break;
        default:
            unpack_skip(&in);
        }
    }
    if (!is_valid || !unpack_done(&in)) {
        return false;
    }
    subscriber_count_on_tick(counter);
    return true;
}

bool subscriber_count_on_unsupported(struct subscriber_count *counter,
                                     const struct connection *connection, uint64_t number)
{
    if ((number & REQUEST_BIT) == 0) {
        return false;
    }
    struct query *query = query_find(counter, number);
    if (query != NULL) {
        (void)query_cross_off(query, connection);
    }
    subscriber_count_on_tick(counter);
    return true;
}

void subscriber_count_on_closed(struct subscriber_count *counter,
                                const struct connection *connection)
{
    LIST_FOR (item, &counter->queries) {
        (void)query_cross_off(CONTAINER_OF(item, struct query, link), connection);
    }
}
