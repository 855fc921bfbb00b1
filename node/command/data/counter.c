#include "node/command/data/counter.h"

#include "node/session/invocation.h"
#include "node/session/operation.h"
#include "node/session/outcome.h"

#include <inttypes.h>
#include <stdio.h>

static void on_count(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);
    int64_t number = 0;

    ASSERT(part == 0);
    outcome_record_write(call, result);
    if (outcome_check(&reply, result, true)) {
        if (call->variant == COUNT_INCRBYFLOAT) {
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
    uint8_t variant = (uint8_t)in->command->variant;
    int64_t amount = variant == COUNT_DECR ? -1 : 1;
    char text[24];

    if ((variant == COUNT_INCRBY || variant == COUNT_DECRBY) &&
        !invocation_parse_i64(in, in->argv[2], &amount)) {
        return RUN_REPLIED;
    }
    if (variant == COUNT_DECRBY) {
        if (amount == INT64_MIN) {
            reply_error(&in->reply, "ERR decrement would overflow");
            return RUN_REPLIED;
        }
        amount = -amount;
    }
    (void)snprintf(text, sizeof(text), "%" PRId64, amount);
    op.is_float = variant == COUNT_INCRBYFLOAT;
    op.value = op.is_float ? in->argv[2] : bytes_of(text);
    in->call->variant = variant;
    in->call->on_op = on_count;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}
