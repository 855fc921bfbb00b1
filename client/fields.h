/* client/fields.h - reads the JSON in a node's replies, with jansson.
 *
 * Text that is no valid JSON becomes NULL, which all functions here and jansson's own getters take
 * for an object without fields. A node of another release may lack a field, so each has a default.
 */
#pragma once

#include "base/bytes.h"

#include <jansson.h>

struct redis_client;

/* Parse `text`. The caller frees the result with json_decref(). */
json_t *fields_parse(struct bytes text);
/* Send RF.STATUS JSON, and parse the reply. The result is NULL after any failure. */
json_t *fields_ask_status(struct redis_client *client);

/* Return the string `name` of `object`, which owns it, or "". */
const char *fields_text(const json_t *object, const char *name);
/* Return the number `name`, which is exact up to 2^53, or `otherwise` if it does not fit. */
int64_t fields_integer(const json_t *object, const char *name, int64_t otherwise);
/* Return whether the field `name` is `true`. */
bool fields_is_true(const json_t *object, const char *name);
