/* redis/resp/parser.h - the parser of client requests in the Redis protocol (RESP).
 *
 * A request is an array of bulk strings (`*2\r\n$3\r\nGET\r\n$1\r\nk\r\n`) or one inline line.
 * The limits and error texts are those of Redis 7.0.15. Unlike in Redis, the result never
 * depends on how the input was split into reads.
 *
 * The parser is pure and holds no memory. The caller passes an incomplete request again, from
 * its first byte, when more bytes have arrived. The parser remembers its position, so all calls
 * together take linear time. An announced length never causes an allocation. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

enum {
    RESP_LINE_MAX = 64 * 1024, /* Longest inline request or length line. */
    RESP_ARGS_MAX = INT32_MAX, /* As in Redis. No request of `request_max` bytes has so many. */
    RESP_UNAUTHENTICATED_ARGS_MAX = 10,    /* Arguments of one request before AUTH. */
    RESP_UNAUTHENTICATED_BULK_MAX = 16384, /* Longest argument before AUTH. */
    RESP_BULK_MAX = 512 * 1024 * 1024,     /* The default limit of Redis. */
    RESP_ERROR_SIZE = 96,
};

struct resp_limits {
    bool authenticated;
    uint64_t bulk_max;    /* Longest argument in bytes. */
    uint64_t request_max; /* Longest request in bytes, framing included. */
    uint64_t args_max;    /* The arguments whose lists fit into memory; 0: no limit. */
};

struct resp_parser {
    size_t at;         /* Bytes of the request that have been scanned. */
    int64_t args_left; /* Arguments remaining; 0 while the first line is incomplete. */
    size_t args_count; /* Complete arguments among the scanned bytes. */
    int64_t bulk_size; /* Size of the current argument; -1 until its length is read. */
};

/* The arguments of one request. Many parsers can share one struct, one request at a time. */
struct resp_args {
    struct bytes *items;
    uint32_t count, capacity;
    char error[RESP_ERROR_SIZE]; /* After RESP_ERROR: "Protocol error: invalid bulk length". */
};

enum resp_result {
    RESP_MORE,    /* The request is incomplete. Call again with more bytes. */
    RESP_REQUEST, /* `args` holds a request. An empty request has no arguments. */
    RESP_ERROR,   /* Framing is lost. Reply with args->error and close the connection. */
};

/* Reset the parser to the start of a request. */
void resp_parser_init(struct resp_parser *parser);
/* Initialize an empty argument list. */
void resp_args_init(struct resp_args *args);
/* Free the argument array. The struct is left empty and can be reused. */
void resp_args_release(struct resp_args *args);

/* Parse one request from `in`, which starts at the request's first byte. After RESP_REQUEST,
 * `*used` is the request's size in bytes and the parser is reset. The arguments point into `in`,
 * or into `arena` for an inline request. */
MUST_CHECK enum resp_result resp_parse(struct resp_parser *parser, const struct resp_limits *limits,
                                       struct bytes in, struct arena *arena, struct resp_args *args,
                                       size_t *used);

/* Return the argument that follows `argument` in an array that resp_parse has accepted. There must
 * be one. */
struct bytes resp_argument_after(struct bytes argument);
/* Return argument `index` of the incomplete array in `in`, or no bytes if it has not arrived. */
struct bytes resp_argument_at(struct bytes in, unsigned index);
/* Discard the rest of an array for which resp_parse has returned RESP_MORE with `args_left` > 0.
 * The caller drops the first `*used` bytes of `in` after every call. RESP_REQUEST means that the
 * request has ended, and that the parser is reset. */
MUST_CHECK enum resp_result resp_skip(struct resp_parser *parser, const struct resp_limits *limits,
                                      struct bytes in, struct resp_args *args, size_t *used);
/* Note that `request`, which resp_parse has just returned with so many arguments, will begin the
 * next input again. A long request then need not be checked a second time. */
void resp_parser_repeat(struct resp_parser *parser, struct bytes request, uint32_t args_count);
