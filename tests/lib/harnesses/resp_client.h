/* tests/lib/harnesses/resp_client.h - encodes commands and parses RESP2 and RESP3 replies, for test
 * clients.
 *
 * The module does no I/O. A parsed reply is copied into an arena, so it outlives the parser's
 * buffer. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

enum resp_type {
    RESP_SIMPLE,  /* +text */
    RESP_ERROR,   /* -text (or !text) */
    RESP_INTEGER, /* :integer, #t and #f as 1 and 0 */
    RESP_BULK,    /* $text, =text, ,text and (text */
    RESP_NIL,     /* $-1, *-1 and _ */
    RESP_ARRAY,   /* * and ~ */
    RESP_MAP,     /* %: items hold key, value, key, value, ... */
    RESP_PUSH,    /* > */
};

struct resp_value {
    enum resp_type type;
    int64_t integer;
    struct bytes text;
    const struct resp_value *items;
    uint32_t items_count;
};

enum { RESP_DEPTH_MAX = 16, RESP_ITEMS_MAX = 1 << 20, RESP_BULK_MAX = 1 << 29 };

struct resp_client {
    struct buf in;
};

/* Append one command: an array of bulk strings. */
void resp_client_command(struct buf *out, const struct bytes *args, size_t count);

/* Initialise a parser that buffers at most `size_max` unparsed bytes. */
void resp_client_init(struct resp_client *parser, size_t size_max);

/* Free the parser's buffer. */
void resp_client_release(struct resp_client *parser);
/* Discard the buffered bytes, for a new connection. */
void resp_client_clear(struct resp_client *parser);
/* Append received bytes. Return ERR_TOO_LARGE if the buffer limit would be exceeded. */
MUST_CHECK enum err resp_client_feed(struct resp_client *parser, struct bytes bytes);
/* Parse the next reply into `arena`. Return ERR_INCOMPLETE if more bytes are needed, or
 * ERR_MALFORMED if the bytes are not valid RESP. */
MUST_CHECK enum err resp_client_next(struct resp_client *parser, struct arena *arena,
                                     struct resp_value *out);

/* Return whether the reply is an error whose first word is `word`. */
bool resp_is_error(const struct resp_value *reply, const char *word);
/* Return whether the reply is the simple string `text`. */
bool resp_is_simple(const struct resp_value *reply, const char *text);
/* Return the value of `name` in a RESP3 map or a flat array of names and values, or NULL. */
const struct resp_value *resp_field(const struct resp_value *reply, const char *name);
