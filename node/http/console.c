#include "node/http/console.h"

#include "base/hex.h"
#include "base/json.h"

#include <stdio.h>

enum {
    TRACED_ARGUMENTS_MAX = 256,
    READ_ARGUMENTS_MAX = 8,
    TRACED_SIZE_MAX = 1024 * 1024,
    PREVIEW_SIZE = 1024,        /* Bytes of a value that the response contains. */
    READ_SIZE_MAX = 1024 * 1024 /* The values of a key with a larger version are not read. */
};

struct inspection {
    struct bytes key;
    struct bytes placement; /* The reply to RF.EXPLAIN, as JSON. */
};

static void run(struct exchange *exchange, const char *command, const char *argument,
                exchange_next *next)
{
    const struct bytes argv[] = {bytes_of(command), bytes_of(argument != NULL ? argument : "")};

    exchange_command(exchange, argument != NULL ? 2 : 1, argv);
    exchange_await(exchange, next);
}

static bool parse_hex(struct arena *arena, const char *hex, struct bytes *out)
{
    size_t size = strlen(hex) / 2;
    uint8_t *bytes = arena_alloc(arena, size + 1);

    *out = (struct bytes){bytes, size};
    return hex_decode(bytes_of(hex), bytes);
}

static char *body_text(struct exchange *exchange)
{
    char *text = arena_alloc_zero(&exchange->arena, exchange->body.size + 1);

    return exchange->body.size == 0 ? text : memcpy(text, exchange->body.data, exchange->body.size);
}

/* Parse arguments in hexadecimal, between commas. Return their number, or 0 if one is malformed or
 * there are more than `argc_max`. */
static unsigned parse_command(struct exchange *exchange, char *text, struct bytes *argv,
                              unsigned argc_max)
{
    unsigned argc = 0;

    for (; text != NULL; argc++) {
        if (argc == argc_max || !parse_hex(&exchange->arena, strsep(&text, ","), &argv[argc])) {
            return 0;
        }
    }
    return argc;
}

struct selection {
    void (*handle)(struct exchange *exchange);
};

static void on_selected(struct exchange *exchange, redisReply *const *replies)
{
    if (exchange_check(exchange, replies[0])) {
        ((const struct selection *)exchange->state)->handle(exchange);
    }
}

/* Call `handle` in the database of the parameter `db`, unless the user may not select that. */
static void in_database(struct exchange *exchange, void (*handle)(struct exchange *exchange))
{
    const char *database = exchange_parameter(exchange, "db");

    if (database == NULL || strcmp(database, "0") == 0) {
        handle(exchange);
        return;
    }
    struct selection *selection = exchange->state =
        arena_alloc(&exchange->arena, sizeof(*selection));
    selection->handle = handle;
    run(exchange, "SELECT", database, on_selected);
}

/* ---- The cluster ---- */

static void on_json(struct exchange *exchange, redisReply *const *replies)
{
    if (exchange_check(exchange, replies[0])) {
        buf_put_bytes(exchange_respond(exchange, 200, JSON_CONTENT_TYPE),
                      exchange_reply_bytes(replies[0]));
    }
}

void console_status(struct exchange *exchange)
{
    run(exchange, "RF.STATUS", "JSON", on_json);
}

void console_ring(struct exchange *exchange)
{
    run(exchange, "RF.RING", "JSON", on_json);
}

void console_activity(struct exchange *exchange)
{
    run(exchange, "RF.ACTIVITY", exchange_parameter(exchange, "seconds"), on_json);
}

static void on_change(struct exchange *exchange, redisReply *const *replies)
{
    if (exchange_check(exchange, replies[0])) {
        (void)exchange_respond(exchange, replies[0]->type == REDIS_REPLY_NIL ? 202 : 204, NULL);
    }
}

void console_pause(struct exchange *exchange)
{
    run(exchange, "RF.PAUSE", NULL, on_change);
}

void console_resume(struct exchange *exchange)
{
    run(exchange, "RF.RESUME", NULL, on_change);
}

/* ---- One key ---- */

/* Append a map of RESP2 as a JSON object. Its values are integers, strings or arrays of such maps.
 * Return the largest value of any field named "bytes". */
static long long put_map(struct buf *out, const char *map_name, const redisReply *map)
{
    long long size_max = 0;

    json_begin_object(out, map_name);
    for (size_t i = 0; i + 1 < map->elements; i += 2) {
        const char *name = map->element[i]->str;
        const redisReply *value = map->element[i + 1];
        if (value->type == REDIS_REPLY_ARRAY) {
            json_begin_array(out, name);
            for (size_t at = 0; at < value->elements; at++) {
                long long size = put_map(out, NULL, value->element[at]);
                size_max = MAX(size_max, size);
            }
            json_end_array(out);
        } else if (value->type == REDIS_REPLY_INTEGER) {
            json_put_i64(out, name, value->integer);
            if (strcmp(name, "bytes") == 0) {
                size_max = value->integer;
            }
        } else {
            struct bytes text = exchange_reply_bytes(value);
            char size_name[64];
            snprintf(size_name, sizeof(size_name), "%s_size", name);
            json_put_u64(out, size_name, text.size);
            text.size = MIN(text.size, (size_t)PREVIEW_SIZE);
            json_put_binary(out, name, text);
        }
    }
    json_end_object(out);
    return size_max;
}

/* Begin the response with the placement. The caller adds what it knows of the value. */
static struct buf *begin_key(struct exchange *exchange)
{
    const struct inspection *inspection = exchange->state;
    struct buf *out = exchange_respond(exchange, 200, JSON_CONTENT_TYPE);

    json_begin_object(out, NULL);
    json_put_raw(out, "placement", inspection->placement);
    return out;
}

static void end_key(struct buf *out)
{
    json_end_object(out);
    buf_put_u8(out, '\n');
}

static void respond_without_value(struct exchange *exchange, struct bytes problem)
{
    struct buf *out = begin_key(exchange);

    json_put_bytes(out, "values_error", problem);
    end_key(out);
}

static void on_values(struct exchange *exchange, redisReply *const *replies)
{
    if (replies[0]->type == REDIS_REPLY_ERROR) {
        respond_without_value(exchange, exchange_reply_bytes(replies[0]));
        return;
    }
    struct buf *out = begin_key(exchange);
    (void)put_map(out, "values", replies[0]);
    end_key(out);
}

/* Return true if a reply to RF.EXPLAIN names the kind of a collection. RF.GET fails for such a key,
 * which would count as the error of a client. */
static bool names_collection(const redisReply *reply)
{
    static const char *const KINDS[] = {"hash", "list", "set", "zset", "stream", "convergent"};
    bool is_named = false;

    for (size_t i = 0; i < reply->elements && !is_named; i++) {
        is_named = names_collection(reply->element[i]);
        if (i % 2 == 1 && bytes_equal_nocase(exchange_reply_bytes(reply->element[i - 1]), "kind")) {
            for (size_t k = 0; k < ARRAY_COUNT(KINDS); k++) {
                is_named |= bytes_equal_nocase(exchange_reply_bytes(reply->element[i]), KINDS[k]);
            }
        }
    }
    return is_named;
}

static void respond_too_large(struct exchange *exchange)
{
    respond_without_value(exchange, BYTES_LITERAL("TOOLARGE the value exceeds 1 MB"));
}

/* If STRLEN has failed, RF.GET reports the cause or is allowed by other permissions. */
static void on_length(struct exchange *exchange, redisReply *const *replies)
{
    const struct inspection *inspection = exchange->state;

    if (replies[0]->type == REDIS_REPLY_INTEGER && replies[0]->integer > READ_SIZE_MAX) {
        respond_too_large(exchange);
        return;
    }
    exchange_command(exchange, 2, (struct bytes[]){BYTES_LITERAL("RF.GET"), inspection->key});
    exchange_await(exchange, on_values);
}

static void on_placement(struct exchange *exchange, redisReply *const *replies)
{
    struct inspection *inspection = exchange->state;
    struct buf json;

    if (!exchange_check(exchange, replies[0])) {
        return;
    }
    buf_init(&json, SIZE_MAX);
    long long size_max = put_map(&json, NULL, replies[0]);
    inspection->placement = arena_copy_bytes(&exchange->arena, buf_bytes(&json));
    buf_release(&json);
    if (names_collection(replies[0])) {
        end_key(begin_key(exchange));
        return;
    }
    if (size_max > READ_SIZE_MAX) {
        respond_too_large(exchange);
        return;
    }
    /* For a string that is stored as pages, RF.EXPLAIN gives only the size of the head. */
    exchange_command(exchange, 2, (struct bytes[]){BYTES_LITERAL("STRLEN"), inspection->key});
    exchange_await(exchange, on_length);
}

/* The key is in hexadecimal, because a browser rewrites paths such as "..". */
static void explain(struct exchange *exchange)
{
    struct inspection *inspection = arena_alloc_zero(&exchange->arena, sizeof(*inspection));
    const char *hex = strcmp(exchange->method, "POST") == 0 ? body_text(exchange)
                                                            : exchange_parameter(exchange, "hex");

    exchange->state = inspection;
    if (hex == NULL || !parse_hex(&exchange->arena, hex, &inspection->key)) {
        exchange_fail(exchange, 400, "ERR",
                      "the parameter hex, or the body of a POST, must be the key in hexadecimal");
        return;
    }
    exchange_command(exchange, 2, (struct bytes[]){BYTES_LITERAL("RF.EXPLAIN"), inspection->key});
    exchange_await(exchange, on_placement);
}

void console_key(struct exchange *exchange)
{
    in_database(exchange, explain);
}

/* ---- Browsing ---- */

/* Append a reply. A string is in base64, and an error is an object with the member "error". */
static void put_reply(struct buf *out, const redisReply *reply)
{
    if (reply->type == REDIS_REPLY_ARRAY) {
        json_begin_array(out, NULL);
        for (size_t i = 0; i < reply->elements; i++) {
            put_reply(out, reply->element[i]);
        }
        json_end_array(out);
    } else if (reply->type == REDIS_REPLY_INTEGER) {
        json_put_i64(out, NULL, reply->integer);
    } else if (reply->type == REDIS_REPLY_NIL) {
        json_put_raw(out, NULL, BYTES_LITERAL("null"));
    } else if (reply->type == REDIS_REPLY_ERROR) {
        json_begin_object(out, NULL);
        json_put_bytes(out, "error", exchange_reply_bytes(reply));
        json_end_object(out);
    } else {
        json_put_base64(out, NULL, exchange_reply_bytes(reply));
    }
}

static void on_read(struct exchange *exchange, redisReply *const *replies)
{
    const unsigned *count = exchange->state;
    struct buf *out = exchange_respond(exchange, 200, JSON_CONTENT_TYPE);

    json_begin_array(out, NULL);
    for (unsigned i = 0; i < *count; i++) {
        put_reply(out, replies[i]);
    }
    json_end_array(out);
    buf_put_u8(out, '\n');
}

/* Return true for the commands that the views need. None of them changes anything. */
static bool is_browsing(const struct bytes *argv, unsigned argc)
{
    static const struct {
        const char *name, *subcommand;
    } READS[] = {{"SCAN", NULL},       {"HSCAN", NULL},        {"SSCAN", NULL},
                 {"ZSCAN", NULL},      {"TYPE", NULL},         {"PTTL", NULL},
                 {"MEMORY", "USAGE"},  {"RF.PEEK", NULL},      {"RF.LARGEST", NULL},
                 {"RF.SLOWLOG", NULL}, {"RF.CHANGES", "LIST"}, {"RF.FLUSHED", "SUMMARY"}};

    for (size_t i = 0; i < ARRAY_COUNT(READS); i++) {
        if (bytes_equal_nocase(argv[0], READS[i].name)) {
            return READS[i].subcommand == NULL ||
                   (argc > 1 && bytes_equal_nocase(argv[1], READS[i].subcommand));
        }
    }
    return false;
}

static void run_reads(struct exchange *exchange)
{
    unsigned *count = exchange->state = arena_alloc_zero(&exchange->arena, sizeof(*count));
    struct bytes argv[READ_ARGUMENTS_MAX];

    for (char *rest = body_text(exchange); rest != NULL; ++*count) {
        unsigned argc = parse_command(exchange, strsep(&rest, "\n"), argv, READ_ARGUMENTS_MAX);
        if (argc == 0 || *count == EXCHANGE_COMMANDS_MAX || !is_browsing(argv, argc)) {
            exchange_fail(
                exchange, 400, "ERR",
                "the body must have up to 150 lines, each with the arguments of SCAN, "
                "HSCAN, SSCAN, ZSCAN, TYPE, PTTL, MEMORY USAGE, RF.PEEK, RF.LARGEST, "
                "RF.SLOWLOG, RF.CHANGES LIST or RF.FLUSHED SUMMARY in hexadecimal, between commas");
            return;
        }
        exchange_command(exchange, argc, argv);
    }
    exchange_await(exchange, on_read);
}

void console_read(struct exchange *exchange)
{
    in_database(exchange, run_reads);
}

/* ---- A trace ---- */

/* Return the beginning of a reply, or the length of an array. */
static struct bytes summary_of(struct arena *arena, const redisReply *reply)
{
    struct bytes text = BYTES_LITERAL("(nil)");

    if (reply->type == REDIS_REPLY_ARRAY) {
        text = bytes_of(arena_printf(arena, "(array of %zu)", reply->elements));
    } else if (reply->type == REDIS_REPLY_INTEGER) {
        text = bytes_of(arena_printf(arena, "%lld", reply->integer));
    } else if (reply->type != REDIS_REPLY_NIL) {
        text = exchange_reply_bytes(reply);
    }
    return (struct bytes){text.data, MIN(text.size, (size_t)PREVIEW_SIZE)};
}

static void on_trace(struct exchange *exchange, redisReply *const *replies)
{
    if (!exchange_check(exchange, replies[0])) {
        return;
    }
    const redisReply *trace = replies[0]->elements == 2 ? replies[0]->element[1] : NULL;
    if (trace == NULL || trace->type != REDIS_REPLY_STRING) {
        exchange_fail(exchange, 400, "ERR",
                      "the command has run, but there is no trace to show: it has the option "
                      "TRACE, or the node has too many traces in progress or is not serving");
        return;
    }
    struct buf *out = exchange_respond(exchange, 200, JSON_CONTENT_TYPE);
    json_begin_object(out, NULL);
    json_put_binary(out, "reply", summary_of(&exchange->arena, replies[0]->element[0]));
    json_put_raw(out, "trace", exchange_reply_bytes(trace));
    json_end_object(out);
    buf_put_u8(out, '\n');
}

static void run_traced(struct exchange *exchange)
{
    struct bytes argv[TRACED_ARGUMENTS_MAX] = {BYTES_LITERAL("RF.WITH"), BYTES_LITERAL("TRACE"),
                                               BYTES_LITERAL("JSON")};
    enum { PREFIX = 3 };

    if (exchange->body.size == 0 || exchange->body.size > TRACED_SIZE_MAX) {
        exchange_fail(exchange, 400, "ERR", "the body must have from 1 byte to 1 MB");
        return;
    }
    unsigned argc =
        parse_command(exchange, body_text(exchange), argv + PREFIX, TRACED_ARGUMENTS_MAX - PREFIX);
    if (argc == 0) {
        exchange_fail(exchange, 400, "ERR",
                      "the body must be up to 253 arguments in hexadecimal, between commas");
        return;
    }
    exchange->runs_any_command = true;
    exchange_command(exchange, PREFIX + argc, argv);
    exchange_await(exchange, on_trace);
}

void console_trace(struct exchange *exchange)
{
    in_database(exchange, run_traced);
}
