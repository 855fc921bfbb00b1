#include "redis/command/admin/debug.h"

#include "base/hex.h"
#include "config/address.h"
#include "redis/command/admin/help.h"
#include "redis/command/data/access_time.h"
#include "redis/command/data/key_scan.h"
#include "redis/rdb/object.h"
#include "redis/rdb/payload.h"
#include "redis/session/call.h"
#include "redis/session/consistency.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/types/generic/convergent.h"
#include "redis/types/generic/object.h"
#include "redis/types/generic/value_digest.h"
#include "redis/types/program.h"
#include "redis/types/string/string_type.h"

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

/* ---- Reading a whole collection ----
 *
 * A quorum read returns only the head of a collection. The contents come from a transaction that
 * runs OBJECT ENCODING and DUMP. */

#define ERROR_DEBUG_DUMP "ERR cannot read a collection as a whole; DUMP of the key shows the cause"

/* Both slices are borrowed from the result of the transaction. */
struct debug_dump {
    bool found;
    struct bytes encoding, payload;
};

/* Start to read key `name` of `database`, as operation_transact does. */
static void debug_dump_start(struct call *call, uint8_t database, struct bytes name,
                             void (*on_result)(struct call *, const void *txn_result))
{
    const struct bytes encoding[] = {BYTES_LITERAL("OBJECT"), BYTES_LITERAL("ENCODING"), name};
    const struct bytes dump[] = {BYTES_LITERAL("DUMP"), name};
    const struct bytes key = key_encode(&call->clients->arena, database, name);
    struct buf program;

    buf_init(&program, CLIENTS_BUF_SIZE_MAX);
    program_begin(&program, &(struct program_header){.resp = 2});
    program_add(&program, database, encoding, ARRAY_COUNT(encoding));
    program_add(&program, database, dump, ARRAY_COUNT(dump));
    operation_transact(call,
                       &(struct txn_request){.program = buf_bytes(&program),
                                             .keys = &key,
                                             .keys_count = 1,
                                             .timeout_ms = call->consistency.timeout_ms,
                                             .read_only = true},
                       on_result);
    buf_release(&program);
}

/* Read the next reply, a bulk string or null. Null gives an empty string. */
static struct bytes read_bulk(struct reader *results)
{
    struct program_result result;
    bool is_bulk = program_next_result(results, &result) && result.reply.size > 0 &&
                   result.reply.data[0] == '$';
    const uint8_t *newline = is_bulk ? memchr(result.reply.data, '\n', result.reply.size) : NULL;

    if (newline == NULL) {
        results->failed = true;
        return (struct bytes){NULL, 0};
    }
    size_t size = result.reply.size - (size_t)(newline + 1 - result.reply.data);
    return (struct bytes){newline + 1, size - MIN(size, (size_t)2)};
}

/* Decode the result. Return false if the transaction or one of its commands has failed. */
static bool debug_dump_parse(const struct txn_result *result, struct debug_dump *dump)
{
    struct program_output output;

    if (result->outcome != OUTCOME_DONE || !program_output_parse(result->output, &output) ||
        output.outcome != PROGRAM_RAN) {
        return false;
    }
    struct reader results = reader_of(output.body);
    dump->encoding = read_bulk(&results);
    dump->payload = read_bulk(&results);
    dump->found = dump->payload.size > 0;
    return !results.failed;
}

/* ---- DEBUG DIGEST and DEBUG DIGEST-VALUE ----
 *
 * The checksums must equal those of Redis 7.0, so that migrated data can be compared with its
 * source. The format uses two operations on a 20-byte state that starts as zeros:
 *
 *     add(s, x)   = s XOR SHA1(x)         independent of order
 *     chain(s, x) = SHA1(add(s, x))       dependent on order
 *
 *     value     chain the type (u32 0), chain the bytes, and add "!!expire!!" if there is a TTL
 *     key       chain the name, then the value
 *     data set  for each non-empty database: chain its number (big-endian u32), add each key */

enum { READS_MAX = 16 };

struct digest_key {
    struct bytes key, name; /* Encoded, and as clients know it. */
    bool is_collection, expires;
    uint8_t digest[DIGEST_SIZE]; /* Zero if the key is missing. */
};

/* The state of DEBUG DIGEST, which reads a page of its scan at a time, and of DEBUG DIGEST-VALUE,
 * which uses the scan only for its failure and its error. */
struct digest {
    struct key_scan scan;
    bool is_whole;   /* DEBUG DIGEST. */
    bool is_reading; /* read_next_values is running. */
    struct arena arena;
    struct digest_key *keys;
    uint32_t keys_count, in_flight;
    uint32_t next, next_collection; /* The keys that have been read, and dumped. */
    uint8_t total[DIGEST_SIZE];     /* The digest of all databases so far. */
    int last_database;              /* The last database in `total`, or -1. */
};

static void read_next_values(struct call *call);

static bool may_continue(const struct call *call)
{
    const struct digest *digest = call->state;

    return digest->scan.failure.outcome == OUTCOME_DONE && digest->scan.error == NULL &&
           call->session != NULL;
}

/* Begin the digest of a key that exists. For DEBUG DIGEST, it includes the name. */
static void begin_key(const struct digest *digest, struct digest_key *key)
{
    if (digest->is_whole) {
        digest_chain(key->digest, key->name);
    }
}

static void end_key(struct digest *digest, struct digest_key *key)
{
    if (key->expires) {
        digest_add(key->digest, BYTES_LITERAL("!!expire!!"));
    }
    if (digest->last_database != digest->scan.database) {
        const uint8_t database[4] = {0, 0, 0, digest->scan.database};
        digest->last_database = digest->scan.database;
        digest_chain(digest->total, (struct bytes){database, sizeof(database)});
    }
    digest_add(digest->total, (struct bytes){key->digest, DIGEST_SIZE});
}

static void reply_digest(struct reply *reply, const uint8_t digest[DIGEST_SIZE])
{
    char text[2 * DIGEST_SIZE + 1];

    reply_simple(reply, hex_encode(digest, DIGEST_SIZE, text));
}

static void reply_total(struct call *call, struct reply *reply)
{
    const struct digest *digest = call->state;

    reply_digest(reply, digest->total);
}

static void reply_values(struct call *call)
{
    const struct digest *digest = call->state;
    struct reply reply = call_reply(call);

    if (digest->scan.error != NULL) {
        reply_error(&reply, digest->scan.error);
    } else if (outcome_check(&reply, &digest->scan.failure, false)) {
        reply_array(&reply, digest->keys_count);
        for (uint32_t i = 0; i < digest->keys_count; i++) {
            reply_digest(&reply, digest->keys[i].digest);
        }
    }
    call_finish(call);
}

static void on_dump(struct call *call, const void *txn_result)
{
    struct digest *digest = call->state;
    struct digest_key *key = &digest->keys[digest->next_collection++];
    struct debug_dump dump;
    bool is_valid = debug_dump_parse(txn_result, &dump);

    digest->in_flight--;
    if (is_valid && dump.found) {
        begin_key(digest, key);
        is_valid = digest_chain_payload(key->digest, dump.payload, &digest->arena);
        end_key(digest, key);
    }
    if (!is_valid) {
        digest->scan.error = ERROR_DEBUG_DUMP;
    }
    read_next_values(call);
}

/* After all quorum reads, read the collections that they have found, one at a time. */
static void read_next_collection(struct call *call)
{
    struct digest *digest = call->state;

    while (digest->in_flight == 0 && digest->next_collection < digest->keys_count &&
           may_continue(call)) {
        const struct digest_key *key = &digest->keys[digest->next_collection];
        if (key->is_collection) {
            digest->in_flight++;
            debug_dump_start(call, key_database(key->key), key->name, on_dump);
        } else {
            digest->next_collection++;
        }
    }
}

/* Read the next values, at most READS_MAX at a time because they may be large. */
static void read_next_values(struct call *call)
{
    struct digest *digest = call->state;

    if (digest->is_reading) {
        return; /* A read completed synchronously. The outer call continues the loop. */
    }
    digest->is_reading = true;
    while (digest->next < digest->keys_count && digest->in_flight < READS_MAX &&
           may_continue(call)) {
        struct op op = operation_for_key(call, OP_GET, digest->keys[digest->next].key);
        digest->in_flight++;
        operation_start(call, digest->next++, &op);
    }
    read_next_collection(call);
    digest->is_reading = false;
    if (digest->is_whole) {
        digest->scan.paused = digest->in_flight > 0;
        key_scan_pump(call);
    } else if (digest->in_flight == 0) {
        reply_values(call);
    }
}

static void on_value(struct call *call, uint32_t index, const struct op_result *result)
{
    struct digest *digest = call->state;
    struct digest_key *key = &digest->keys[index];

    ASSERT(index < digest->keys_count);
    ASSERT(digest->in_flight > 0);
    digest->in_flight--;
    bool is_convergent = value_is_elements(result->type, result->value);
    key->is_collection = result->type != VALUE_STRING && !is_convergent;
    key->expires = result->expiry_ms != 0;
    if (result->outcome != OUTCOME_DONE) {
        key_scan_fail(&digest->scan, result);
    } else if (result->found && !key->is_collection) {
        begin_key(digest, key);
        if (is_convergent) {
            digest_chain_elements(key->digest, result->type, result->value);
        } else {
            digest_chain_string(key->digest, result->value);
        }
        end_key(digest, key);
    }
    read_next_values(call);
}

/* Replace the keys by `names`, which are in the database of the scan, and begin to read them. */
static void read_keys(struct call *call, const struct bytes *names, uint32_t count)
{
    struct digest *digest = call->state;

    ASSERT(digest->in_flight == 0);
    arena_reset(&digest->arena);
    digest->keys = arena_alloc_zero(&digest->arena, sizeof(*digest->keys) * count);
    digest->keys_count = count;
    digest->next = digest->next_collection = 0;
    for (uint32_t i = 0; i < count; i++) {
        digest->keys[i].key = key_encode(&digest->arena, digest->scan.database, names[i]);
        digest->keys[i].name = arena_copy_bytes(&digest->arena, names[i]);
    }
    read_next_values(call);
}

static void on_page(struct call *call, const struct list_result *page)
{
    struct key_scan *scan = call->state;
    bool pumping = scan->pumping;

    scan->pumping = true; /* The caller continues the scan. */
    read_keys(call, page->keys, page->keys_count);
    scan->pumping = pumping;
}

static void release_digest(struct call *call)
{
    struct digest *digest = call->state;

    key_scan_release(call);
    arena_release(&digest->arena);
}

/* DEBUG DIGEST and DEBUG DIGEST-VALUE key ...: reply with the checksum of all data, or of each
 * value. The caller has checked the keys and set the call's consistency options. A failed read, or
 * more than COMMAND_EXPENSIVE_ARGS_MAX arguments, is an error. */
static enum run debug_digest(struct invocation *in)
{
    struct call *call = in->call;
    bool is_whole = bytes_match_option(in->argv[1], "DIGEST");

    if (!is_whole && in->argc > COMMAND_EXPENSIVE_ARGS_MAX) { /* Each key costs a SHA-1. */
        reply_error_printf(&in->reply, "ERR 'debug' takes at most %d arguments at a time",
                           COMMAND_EXPENSIVE_ARGS_MAX);
        return RUN_REPLIED;
    }
    struct digest *digest =
        call_set_state(call, mem_alloc_zero(1, sizeof(*digest)), release_digest);
    key_scan_init(&digest->scan, call, KEY_SCAN_DIGEST);
    arena_init(&digest->arena, 4096);
    digest->is_whole = is_whole;
    digest->last_database = -1;
    call->on_op = on_value;
    if (is_whole) {
        digest->scan.database = 0;
        digest->scan.database_last = QUORUM_DATABASES - 1;
        digest->scan.on_page = on_page;
        digest->scan.put_reply = reply_total;
        key_scan_pump(call);
    } else {
        call_count_request(call, call->request_bytes); /* The keys are kept twice. */
        read_keys(call, in->argv + 2, in->argc - 2);
    }
    return RUN_STARTED;
}

/* ---- The other subcommands ---- */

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
 * a key is too long or the consistency options are invalid. */
static bool debug_may_read(struct invocation *in)
{
    for (uint32_t i = 2; i < in->argc; i++) {
        if (in->argv[i].size > KEY_USER_MAX) {
            reply_error_printf(&in->reply, "ERR key is longer than %d bytes", KEY_USER_MAX);
            return false;
        }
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

/* Run a read on the convergent collection in `result`, and set `reply` to its bulk string, in the
 * arena of the clients. Return false if the read has failed. */
static bool read_convergent(struct call *call, const struct op_result *result,
                            const struct bytes *argv, uint32_t argc, struct bytes *reply)
{
    struct clients *clients = call->clients;
    const struct data_host host = {
        .options = clients->options, .index = &clients->index, .runners = clients->runners};
    struct program_output parsed;
    struct reader results = {.failed = true};
    struct buf program, output;

    buf_init(&program, CLIENTS_BUF_SIZE_MAX);
    buf_init(&output, CLIENTS_BUF_SIZE_MAX);
    program_begin(&program, &(struct program_header){.resp = 2});
    program_add(&program, call->database, argv, argc);
    const struct edit_input input = {.program = buf_bytes(&program),
                                     .found = true,
                                     .type = result->type,
                                     .value = result->value};
    convergent_execute(&host, &input, clients->seed, &output, NULL /* arena */, NULL /* edit */);
    buf_release(&program);
    if (program_output_parse(buf_bytes(&output), &parsed) && parsed.outcome == PROGRAM_RAN) {
        results = reader_of(parsed.body);
        *reply = arena_copy_bytes(&clients->arena, read_bulk(&results));
    }
    buf_release(&output);
    return !results.failed && reply->size > 0;
}

static void reply_convergent_object(struct call *call, const struct op_result *result,
                                    struct bytes name)
{
    const struct bytes encoding[] = {BYTES_LITERAL("OBJECT"), BYTES_LITERAL("ENCODING"), name};
    const struct bytes dump[] = {BYTES_LITERAL("DUMP"), name};
    struct debug_dump read;

    if (read_convergent(call, result, encoding, ARRAY_COUNT(encoding), &read.encoding) &&
        read_convergent(call, result, dump, ARRAY_COUNT(dump), &read.payload)) {
        reply_object(call, read.encoding, 1, read.payload.size);
    } else {
        fail_object(call, ERROR_DEBUG_DUMP);
    }
}

static size_t string_payload_size(struct bytes value)
{
    struct buf payload;

    buf_init(&payload, value.size + RDB_OVERHEAD_MAX);
    buf_put_u8(&payload, RDB_TYPE_STRING);
    rdb_put_string(&payload, value);
    rdb_payload_seal(&payload, 0);
    size_t size = payload.size;
    buf_release(&payload);
    return size;
}

static void on_object(struct call *call, uint32_t part, const struct op_result *result)
{
    struct arena *arena = &call->clients->arena;
    uint32_t argc;
    struct bytes user = command_args_unpack(arena, buf_bytes(&call->args), &argc)[2];

    ASSERT(part == 0);
    *(int64_t *)call_set_state(call, mem_alloc(sizeof(int64_t)), NULL) = object_idle_s(
        access_time_of_result(call->clients, key_encode(arena, call->database, user), result),
        call->clients->now.wall_ms);
    if (result->outcome != OUTCOME_DONE) {
        struct reply reply = call_reply(call);
        (void)outcome_check(&reply, result, false);
        call_finish(call);
    } else if (!result->found) {
        fail_object(call, "ERR no such key");
    } else if (result->type == VALUE_STRING) {
        reply_object(call, bytes_of(string_type_encoding(result->value)),
                     object_string_references(result->value), string_payload_size(result->value));
    } else if (value_is_elements(result->type, result->value)) {
        reply_convergent_object(call, result, user);
    } else {
        debug_dump_start(call, call->database, user, on_object_dump);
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
    op.wants_access = true;
    invocation_keep_args(in);
    return operation_run(in, &op, on_object);
}

/* ---- DEBUG ---- */

bool debug_uses_cluster(const struct invocation *in)
{
    return bytes_match_option(in->argv[1], "OBJECT") || bytes_match_option(in->argv[1], "DIGEST") ||
           bytes_match_option(in->argv[1], "DIGEST-VALUE");
}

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
