#include "redis/command/data/lcs.h"

#include "redis/command/data/fanout.h"
#include "redis/session/invocation.h"
#include "redis/types/lcs.h"

static void on_end_lcs(struct call *call)
{
    const struct fanout *fanout = call->state;
    const struct fanout_part *parts = fanout->parts;
    struct reply reply = call_reply(call);
    uint32_t argc;
    const struct bytes *argv =
        command_args_unpack(&call->clients->arena, buf_bytes(&call->args), &argc);

    if (!fanout_read_failed(call, &reply)) {
        if (parts[0].type == VALUE_STRING && parts[1].type == VALUE_STRING) {
            lcs_reply(&reply, argv, argc, parts[0].value, parts[1].value);
        } else {
            reply_error(&reply, "ERR The specified keys must contain string values");
        }
    }
    call_finish(call);
}

enum run run_lcs(struct invocation *in)
{
    struct fanout *fanout = fanout_new(in->call, 2);

    invocation_keep_args(in);
    fanout->kind = OP_GET;
    fanout->keep_values = true;
    fanout->on_end = on_end_lcs;
    fanout_set_key(in->call, &fanout->parts[0], in->argv[1]);
    fanout_set_key(in->call, &fanout->parts[1], in->argv[2]);
    fanout_pump(in->call);
    return RUN_STARTED;
}
