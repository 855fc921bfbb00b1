#include "node/http/exchange.h"

#include "base/hex.h"
#include "base/json.h"
#include "redis/session/login.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

/* ---- The request ---- */

/* Decode percent escapes (RFC 3986, section 2.1) into a NUL-terminated copy. Return false if an
 * escape is malformed. */
static bool percent_decode(struct arena *arena, const char *text, struct bytes *out)
{
    uint8_t *data = arena_alloc_zero(arena, strlen(text) + 1);

    *out = (struct bytes){data, 0};
    for (; *text != '\0'; text++) {
        if (*text != '%') {
            data[out->size++] = (uint8_t)*text;
        } else if (text[1] != '\0' &&
                   hex_decode((struct bytes){(const uint8_t *)text + 1, 2}, data + out->size)) {
            out->size++;
            text += 2;
        } else {
            return false;
        }
    }
    return true;
}

void exchange_init(struct exchange *exchange, const struct exchange_host *host, const char *method,
                   const char *path, const char *address)
{
    *exchange = (struct exchange){.host = host};
    arena_init(&exchange->arena, 2048);
    buf_init(&exchange->body, SIZE_MAX);
    buf_init(&exchange->response, SIZE_MAX);
    buf_init(&exchange->commands, SIZE_MAX);
    exchange->method = arena_printf(&exchange->arena, "%s", method);
    exchange->address = arena_printf(&exchange->arena, "%s", address);
    if (!percent_decode(&exchange->arena, path, &exchange->path)) {
        exchange_fail(exchange, 400, "ERR", "a % in the path must be followed by two hex digits");
    }
}

static void free_replies(redisReply *const *replies, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        freeReplyObject(replies[i]);
    }
}

void exchange_release(struct exchange *exchange)
{
    free_replies(exchange->replies, exchange->replies_count);
    if (exchange->reader != NULL) {
        redisReaderFree(exchange->reader);
    }
    buf_release(&exchange->commands);
    buf_release(&exchange->response);
    buf_release(&exchange->body);
    arena_release(&exchange->arena);
}

void exchange_add_header(struct exchange *exchange, const char *name, const char *value)
{
    struct exchange_fields *headers = &exchange->headers;
    struct arena *arena = &exchange->arena;

    for (unsigned i = 0; i < headers->count; i++) {
        struct exchange_field *header = &headers->items[i];
        if (strcasecmp(header->name, name) != 0) {
            continue;
        }
        exchange->joined_size += strlen(header->value) + strlen(value);
        if (exchange->joined_size > EXCHANGE_JOINED_MAX) {
            exchange_fail(exchange, 431, "ERR", "the request repeats a header too often");
        } else {
            header->value = arena_printf(arena, "%s, %s", header->value, value);
        }
        return;
    }
    if (headers->count == EXCHANGE_FIELDS_MAX) {
        exchange_fail(exchange, 431, "ERR", "the request has too many headers");
        return;
    }
    headers->items[headers->count++] =
        (struct exchange_field){arena_printf(arena, "%s", name), arena_printf(arena, "%s", value)};
}

void exchange_add_parameter(struct exchange *exchange, const char *name, const char *value)
{
    struct exchange_fields *parameters = &exchange->parameters;
    struct bytes decoded;

    if (!percent_decode(&exchange->arena, value, &decoded) ||
        memchr(decoded.data, '\0', decoded.size) != NULL ||
        exchange_parameter(exchange, name) != NULL || parameters->count == EXCHANGE_FIELDS_MAX) {
        exchange_fail(
            exchange, 400, "ERR",
            arena_printf(&exchange->arena, "the parameter '%s' is malformed or repeated", name));
        return;
    }
    parameters->items[parameters->count++] = (struct exchange_field){
        arena_printf(&exchange->arena, "%s", name), (const char *)decoded.data};
}

static const char *find_field(const struct exchange_fields *fields, const char *name,
                              int (*compare)(const char *, const char *))
{
    for (unsigned i = 0; i < fields->count; i++) {
        if (compare(fields->items[i].name, name) == 0) {
            return fields->items[i].value;
        }
    }
    return NULL;
}

const char *exchange_header(const struct exchange *exchange, const char *name)
{
    return find_field(&exchange->headers, name, strcasecmp);
}

const char *exchange_parameter(const struct exchange *exchange, const char *name)
{
    return find_field(&exchange->parameters, name, strcmp);
}

bool exchange_is_read(const struct exchange *exchange)
{
    return strcmp(exchange->method, "GET") == 0 || strcmp(exchange->method, "HEAD") == 0;
}

/* ---- The response ---- */

struct buf *exchange_respond(struct exchange *exchange, unsigned status, const char *content_type)
{
    exchange->status = status;
    exchange->content_type = content_type;
    exchange->response_headers_count = 0;
    exchange->next = NULL;
    exchange->constant_response = (struct bytes){NULL, 0};
    buf_clear(&exchange->response);
    return &exchange->response;
}

void exchange_set_header(struct exchange *exchange, const char *name, const char *value)
{
    ASSERT(exchange->status != 0);
    ASSERT(exchange->response_headers_count < EXCHANGE_HEADERS_MAX);
    exchange->response_headers[exchange->response_headers_count++] =
        (struct exchange_field){name, value};
}

void exchange_fail(struct exchange *exchange, unsigned status, const char *code,
                   const char *message)
{
    struct buf *out = exchange_respond(exchange, status, JSON_CONTENT_TYPE);

    json_begin_object(out, NULL);
    json_put_text(out, "error", code);
    json_put_text(out, "message", message);
    json_end_object(out);
    buf_put_u8(out, '\n');
    if (status == 401 && exchange_header(exchange, "X-Requested-With") != NULL) {
        /* The console has its own form, and "Basic" would make the browser open a dialog. */
        exchange_set_header(exchange, "WWW-Authenticate", "Form realm=\"Ringfort\"");
    } else if (status == 401) {
        exchange_set_header(exchange, "WWW-Authenticate", "Basic realm=\"Ringfort\"");
    } else if (status == 503) {
        exchange_set_header(exchange, "Retry-After", "1");
    }
}

bool exchange_check(struct exchange *exchange, const redisReply *reply)
{
    static const struct {
        const char *prefix;
        unsigned status;
    } STATUSES[] = {
        {"NOAUTH ", 401},
        {"WRONGPASS ", 401},
        {"NOPERM ", 403},
        {"WRONGTYPE ", 409},
        {"ERR too many siblings", 409},
        {"ERR this key holds several", 409},
        {LOGIN_FULL_ERROR, 503},
        {"TRYAGAIN ", 503},
        {"LOADING ", 503},
        {"BUSY ", 503},
        {"UNCERTAIN ", 504},
        {"MISCONF ", 507},
        {"OOM ", 507},
    };
    unsigned status = 400;

    if (reply->type != REDIS_REPLY_ERROR) {
        return true;
    }
    for (size_t i = 0; i < ARRAY_COUNT(STATUSES); i++) {
        if (strncmp(reply->str, STATUSES[i].prefix, strlen(STATUSES[i].prefix)) == 0) {
            status = STATUSES[i].status;
        }
    }
    int size = (int)strcspn(reply->str, " ");
    exchange_fail(exchange, status, arena_printf(&exchange->arena, "%.*s", size, reply->str),
                  reply->str + size + (reply->str[size] == ' '));
    return false;
}

/* ---- The session ---- */

void exchange_command(struct exchange *exchange, unsigned argc, const struct bytes *argv)
{
    ASSERT(exchange->commands_count < EXCHANGE_COMMANDS_MAX);
    exchange->commands_count++;
    buf_printf(&exchange->commands, "*%u\r\n", argc);
    for (unsigned i = 0; i < argc; i++) {
        buf_printf(&exchange->commands, "$%zu\r\n", argv[i].size);
        buf_put_bytes(&exchange->commands, argv[i]);
        buf_put(&exchange->commands, "\r\n", 2);
    }
}

void exchange_await(struct exchange *exchange, exchange_next *next)
{
    ASSERT(exchange->commands_count > 0);
    ASSERT(exchange->status == 0);
    exchange->next = next;
}

bool exchange_feed(struct exchange *exchange, struct bytes bytes)
{
    void *reply = NULL;

    if (exchange->reader == NULL) {
        exchange->reader = redisReaderCreate();
    }
    (void)redisReaderFeed(exchange->reader, (const char *)bytes.data, bytes.size);
    while (exchange->replies_count < exchange->commands_count &&
           redisReaderGetReply(exchange->reader, &reply) == REDIS_OK && reply != NULL) {
        exchange->replies[exchange->replies_count++] = reply;
    }
    return exchange->reader->err == 0;
}

bool exchange_lacks_replies(const struct exchange *exchange)
{
    return exchange->next != NULL && exchange->replies_count < exchange->commands_count;
}

void exchange_continue(struct exchange *exchange)
{
    redisReply *replies[EXCHANGE_COMMANDS_MAX];
    unsigned count = exchange->replies_count;
    exchange_next *next = exchange->next;

    ASSERT(next != NULL);
    ASSERT(count == exchange->commands_count);
    memcpy(replies, exchange->replies, sizeof(replies));
    exchange->next = NULL;
    exchange->commands_count = exchange->replies_count = 0;
    next(exchange, replies);
    free_replies(replies, count);
}

struct bytes exchange_reply_bytes(const redisReply *reply)
{
    return (struct bytes){(const uint8_t *)reply->str, reply->len};
}
