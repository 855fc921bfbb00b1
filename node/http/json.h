/* node/http/json.h - writes arbitrary bytes as JSON (RFC 8259). */
#pragma once

#include "base/bytes.h"

#define JSON_CONTENT_TYPE "application/json"

/* Append `text` as a JSON string. Each byte that is not part of valid UTF-8 becomes U+FFFD. */
void json_put_string(struct buf *out, struct bytes text);
/* Append `"name":"value"` if `value` is valid UTF-8, and otherwise `"name_base64":"..."`. */
void json_put_binary_member(struct buf *out, const char *name, struct bytes value);
