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
    LZF_LITERAL_MAX = 32,
    LZF_COPY_MAX = 264,
    LZF_RATIO_MAX = LZF_COPY_MAX / 3, /* The longest back reference takes 3 bytes. */
    LZF_WINDOW = 8192,                /* The greatest distance of a back reference. */
    LZF_ZEROS_MIN = 8,                /* A back reference of 3 bytes copies more than this. */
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
 * extra length byte follows the first byte.
 *
 * `out` has room for `size` bytes, and holds `done`. Continue until it holds at least `goal`, and
 * return that number. Return 0 if the input is malformed, ends earlier, or exceeds `size`. */
static size_t lzf_decompress(struct reader *in, uint8_t *out, size_t size, size_t done, size_t goal)
{
    while (done < goal) {
        uint8_t control = reader_u8(in);
        if (control < LZF_LITERAL_MAX) {
            struct bytes literal = reader_bytes(in, control + 1U);
            if (in->failed || literal.size > size - done) {
                return 0;
            }
            memcpy(out + done, literal.data, literal.size);
            done += literal.size;
            continue;
        }
        size_t length = control >> 5;
        length += 2 + (length == 7 ? reader_u8(in) : 0U);
        size_t back = ((control & 0x1fU) << 8 | reader_u8(in)) + 1U;
        if (in->failed || back > done || length > size - done) {
            return 0;
        }
        if (back == 1) { /* Nearly all of a sparse bitmap is made this way. */
            memset(out + done, out[done - 1], length);
        }
        for (size_t i = done; back > 1 && i < done + length; i++) { /* The ranges may overlap. */
            out[i] = out[i - back];
        }
        done += length;
    }
    return done;
}

/* Read what follows ENCODING_LZF. Return the compressed bytes, and set `size` to the string's. */
static struct reader read_lzf_header(struct rdb_input *input, uint64_t *size)
{
    uint64_t compressed_size = rdb_read_count(input, 1);

    *size = rdb_read_length(input);
    struct bytes compressed = reader_bytes(&input->reader, compressed_size);
    if (rdb_require(input, *size > 0 && *size <= compressed_size * LZF_RATIO_MAX) &&
        *size > input->size_max) {
        rdb_fail(input, RDB_TOO_LARGE);
    }
    return reader_of(compressed);
}

static struct bytes read_lzf(struct rdb_input *input, struct rdb_text *text)
{
    uint64_t size;
    struct reader in = read_lzf_header(input, &size);

    if (input->reader.failed ||
        !rdb_require(input,
                     lzf_decompress(&in, rdb_text_reserve(input, text, size), size, 0, size) > 0 &&
                         reader_done(&in))) {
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

void rdb_skip_strings(struct rdb_input *input, uint64_t count, struct rdb_text *text)
{
    for (; count > 0 && !input->reader.failed; count--) {
        (void)rdb_read_string(input, text);
    }
}

static void read_lzf_parts(struct rdb_input *input, struct rdb_part_sink sink)
{
    enum { CAPACITY = LZF_WINDOW + RDB_PART_SIZE + LZF_COPY_MAX };
    uint64_t size, offset = 0;
    size_t kept = 0; /* The end of the previous part, to which the next one may refer. */

    struct reader in = read_lzf_header(input, &size);
    uint8_t *out = arena_alloc(input->arena, CAPACITY);
    while (offset < size && !input->reader.failed) {
        size_t room = (size_t)MIN(kept + size - offset, (uint64_t)CAPACITY);
        size_t end = lzf_decompress(&in, out, room, kept, MIN(room, kept + RDB_PART_SIZE));
        if (!rdb_require(input, end > 0)) {
            return;
        }
        if (sink.on_part != NULL) {
            sink.on_part(sink.context, offset, (struct bytes){out + kept, end - kept});
        }
        offset += end - kept;
        kept = MIN(end, (size_t)LZF_WINDOW);
        memmove(out, out + end - kept, kept);
    }
    (void)rdb_require(input, reader_done(&in));
}

void rdb_read_parts(struct rdb_input *input, struct rdb_part_sink sink)
{
    struct reader rest = input->reader;

    if (reader_u8(&rest) == ENCODING_LZF) {
        input->reader = rest;
        read_lzf_parts(input, sink);
        return;
    }
    struct bytes whole = rdb_read_string(input, &(struct rdb_text){0});
    if (sink.on_part != NULL && !input->reader.failed) {
        sink.on_part(sink.context, 0, whole);
    }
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

struct bytes rdb_first_nonzero_run(struct bytes bytes, size_t zeros_max)
{
    static const uint8_t ZEROS[64];
    size_t first = 0;

    while (bytes.size - first >= sizeof(ZEROS) &&
           memcmp(bytes.data + first, ZEROS, sizeof(ZEROS)) == 0) {
        first += sizeof(ZEROS);
    }
    while (first < bytes.size && bytes.data[first] == 0) {
        first++;
    }
    size_t end = first;
    for (size_t at = first; at < bytes.size && at - end <= zeros_max; at++) {
        if (bytes.data[at] != 0) {
            end = at + 1;
        }
    }
    return first == 0 ? (struct bytes){bytes.data, end}
                      : (struct bytes){bytes.data + first, end - first};
}

void rdb_put_compressed_header(struct buf *out, uint64_t compressed_size, uint64_t size)
{
    buf_put_u8(out, ENCODING_LZF);
    rdb_put_length(out, compressed_size);
    rdb_put_length(out, size);
}

static void lzf_put_literal(struct buf *out, struct bytes bytes)
{
    for (size_t at = 0; at < bytes.size; at += LZF_LITERAL_MAX) {
        size_t size = MIN(bytes.size - at, (size_t)LZF_LITERAL_MAX);
        buf_put_u8(out, (uint8_t)(size - 1));
        buf_put(out, bytes.data + at, size);
    }
}

void rdb_compress_zeros(struct buf *out, uint64_t count)
{
    static const uint8_t ZEROS[LZF_ZEROS_MIN];

    if (count > LZF_ZEROS_MIN) { /* One zero, and references to the previous byte. */
        lzf_put_literal(out, (struct bytes){ZEROS, 1});
        count--;
        while (count > LZF_ZEROS_MIN) {
            uint64_t length = MIN(count, (uint64_t)LZF_COPY_MAX);
            buf_put(out, (uint8_t[]){7 << 5, (uint8_t)(length - 9), 0}, 3);
            count -= length;
        }
    }
    lzf_put_literal(out, (struct bytes){ZEROS, (size_t)count});
}

void rdb_compress(struct buf *out, struct bytes bytes)
{
    for (size_t at = 0; at < bytes.size;) {
        struct bytes rest = {bytes.data + at, bytes.size - at};
        struct bytes run = rdb_first_nonzero_run(rest, LZF_ZEROS_MIN);
        size_t zeros = (size_t)(run.data - rest.data);
        rdb_compress_zeros(out, zeros);
        lzf_put_literal(out, run);
        at += zeros + run.size;
    }
}
