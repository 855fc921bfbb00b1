#include "redis/command/data/object.h"

#include "redis/command/data/access_time.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"

int64_t object_idle_s(const struct call *call, const struct op_result *result)
{
    return access_time_idle_s(call->clients, call->database, call->key.position,
                              (int64_t)(result->timestamp >> 16));
}

static void on_idletime(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        if (result->found) {
            reply_integer(&reply, object_idle_s(call, result));
        } else {
            reply_null(&reply);
        }
    }
    call_finish(call);
}

enum run run_object_idletime(struct invocation *in)
{
    in->call->value_use = VALUE_UNUSED;
    return operation_read_key(in, on_idletime);
}
