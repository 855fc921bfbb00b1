#include "node/command/data/read.h"

#include "node/session/invocation.h"
#include "node/session/operation.h"
#include "node/session/outcome.h"
#include "node/types/bitmap.h"

bool read_apply(const struct call *call, const struct op_result *result, struct reply *reply)
{
    struct clients *clients = call->clients;
    const struct txn_value value = {.type = result->type,
                                    .large = result->large,
                                    .bytes = result->value,
                                    .expiry_ms = result->expiry_ms};
    struct data_context context = {.host.options = clients->options,
                                   .fetched = result->found ? &value : NULL,
                                   .arena = &clients->arena,
                                   .scratch = &clients->arena,
                                   .database = call->database,
                                   .now_ms = clients->now.wall_ms};
    struct data_call data = {.context = &context, .command = call->command, .reply = reply};

    data.argv = command_args_unpack(&clients->arena, buf_bytes(&call->args), &data.argc);
    return data_execute_fetched(&data);
}

static void apply_to_missing_key(const struct call *call, struct reply *reply)
{
    bool is_done = read_apply(call, &(struct op_result){.found = false}, reply);

    ASSERT(is_done);
}

static void on_read(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false) && !read_apply(call, result, &reply)) {
        reply_error(&reply, "ERR the value is malformed; delete or overwrite the key");
    }
    call_finish(call);
}

/* Return true if the request is an error even for a missing key. It then needs no read. */
static bool has_invalid_arguments(const struct call *call)
{
    struct buf ignored;
    bool failed = false;

    buf_init(&ignored, CLIENTS_BUF_SIZE_MAX);
    apply_to_missing_key(call,
                         &(struct reply){.buf = &ignored, .resp = call->resp, .failed = &failed});
    buf_release(&ignored);
    return failed;
}

enum run run_read(struct invocation *in)
{
    invocation_keep_args(in);
    if (in->argc > 2 && has_invalid_arguments(in->call)) {
        apply_to_missing_key(in->call, &in->reply);
        return RUN_REPLIED;
    }
    return operation_read_key(in, on_read);
}

enum run run_read_metadata(struct invocation *in)
{
    in->call->value_use = VALUE_UNUSED;
    return run_read(in);
}

enum run run_getrange(struct invocation *in)
{
    if (!invocation_parse_i64(in, in->argv[2], &in->call->numbers[0]) ||
        !invocation_parse_i64(in, in->argv[3], &in->call->numbers[1])) {
        return RUN_REPLIED;
    }
    in->call->value_use = VALUE_RANGE;
    return run_read(in);
}

enum run run_getbit(struct invocation *in)
{
    uint64_t offset;

    if (!bitmap_parse_offset(&in->reply, in->argv[2], 0, &offset)) {
        return RUN_REPLIED;
    }
    in->call->value_use = VALUE_RANGE;
    in->call->numbers[0] = in->call->numbers[1] = (int64_t)(offset / 8);
    return run_read(in);
}
