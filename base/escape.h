/* base/escape.h - makes a user's bytes safe to show in a table, a log or a field of INFO.
 *
 * Such bytes could otherwise control a terminal, begin a row, or imitate a separator. A character
 * is *printable* unless it is a control character, a line separator, a change of text direction, or
 * not valid UTF-8. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

enum escape_style {
    ESCAPE_NAME,    /* Keep printable UTF-8, and write other bytes as \x1b. */
    ESCAPE_BINARY,  /* Keep printable ASCII, and write other bytes as \x1b. */
    ESCAPE_PERCENT, /* Keep printable ASCII, and write other bytes as %1B. */
    ESCAPE_MASK,    /* Keep printable ASCII, and write other bytes as ?. */
};

/* The separators of a field name in INFO, for ESCAPE_PERCENT. */
#define ESCAPE_INFO_FIELD " %,:="

/* Append `text`, in at most four times its size. The ASCII characters of `separators` are escaped
 * too. */
void escape_put(struct buf *out, struct bytes text, enum escape_style style,
                const char *separators);
/* Return the same as a string in `arena`. */
const char *escape_text(struct arena *arena, struct bytes text, enum escape_style style,
                        const char *separators);
/* Replace each byte of a message that is not printable UTF-8 by '?', except those in `kept`. */
void escape_message(char *message, const char *kept);
/* Return the size of the UTF-8 sequence at text[at], or 0 if it is invalid (RFC 3629). */
size_t escape_utf8_size(struct bytes text, size_t at);
