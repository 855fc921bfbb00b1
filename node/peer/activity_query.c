#include "node/peer/activity_query.h"

enum { TIMEOUT_MS = 750 };

static void on_done(const struct peer_query_request *request,
                    const struct control *const *responses, unsigned members_count)
{
    struct bytes *reports = mem_alloc_zero(members_count, sizeof(reports[0]));

    for (unsigned i = 0; i < members_count; i++) {
        if (responses[i] != NULL) {
            reports[i] = responses[i]->activity_response.report;
        }
    }
    callback_run(&request->waiter, &(struct member_responses){reports, members_count});
    mem_free(reports);
}

void activity_query_start(struct activity_query *activity, struct bytes request,
                          struct callback waiter)
{
    const struct control control = {.type = WIRE_ACTIVITY, .activity.request = request};

    peer_query_start(activity->queries,
                     &(struct peer_query_request){.control = &control,
                                                  .response_type = WIRE_ACTIVITY_RESPONSE,
                                                  .timeout_ms = TIMEOUT_MS,
                                                  .done = on_done,
                                                  .waiter = waiter});
}

void activity_query_on_request(struct activity_query *activity, struct connection *connection,
                               const struct control *control)
{
    struct buf report;

    ASSERT(connection->state == CONNECTION_ESTABLISHED);
    buf_init(&report, SIZE_MAX);
    if (activity->events.report(activity->events.context, control->activity.request, &report)) {
        link_send_control(activity->links, connection,
                          (struct control){.type = WIRE_ACTIVITY_RESPONSE,
                                           .request = control->request,
                                           .activity_response.report = buf_bytes(&report)});
    } else {
        link_close_malformed(activity->links, connection, control->type);
    }
    buf_release(&report);
}
