/* redis/rdb/payload.h - the framing of the payloads of DUMP and FUNCTION DUMP.
 *
 *     payload    contents | RDB version u16 | CRC-64/Jones of all earlier bytes u64 (little-endian)
 *     contents   an object (object.h), or for each library of functions: 0xf5 | code string
 *
 * Redis rejects the payloads of a newer RDB version. This decoder accepts every type that it knows
 * in any version, because the encoding of a type never changes and users migrate from newer
 * servers. Pure. */
#pragma once

#include "redis/rdb/object.h"

/* The most bytes that a payload adds to a string: type, length, version and checksum. */
enum { RDB_OVERHEAD_MAX = 1 + 9 + 2 + 8 };

/* The checksum of the first `size` bytes of a payload, which a caller has computed in steps. */
struct rdb_prefix {
    size_t size;
    uint64_t checksum;
};

/* Append the footer for the contents that `out` has from offset `start` on. */
void rdb_payload_seal(struct buf *out, size_t start);
/* Do the same for contents that only the servers of `dialect` can read. */
void rdb_payload_seal_for(struct buf *out, size_t start, enum rdb_dialect dialect,
                          struct rdb_prefix prefix);
/* Set `*contents` to the part of a payload before its footer. Return false if the checksum is
 * wrong. */
MUST_CHECK bool rdb_payload_open(struct bytes payload, struct reader *contents);
/* Do the same with a prefix that is empty or ends at least RDB_OVERHEAD_MAX bytes before the end.
 */
MUST_CHECK bool rdb_payload_open_after(struct bytes payload, struct rdb_prefix prefix,
                                       struct reader *contents);
/* Return true if an opened payload has a newer RDB version than Redis 7.0. */
bool rdb_payload_is_newer(struct bytes payload);

/* Append one library. */
void rdb_payload_put_library(struct buf *out, struct bytes code);
/* Read the code of one library like rdb_read_string. Other contents are RDB_UNSUPPORTED_TYPE. */
struct bytes rdb_payload_read_library(struct rdb_input *input, struct rdb_text *text);
