#include "node/command/data/read.h"

#include "node/session/invocation.h"
#include "node/session/operation.h"
#include "node/session/outcome.h"
#include "node/types/bitmap.h"

/* Run the pure function of `call` over `value`, which is NULL for a missing key. */
static void apply_to(const struct call *call, const struct txn_value *value, struct reply *reply)
{
    struct clients *clients = call->clients;
    struct data_context context = {.host.options = clients->options,
                                   .fetched = value,
                                   .arena = &clients->arena,
                                   .now_ms = clients->now.wall_ms};
    struct data_call data = {.context = &context, .command = call->command, .reply = reply};

    data.argv = command_args_unpack(&clients->arena, buf_bytes(&call->args), &data.argc);
    enum data_status status = call->command->apply(&data);
    ASSERT(status == DATA_DONE);
}

static void on_read(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);
    const struct txn_value value = {.type = result->type,
                                    .large = result->large,
                                    .bytes = result->value,
                                    .expiry_ms = result->expiry_ms};

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        apply_to(call, result->found ? &value : NULL, &reply);
    }
    call_finish(call);
}

/* Return true if the request is an error even for a missing key. It then needs no read. */
static bool has_invalid_arguments(const struct call *call)
{
    struct buf ignored;
    bool failed = false;

    buf_init(&ignored, CLIENTS_BUF_SIZE_MAX);
    apply_to(call, NULL, &(struct reply){.buf = &ignored, .resp = call->resp, .failed = &failed});
    buf_release(&ignored);
    return failed;
}

enum run run_read(struct invocation *in)
{
    invocation_keep_args(in);
    if (in->argc > 2 && has_invalid_arguments(in->call)) {
        apply_to(in->call, NULL, &in->reply);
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
