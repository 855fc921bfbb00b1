#include "redis/command/data/expire.h"

#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/types/expire.h"

enum run run_expire(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_EXPIRE);
    const struct data_call data = invocation_as_data_call(in);

    if (!expire_parse(&data, in->clients->now.wall_ms, &op.touch, &op.expiry_ms)) {
        return RUN_REPLIED;
    }
    op.touch |= op.expiry_ms <= in->clients->now.wall_ms ? TOUCH_ENDS : 0;
    in->call->on_op = outcome_on_removed;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}

enum run run_persist(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_EXPIRE);

    op.touch = TOUCH_PERSIST;
    in->call->on_op = outcome_on_removed;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}

/* call->variant is 1 if the time is invalid. As in Redis, that is an error only if the key exists.
 */
static void on_getex(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    outcome_record_write(call, result);
    if (outcome_check_string(&reply, result, call->variant == 0)) {
        if (!result->found) {
            reply_null(&reply);
        } else if (call->variant == 0) {
            reply_bulk(&reply, result->value);
        } else {
            reply_error(&reply, call->numbers[0] == 1 ? "ERR invalid expire time in 'getex' command"
                                                      : ERROR_NOT_INTEGER);
        }
    }
    call_finish(call);
}

enum run run_getex(struct invocation *in)
{
    struct op op = operation_for_request(in, in->argc == 2 ? OP_GET : OP_EXPIRE);
    int64_t now_ms = in->clients->now.wall_ms, number;
    struct getex_request request;

    if (!expire_parse_getex(in->argv, in->argc, &request)) {
        return invocation_syntax_error(in);
    }
    if (!expiry_parse(NULL, in->command, request.unit, request.expiry, now_ms, &op.expiry_ms)) {
        op.kind = OP_GET;
        in->call->variant = 1;
        in->call->numbers[0] = bytes_to_i64(request.expiry, &number);
    }
    op.touch = request.persist                                         ? TOUCH_PERSIST
               : request.unit != EXPIRY_NONE && op.expiry_ms <= now_ms ? TOUCH_ENDS
                                                                       : 0;
    op.want_old = true;
    op.string_only = op.kind == OP_EXPIRE;
    in->call->on_op = on_getex;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}
