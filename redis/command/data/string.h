/* redis/command/data/string.h - GET and SET as quorum operations, without a transaction. */
#pragma once

#include "redis/session/env.h"

/* GET key: reply with the value or null. A large value is streamed. */
enum run run_get(struct invocation *in);
/* SET without a condition, SETEX and PSETEX. The options GET and KEEPTTL arrive here only in a
 * database without transactions. An invalid time, or a value above max-value-bytes, is an error. */
enum run run_set(struct invocation *in);
