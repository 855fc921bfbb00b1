/* redis/rdb/scalar.c - the lengths, strings and numbers of Redis's RDB format. */
#include "redis/rdb/scalar.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    LENGTH_14 = 0x40,
    LENGTH_32 = 0x80,
    LENGTH_64 = 0x81,
    LENGTH_SIZE_MAX = 9,
    ENCODING_I8 = 0xc0,
    ENCODING_I16 = 0xc1,
    ENCODING_I32 = 0xc2,
    ENCODING_LZF = 0xc3,
    LZF_RATIO_MAX = 88, /* A back reference of 3 bytes copies at most 264. */
};

/* ---- Errors ---- */

void rdb_fail(struct rdb_input *input, enum rdb_result error)
{
    ASSERT(error != RDB_OK);
    if (!input->reader.failed) {
        input->reader.failed = true;
        input->error = error;
    }
}

bool rdb_require(struct rdb_input *input, bool condition)
{
    if (!condition) {
        rdb_fail(input, RDB_MALFORMED);
    }
    return !input->reader.failed;
}

enum rdb_result rdb_status(const struct rdb_input *input)
{
    return input->reader.failed && input->error == RDB_OK ? RDB_MALFORMED : input->error;
}

/* ---- Reading ---- */

uint64_t rdb_read_le(struct reader *reader, unsigned size)
{
    uint64_t value = 0;

    ASSERT(size >= 1 && size <= 8);
    for (unsigned i = 0; i < size; i++) {
        value |= (uint64_t)reader_u8(reader) << 8 * i;
    }
    return value;
}

int64_t rdb_read_signed(struct reader *reader, unsigned size)
{
    unsigned unused = 64 - 8 * size;

    return (int64_t)(rdb_read_le(reader, size) << unused) >> unused;
}

struct bytes rdb_format_integer(int64_t number, char digits[RDB_INTEGER_TEXT_SIZE])
{
    int size = snprintf(digits, RDB_INTEGER_TEXT_SIZE, "%" PRId64, number);

    return (struct bytes){(const uint8_t *)digits, (size_t)size};
}

static uint64_t read_length_after(struct rdb_input *input, uint8_t first)
{
    if (first < LENGTH_14) {
        return first;
    }
    if (first < LENGTH_32) {
        return (uint64_t)(first - LENGTH_14) << 8 | reader_u8(&input->reader);
    }
    if (first == LENGTH_32) {
        return reader_be32(&input->reader);
    }
    (void)rdb_require(input, first == LENGTH_64);
    return reader_be64(&input->reader);
}

uint64_t rdb_read_length(struct rdb_input *input)
{
    return read_length_after(input, reader_u8(&input->reader));
}

uint64_t rdb_peek_string_size(struct bytes encoded)
{
    struct rdb_input input = {.reader = reader_of(encoded)};
    uint8_t first = reader_u8(&input.reader);

    if (first == ENCODING_LZF) {
        (void)rdb_read_length(&input); /* The compressed size. */
        first = reader_u8(&input.reader);
    }
    return read_length_after(&input, first);
}

uint64_t rdb_read_count(struct rdb_input *input, size_t item_size_min)
{
    uint64_t count = rdb_read_length(input);

    ASSERT(item_size_min > 0);
    return rdb_require(input, count <= reader_left(&input->reader) / item_size_min) ? count : 0;
}

void *rdb_text_reserve(struct rdb_input *input, struct rdb_text *text, size_t size)
{
    if (size > text->capacity) {
        text->capacity = MAX(size, 2 * text->capacity);
        text->data = arena_alloc(input->arena, text->capacity);
    }
    return text->data;
}

/* Decompress LZF. Each item is either a literal run, 000LLLLL followed by L + 1 bytes, or a back
 * reference, LLLooooo oooooooo, which copies L + 2 bytes from o + 1 bytes back. If L is 7, an
 * extra length byte follows the first byte. Return false unless the output has exactly `size`
 * bytes. */
static bool lzf_decompress(struct bytes compressed, uint8_t *out, size_t size)
{
    struct reader in = reader_of(compressed);
    size_t done = 0;

    while (reader_left(&in) > 0) {
        uint8_t control = reader_u8(&in);
        if (control < 32) {
            struct bytes literal = reader_bytes(&in, control + 1U);
            if (in.failed || literal.size > size - done) {
                return false;
            }
            memcpy(out + done, literal.data, literal.size);
            done += literal.size;
            continue;
        }
        size_t length = control >> 5;
        length += 2 + (length == 7 ? reader_u8(&in) : 0U);
        size_t back = ((control & 0x1fU) << 8 | reader_u8(&in)) + 1U;
        if (in.failed || back > done || length > size - done) {
            return false;
        }
        for (size_t end = done + length; done < end; done++) { /* The ranges may overlap. */
            out[done] = out[done - back];
        }
    }
    return done == size;
}

static struct bytes read_lzf(struct rdb_input *input, struct rdb_text *text)
{
    uint64_t compressed_size = rdb_read_count(input, 1);
    uint64_t size = rdb_read_length(input);
    struct bytes compressed = reader_bytes(&input->reader, compressed_size);

    if (rdb_require(input, size > 0 && size <= compressed_size * LZF_RATIO_MAX) &&
        size > input->size_max) {
        rdb_fail(input, RDB_TOO_LARGE);
    }
    if (input->reader.failed ||
        !rdb_require(input,
                     lzf_decompress(compressed, rdb_text_reserve(input, text, size), size))) {
        return (struct bytes){NULL, 0};
    }
    return (struct bytes){text->data, size};
}

struct bytes rdb_read_string(struct rdb_input *input, struct rdb_text *text)
{
    uint8_t first = reader_u8(&input->reader);

    if (first >= ENCODING_I8 && first <= ENCODING_I32) {
        int64_t number = rdb_read_signed(&input->reader, 1U << (first - ENCODING_I8));
        return input->reader.failed
                   ? (struct bytes){NULL, 0}
                   : rdb_format_integer(number,
                                        rdb_text_reserve(input, text, RDB_INTEGER_TEXT_SIZE));
    }
    if (first == ENCODING_LZF) {
        return read_lzf(input, text);
    }
    uint64_t size = read_length_after(input, first);
    if (rdb_require(input, size <= reader_left(&input->reader)) && size > input->size_max) {
        rdb_fail(input, RDB_TOO_LARGE);
    }
    return reader_bytes(&input->reader, size);
}

/* ---- Writing ---- */

void rdb_put_le(struct buf *out, uint64_t value, unsigned size)
{
    ASSERT(size <= 8);
    for (unsigned i = 0; i < size; i++) {
        buf_put_u8(out, (uint8_t)(value >> 8 * i));
    }
}

void rdb_put_length(struct buf *out, uint64_t length)
{
    if (length < 1 << 6) {
        buf_put_u8(out, (uint8_t)length);
    } else if (length < 1 << 14) {
        buf_put_be16(out, (uint16_t)(LENGTH_14 << 8 | length));
    } else if (length <= UINT32_MAX) {
        buf_put_u8(out, LENGTH_32);
        buf_put_be32(out, (uint32_t)length);
    } else {
        buf_put_u8(out, LENGTH_64);
        buf_put_be64(out, length);
    }
}

void rdb_put_string(struct buf *out, struct bytes value)
{
    int64_t number;

    if (!bytes_to_i64(value, &number) || number < INT32_MIN || number > INT32_MAX) {
        rdb_put_length(out, value.size);
        buf_put_bytes(out, value);
    } else if (number >= INT8_MIN && number <= INT8_MAX) {
        buf_put_u8(out, ENCODING_I8);
        rdb_put_le(out, (uint64_t)number, 1);
    } else if (number >= INT16_MIN && number <= INT16_MAX) {
        buf_put_u8(out, ENCODING_I16);
        rdb_put_le(out, (uint64_t)number, 2);
    } else {
        buf_put_u8(out, ENCODING_I32);
        rdb_put_le(out, (uint64_t)number, 4);
    }
}

void rdb_wrap_string(struct buf *out, size_t start)
{
    uint8_t length[LENGTH_SIZE_MAX];
    size_t size = out->size - start;

    ASSERT(start <= out->size);
    rdb_put_length(out, size);
    size_t length_size = out->size - start - size;
    memcpy(length, out->data + start + size, length_size);
    memmove(out->data + start + length_size, out->data + start, size);
    memcpy(out->data + start, length, length_size);
}
