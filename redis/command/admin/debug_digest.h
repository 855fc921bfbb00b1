/* redis/command/admin/debug_digest.h - DEBUG DIGEST and DEBUG DIGEST-VALUE.
 *
 * The checksums must equal those of Redis 7.0, so that migrated data can be compared with its
 * source. The format uses two operations on a 20-byte state that starts as zeros:
 *
 *     add(s, x)   = s XOR SHA1(x)         independent of order
 *     chain(s, x) = SHA1(add(s, x))       dependent on order
 *
 *     value     chain the type (u32 0), chain the bytes, and add "!!expire!!" if there is a TTL
 *     key       chain the name, then the value
 *     data set  for each non-empty database: chain its number (big-endian u32), add each key */
#pragma once

#include "redis/session/env.h"

/* DEBUG DIGEST and DEBUG DIGEST-VALUE key ...: reply with the checksum of all data, or of each
 * value. The caller has checked the keys and set the call's consistency options. A failed read, or
 * more than COMMAND_EXPENSIVE_ARGS_MAX arguments, is an error. */
enum run debug_digest(struct invocation *in);
