/* node/resp/rdb.h - the payload format of DUMP and RESTORE, for string values.
 *
 *     type u8 | value | RDB version u16 | CRC-64/Jones of all earlier bytes u64   (little-endian)
 *
 * A string has type 0. Its value is a length and bytes, an integer of 1, 2 or 4 bytes, or LZF
 * data (Lehmann, 2000). The encoder never compresses.
 *
 * Redis rejects payloads of a newer RDB version. This decoder accepts strings of any version,
 * because their encoding has not changed and users migrate from newer servers. Pure. */
#pragma once

#include "base/bytes.h"

/* The most bytes that a payload adds to a string: type, length, version and checksum. */
enum { RDB_OVERHEAD_MAX = 1 + 9 + 2 + 8 };

enum rdb_result {
    RDB_OK,
    RDB_BAD_CHECKSUM,     /* The checksum is wrong, or the payload is too short for one. */
    RDB_MALFORMED,        /* The checksum is correct, but the value is invalid. */
    RDB_UNSUPPORTED_TYPE, /* A list, set, hash, sorted set, stream or module value. */
    RDB_TOO_LARGE,        /* A string of more than `size_max` bytes. */
};

/* Append the DUMP payload of a string to `out`. */
void rdb_encode(struct bytes value, struct buf *out);
/* Decode a payload. `text` is an empty, initialized buffer that receives an integer or a
 * decompressed string. After RDB_OK, `*value` points into `dump` or `text`; otherwise it is
 * unchanged. */
enum rdb_result rdb_decode(struct bytes dump, size_t size_max, struct buf *text,
                           struct bytes *value);

/* -- The payload of FUNCTION DUMP: for each library an opcode and its code, then the same footer.
 */

/* Append one library to `out`. */
void rdb_put_library(struct buf *out, struct bytes code);
/* Append the footer to `out`, which holds only the libraries. */
void rdb_put_footer(struct buf *out);
/* Set `*in` to the part of a payload before its footer. Return false if the checksum is wrong. */
bool rdb_open(struct bytes dump, struct reader *in);
/* Read the next library. The arguments and results are those of rdb_decode. */
enum rdb_result rdb_read_library(struct reader *in, size_t size_max, struct buf *text,
                                 struct bytes *code);
