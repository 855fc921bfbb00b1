#include "node/peer/subscriber_count.h"

#include "base/pack.h"

enum field { FIELD_KIND, FIELD_NAMES, FIELD_COUNTS };

/* Add the counts in a response to `sums`. A response of the wrong length counts as missing. */
static void add_counts(struct unpack in, uint64_t *sums, uint32_t count)
{
    for (uint32_t fields = unpack_map(&in); fields > 0 && !in.failed; fields--) {
        if (unpack_u64(&in) != FIELD_COUNTS) {
            unpack_skip(&in);
            continue;
        }
        if (unpack_array(&in) == count) {
            for (uint32_t i = 0; i < count; i++) {
                sums[i] += unpack_u64(&in) & UINT32_MAX;
            }
        }
        return;
    }
}

static void on_done(const struct peer_query_request *request, const struct bytes *responses,
                    unsigned members_count)
{
    struct subscriber_count *counter = request->context;
    uint64_t *sums = mem_alloc_zero(request->items_count, sizeof(sums[0]));

    for (unsigned i = 0; i < members_count; i++) {
        if (responses[i].size > 0) {
            add_counts(unpack_of(responses[i], &counter->env->step), sums, request->items_count);
        }
    }
    callback_run(&request->waiter, sums);
    mem_free(sums);
}

void subscriber_count_start(struct subscriber_count *counter, const struct subscribers_query *query,
                            struct callback waiter)
{
    struct buf body;

    ASSERT(query->kind == CHANNEL_NAME || query->kind == CHANNEL_SHARD);
    buf_init(&body, SIZE_MAX);
    pack_map(&body, 2);
    pack_u64(&body, FIELD_KIND);
    pack_u64(&body, query->kind);
    pack_u64(&body, FIELD_NAMES);
    pack_array(&body, query->names_count);
    for (uint32_t i = 0; i < query->names_count; i++) {
        pack_bin(&body, query->names[i]);
    }
    const struct peer_query_request request = {
        .type = WIRE_SUBSCRIBERS,
        .body = buf_bytes(&body),
        .timeout_ms = counter->env->options.request_timeout_ms,
        .done = on_done,
        .context = counter,
        .waiter = waiter,
        .items_count = query->names_count,
    };
    peer_query_start(counter->queries, &request);
    buf_release(&body);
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
    bool is_valid = true, is_response = false;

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
            is_response = true;
            unpack_skip(&in);
            break;
        default:
            unpack_skip(&in);
        }
    }
    if (!is_valid || !unpack_done(&in)) {
        return false;
    }
    if (is_response) {
        peer_query_on_response(counter->queries, connection, frame->request, frame->body);
    }
    return true;
}
