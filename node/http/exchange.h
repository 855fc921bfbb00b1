/* node/http/exchange.h - one HTTP request, its response, and the commands that it runs.
 *
 * A handler (routes.h) reads the request and then does one of two things: it sets the response, or
 * it queues commands and names the function that continues with their replies.
 *
 *     exchange_command(exchange, 2, (struct bytes[]){BYTES_LITERAL("GET"), key});
 *     exchange_await(exchange, on_value);
 *
 * The commands run in an ordinary client session (RESP2) with the address of the HTTP client, so
 * ACLs, login throttling, client limits and the audit log apply. This module uses no socket:
 * node/io/http.c carries the bytes between the exchange, the client and the session. */
#pragma once

#include "base/arena.h"
#include "config/options.h"
#include "redis/host/process.h"

#include <hiredis/hiredis.h>

#define JSON_CONTENT_TYPE "application/json"

enum {
    EXCHANGE_FIELDS_MAX = 100,       /* Headers, or query parameters, of one request. */
    EXCHANGE_HEADERS_MAX = 8,        /* Headers that a handler may add to the response. */
    EXCHANGE_COMMANDS_MAX = 150,     /* Commands in flight. */
    EXCHANGE_JOINED_MAX = 16 * 1024, /* Bytes that are copied to join repeated headers. */
};

struct exchange;

/* Continue with the replies to the queued commands, in order. They are borrowed for the call. */
typedef void exchange_next(struct exchange *exchange, redisReply *const *replies);

/* The node on which an exchange runs. */
struct exchange_host {
    const struct options *options;
    /* Append a page of the core (redis/info/metrics.h) to `out`, and return its status. Return 0 if
     * the node has stopped. */
    unsigned (*page)(void *context, struct bytes path, struct buf *out);
    void *context;
};

struct exchange_fields {
    struct exchange_field {
        const char *name, *value;
    } items[EXCHANGE_FIELDS_MAX];
    unsigned count;
};

struct exchange {
    const struct exchange_host *host;
    struct arena arena; /* Memory that lives as long as the exchange. */

    /* The request. The path and the parameters have been percent-decoded. */
    const char *method;
    const char *address; /* The client's host:port. */
    struct bytes path;
    struct exchange_fields headers, parameters;
    size_t joined_size; /* Counts against EXCHANGE_JOINED_MAX. */
    struct buf body;

    /* The response. */
    unsigned status; /* 0 until the response is set. */
    const char *content_type;
    struct exchange_field response_headers[EXCHANGE_HEADERS_MAX];
    unsigned response_headers_count;
    struct buf response;
    struct bytes constant_response; /* Unless it is empty, it is sent instead of `response`. */

    /* The session. */
    enum listener_mode listener_mode; /* The mode in which to open it. */
    struct buf commands; /* Encoded commands that have not been passed to the session. */
    exchange_next *next; /* NULL unless replies are awaited. */
    redisReader *reader;
    redisReply *replies[EXCHANGE_COMMANDS_MAX];
    unsigned commands_count, replies_count;
    /* The awaited command is the user's own. It may block, and a write may have any reply. */
    bool runs_any_command;

    void *state; /* For the handler; allocated from `arena`. */
};

/* Initialize an exchange for the request line. `host` is borrowed, and the strings are copied. If
 * `path` has a malformed percent escape, the response is set to 400. */
void exchange_init(struct exchange *exchange, const struct exchange_host *host, const char *method,
                   const char *path, const char *address);
/* Free everything that the exchange owns. */
void exchange_release(struct exchange *exchange);
/* Add a copy of a request header. Set the response to 431 if there are too many. */
void exchange_add_header(struct exchange *exchange, const char *name, const char *value);
/* Decode and add a query parameter. Set the response to 400 if it is malformed or repeated. */
void exchange_add_parameter(struct exchange *exchange, const char *name, const char *value);

/* Return a request header, whose name is compared without case, or NULL. The values of a repeated
 * header are joined with commas. */
const char *exchange_header(const struct exchange *exchange, const char *name);
/* Return a query parameter, or NULL. A parameter without a value is "". */
const char *exchange_parameter(const struct exchange *exchange, const char *name);
/* Return true for GET and HEAD. */
bool exchange_is_read(const struct exchange *exchange);

/* Set the response, and return its empty body for the caller to fill. `content_type` must be a
 * string constant, or NULL for a response without a body. */
struct buf *exchange_respond(struct exchange *exchange, unsigned status, const char *content_type);
/* Add a header to the response. Both strings must live as long as the exchange. */
void exchange_set_header(struct exchange *exchange, const char *name, const char *value);
/* Set the response to {"error": code, "message": message}. */
void exchange_fail(struct exchange *exchange, unsigned status, const char *code,
                   const char *message);
/* Return true unless `reply` is an error. For an error, set the response that corresponds to it,
 * such as 403 for -NOPERM and 503 for -TRYAGAIN. */
bool exchange_check(struct exchange *exchange, const redisReply *reply);

/* Queue a command, which is copied. At most EXCHANGE_COMMANDS_MAX may be queued together. */
void exchange_command(struct exchange *exchange, unsigned argc, const struct bytes *argv);
/* Call `next` once all queued commands have their replies. */
void exchange_await(struct exchange *exchange, exchange_next *next);
/* Take output of the session. Return false if it is nested too deeply for hiredis. */
MUST_CHECK bool exchange_feed(struct exchange *exchange, struct bytes bytes);
/* Return true if replies are awaited, and some have not arrived. */
bool exchange_lacks_replies(const struct exchange *exchange);
/* Call the function of exchange_await. Requires that all replies have arrived. */
void exchange_continue(struct exchange *exchange);
/* Return the bytes of a string, status or error reply. */
struct bytes exchange_reply_bytes(const redisReply *reply);
