/* base/json.h - writes JSON (RFC 8259) in compact form.
 *
 * A writing function appends one value, with a comma before it if one is needed. `name` is the name
 * of the value within an object, and NULL within an array or at the top level. The buffer must be
 * empty at the start of a document, because its last byte is the only state of the writer. */
#pragma once

#include "base/bytes.h"

/* Begin an object or an array. The caller ends it with the matching function. */
void json_begin_object(struct buf *out, const char *name);
void json_end_object(struct buf *out);
void json_begin_array(struct buf *out, const char *name);
void json_end_array(struct buf *out);
/* Put the next value, which must follow, on a new line. */
void json_break_line(struct buf *out);

/* Make the last value, which is a string within an object, the name of the next one. */
void json_end_name(struct buf *out);
/* Return whether `text` is valid UTF-8. */
bool json_is_utf8(struct bytes text);

/* Append a string. Each byte that is not part of valid UTF-8 becomes U+FFFD. */
void json_put_bytes(struct buf *out, const char *name, struct bytes text);
void json_put_text(struct buf *out, const char *name, const char *text);
/* Append bytes as a string in base64. */
void json_put_base64(struct buf *out, const char *name, struct bytes value);
/* Append `"name":"value"` if `value` is valid UTF-8, and otherwise `"name_base64":"..."`. */
void json_put_binary(struct buf *out, const char *name, struct bytes value);
/* Append an integer. */
void json_put_u64(struct buf *out, const char *name, uint64_t value);
void json_put_i64(struct buf *out, const char *name, int64_t value);
/* Append `value`, or null if it equals `none`. */
void json_put_optional(struct buf *out, const char *name, uint64_t value, uint64_t none);
/* Append a finite number with `decimals` digits after the point. */
void json_put_double(struct buf *out, const char *name, double value, int decimals);
/* Append true or false. */
void json_put_bool(struct buf *out, const char *name, bool value);
/* Append a value that is already JSON. */
void json_put_raw(struct buf *out, const char *name, struct bytes json);
