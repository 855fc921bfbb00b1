#include "redis/session/survey.h"

#include "redis/session/call.h"
#include "redis/session/operation.h"
#include "redis/types/effects.h"

#include <stdlib.h>

enum {
    RESPONSE_SIZE_MAX = 127 * 1024,
    RESPONSES_SIZE_MAX = 8 * 1024 * 1024, /* Of all members together. */
    ITEMS_MAX = 128,                      /* Of one member. */
    ITEM_OVERHEAD = 20,
};

struct state {
    struct survey survey;
    struct buf request;
};

struct survey_response survey_begin_response(struct bytes request, struct buf *out)
{
    struct reader in = reader_of(request);
    uint64_t size_max = reader_varint(&in);

    return (struct survey_response){in, out, MIN(size_max, (uint64_t)RESPONSE_SIZE_MAX)};
}

void survey_put(struct survey_response *response, uint64_t rank, struct bytes bytes)
{
    if (response->out->size + ITEM_OVERHEAD + bytes.size <= response->size_max) {
        buf_put_varint(response->out, rank);
        buf_put_sized(response->out, bytes);
    }
}

/* Append the items of a response to `items`, up to the first malformed one. Return their number. */
static size_t read_items(struct bytes response, uint16_t member, struct survey_item *items)
{
    struct reader in = reader_of(response);
    size_t count = 0;

    while (count < ITEMS_MAX && reader_left(&in) > 0) {
        uint64_t rank = reader_varint(&in);
        items[count] = (struct survey_item){rank, member, reader_sized(&in)};
        count += !in.failed;
    }
    return count;
}

/* Items of one member with equal ranks keep their order, which is that of their addresses. */
static int compare_items(const void *left, const void *right)
{
    const struct survey_item *a = left, *b = right;

    if (a->rank != b->rank) {
        return a->rank > b->rank ? -1 : 1;
    }
    if (a->member != b->member) {
        return a->member - b->member;
    }
    return (a->bytes.data > b->bytes.data) - (a->bytes.data < b->bytes.data);
}

static void merge(struct call *call, const struct member_responses *responses)
{
    const struct state *state = call->state;
    struct survey_item *items =
        mem_alloc((responses->count + (size_t)1) * ITEMS_MAX * sizeof(*items));
    unsigned self = clients_view(call->clients)->self;
    struct buf own;

    buf_init(&own, RESPONSE_SIZE_MAX);
    (void)state->survey.respond(call->clients, buf_bytes(&state->request), &own);
    size_t count = read_items(buf_bytes(&own), (uint16_t)self, items);
    for (unsigned i = 0; i < responses->count; i++) {
        count += i == self ? 0 : read_items(responses->bodies[i], (uint16_t)i, items + count);
    }
    qsort(items, count, sizeof(items[0]), compare_items);
    state->survey.on_items(call, items, count);
    buf_release(&own);
    mem_free(items);
}

/* `responses` is NULL if the request could not be started. */
static void on_responses(struct call *call, const void *responses)
{
    if (responses != NULL && call->session != NULL) {
        merge(call, responses);
        return;
    }
    struct reply reply = call_reply(call);
    if (responses == NULL) {
        reply_error(&reply, "BUSY too many operations in flight");
    }
    call_finish(call);
}

static void release_state(struct call *call)
{
    buf_release(&((struct state *)call->state)->request);
}

void survey_start(struct call *call, const struct survey *survey)
{
    struct state *state = call_set_state(call, mem_alloc(sizeof(*state)), release_state);

    state->survey = *survey;
    buf_init(&state->request, CLIENTS_BUF_SIZE_MAX);
    buf_put_varint(&state->request,
                   RESPONSES_SIZE_MAX / (clients_view(call->clients)->present_count + 1));
    buf_put_bytes(&state->request, survey->request);
    const struct server_request request = {survey->topic, buf_bytes(&state->request),
                                           .timeout_ms = SURVEY_TIMEOUT_MS};
    operation_query(call, (struct cluster_query){CLUSTER_QUERY_SERVERS, .server = &request},
                    on_responses, NULL);
}
