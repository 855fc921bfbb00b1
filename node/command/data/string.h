/* node/command/data/string.h - GET, SET and their variants. Each is one operation on one key. */
#pragma once

#include "node/session/env.h"

/* GET key: reply with the value, or with null. */
enum run run_get(struct invocation *in);
/* STRLEN key: reply with the value's size in bytes, or with 0. */
enum run run_strlen(struct invocation *in);
/* Return true if the value is within max-value-bytes. Otherwise reply with an error. */
bool string_check_size(struct invocation *in, struct bytes value);
/* SET key value [GET] [EX|PX|EXAT|PXAT time | KEEPTTL]: write a value. Reply with OK, or with the
 * old value for GET. NX, XX, an invalid time and a value over max-value-bytes are errors. */
enum run run_set(struct invocation *in);
/* SETEX key seconds value (variant 0) and PSETEX key ms value (1): write a value with a TTL. An
 * invalid time or a value over max-value-bytes is an error. */
enum run run_setex(struct invocation *in);
