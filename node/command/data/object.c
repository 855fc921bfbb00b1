#include "node/command/data/object.h"

#include "base/hash.h"
#include "node/command/data/access_time.h"
#include "node/resp/rdb.h"
#include "node/session/invocation.h"
#include "node/session/operation.h"
#include "node/session/outcome.h"

#include <stdio.h>

enum {
    EMBEDDED_SIZE_MAX = 44, /* Redis encodes longer strings as "raw". */
    SHARED_INTEGERS = 10000 /* Redis shares one object for each smaller integer. */
};

/* Return the encoding that Redis would use for a string: "int", "embstr" or "raw". */
static const char *value_encoding(struct bytes value)
{
    int64_t number;

    return bytes_to_i64(value, &number)      ? "int"
           : value.size <= EMBEDDED_SIZE_MAX ? "embstr"
                                             : "raw";
}

static int64_t value_references(struct bytes value)
{
    int64_t number;
    bool shared = bytes_to_i64(value, &number) && number >= 0 && number < SHARED_INTEGERS;

    return shared ? INT32_MAX : 1;
}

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
             (long long)value_references(result->value), value_encoding(result->value),
             dump.size - (size_t)frame,
             (long long)((call->clients->now.wall_ms / 1000 - idle) & 0xffffff), (long long)idle);
    buf_release(&dump);
    reply_simple(reply, text);
}

static void on_object(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);
    int64_t written_ms = (int64_t)(result->timestamp >> 16);

    ASSERT(part == 0);
    if (!outcome_check(&reply, result, false)) {
        call_finish(call);
        return;
    }
    if (!result->found) {
        reply_null(&reply);
    } else if (call->command->variant == OBJECT_ENCODING) {
        reply_bulk_text(&reply, value_encoding(result->value));
    } else if (call->command->variant == OBJECT_REFCOUNT) {
        reply_integer(&reply, value_references(result->value));
    } else if (call->command->variant == OBJECT_IDLETIME) {
        reply_integer(&reply, idle_s(call, written_ms));
    } else {
        reply_error(&reply, "ERR An LFU maxmemory policy is not selected, access frequency not "
                            "tracked. Please note that when switching between policies at runtime "
                            "LRU and LFU data will take some time to adjust.");
    }
    call_finish(call);
}

enum run run_object(struct invocation *in)
{
    return operation_read_key(in, on_object);
}

static void on_digest(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);
    char text[17];

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        if (result->found) {
            snprintf(text, sizeof(text), "%016llx", (unsigned long long)hash_xxh3(result->value));
            reply_bulk_text(&reply, text);
        } else {
            reply_null(&reply);
        }
    }
    call_finish(call);
}

enum run run_digest(struct invocation *in)
{
    return operation_read_key(in, on_digest);
}
