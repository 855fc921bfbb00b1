#include "redis/command/quorum_database/counter.h"

#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/types/string/string.h"

static void on_count(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);
    int64_t number = 0;

    ASSERT(part == 0);
    outcome_record_write(call, result);
    if (outcome_check(&reply, result, true)) {
        if (call->command->variant == COUNT_INCRBYFLOAT) {
            reply_bulk(&reply, result->value);
        } else if (bytes_to_i64(result->value, &number)) {
            reply_integer(&reply, number);
        } else { /* The result came from a faulty coordinator. */
            reply_error(&reply, "ERR the coordinator returned a value that is not an integer");
        }
    }
    call_finish(call);
}

enum run run_incr(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_INCREMENT);

    if (!string_parse_increment(in->command, in->argv, &in->clients->arena, &in->reply,
                                &op.value)) {
        return RUN_REPLIED;
    }
    op.is_float = in->command->variant == COUNT_INCRBYFLOAT;
    return operation_run(in, &op, on_count);
}
