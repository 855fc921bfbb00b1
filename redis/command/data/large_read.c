#include "redis/command/data/large_read.h"

#include "redis/session/invocation.h"
#include "redis/session/operation.h"

uint32_t large_read_prepare(const struct invocation *in, enum op_kind kind)
{
    const struct options *options = in->clients->options;

    in->call->fetches_omitted = kind != OP_GET || in->has_options ||
                                in->session->guarantees != NULL ||
                                !consistency_is_default(in->session) ||
                                !options_has_transactions(options, in->session->database);
    return (uint32_t)options->large_value_bytes;
}

uint32_t large_read_prepare_metadata(const struct invocation *in)
{
    return in->session->guarantees != NULL ? large_read_prepare(in, OP_GET) : 1;
}

struct op large_read_operation(const struct invocation *in, enum op_kind kind)
{
    struct op op = operation_for_request(in, kind);

    operation_omit_value(in->call, &op, large_read_prepare(in, kind));
    op.may_postpone = true;
    return op;
}

static void fetch(struct call *call)
{
    const enum op_kind *kind = call->state;
    struct arena *arena = &call->clients->arena;
    uint32_t argc;
    const struct bytes *argv = command_args_unpack(arena, buf_bytes(&call->args), &argc);
    const struct command_keys keys = command_keys(call->command, argv, argc);
    const struct op op = operation_for_key(
        call, *kind, key_encode(arena, call->database, argv[command_key_index(&keys, 0)]));

    (void)call_set_state(call, NULL, NULL);
    operation_start(call, 0, &op);
}

void large_read_fetch(struct call *call, enum op_kind kind, uint32_t size)
{
    enum op_kind *kept = call_set_state(call, mem_alloc(sizeof(*kept)), NULL);

    *kept = kind;
    call_await_fetch(call, size, fetch);
}

bool large_read_fetch_omitted(struct call *call, enum op_kind kind, const struct op_result *result)
{
    bool must_repeat = result->outcome == OUTCOME_BUSY ||
                       (result->outcome == OUTCOME_DONE && call->fetches_omitted);

    if (result->omitted_size == 0 || !must_repeat) {
        return false;
    }
    large_read_fetch(call, kind, result->omitted_size);
    return true;
}
