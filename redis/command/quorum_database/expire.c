#include "redis/command/quorum_database/expire.h"

#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/types/expire.h"

enum run run_expire(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_EXPIRE);
    const struct data_call data = invocation_as_data_call(in);

    if (!expire_parse(&data, in->clients->now.wall_ms, &op.ttl_flags, &op.expiry_ms)) {
        return RUN_REPLIED;
    }
    op.ttl_flags |= op.expiry_ms <= in->clients->now.wall_ms ? TTL_ENDS : 0;
    return operation_run(in, &op, outcome_on_removed);
}

enum run run_persist(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_EXPIRE);

    op.ttl_flags = TTL_PERSIST;
    return operation_run(in, &op, outcome_on_removed);
}

/* If the time is invalid, call->state points to the error. As in Redis, the client gets that error
 * only if the key exists. */
static void on_getex(struct call *call, uint32_t part, const struct op_result *result)
{
    const char *const *error = call->state;
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    outcome_record_write(call, result);
    if (outcome_check_string(&reply, result, error == NULL)) {
        if (!result->found) {
            reply_null(&reply);
        } else if (error == NULL) {
            reply_bulk(&reply, result->value);
        } else {
            reply_error(&reply, *error);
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
        const char **error = call_set_state(in->call, mem_alloc(sizeof(*error)), NULL);
        *error = bytes_to_i64(request.expiry, &number)
                     ? "ERR invalid expire time in 'getex' command"
                     : ERROR_NOT_INTEGER;
    }
    op.ttl_flags = request.persist                                         ? TTL_PERSIST
                   : request.unit != EXPIRY_NONE && op.expiry_ms <= now_ms ? TTL_ENDS
                                                                           : 0;
    op.want_old = true;
    op.string_only = op.kind == OP_EXPIRE;
    return operation_run(in, &op, on_getex);
}
