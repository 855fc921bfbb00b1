#include "node/command/data/object.h"

#include "node/command/data/access_time.h"
#include "node/resp/rdb.h"
#include "node/session/invocation.h"
#include "node/session/operation.h"
#include "node/session/outcome.h"
#include "node/types/keyspace.h"

#include <stdio.h>

static int64_t idle_s(const struct call *call, int64_t written_ms)
{
    int64_t used_ms =
        access_time_find(call->clients, call->database, call->key.position) * (int64_t)1000;

    return MAX(call->clients->now.wall_ms - MAX(written_ms, used_ms), (int64_t)0) / 1000;
}

void object_reply_debug_line(struct reply *reply, const struct call *call,
                             const struct op_result *result)
{
    const int frame = 1 + 2 + 8; /* DUMP's type, version and checksum bytes. */
    int64_t idle = idle_s(call, (int64_t)(result->timestamp >> 16));
    struct buf dump;
    char text[200];

    buf_init(&dump, result->value.size + RDB_OVERHEAD_MAX);
    rdb_encode(result->value, &dump);
    ASSERT(dump.size > (size_t)frame);
    snprintf(text, sizeof(text),
             "Value at:0x0 refcount:%lld encoding:%s serializedlength:%zu lru:%lld "
             "lru_seconds_idle:%lld",
             (long long)keyspace_references(result->value), keyspace_encoding(result->value),
             dump.size - (size_t)frame,
             (long long)((call->clients->now.wall_ms / 1000 - idle) & 0xffffff), (long long)idle);
    buf_release(&dump);
    reply_simple(reply, text);
}

static void on_idletime(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        if (result->found) {
            reply_integer(&reply, idle_s(call, (int64_t)(result->timestamp >> 16)));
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
