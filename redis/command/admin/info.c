#include "redis/command/admin/info.h"

#include "redis/activity/summary.h"
#include "redis/command/admin/sentinel.h"
#include "redis/info/info.h"
#include "redis/info/ring_svg.h"
#include "redis/info/ring_view.h"
#include "redis/info/status.h"
#include "redis/resp/slot_map.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "ring/slot.h"

enum {
    INFO_TEXT_MAX = 64 * 1024 * 1024,
    ACTIVITY_DEFAULT_S = 60,
    ACTIVITY_TIMEOUT_MS = 750,
    ACTIVITY_MAX_S = TIMELINE_INTERVALS * TIMELINE_INTERVAL_MS / 1000,
    ACTIVITY_PEER_EVENTS = 1024, /* The other nodes together send at most about this many. */
};

struct info {
    unsigned sections;
    struct client_counts others;
    bool is_local[]; /* In cluster mode, by partition: this node is the primary of its slots. */
};

static void on_counted(struct call *call, const void *count_result)
{
    const struct info *info = call->state;

    if (call->session != NULL) {
        struct reply reply = call_reply(call);
        struct buf text;
        buf_init(&text, INFO_TEXT_MAX);
        info_put(call->session, info->sections, count_result, &info->others, &text);
        reply_verbatim(&reply, buf_bytes(&text));
        buf_release(&text);
    }
    call_finish(call);
}

/* Tools add up the nodes of a cluster, but take a standalone server for the whole. A node in
 * cluster mode therefore counts only its own slots, which usually needs no message. */
static void count_keys(struct call *call)
{
    struct info *info = call->state;
    const struct cluster_view *view = clients_view(call->clients);
    /* Many clients send INFO when they connect, before they select a regional database. */
    struct count_query count = {.timeout_ms = call->clients->options->request_timeout_ms,
                                .regional = view->is_regional,
                                .takes_global = true,
                                .is_shared = true};

    if ((info->sections & INFO_KEYSPACE) == 0 || !view->serving || call->session == NULL) {
        on_counted(call, NULL);
        return;
    }
    if (call->session->listener_mode == LISTENER_CLUSTER && view->place != NULL) {
        for (uint32_t p = 0; p < view->place->partitions_count; p++) {
            info->is_local[p] = slot_map_is_local(view, p);
        }
        count.partitions = info->is_local;
        count.is_shared = false;
    }
    operation_query(call, (struct cluster_query){CLUSTER_QUERY_COUNT, .count = count}, on_counted,
                    &(struct count_result){.outcome = OUTCOME_BUSY});
}

static void on_clients_counted(struct call *call, const void *others)
{
    ((struct info *)call->state)->others = *(const struct client_counts *)others;
    count_keys(call);
}

enum run run_info(struct invocation *in)
{
    if (in->session->listener_mode == LISTENER_SENTINEL) {
        return sentinel_reply_info(in);
    }
    size_t size = sizeof(struct info);
    if (in->session->listener_mode == LISTENER_CLUSTER) {
        size += SLOTS_COUNT * sizeof(bool); /* No cluster has more partitions than slots. */
    }
    struct info *info = call_set_state(in->call, mem_alloc_zero(1, size), NULL);
    info->sections = info_sections(in->argv + 1, in->argc - 1);
    if ((info->sections & INFO_CLIENTS) != 0 && in->session->listener_mode == LISTENER_STANDALONE &&
        clients_view(in->clients)->members_count > 1) {
        operation_await_barrier(in->call, (struct barrier_request){.wants_counts = true},
                                on_clients_counted);
    } else {
        count_keys(in->call);
    }
    return RUN_STARTED;
}

enum run run_rf_status(struct invocation *in)
{
    bool json = in->argc == 2 && bytes_equal_nocase(in->argv[1], "JSON");
    struct buf text;

    if (in->argc > 1 && !json) {
        return invocation_syntax_error(in);
    }
    buf_init(&text, INFO_TEXT_MAX);
    if (json) {
        status_put_json(in->clients, &text);
    } else {
        status_put_text(in->clients, &text);
    }
    reply_verbatim(&in->reply, buf_bytes(&text));
    buf_release(&text);
    return RUN_REPLIED;
}

enum run run_rf_ring(struct invocation *in)
{
    bool json = in->argc == 2 && bytes_equal_nocase(in->argv[1], "JSON");
    bool svg = in->argc == 2 && bytes_equal_nocase(in->argv[1], "SVG");
    struct buf text;

    if (in->argc > 1 && !json && !svg) {
        return invocation_syntax_error(in);
    }
    buf_init(&text, INFO_TEXT_MAX);
    (json  ? ring_view_put_json
     : svg ? ring_svg_put
           : ring_view_put_text)(clients_view(in->clients), &text);
    reply_verbatim(&in->reply, buf_bytes(&text));
    buf_release(&text);
    return RUN_REPLIED;
}

static void on_reports(struct call *call, const void *answer)
{
    const struct member_responses *reports = answer;

    if (call->session != NULL) {
        struct buf text;
        buf_init(&text, INFO_TEXT_MAX);
        summary_put_json(call->clients, call->state, reports->bodies, reports->count,
                         call->session->user, &text);
        struct reply reply = call_reply(call);
        reply_verbatim(&reply, buf_bytes(&text));
        buf_release(&text);
    }
    call_finish(call);
}

enum run run_rf_activity(struct invocation *in)
{
    unsigned events_max = 1 + ACTIVITY_PEER_EVENTS / (clients_view(in->clients)->present_count + 1);
    int64_t seconds = ACTIVITY_DEFAULT_S;
    struct buf encoded;

    if (in->argc > 2) {
        return invocation_syntax_error(in);
    }
    if (in->argc == 2 &&
        (!bytes_to_i64(in->argv[1], &seconds) || seconds < 1 || seconds > ACTIVITY_MAX_S)) {
        reply_error_printf(&in->reply, "ERR seconds must be between 1 and %d", ACTIVITY_MAX_S);
        return RUN_REPLIED;
    }
    int64_t intervals = (seconds * 1000 + TIMELINE_INTERVAL_MS - 1) / TIMELINE_INTERVAL_MS;
    struct report_request *request = call_set_state(in->call, mem_alloc(sizeof(*request)), NULL);
    *request = (struct report_request){
        .first_interval = activity_interval(in->clients) - (uint64_t)intervals,
        .intervals_count = (uint32_t)intervals,
        .events_max = MIN(events_max, (unsigned)EVENT_LOG_SIZE),
    };
    buf_init(&encoded, SIZE_MAX);
    report_put_request(request, &encoded);
    const struct server_request ask = {SERVER_TOPIC_ACTIVITY, buf_bytes(&encoded),
                                       .timeout_ms = ACTIVITY_TIMEOUT_MS};
    operation_query(in->call, (struct cluster_query){CLUSTER_QUERY_SERVERS, .server = &ask},
                    on_reports, &(struct member_responses){0});
    buf_release(&encoded);
    return RUN_STARTED;
}
