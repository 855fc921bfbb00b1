#include "node/command/admin/info.h"

#include "node/info/info.h"
#include "node/info/ring_svg.h"
#include "node/info/ring_view.h"
#include "node/info/status.h"
#include "node/session/invocation.h"
#include "node/session/operation.h"

enum { INFO_TEXT_MAX = 64 * 1024 * 1024 };

static void reply_info(struct call *call, enum listener_mode listener_mode,
                       const struct count_result *counts)
{
    struct reply reply = call_reply(call);
    struct buf text;

    buf_init(&text, INFO_TEXT_MAX);
    info_put(call->clients, listener_mode, (unsigned)call->numbers[0], counts, &text);
    reply_verbatim(&reply, buf_bytes(&text));
    buf_release(&text);
}

static void on_counted(struct call *call, const struct count_result *result)
{
    if (call->session != NULL) {
        reply_info(call, call->session->listener_mode, result);
    }
    call_finish(call);
}

enum run run_info(struct invocation *in)
{
    struct call *call = in->call;

    call->numbers[0] = info_sections(in->argv + 1, in->argc - 1);
    if (((unsigned)call->numbers[0] & INFO_KEYSPACE) != 0 && clients_view(in->clients)->serving) {
        operation_count(call, in->clients->options->request_timeout_ms, on_counted);
        return RUN_STARTED;
    }
    reply_info(call, in->session->listener_mode, NULL);
    return RUN_REPLIED;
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
