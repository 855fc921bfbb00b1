#include "node/peer/activity_query.h"

enum { KIND_REQUEST, KIND_RESPONSE };
enum { TIMEOUT_MS = 750, RESPONSE_SIZE_MAX = 128 * 1024 };

static void on_done(const struct peer_query_request *request, const struct bytes *responses,
                    unsigned members_count)
{
    ASSERT(request->type == WIRE_ACTIVITY);
    callback_run(&request->waiter, &(struct member_responses){responses, members_count});
}

void activity_query_start(struct activity_query *activity, struct bytes request,
                          struct callback waiter)
{
    struct buf body;

    buf_init(&body, SIZE_MAX);
    buf_put_u8(&body, KIND_REQUEST);
    buf_put_bytes(&body, request);
    peer_query_start(activity->queries, &(struct peer_query_request){.type = WIRE_ACTIVITY,
                                                                     .body = buf_bytes(&body),
                                                                     .timeout_ms = TIMEOUT_MS,
                                                                     .done = on_done,
                                                                     .waiter = waiter});
    buf_release(&body);
}

bool activity_query_on_frame(struct activity_query *activity, struct connection *connection,
                             const struct frame *frame)
{
    struct buf body;

    ASSERT(connection->state == CONNECTION_ESTABLISHED);
    if (frame->body.size == 0 || frame->body.size > RESPONSE_SIZE_MAX ||
        frame->body.data[0] > KIND_RESPONSE) {
        return false;
    }
    struct bytes content = {frame->body.data + 1, frame->body.size - 1};
    if (frame->body.data[0] == KIND_RESPONSE) {
        peer_query_on_response(activity->queries, connection, frame->request, content);
        return true;
    }
    buf_init(&body, SIZE_MAX);
    buf_put_u8(&body, KIND_RESPONSE);
    bool is_valid = activity->events.report(activity->events.context, content, &body);
    if (is_valid) {
        link_send_request(activity->links, connection, WIRE_ACTIVITY, frame->request,
                          buf_bytes(&body));
    }
    buf_release(&body);
    return is_valid;
}
