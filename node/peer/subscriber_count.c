/* node/peer/subscriber_count.c - one asking per PUBSUB NUMSUB, until all have answered. */
#include "node/peer/subscriber_count.h"

#include "base/pack.h"

/* The messages of the quorum have smaller numbers. */
static const uint64_t LISTENERS_FIRST = 1ULL << 63;

enum listeners_field { LISTENERS_KIND, LISTENERS_NAMES, LISTENERS_COUNTS };

struct asking {
    struct list link;
    uint64_t number, token, until_ns;
    uint64_t *asked; /* Connections; 0: has answered. */
    unsigned asked_count, left;
    uint64_t *counts;
    uint32_t names_count;
};

static void asking_free(struct asking *asking)
{
    list_remove(&asking->link);
    mem_free(asking->asked);
    mem_free(asking->counts);
    mem_free(asking);
}

/* Answer those that are complete, or late. Each may begin another one. */
static void answer_due(struct node *node)
{
    struct list *item = node->askings.next;

    while (item != &node->askings) {
        struct asking *asking = CONTAINER_OF(item, struct asking, link);
        item = item->next;
        if (asking->left == 0 || node->now.ns >= asking->until_ns) {
            list_remove(&asking->link);
            clients_on_subscriber_counts(node->clients, node->now, asking->token, asking->counts);
            asking_free(asking);
            item = node->askings.next;
        }
    }
}

void listeners_ask(struct node *node, const struct subscribers_query *query, uint64_t token)
{
    struct asking *asking = mem_alloc_zero(1, sizeof(*asking));
    struct buf body;

    asking->number = LISTENERS_FIRST | ++node->askings_count;
    asking->token = token;
    asking->until_ns = node->now.ns + (uint64_t)node->options.request_timeout_ms * 1000000;
    asking->asked = mem_alloc_zero(node->members_count, sizeof(asking->asked[0]));
    asking->counts = mem_alloc_zero(query->names_count, sizeof(asking->counts[0]));
    asking->names_count = query->names_count;
    list_push_back(&node->askings, &asking->link);
    buf_init(&body, SIZE_MAX);
    pack_map(&body, 2);
    pack_u64(&body, LISTENERS_KIND);
    pack_u64(&body, query->kind);
    pack_u64(&body, LISTENERS_NAMES);
    pack_array(&body, query->names_count);
    for (uint32_t i = 0; i < query->names_count; i++) {
        pack_bin(&body, query->names[i]);
    }
    for (unsigned i = 0; i < node->members_count; i++) {
        struct connection *connection = node->members[i].connection;
        bool can_answer = connection != NULL && !connection->blocked && node->members[i].live;
        if (i != node->self && can_answer) {
            asking->asked[asking->asked_count++] = connection->id;
            peers_send_request(node, connection, WIRE_LISTENERS, asking->number, buf_bytes(&body));
        }
    }
    asking->left = asking->asked_count;
    buf_release(&body);
    answer_due(node);
}

/* The connection has answered, or will not. Return false when it was not asked, or has before. */
static bool strike_out(struct asking *asking, const struct connection *connection)
{
    for (unsigned i = 0; i < asking->asked_count; i++) {
        if (asking->asked[i] == connection->id) {
            asking->asked[i] = 0;
            asking->left--;
            return true;
        }
    }
    return false;
}

static bool take_counts(struct node *node, const struct connection *connection, uint64_t number,
                        struct unpack *in)
{
    uint32_t count = unpack_array(in);

    LIST_FOR (item, &node->askings) {
        struct asking *asking = CONTAINER_OF(item, struct asking, link);
        if (asking->number != number) {
            continue;
        }
        if (count != asking->names_count || !strike_out(asking, connection)) {
            return false;
        }
        for (uint32_t i = 0; i < count; i++) {
            asking->counts[i] += unpack_u64(in) & UINT32_MAX;
        }
        return !in->failed;
    }
    for (uint32_t i = 0; i < count && !in->failed; i++) {
        unpack_skip(in); /* It was late. */
    }
    return !in->failed;
}

static void tell_counts(struct node *node, struct connection *connection, uint64_t number,
                        uint64_t kind, struct unpack *in)
{
    uint32_t count = unpack_array(in);
    struct buf body;

    buf_init(&body, SIZE_MAX);
    pack_map(&body, 1);
    pack_u64(&body, LISTENERS_COUNTS);
    pack_array(&body, count);
    for (uint32_t i = 0; i < count && !in->failed; i++) {
        struct bytes name = unpack_bin(in);
        pack_u64(&body, clients_subscribers_count(node->clients, (enum channel_kind)kind, name));
    }
    if (!in->failed) {
        peers_send_request(node, connection, WIRE_LISTENERS, number, buf_bytes(&body));
    }
    buf_release(&body);
}

bool listeners_on_frame(struct node *node, struct connection *connection, const struct frame *frame)
{
    struct unpack in = unpack_of(frame->body, &node->step);
    uint32_t fields = unpack_map(&in);
    uint64_t kind = CHANNEL_KINDS_COUNT;
    bool fits = true;

    for (uint32_t i = 0; i < fields && fits && !in.failed; i++) {
        switch (unpack_u64(&in)) {
        case LISTENERS_KIND:
            kind = unpack_u64(&in);
            fits = kind == CHANNEL_NAME || kind == CHANNEL_SHARD;
            break;
        case LISTENERS_NAMES:
            fits = kind != CHANNEL_KINDS_COUNT;
            if (fits) {
                tell_counts(node, connection, frame->request, kind, &in);
            }
            break;
        case LISTENERS_COUNTS:
            fits = take_counts(node, connection, frame->request, &in);
            break;
        default:
            unpack_skip(&in);
        }
    }
    if (!fits || !unpack_done(&in)) {
        return false;
    }
    answer_due(node);
    return true;
}

bool listeners_on_unsupported(struct node *node, const struct connection *connection,
                              uint64_t number)
{
    if ((number & LISTENERS_FIRST) == 0) {
        return false;
    }
    LIST_FOR (item, &node->askings) {
        struct asking *asking = CONTAINER_OF(item, struct asking, link);
        if (asking->number == number) {
            (void)strike_out(asking, connection);
        }
    }
    answer_due(node);
    return true;
}

void listeners_on_closed(struct node *node, const struct connection *connection)
{
    LIST_FOR (item, &node->askings) {
        (void)strike_out(CONTAINER_OF(item, struct asking, link), connection);
    }
}

void listeners_on_timer(struct node *node)
{
    answer_due(node);
}

void listeners_release(struct node *node)
{
    while (!list_empty(&node->askings)) {
        asking_free(CONTAINER_OF(node->askings.next, struct asking, link));
    }
}
