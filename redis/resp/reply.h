/* redis/resp/reply.h - the encoder of replies in RESP2 and RESP3.
 *
 * Each function appends one element to reply->buf and cannot fail. For a RESP2 client, each
 * RESP3 type is converted as in Redis. Streamed types are never sent, and only DEBUG PROTOCOL
 * sends attributes, because many clients cannot parse them. */
#pragma once

#include "base/bytes.h"

enum { REPLY_ERRORS_MAX = 16, REPLY_PREFIX_SIZE = 20, REPLY_DOUBLE_SIZE = 32 };

/* The kinds of error that the metrics count. Scripts can invent prefixes, so the set is fixed. */
enum error_kind {
    ERROR_KIND_TRYAGAIN,
    ERROR_KIND_UNCERTAIN,
    ERROR_KIND_BUSY,
    ERROR_KIND_MISCONF,
    ERROR_KIND_LOADING,
    ERROR_KIND_CLUSTERDOWN,
    ERROR_KIND_REDIRECT, /* MOVED and ASK. */
    ERROR_KIND_AUTH,     /* NOAUTH, WRONGPASS and NOPERM. */
    ERROR_KIND_OTHER,
    ERROR_KINDS_COUNT,
};

enum { REPLY_LAST_ERROR_SIZE = 160 };

/* The number of error replies per prefix, for INFO errorstats. */
struct reply_errors {
    struct {
        char prefix[REPLY_PREFIX_SIZE];
        uint64_t count;
    } items[REPLY_ERRORS_MAX];
    unsigned count;
    uint64_t total; /* All errors, including those whose prefix did not fit in `items`. */
    uint64_t by_kind[ERROR_KINDS_COUNT];
    char last[REPLY_LAST_ERROR_SIZE]; /* The beginning of the latest error, for the audit log. */
};

struct reply {
    struct buf *buf;
    uint8_t resp;                /* The protocol version: 2 or 3. */
    struct reply_errors *errors; /* Counts the error replies. May be NULL. */
    bool *failed;                /* Set to true by every error reply. May be NULL. */
    /* If not NULL: appends the bytes of a long bulk string, and may suspend the caller. */
    void (*append)(void *context, struct buf *buf, struct bytes bytes);
    void *context;
};

/* Append +OK. */
void reply_ok(struct reply *reply);
/* Append a simple string. `text` must not contain CR or LF. */
void reply_simple(struct reply *reply, const char *text);
/* Append an error. `text` starts with its prefix, as in "ERR syntax error". CR and LF are
 * replaced by spaces. */
void reply_error(struct reply *reply, const char *text);
/* Append a formatted error, truncated to 1023 bytes. */
void reply_error_printf(struct reply *reply, const char *format, ...) PRINTF_LIKE(2, 3);
/* Append an error whose text is not NUL-terminated. The text must start with its prefix. */
void reply_error_bytes(struct reply *reply, struct bytes text);
/* Append an error that quotes a client's argument up to its first NUL, as Redis does. */
void reply_error_with_argument(struct reply *reply, const char *before, struct bytes argument,
                               const char *after);
/* Append Redis's error for invalid arguments of `subcommand`. `container` is in upper case. */
void reply_subcommand_syntax_error(struct reply *reply, const char *container,
                                   struct bytes subcommand);
/* Append an integer. */
void reply_integer(struct reply *reply, int64_t value);
/* Append a copy of `value` as a bulk string. */
void reply_bulk(struct reply *reply, struct bytes value);
/* Begin a bulk string. The caller must append `size` bytes to the buffer, and then end it. */
void reply_bulk_begin(struct reply *reply, size_t size);
void reply_bulk_end(struct reply *reply);
/* Turn the bytes that the caller has appended to the buffer from offset `start` on into a bulk
 * string. */
void reply_wrap_bulk(struct reply *reply, size_t start);
/* Append a C string as a bulk string. */
void reply_bulk_text(struct reply *reply, const char *text);
/* Append a number in decimal as a bulk string. */
void reply_bulk_u64(struct reply *reply, uint64_t value);
/* Append a null, which is a null bulk string in RESP2. */
void reply_null(struct reply *reply);
/* Append a null, which is a null array in RESP2. */
void reply_null_array(struct reply *reply);
/* Append a boolean, which is the integer 1 or 0 in RESP2. */
void reply_bool(struct reply *reply, bool value);
/* Write `value` to `text` in the notation of Redis 7.2, with the fewest digits that strtod converts
 * back to the same double. Return `text`. */
const char *reply_format_double(double value, char text[REPLY_DOUBLE_SIZE]);
/* Append a double in the notation of reply_format_double, which is a bulk string in RESP2. */
void reply_double(struct reply *reply, double value);
/* Append a double that the caller has formatted. */
void reply_double_text(struct reply *reply, const char *text);
/* Append a decimal integer of any length, which is a bulk string in RESP2. */
void reply_big_number(struct reply *reply, const char *digits);
/* Append human-readable text as a verbatim string, which is a bulk string in RESP2. */
void reply_verbatim(struct reply *reply, struct bytes text);
/* Start an array. The caller appends `count` elements. */
void reply_array(struct reply *reply, size_t count);
/* Make an array of the `count` elements that were appended since the buffer had `start` bytes. */
void reply_array_since(struct reply *reply, size_t start, size_t count);
/* Move the bytes from offset `from` on, at most 128, back to offset `to`. A header that depends on
 * the elements after it can thus be appended after them. */
void reply_move_back(struct reply *reply, size_t from, size_t to);
/* Start a map, which is a flat array in RESP2. The caller appends `count` key-value pairs. */
void reply_map(struct reply *reply, size_t count);
/* Start a set, which is an array in RESP2. The caller appends `count` elements. */
void reply_set(struct reply *reply, size_t count);
/* Start `count` attribute pairs, which describe the element after them. Requires RESP3. */
void reply_attribute(struct reply *reply, size_t count);
/* Start a push message of `count` elements. Requires RESP3. */
void reply_push(struct reply *reply, size_t count);
