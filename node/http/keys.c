#include "node/http/keys.h"

#include "base/json.h"
#include "node/http/etag.h"
#include "redis/resp/spec.h"

#define BINARY_CONTENT_TYPE "application/octet-stream"

enum {
    ARGUMENTS_MAX = 24,
    ATTEMPTS_MAX = 16, /* Of a conditional write whose key keeps changing. */
};

struct key_request {
    struct bytes key;
    bool is_put;
    const char *if_match, *if_none_match; /* NULL if absent. */
    unsigned attempts;
};

struct arguments {
    struct bytes items[ARGUMENTS_MAX];
    unsigned count;
};

/* ---- Building commands ---- */

static void add(struct arguments *arguments, struct bytes argument)
{
    ASSERT(arguments->count < ARGUMENTS_MAX);
    arguments->items[arguments->count++] = argument;
}

/* Add `option` and the value of a query parameter, if the parameter is present and not empty. */
static void add_parameter(struct arguments *arguments, const struct exchange *exchange,
                          const char *parameter, const char *option)
{
    const char *value = exchange_parameter(exchange, parameter);

    if (value != NULL && value[0] != '\0') {
        add(arguments, bytes_of(option));
        add(arguments, bytes_of(value));
    }
}

/* Return the start of a command: RF.WITH if the request has r, w or sloppy, and then `name`. */
static struct arguments with_quorums(const struct exchange *exchange, const char *name)
{
    struct arguments arguments = {.count = 0};

    add(&arguments, BYTES_LITERAL("RF.WITH"));
    add_parameter(&arguments, exchange, "r", "R");
    add_parameter(&arguments, exchange, "w", "W");
    const char *sloppy = exchange_parameter(exchange, "sloppy");
    if (sloppy != NULL && strcmp(sloppy, "no") == 0) {
        add_parameter(&arguments, exchange, "sloppy", "SLOPPY");
    } else if (sloppy != NULL) {
        static const char *const WORDS[] = {"SLOPPY", "yes",   "CONSISTENCY",
                                            "quorum", "SCOPE", "global"};
        for (size_t i = 0; i < ARRAY_COUNT(WORDS); i++) {
            add(&arguments, bytes_of(WORDS[i]));
        }
    }
    if (arguments.count == 1) {
        arguments.count = 0;
    }
    add(&arguments, bytes_of(name));
    return arguments;
}

/* Add the key, and for a PUT the value and the TTL. */
static void add_write(struct arguments *arguments, const struct exchange *exchange)
{
    const struct key_request *request = exchange->state;

    add(arguments, request->key);
    if (request->is_put) {
        add(arguments, buf_bytes(&exchange->body));
        add_parameter(arguments, exchange, "ttl", "EX");
        add_parameter(arguments, exchange, "ttl_ms", "PX");
    }
}

static void queue_read(struct exchange *exchange, const char *name)
{
    const struct key_request *request = exchange->state;
    struct arguments arguments = with_quorums(exchange, name);

    add(&arguments, request->key);
    exchange_command(exchange, arguments.count, arguments.items);
}

/* ---- Responses ---- */

static void fail_not_found(struct exchange *exchange)
{
    exchange_fail(exchange, 404, "NOTFOUND", "the key does not exist");
}

static void fail_precondition(struct exchange *exchange, const char *etag)
{
    exchange_fail(exchange, 412, "PRECONDITION",
                  "If-Match or If-None-Match does not hold; nothing was applied");
    if (etag != NULL) {
        exchange_set_header(exchange, "ETag", etag);
    }
}

/* The parts of a reply to GET (redis/command/http_get.h). */
struct found {
    const redisReply *value; /* It can be null or an error. */
    const redisReply *ttl;   /* NULL if it is unknown. */
    bool has_siblings;
};

static struct found found_of(const redisReply *reply)
{
    if (reply->type != REDIS_REPLY_ARRAY) {
        return (struct found){.value = reply};
    }
    ASSERT(reply->elements == 3);
    const redisReply *ttl = reply->element[0];
    return (struct found){.value = reply->element[2],
                          .ttl = ttl->type == REDIS_REPLY_INTEGER ? ttl : NULL,
                          .has_siblings = reply->element[1]->integer != 0};
}

/* Return the tag of the value of a GET, or NULL if the key is missing. */
static const char *etag_of_reply(struct exchange *exchange, const redisReply *reply)
{
    return reply->type == REDIS_REPLY_STRING
               ? etag_of(&exchange->arena, exchange_reply_bytes(reply))
               : NULL;
}

static bool fails_if_match(const struct key_request *request, const char *etag)
{
    return request->if_match != NULL && !etag_list_matches(request->if_match, etag, false);
}

static bool fails_if_none_match(const struct key_request *request, const char *etag)
{
    return request->if_none_match != NULL && etag_list_matches(request->if_none_match, etag, true);
}

static void put_ttl(struct buf *out, long long ttl_ms)
{
    json_put_optional(out, "ttl_ms", ttl_ms < 0 ? UINT64_MAX : (uint64_t)ttl_ms, UINT64_MAX);
}

/* Begin a 200 response with a JSON object whose first member is the key. */
static struct buf *begin_object(struct exchange *exchange)
{
    const struct key_request *request = exchange->state;
    struct buf *out = exchange_respond(exchange, 200, JSON_CONTENT_TYPE);

    json_begin_object(out, NULL);
    json_put_binary(out, "key", request->key);
    return out;
}

/* ---- GET ---- */

static bool wants_raw(const struct exchange *exchange)
{
    const char *accept = exchange_header(exchange, "Accept");

    return exchange_parameter(exchange, "raw") != NULL ||
           (accept != NULL && strcmp(accept, BINARY_CONTENT_TYPE) == 0);
}

static void on_value(struct exchange *exchange, redisReply *const *replies)
{
    const struct key_request *request = exchange->state;
    const struct found found = found_of(replies[0]);
    const char *etag = etag_of_reply(exchange, found.value);

    if (!exchange_check(exchange, found.value)) {
        return;
    }
    if (etag == NULL) {
        fail_not_found(exchange);
        return;
    }
    if (fails_if_match(request, etag)) {
        fail_precondition(exchange, etag);
        return;
    }
    if (fails_if_none_match(request, etag)) {
        (void)exchange_respond(exchange, 304, NULL);
    } else if (wants_raw(exchange)) {
        buf_put_bytes(exchange_respond(exchange, 200, BINARY_CONTENT_TYPE),
                      exchange_reply_bytes(found.value));
    } else {
        struct buf *out = begin_object(exchange);
        json_put_binary(out, "value", exchange_reply_bytes(found.value));
        if (found.ttl != NULL) { /* The user may lack PTTL. */
            put_ttl(out, found.ttl->integer);
        }
        json_end_object(out);
        buf_put_u8(out, '\n');
    }
    exchange_set_header(exchange, "ETag", etag);
    if (found.has_siblings) {
        exchange_set_header(exchange, "Ringfort-Siblings", "true");
    }
}

/* Return the value of a field of a map in RESP2, which must exist. */
static const redisReply *field(const redisReply *map, const char *name)
{
    size_t i = 0;

    while (strcmp(map->element[i]->str, name) != 0) {
        i += 2;
        ASSERT(i < map->elements);
    }
    return map->element[i + 1];
}

static void put_time(struct buf *out, const redisReply *sibling)
{
    json_put_optional(out, "timestamp", (uint64_t)field(sibling, "timestamp")->integer, 0);
    for (size_t i = 0; i < sibling->elements; i += 2) {
        if (strcmp(sibling->element[i]->str, "approximate") == 0) {
            json_put_bool(out, "approximate", true);
        }
    }
}

static void on_siblings(struct exchange *exchange, redisReply *const *replies)
{
    if (!exchange_check(exchange, replies[0])) {
        return;
    }
    const redisReply *siblings = field(replies[0], "siblings");
    struct buf *out = begin_object(exchange);
    json_put_text(out, "context", field(replies[0], "context")->str);
    json_begin_array(out, "siblings");
    for (size_t i = 0; i < siblings->elements; i++) {
        const redisReply *sibling = siblings->element[i];
        json_begin_object(out, NULL);
        json_put_binary(out, "value", exchange_reply_bytes(field(sibling, "value")));
        put_time(out, sibling);
        json_put_text(out, "dot", field(sibling, "dot")->str);
        put_ttl(out, field(sibling, "ttl_ms")->integer);
        json_end_object(out);
    }
    json_end_array(out);
    if (replies[0]->elements > 4) {
        json_put_i64(out, "more", field(replies[0], "more")->integer);
    }
    json_end_object(out);
    buf_put_u8(out, '\n');
}

static void start_read(struct exchange *exchange)
{
    if (exchange_parameter(exchange, "siblings") != NULL) {
        queue_read(exchange, "RF.GET");
        exchange_await(exchange, on_siblings);
        return;
    }
    queue_read(exchange, "GET");
    exchange_await(exchange, on_value);
}

/* ---- PUT and DELETE ---- */

static void on_written(struct exchange *exchange, redisReply *const *replies)
{
    const struct key_request *request = exchange->state;
    bool is_causal = exchange_parameter(exchange, "context") != NULL;

    if (!exchange_check(exchange, replies[0])) {
        return;
    }
    if (!request->is_put && !is_causal && replies[0]->integer == 0) {
        fail_not_found(exchange);
        return;
    }
    if (exchange_parameter(exchange, "returncontext") != NULL) {
        struct buf *out = begin_object(exchange);
        json_put_text(out, "context", replies[0]->str);
        json_end_object(out);
        buf_put_u8(out, '\n');
        return;
    }
    (void)exchange_respond(exchange, 204, NULL);
    if (request->is_put && !is_causal) {
        exchange_set_header(exchange, "ETag",
                            etag_of(&exchange->arena, buf_bytes(&exchange->body)));
    }
}

static void start_write(struct exchange *exchange)
{
    const struct key_request *request = exchange->state;
    bool is_causal = exchange_parameter(exchange, "context") != NULL;
    const char *name =
        is_causal ? (request->is_put ? "RF.SET" : "RF.DEL") : (request->is_put ? "SET" : "DEL");
    struct arguments arguments = with_quorums(exchange, name);

    add_write(&arguments, exchange);
    add_parameter(&arguments, exchange, "context", "CONTEXT");
    if (exchange_parameter(exchange, "returncontext") != NULL) {
        add(&arguments, BYTES_LITERAL("RETURNCONTEXT"));
    }
    exchange_command(exchange, arguments.count, arguments.items);
    exchange_await(exchange, on_written);
}

/* ---- Conditional writes ---- */

static void start_attempt(struct exchange *exchange);

static void on_compared(struct exchange *exchange, redisReply *const *replies)
{
    const redisReply *reply = replies[0];

    if (reply->type == REDIS_REPLY_NIL ||
        (reply->type == REDIS_REPLY_INTEGER && reply->integer == 0)) {
        start_attempt(exchange); /* The value has changed since it was read. */
    } else {
        on_written(exchange, replies);
    }
}

/* Write if the key still has the value in `current`, which a GET has found. */
static void write_if_equal(struct exchange *exchange, const redisReply *current)
{
    const struct key_request *request = exchange->state;
    struct arguments arguments = with_quorums(exchange, request->is_put ? "SET" : "DELIFEQ");

    add_write(&arguments, exchange);
    if (request->is_put) {
        add(&arguments, bytes_of(current->type == REDIS_REPLY_NIL ? "NX" : "IFEQ"));
    }
    if (current->type != REDIS_REPLY_NIL) {
        add(&arguments, exchange_reply_bytes(current));
    }
    exchange_command(exchange, arguments.count, arguments.items);
    exchange_await(exchange, on_compared);
}

static void on_current(struct exchange *exchange, redisReply *const *replies)
{
    const struct key_request *request = exchange->state;
    const redisReply *current = found_of(replies[0]).value;
    const char *etag = etag_of_reply(exchange, current);

    if (!exchange_check(exchange, current)) {
        return;
    }
    if (fails_if_match(request, etag) || fails_if_none_match(request, etag)) {
        fail_precondition(exchange, etag);
    } else if (etag == NULL && !request->is_put) {
        fail_not_found(exchange);
    } else {
        write_if_equal(exchange, current);
    }
}

static void start_attempt(struct exchange *exchange)
{
    struct key_request *request = exchange->state;

    if (request->attempts++ == ATTEMPTS_MAX) {
        exchange_fail(exchange, 503, "TRYAGAIN", "the key changes too often; nothing was applied");
        return;
    }
    queue_read(exchange, "GET");
    exchange_await(exchange, on_current);
}

/* ---- The request ---- */

/* Return why a query parameter is invalid, or NULL. */
static const char *check_parameter(struct exchange *exchange,
                                   const struct exchange_field *parameter)
{
    const struct key_request *request = exchange->state;
    const char *allowed = exchange_is_read(exchange) ? "db r w sloppy raw siblings"
                          : request->is_put ? "db r w sloppy ttl ttl_ms context returncontext"
                                            : "db r w sloppy context";
    struct bytes name = bytes_of(parameter->name);
    int64_t number;

    if (!command_has_word(allowed, name) ||
        parameter->name[strspn(parameter->name, "abcdefghijklmnopqrstuvwxyz_")] != '\0') {
        return arena_printf(&exchange->arena, "unknown parameter '%s'; %s accepts: %s",
                            parameter->name, exchange->method, allowed);
    }
    if (command_has_word("db ttl ttl_ms", name) &&
        !bytes_to_i64(bytes_of(parameter->value), &number)) {
        return arena_printf(&exchange->arena, "the parameter '%s' must be an integer",
                            parameter->name);
    }
    const char *value = parameter->value;
    if (command_has_word("r w", name) && value[0] == '\0') {
        return "the parameters 'r' and 'w' must be a number, one, quorum or all";
    }
    if (command_has_word("sloppy", name) && value[0] != '\0' && strcmp(value, "yes") != 0 &&
        strcmp(value, "no") != 0) {
        return "the parameter 'sloppy' must be yes or no";
    }
    return NULL;
}

/* Return why the request is invalid, or NULL. */
static const char *check_request(struct exchange *exchange)
{
    const struct key_request *request = exchange->state;
    bool has_siblings = exchange_parameter(exchange, "siblings") != NULL;
    const char *context = exchange_parameter(exchange, "context");

    for (unsigned i = 0; i < exchange->parameters.count; i++) {
        const char *problem = check_parameter(exchange, &exchange->parameters.items[i]);
        if (problem != NULL) {
            return problem;
        }
    }
    if (request->key.size == 0) {
        return "the path must be " KEYS_PATH "KEY";
    }
    if ((request->if_match != NULL && !etag_list_is_valid(request->if_match)) ||
        (request->if_none_match != NULL && !etag_list_is_valid(request->if_none_match))) {
        return "If-Match and If-None-Match take * or entity tags in double quotes";
    }
    if ((request->if_match != NULL || request->if_none_match != NULL) &&
        (has_siblings || context != NULL)) {
        return "If-Match and If-None-Match cannot be combined with siblings or context";
    }
    if (request->is_put && exchange_header(exchange, "Content-Range") != NULL) {
        return "a PUT replaces the whole value, so it cannot have a Content-Range";
    }
    if (has_siblings && exchange_parameter(exchange, "raw") != NULL) {
        return "raw cannot be combined with siblings";
    }
    if (context == NULL && exchange_parameter(exchange, "returncontext") != NULL) {
        return "returncontext needs the parameter context, which may be empty";
    }
    if (context != NULL && context[0] == '\0' && !request->is_put) {
        return "the context of a DELETE must not be empty";
    }
    return NULL;
}

static void start(struct exchange *exchange)
{
    const struct key_request *request = exchange->state;

    if (exchange_is_read(exchange)) {
        start_read(exchange);
    } else if (request->if_match != NULL || request->if_none_match != NULL) {
        start_attempt(exchange);
    } else {
        start_write(exchange);
    }
}

static void on_selected(struct exchange *exchange, redisReply *const *replies)
{
    if (exchange_check(exchange, replies[0])) {
        start(exchange);
    }
}

void keys_handle(struct exchange *exchange)
{
    struct key_request *request = arena_alloc(&exchange->arena, sizeof(*request));
    const char *database = exchange_parameter(exchange, "db");

    *request = (struct key_request){
        .key = {exchange->path.data + strlen(KEYS_PATH), exchange->path.size - strlen(KEYS_PATH)},
        .is_put = strcmp(exchange->method, "PUT") == 0,
        .if_match = exchange_header(exchange, "If-Match"),
        .if_none_match = exchange_header(exchange, "If-None-Match"),
    };
    exchange->state = request;
    const char *problem = check_request(exchange);
    if (problem != NULL) {
        exchange_fail(exchange, 400, "ERR", problem);
    } else if (database != NULL && strcmp(database, "0") != 0) {
        exchange_command(exchange, 2,
                         (struct bytes[]){BYTES_LITERAL("SELECT"), bytes_of(database)});
        exchange_await(exchange, on_selected);
    } else {
        start(exchange);
    }
}
