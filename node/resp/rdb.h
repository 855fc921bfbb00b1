/* node/resp/rdb.h - a value as DUMP and RESTORE of Redis exchange it.
 *
 *     type u8 | value | RDB version u16 | CRC-64/Jones over all before, u64     (little-endian)
 *
 * The type of a string is 0. Its value is its length and bytes, or one of Redis's short forms: an
 * integer of 1, 2 or 4 bytes, or LZF (Lehmann, 2000). What we write is never compressed; a
 * redis-server reads it all the same.
 *
 * Newer servers count their versions up for other types, strings are written as ever. So we take
 * them from any version, where Redis refuses all that is newer than itself: who moves here comes
 * from there. Pure. */
#pragma once

#include "base/bytes.h"

/* What DUMP adds to a string at most: its type, a length of 9 bytes, version and checksum. */
enum { RDB_OVERHEAD_MAX = 1 + 9 + 2 + 8 };

enum rdb_result {
    RDB_OK,
    RDB_BAD_CHECKSUM,     /* Its checksum is wrong. */
    RDB_MALFORMED,        /* Sound, but no value of Redis 7.0. */
    RDB_UNSUPPORTED_TYPE, /* A list, set, hash, sorted set, stream or module's value. */
    RDB_TOO_LARGE,        /* A string of more than `size_max` bytes. */
};

void rdb_encode(struct bytes value, struct buf *out);
/* `text` is an initialised buffer for what is not spelled out in `dump`; *value borrows from one of
 * them, and is left alone unless the result is RDB_OK. */
enum rdb_result rdb_decode(struct bytes dump, size_t size_max, struct buf *text,
                           struct bytes *value);
