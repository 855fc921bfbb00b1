/* base/bytes.h - byte slices, bounded growable buffers, and big-endian and varint encoding.
 *
 * A `struct bytes` always borrows its data. A `struct buf` owns its data and cannot grow beyond its
 * `size_max`, like curl's dynbuf. */
#pragma once

#include "base/base.h"
#include "base/err.h"

#include <string.h>

struct bytes {
    const uint8_t *data; /* May be NULL when size is 0. */
    size_t size;
};

#define BYTES_LITERAL(text) ((struct bytes){(const uint8_t *)(text), sizeof(text) - 1})

/* Return a slice that borrows `text`, without the terminating NUL. */
struct bytes bytes_of(const char *text);
/* Return whether the slices have the same contents. */
bool bytes_equal(struct bytes a, struct bytes b);
/* Compare lexicographically, with a prefix before any longer slice. Return <0, 0 or >0. */
int bytes_compare(struct bytes a, struct bytes b);
/* Return whether `text` begins with `prefix`. */
bool bytes_starts_with(struct bytes text, struct bytes prefix);
/* Return whether `a` equals the ASCII string `text`, ignoring case. */
bool bytes_equal_nocase(struct bytes a, const char *text);
/* Like bytes_equal_nocase, but `a` ends at its first NUL byte. Redis matches command options this
 * way. */
bool bytes_match_option(struct bytes a, const char *text);
/* Return whether `text` consists of ASCII letters, digits and characters of `more`; empty text
 * does.
 */
bool bytes_is_alphanumeric(struct bytes text, const char *more);
/* Parse a decimal int64 by Redis's rules: an optional '-', and no '+', leading zeros or spaces.
 * Return false, leaving *out unchanged, if `text` is not such a number. */
bool bytes_to_i64(struct bytes text, int64_t *out);

struct buf {
    uint8_t *data;
    size_t size, capacity, size_max;
};

/* Initialise an empty buffer that may grow to `size_max` (> 0) bytes. Nothing is allocated yet. */
void buf_init(struct buf *buf, size_t size_max);
/* Free the contents. The buffer remains usable. */
void buf_release(struct buf *buf);
/* Empty the buffer and keep its memory. */
void buf_clear(struct buf *buf);
/* Empty the buffer, and free its memory if the capacity exceeds `keep_max` bytes. */
void buf_clear_shrink(struct buf *buf, size_t keep_max);
/* Append `size` bytes. Return ERR_TOO_LARGE, changing nothing, if size_max would be exceeded. */
MUST_CHECK enum err buf_append(struct buf *buf, const void *data, size_t size);
/* Append `size` bytes. All buf_put functions, buf_printf and buf_reserve abort if size_max would be
 * exceeded, so the caller must have bounded the size. */
void buf_put(struct buf *buf, const void *data, size_t size);
/* Append a slice. */
void buf_put_bytes(struct buf *buf, struct bytes bytes);
/* Append an unsigned integer of 1, 2, 4 or 8 bytes in big-endian order. */
void buf_put_u8(struct buf *buf, uint8_t value);
void buf_put_be16(struct buf *buf, uint16_t value);
void buf_put_be32(struct buf *buf, uint32_t value);
void buf_put_be64(struct buf *buf, uint64_t value);
/* Append an unsigned LEB128 integer (1 to 10 bytes). */
void buf_put_varint(struct buf *buf, uint64_t value);
/* Append the size of a slice as a varint, and then the slice. */
void buf_put_sized(struct buf *buf, struct bytes bytes);
/* Append formatted text without a terminating NUL. One spare byte must fit below size_max. */
void buf_printf(struct buf *buf, const char *format, ...) PRINTF_LIKE(2, 3);
/* Extend the buffer by `size` uninitialised bytes and return their address, which is valid until
 * the buffer grows again. */
uint8_t *buf_reserve(struct buf *buf, size_t size);
/* Remove the first `size` bytes and move the rest to the front. */
void buf_consume(struct buf *buf, size_t size);
/* Prefetch the memory that the next append will write. */
void buf_prefetch(const struct buf *buf);
/* Return the contents, borrowed until the buffer changes. */
struct bytes buf_bytes(const struct buf *buf);

/* A cursor over borrowed bytes. The first read past the end sets `failed`, and all later reads
 * return 0 or an empty slice, so the caller checks for errors once at the end. */
struct reader {
    const uint8_t *at, *end;
    bool failed;
};

/* Return a reader at the start of `bytes`. */
struct reader reader_of(struct bytes bytes);
/* Read an unsigned big-endian integer of 1, 2, 4 or 8 bytes. */
uint8_t reader_u8(struct reader *reader);
uint16_t reader_be16(struct reader *reader);
uint32_t reader_be32(struct reader *reader);
uint64_t reader_be64(struct reader *reader);
/* Read an unsigned LEB128 integer. Fail on overflow or a non-minimal encoding, so that every value
 * has exactly one encoding. */
uint64_t reader_varint(struct reader *reader);
/* Read `size` bytes. The result points into the input. */
struct bytes reader_bytes(struct reader *reader, size_t size);
/* Read what buf_put_sized has written. The result points into the input. */
struct bytes reader_sized(struct reader *reader);
/* Return the number of unread bytes, or 0 after a failure. */
size_t reader_left(const struct reader *reader);
/* Return whether the whole input was read without a failure. */
bool reader_done(const struct reader *reader);

/* Load (_at) or store (_set) a big-endian integer at an address of any alignment. */
static inline uint16_t be16_at(const uint8_t *at)
{
    return (uint16_t)(at[0] << 8 | at[1]);
}

static inline uint32_t be32_at(const uint8_t *at)
{
    uint32_t value;
    memcpy(&value, at, sizeof(value));
    return __builtin_bswap32(value);
}

static inline uint64_t be64_at(const uint8_t *at)
{
    uint64_t value;
    memcpy(&value, at, sizeof(value));
    return __builtin_bswap64(value);
}

static inline void be16_set(uint8_t *at, uint16_t value)
{
    at[0] = (uint8_t)(value >> 8);
    at[1] = (uint8_t)value;
}

static inline void be32_set(uint8_t *at, uint32_t value)
{
    value = __builtin_bswap32(value);
    memcpy(at, &value, sizeof(value));
}

static inline void be64_set(uint8_t *at, uint64_t value)
{
    value = __builtin_bswap64(value);
    memcpy(at, &value, sizeof(value));
}

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "be32 and be64 swap");
