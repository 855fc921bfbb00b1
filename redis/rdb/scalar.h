/* redis/rdb/scalar.h - the lengths, strings and numbers of Redis's RDB format.
 *
 *     length   00llllll,  01llllll u8,  0x80 u32  or  0x81 u64                     (big-endian)
 *     string   length | bytes,  0xc0 i8,  0xc1 i16,  0xc2 i32                      (little-endian)
 *              or  0xc3 | compressed length | length | LZF data (Lehmann, 2000)
 *
 * The format is described by Sripathi Krishnan, "Redis RDB File Format", and by Jan-Erik Rediger,
 * "RDB File Format". The encoder compresses only zeros, and only on request. Pure. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

enum { RDB_INTEGER_TEXT_SIZE = 21 }; /* "-9223372036854775808" and a NUL. */

enum rdb_result {
    RDB_OK,
    RDB_BAD_CHECKSUM,     /* The checksum is wrong, or the payload is too short for one. */
    RDB_MALFORMED,        /* The value is truncated or inconsistent. */
    RDB_UNSUPPORTED_TYPE, /* A module value, or another type that Ringfort lacks. */
    RDB_TOO_LARGE,        /* A string or a stream entry needs more than `size_max` bytes. */
    RDB_EMPTY,            /* A list, set, sorted set or hash has no elements. */
};

/* RDB data that is being decoded. After the first error, all reads return 0 or an empty string. */
struct rdb_input {
    struct reader reader;
    struct arena *arena;   /* Memory for decompressed strings and other temporary data. */
    size_t size_max;       /* The limit for one string, after decompression. */
    enum rdb_result error; /* The cause of the failure; RDB_OK if it was the end of the input. */
};

/* Reusable memory, such as for a string that is not stored literally. It starts zeroed. */
struct rdb_text {
    uint8_t *data;
    size_t capacity;
};

enum { RDB_PART_SIZE = 256 * 1024 };

/* Receives a string in parts, which are borrowed for the call. */
struct rdb_part_sink {
    void (*on_part)(void *context, uint64_t offset, struct bytes part); /* May be NULL. */
    void *context;
};

/* Stop decoding with `error`, unless it has already failed. */
void rdb_fail(struct rdb_input *input, enum rdb_result error);
/* Fail with RDB_MALFORMED unless `condition` holds. Return true if decoding can continue. */
bool rdb_require(struct rdb_input *input, bool condition);
/* Return RDB_OK, or the first error. */
enum rdb_result rdb_status(const struct rdb_input *input);

/* Return `size` uninitialized bytes of `text`, whose earlier contents are lost. All calls together
 * take at most four times the greatest size from the arena. */
void *rdb_text_reserve(struct rdb_input *input, struct rdb_text *text, size_t size);

/* Read a length, which is also the encoding of other unsigned numbers. */
uint64_t rdb_read_length(struct rdb_input *input);
/* Read the number of the following items, each of at least `item_size_min` bytes. A number that the
 * rest of the input cannot hold is RDB_MALFORMED. */
uint64_t rdb_read_count(struct rdb_input *input, size_t item_size_min);
/* Read a string. The result points into the input or into `text`, which grows from the arena. A
 * size is checked against `size_max` and against the input before memory is allocated. */
struct bytes rdb_read_string(struct rdb_input *input, struct rdb_text *text);
/* Read and discard `count` strings, like rdb_read_string. */
void rdb_skip_strings(struct rdb_input *input, uint64_t count, struct rdb_text *text);
/* Return the size that the string at the start of `encoded` claims to have after decompression, or
 * 0 if it is an integer or malformed. */
uint64_t rdb_peek_string_size(struct bytes encoded);
/* Read a string like rdb_read_string, but decompress only about RDB_PART_SIZE bytes at a time. The
 * sink may get parts before an error is found, and may stop the reading with rdb_fail. */
void rdb_read_parts(struct rdb_input *input, struct rdb_part_sink sink);
/* Read an unsigned little-endian integer of `size` bytes, 1 to 8. */
uint64_t rdb_read_le(struct reader *reader, unsigned size);
/* Read a signed little-endian integer of `size` bytes, 1 to 8. */
int64_t rdb_read_signed(struct reader *reader, unsigned size);
/* Write `number` in decimal to `digits`, and return the text. */
struct bytes rdb_format_integer(int64_t number, char digits[RDB_INTEGER_TEXT_SIZE]);

/* Append a length in its shortest form. */
void rdb_put_length(struct buf *out, uint64_t length);
/* Append a string, as an integer if it is the decimal form of one with 32 bits. */
void rdb_put_string(struct buf *out, struct bytes value);
/* Turn the bytes of `out` from offset `start` on into a string, by inserting their length. */
void rdb_wrap_string(struct buf *out, size_t start);
/* Return the first part of `bytes` that begins and ends with a byte other than zero, and is
 * followed by more than `zeros_max` zeros or only by zeros. If all are zero, it is empty and at the
 * end. */
struct bytes rdb_first_nonzero_run(struct bytes bytes, size_t zeros_max);
/* Begin a compressed string of `size` bytes. The `compressed_size` bytes that follow are the output
 * of any sequence of calls of the next two functions. */
void rdb_put_compressed_header(struct buf *out, uint64_t compressed_size, uint64_t size);
/* Append the LZF form of `count` zeros, which takes about one byte for every 88. */
void rdb_compress_zeros(struct buf *out, uint64_t count);
/* Append the LZF form of `bytes`. Runs of zeros shrink, and other bytes grow by one in 32. */
void rdb_compress(struct buf *out, struct bytes bytes);
/* Append the lowest `size` bytes of `value` in little-endian order. */
void rdb_put_le(struct buf *out, uint64_t value, unsigned size);
