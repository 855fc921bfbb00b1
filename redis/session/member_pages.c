#include "redis/session/member_pages.h"

#include "redis/session/call.h"
#include "redis/session/operation.h"

/* `answer` is NULL if the request could not be started. */
static void on_response(struct call *call, const void *answer)
{
    const struct member_responses *responses = answer;
    struct member_pages *pages = call->state;

    if (responses == NULL) {
        pages->is_busy = true;
        pages->on_end(call);
        return;
    }
    struct reader in = reader_of(pages->member < responses->count ? responses->bodies[pages->member]
                                                                  : (struct bytes){NULL, 0});
    uint64_t next = reader_varint(&in);
    pages->cursor = !in.failed && next > pages->cursor ? next : 0;
    pages->is_wanted[pages->member] = pages->cursor != 0;
    (pages->on_page(call, &in) ? member_pages_start : pages->on_end)(call);
}

void member_pages_start(struct call *call)
{
    const struct cluster_view *view = clients_view(call->clients);
    struct member_pages *pages = call->state;
    struct buf body;

    while (pages->member < view->members_count &&
           (pages->member == view->self || !pages->is_wanted[pages->member] ||
            !view->members[pages->member].live)) {
        pages->member++;
        pages->cursor = 0;
    }
    if (pages->member >= view->members_count) {
        pages->on_end(call);
        return;
    }
    if (call->session != NULL) {
        call_set_exclusive(call);
    }
    buf_init(&body, CLIENTS_BUF_SIZE_MAX);
    buf_put_varint(&body, pages->cursor);
    buf_put_bytes(&body, buf_bytes(&pages->request));
    const struct server_request request = {
        .topic = pages->topic,
        .body = buf_bytes(&body),
        .only_member = &pages->member,
        .timeout_ms = call->clients->options->request_timeout_ms,
    };
    operation_query(call, (struct cluster_query){CLUSTER_QUERY_SERVERS, .server = &request},
                    on_response, NULL);
    buf_release(&body);
}
