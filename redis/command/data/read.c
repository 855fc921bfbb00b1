#include "redis/command/data/read.h"

#include "redis/command/data/access_time.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"

/* Do the work of read_apply. Set `has_missed` if the function asked for a key that is absent. */
static bool apply(const struct call *call, const struct op_result *result, struct reply *reply,
                  bool *has_missed)
{
    struct clients *clients = call->clients;
    const struct txn_value value = {
        .type = result->type, .bytes = result->value, .expiry_ms = result->expiry_ms};
    struct data_context context = {.host.options = clients->options,
                                   .fetched = result->found ? &value : NULL,
                                   .arena = &clients->arena,
                                   .scratch = &clients->arena,
                                   .database = call->database,
                                   .now_ms = clients->now.wall_ms};
    struct data_call data = {.context = &context, .command = call->command, .reply = reply};

    data.argv = command_args_unpack(&clients->arena, buf_bytes(&call->args), &data.argc);
    bool is_done = data_execute_fetched(&data);
    *has_missed = context.misses > 0;
    return is_done;
}

bool read_apply(const struct call *call, const struct op_result *result, struct reply *reply)
{
    bool has_missed;

    return apply(call, result, reply, &has_missed);
}

static void on_read(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    if (!call_reply_if_refused(call, &reply) && outcome_check(&reply, result, false) &&
        !read_apply(call, result, &reply)) {
        reply_error(&reply, "ERR the value is malformed; delete or overwrite the key");
    }
    call_finish(call);
}

bool read_rejects_arguments(struct invocation *in)
{
    const struct op_result missing = {.found = false};
    struct buf ignored;
    bool failed = false, has_missed;
    struct reply trial = {.buf = &ignored, .resp = in->call->resp, .failed = &failed};

    buf_init(&ignored, CLIENTS_BUF_SIZE_MAX);
    bool is_done = apply(in->call, &missing, &trial, &has_missed);
    buf_release(&ignored);
    return is_done && failed && !has_missed && read_apply(in->call, &missing, &in->reply);
}

enum run run_read(struct invocation *in)
{
    invocation_keep_args(in);
    if (in->argc > 2 && read_rejects_arguments(in)) {
        return RUN_REPLIED;
    }
    return operation_read_key(in, on_read);
}

int64_t object_idle_s(const struct call *call, uint64_t position, const struct op_result *result)
{
    return access_time_idle_s(call->clients, call->database, position,
                              (int64_t)(result->timestamp >> 16));
}

static void on_idletime(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        if (result->found) {
            reply_integer(&reply, object_idle_s(call, call->key.position, result));
        } else {
            reply_null(&reply);
        }
    }
    call_finish(call);
}

enum run run_object_idletime(struct invocation *in)
{
    return operation_read_key(in, on_idletime);
}
