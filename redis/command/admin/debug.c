#include "redis/command/admin/debug.h"

#include "config/address.h"
#include "redis/command/admin/debug_digest.h"
#include "redis/command/admin/debug_dump.h"
#include "redis/command/admin/help.h"
#include "redis/command/data/read.h"
#include "redis/rdb/object.h"
#include "redis/rdb/payload.h"
#include "redis/session/consistency.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/types/generic/object.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const struct command DEBUG_SUBCOMMANDS[] = {
    {.name = "debug|digest",
     .syntax = "",
     .summary = "Returns a checksum of all data. Redis computes the same one for the same data."},
    {.name = "debug|digest-value",
     .syntax = "key:key...",
     .summary = "Returns a checksum of each value."},
    {.name = "debug|error",
     .syntax = "message:string",
     .summary = "Replies with the message as an error."},
    {.name = "debug|help", .syntax = "", .summary = "Lists the subcommands."},
    {.name = "debug|loadaof",
     .syntax = "",
     .summary = "Does nothing. Redis's test suite requires it."},
    {.name = "debug|log",
     .syntax = "message:string",
     .summary = "Writes the message to this node's log."},
    {.name = "debug|object",
     .syntax = "key:key",
     .summary = "Returns a value's encoding, serialized size and idle time."},
    {.name = "debug|protocol",
     .syntax = "type:string",
     .summary = "Replies with a sample of a RESP type, such as map, double or push."},
    {.name = "debug|set-active-expire",
     .syntax = "enabled:integer",
     .summary = "Does nothing. Redis's test suite requires it."},
    {.name = "debug|sleep",
     .syntax = "seconds:double",
     .summary = "Delays this connection. Other connections are still served."},
};
const unsigned DEBUG_SUBCOMMANDS_COUNT = ARRAY_COUNT(DEBUG_SUBCOMMANDS);

static bool is_allowed(const struct invocation *in)
{
    char host[128];
    uint16_t port;

    switch (in->clients->options->enable_debug_command) {
    case DEBUG_COMMAND_NO:
        return false;
    case DEBUG_COMMAND_YES:
        return true;
    case DEBUG_COMMAND_LOCAL:
        break;
    }
    return address_parse(in->session->address, host, &port) && address_is_loopback(host);
}

static void on_wake(struct call *call)
{
    struct reply reply = call_reply(call);

    reply_ok(&reply);
    call_finish(call);
}

/* DEBUG SLEEP delays one connection. Redis blocks the whole server. */
static enum run debug_sleep(struct invocation *in)
{
    enum { SECONDS_MAX = 24 * 3600 };
    char text[64];

    snprintf(text, sizeof(text), "%.*s", (int)MIN(in->argv[2].size, sizeof(text) - 1),
             (const char *)in->argv[2].data);
    double seconds = strtod(text, NULL);
    if (!(seconds > 0)) {
        reply_ok(&in->reply);
        return RUN_REPLIED;
    }
    seconds = MIN(seconds, (double)SECONDS_MAX);
    call_sleep(in->call, in->clients->now.ns + (uint64_t)(seconds * 1e9), on_wake);
    return RUN_STARTED;
}

/* DEBUG PROTOCOL replies with a sample of a RESP type. Client test suites expect these values. */
static void debug_protocol(struct invocation *in, struct bytes type)
{
    struct reply *reply = &in->reply;

    if (bytes_match_option(type, "string")) {
        reply_bulk_text(reply, "Hello World");
    } else if (bytes_match_option(type, "integer")) {
        reply_integer(reply, 12345);
    } else if (bytes_match_option(type, "double")) {
        reply_double(reply, 3.141);
    } else if (bytes_match_option(type, "null")) {
        reply_null(reply);
    } else if (bytes_match_option(type, "array") || bytes_match_option(type, "set")) {
        (bytes_match_option(type, "set") ? reply_set : reply_array)(reply, 3);
        for (int64_t i = 0; i < 3; i++) {
            reply_integer(reply, i);
        }
    } else if (bytes_match_option(type, "map")) {
        reply_map(reply, 3);
        for (int64_t i = 0; i < 3; i++) {
            reply_integer(reply, i);
            reply_bool(reply, i == 1);
        }
    } else if (bytes_match_option(type, "bignum")) {
        reply_big_number(reply, "1234567999999999999999999999999999999");
    } else if (bytes_match_option(type, "attrib")) {
        if (reply->resp >= 3) {
            reply_attribute(reply, 1);
            reply_bulk_text(reply, "key-popularity");
            reply_array(reply, 2);
            reply_bulk_text(reply, "key:123");
            reply_integer(reply, 90);
        }
        reply_bulk_text(reply, "Some real reply following the attribute");
    } else if (bytes_match_option(type, "push") && reply->resp < 3) {
        reply_error(reply, "ERR RESP2 is not supported by this command");
    } else if (bytes_match_option(type, "push")) {
        reply_push(reply, 2);
        reply_bulk_text(reply, "server-cpu-usage");
        reply_integer(reply, 42);
        reply_bulk_text(reply, "Some real reply following the push reply");
    } else if (bytes_match_option(type, "verbatim")) {
        reply_verbatim(reply, BYTES_LITERAL("This is a verbatim\nstring"));
    } else if (bytes_match_option(type, "true") || bytes_match_option(type, "false")) {
        reply_bool(reply, bytes_match_option(type, "true"));
    } else {
        reply_error(reply, "ERR Wrong protocol type name. Please use one of the following: "
                           "string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|"
                           "true|false");
    }
}

/* ---- DEBUG OBJECT ---- */

/* Prepare the call to read the keys in argv[2] onward. Return false after replying with an error if
 * a key is too long, the node is not serving, or the consistency options are invalid. */
static bool debug_may_read(struct invocation *in)
{
    for (uint32_t i = 2; i < in->argc; i++) {
        if (in->argv[i].size > KEY_USER_MAX) {
            reply_error_printf(&in->reply, "ERR key is longer than %d bytes", KEY_USER_MAX);
            return false;
        }
    }
    if (!clients_view(in->clients)->serving) {
        reply_error(&in->reply, "LOADING this node is not serving requests yet");
        return false;
    }
    return consistency_resolve(in->session, &in->consistency, &in->call->consistency, &in->reply);
}

/* call->state is the idle time in seconds. `payload_size` is that of DUMP. */
static void reply_object(struct call *call, struct bytes encoding, int64_t references,
                         size_t payload_size)
{
    const size_t frame = 1 + 2 + 8; /* DUMP's type, version and checksum bytes. */
    struct reply reply = call_reply(call);
    long long idle = *(const int64_t *)call->state;

    reply_simple(
        &reply,
        arena_printf(&call->clients->arena,
                     "Value at:0x0 refcount:%lld encoding:%.*s serializedlength:%zu lru:%lld "
                     "lru_seconds_idle:%lld",
                     (long long)references, (int)MIN(encoding.size, (size_t)16),
                     (const char *)encoding.data, payload_size - frame,
                     (call->clients->now.wall_ms / 1000 - idle) & 0xffffff, idle));
    call_finish(call);
}

static void fail_object(struct call *call, const char *error)
{
    struct reply reply = call_reply(call);

    reply_error(&reply, error);
    call_finish(call);
}

static void on_object_dump(struct call *call, const void *answer)
{
    const struct txn_result *result = answer;
    struct debug_dump dump;

    if (!debug_dump_parse(result, &dump)) {
        fail_object(call, ERROR_DEBUG_DUMP);
    } else if (!dump.found) {
        fail_object(call, "ERR no such key");
    } else {
        reply_object(call, dump.encoding, 1, dump.payload.size);
    }
}

static size_t string_payload_size(struct bytes value)
{
    struct buf payload;

    buf_init(&payload, value.size + RDB_OVERHEAD_MAX);
    rdb_object_put_type(&payload, VALUE_STRING);
    rdb_put_string(&payload, value);
    rdb_payload_seal(&payload, 0);
    size_t size = payload.size;
    buf_release(&payload);
    return size;
}

static void on_object(struct call *call, uint32_t part, const struct op_result *result)
{
    ASSERT(part == 0);
    *(int64_t *)call_set_state(call, mem_alloc(sizeof(int64_t)), NULL) =
        object_idle_s(call, result);
    if (result->outcome != OUTCOME_DONE) {
        struct reply reply = call_reply(call);
        (void)outcome_check(&reply, result, false);
        call_finish(call);
    } else if (!result->found) {
        fail_object(call, "ERR no such key");
    } else if (result->type == VALUE_STRING) {
        reply_object(call, bytes_of(object_string_encoding(result->value)),
                     object_string_references(result->value), string_payload_size(result->value));
    } else {
        uint32_t argc;
        const struct bytes *argv =
            command_args_unpack(&call->clients->arena, buf_bytes(&call->args), &argc);
        debug_dump_start(call, call->database, argv[2], on_object_dump);
    }
}

static enum run debug_object(struct invocation *in)
{
    struct bytes user = in->argv[2];

    if (!debug_may_read(in)) {
        return RUN_REPLIED;
    }
    struct bytes key = key_encode(&in->clients->arena, in->session->database, user);
    struct op op = operation_for_key(in->call, OP_GET, key);
    invocation_keep_args(in);
    in->call->on_op = on_object;
    in->call->key.position = key_position(key); /* For the idle time. */
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}

/* ---- DEBUG ---- */

enum run run_debug(struct invocation *in)
{
    struct bytes sub = in->argv[1];
    bool one = in->argc == 3;

    if (!is_allowed(in)) {
        reply_error(&in->reply,
                    "ERR DEBUG command not allowed. If the enable-debug-command option is set to "
                    "\"local\", you can run it from a local connection, otherwise you need to set "
                    "this option in the configuration file, and then restart the server.");
        return RUN_REPLIED;
    }
    if (in->argc == 2 && bytes_match_option(sub, "HELP")) {
        return run_help(in);
    }
    if (one && bytes_match_option(sub, "SLEEP")) {
        return debug_sleep(in);
    }
    if (one && bytes_match_option(sub, "OBJECT")) {
        return debug_object(in);
    }
    if (bytes_match_option(sub, "DIGEST-VALUE") ||
        (in->argc == 2 && bytes_match_option(sub, "DIGEST"))) {
        return debug_may_read(in) ? debug_digest(in) : RUN_REPLIED;
    }
    if (one && bytes_match_option(sub, "PROTOCOL")) {
        debug_protocol(in, in->argv[2]);
    } else if ((one && bytes_match_option(sub, "SET-ACTIVE-EXPIRE")) ||
               bytes_match_option(sub, "LOADAOF")) {
        reply_ok(&in->reply);
    } else if (one && bytes_match_option(sub, "ERROR")) {
        reply_error_printf(&in->reply, "%.*s", (int)MIN(in->argv[2].size, (size_t)512),
                           in->argv[2].size == 0 ? "" : (const char *)in->argv[2].data);
    } else if (one && bytes_match_option(sub, "LOG")) {
        char text[512];
        snprintf(text, sizeof(text), "DEBUG LOG: %.*s", (int)MIN(in->argv[2].size, (size_t)400),
                 in->argv[2].size == 0 ? "" : (const char *)in->argv[2].data);
        in->clients->io.log(in->clients->io.context, LOG_WARNING, text);
        reply_ok(&in->reply);
    } else {
        return invocation_subcommand_error(in);
    }
    return RUN_REPLIED;
}
