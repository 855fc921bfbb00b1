#include "node/peer/subscriber_count.h"

/* A response of the wrong length counts as missing. */
static void on_done(const struct peer_query_request *request,
                    const struct control *const *responses, unsigned members_count)
{
    uint64_t *sums = mem_alloc_zero(request->items_count, sizeof(sums[0]));

    for (unsigned i = 0; i < members_count; i++) {
        if (responses[i] == NULL ||
            responses[i]->subscribers_response.counts_count != request->items_count) {
            continue;
        }
        for (uint32_t j = 0; j < request->items_count; j++) {
            sums[j] += responses[i]->subscribers_response.counts[j];
        }
    }
    callback_run(&request->waiter, sums);
    mem_free(sums);
}

void subscriber_count_start(struct subscriber_count *counter, const struct subscribers_query *query,
                            struct callback waiter)
{
    const struct peer_query_request request = {
        .control =
            &(struct control){.type = WIRE_SUBSCRIBERS,
                              .subscribers = {query->kind, query->names, query->names_count}},
        .response_type = WIRE_SUBSCRIBERS_RESPONSE,
        .timeout_ms = counter->env->options.request_timeout_ms,
        .done = on_done,
        .waiter = waiter,
        .items_count = query->names_count,
    };

    ASSERT(query->kind == CHANNEL_NAME || query->kind == CHANNEL_SHARD);
    peer_query_start(counter->queries, &request);
}

void subscriber_count_on_request(struct subscriber_count *counter, struct connection *connection,
                                 const struct control *control)
{
    const struct control_subscribers *body = &control->subscribers;
    uint32_t *counts = ARENA_ARRAY(&counter->env->step, uint32_t, body->names_count);

    ASSERT(connection->state == CONNECTION_ESTABLISHED);
    for (uint32_t i = 0; i < body->names_count; i++) {
        counts[i] = (uint32_t)counter->events.count_local(counter->events.context, body->kind,
                                                          body->names[i]);
    }
    link_send_control(counter->links, connection,
                      (struct control){.type = WIRE_SUBSCRIBERS_RESPONSE,
                                       .request = control->request,
                                       .subscribers_response = {counts, body->names_count}});
}
