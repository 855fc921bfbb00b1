#include "node/resp/rdb.h"

#include <string.h>

enum {
    RDB_VERSION = 10, /* The version that Redis 7.0 writes. */
    RDB_TYPE_STRING = 0,
    RDB_TYPE_LAST = 21,
    RDB_OPCODE_LIBRARY = 0xf5,
    FOOTER_SIZE = 2 + 8,
    /* The top two bits of the first byte select the length encoding; 3 marks an integer or LZF. */
    LENGTH_6 = 0,
    LENGTH_14 = 1,
    LENGTH_WIDE = 2,
    LENGTH_32 = 0x80,
    LENGTH_64 = 0x81,
    ENCODING_I8 = 0xc0,
    ENCODING_I16 = 0xc1,
    ENCODING_I32 = 0xc2,
    ENCODING_LZF = 0xc3,
    INTEGER_TEXT_MAX = 11, /* "-2147483648" */
};

/* ---- Checksum ---- */

/* CRC-64/Jones, reflected, with initial value 0. Pure code has no global variables, so each call
 * builds the table, which takes a microsecond or two. */
static uint64_t crc64(struct bytes bytes)
{
    const uint64_t polynomial = 0x95ac9329ac4bc9b5;
    uint64_t table[256];
    uint64_t crc = 0;

    for (unsigned i = 0; i < 256; i++) {
        uint64_t value = i;
        for (unsigned bit = 0; bit < 8; bit++) {
            value = (value >> 1) ^ ((value & 1) != 0 ? polynomial : 0);
        }
        table[i] = value;
    }
    for (size_t i = 0; i < bytes.size; i++) {
        crc = table[(crc ^ bytes.data[i]) & 0xff] ^ (crc >> 8);
    }
    return crc;
}

static void put_le(struct buf *out, uint64_t value, unsigned size)
{
    for (unsigned i = 0; i < size; i++) {
        buf_put_u8(out, (uint8_t)(value >> 8 * i));
    }
}

static uint64_t read_le(struct reader *in, unsigned size)
{
    uint64_t value = 0;

    for (unsigned i = 0; i < size; i++) {
        value |= (uint64_t)reader_u8(in) << 8 * i;
    }
    return value;
}

/* ---- Writing ---- */

static void put_length(struct buf *out, size_t length)
{
    if (length < 1 << 6) {
        buf_put_u8(out, (uint8_t)length);
    } else if (length < 1 << 14) {
        buf_put_be16(out, (uint16_t)(LENGTH_14 << 14 | length));
    } else if (length <= UINT32_MAX) {
        buf_put_u8(out, LENGTH_32);
        buf_put_be32(out, (uint32_t)length);
    } else {
        buf_put_u8(out, LENGTH_64);
        buf_put_be64(out, length);
    }
}

static void put_string(struct buf *out, struct bytes value)
{
    int64_t number;

    if (value.size > INTEGER_TEXT_MAX || !bytes_to_i64(value, &number) || number < INT32_MIN ||
        number > INT32_MAX) {
        put_length(out, value.size);
        buf_put_bytes(out, value);
    } else if (number >= INT8_MIN && number <= INT8_MAX) {
        buf_put_u8(out, ENCODING_I8);
        put_le(out, (uint64_t)number, 1);
    } else if (number >= INT16_MIN && number <= INT16_MAX) {
        buf_put_u8(out, ENCODING_I16);
        put_le(out, (uint64_t)number, 2);
    } else {
        buf_put_u8(out, ENCODING_I32);
        put_le(out, (uint64_t)number, 4);
    }
}

static void put_footer(struct buf *out, size_t start)
{
    put_le(out, RDB_VERSION, 2);
    put_le(out, crc64((struct bytes){out->data + start, out->size - start}), 8);
}

void rdb_put_library(struct buf *out, struct bytes code)
{
    buf_put_u8(out, RDB_OPCODE_LIBRARY);
    put_string(out, code);
}

void rdb_put_footer(struct buf *out)
{
    put_footer(out, 0);
}

void rdb_encode(struct bytes value, struct buf *out)
{
    size_t start = out->size;

    buf_put_u8(out, RDB_TYPE_STRING);
    put_string(out, value);
    put_footer(out, start);
}

/* ---- Reading ---- */

static uint64_t read_length(struct reader *in, uint8_t first)
{
    switch (first >> 6) {
    case LENGTH_6:
        return first;
    case LENGTH_14:
        return (uint64_t)(first & 0x3f) << 8 | reader_u8(in);
    default:
        break;
    }
    if (first == LENGTH_32) {
        return reader_be32(in);
    }
    in->failed = in->failed || first != LENGTH_64;
    return reader_be64(in);
}

/* Decompress LZF. Each item is either a literal run, 000LLLLL followed by L + 1 bytes, or a back
 * reference, LLLooooo oooooooo, which copies L + 2 bytes from o + 1 bytes back. If L is 7, an
 * extra length byte follows the first byte. Return false unless the output has exactly `size`
 * bytes. */
static bool lzf_decompress(struct bytes compressed, size_t size, struct buf *out)
{
    struct reader in = reader_of(compressed);
    size_t end = out->size + size;
    size_t start = out->size;

    while (reader_left(&in) > 0 && !in.failed) {
        uint8_t control = reader_u8(&in);
        if (control < 32) {
            struct bytes literal = reader_bytes(&in, control + 1U);
            if (literal.size > end - out->size) {
                return false;
            }
            buf_put_bytes(out, literal);
            continue;
        }
        size_t length = control >> 5;
        length += 2 + (length == 7 ? reader_u8(&in) : 0U);
        size_t back = ((control & 0x1fU) << 8 | reader_u8(&in)) + 1U;
        if (in.failed || back > out->size - start || length > end - out->size) {
            return false;
        }
        uint8_t *to = buf_reserve(out, length);
        for (size_t i = 0; i < length; i++) { /* Source and destination may overlap. */
            to[i] = *(to + i - back);
        }
    }
    return !in.failed && out->size == end;
}

static enum rdb_result read_lzf(struct reader *in, size_t size_max, struct buf *text)
{
    uint64_t compressed_size = read_length(in, reader_u8(in));
    uint64_t size = read_length(in, reader_u8(in));

    if (in->failed || compressed_size > reader_left(in) || size == 0) {
        return RDB_MALFORMED;
    }
    if (size > size_max) {
        return RDB_TOO_LARGE;
    }
    struct bytes compressed = reader_bytes(in, (size_t)compressed_size);
    return lzf_decompress(compressed, (size_t)size, text) ? RDB_OK : RDB_MALFORMED;
}

static enum rdb_result read_string(struct reader *in, size_t size_max, struct buf *text,
                                   struct bytes *value)
{
    uint8_t first = reader_u8(in);

    if (first >= ENCODING_I8 && first <= ENCODING_I32) {
        unsigned size = 1U << (first - ENCODING_I8);
        uint64_t number = read_le(in, size);
        unsigned unused = 64 - 8 * size;
        buf_printf(text, "%lld", (long long)((int64_t)(number << unused) >> unused));
    } else if (first == ENCODING_LZF) {
        enum rdb_result result = read_lzf(in, size_max, text);
        if (result != RDB_OK) {
            return result;
        }
    } else {
        uint64_t size = read_length(in, first);
        if (in->failed || size > reader_left(in)) {
            return RDB_MALFORMED;
        }
        if (size > size_max) {
            return RDB_TOO_LARGE;
        }
        *value = reader_bytes(in, (size_t)size);
        return RDB_OK;
    }
    if (in->failed) {
        return RDB_MALFORMED;
    }
    *value = buf_bytes(text);
    return RDB_OK;
}

bool rdb_open(struct bytes dump, struct reader *in)
{
    if (dump.size < FOOTER_SIZE) {
        return false;
    }
    struct reader checksum = reader_of((struct bytes){dump.data + dump.size - 8, 8});
    *in = reader_of((struct bytes){dump.data, dump.size - FOOTER_SIZE});
    return read_le(&checksum, 8) == crc64((struct bytes){dump.data, dump.size - 8});
}

enum rdb_result rdb_read_library(struct reader *in, size_t size_max, struct buf *text,
                                 struct bytes *code)
{
    return reader_u8(in) == RDB_OPCODE_LIBRARY ? read_string(in, size_max, text, code)
                                               : RDB_UNSUPPORTED_TYPE;
}

enum rdb_result rdb_decode(struct bytes dump, size_t size_max, struct buf *text,
                           struct bytes *value)
{
    struct reader in;

    if (!rdb_open(dump, &in)) {
        return RDB_BAD_CHECKSUM;
    }
    struct reader footer = reader_of((struct bytes){in.end, FOOTER_SIZE});
    uint64_t version = read_le(&footer, 2);
    uint8_t type = reader_u8(&in);
    if (in.failed || (type > RDB_TYPE_LAST && version <= RDB_VERSION)) {
        return RDB_MALFORMED;
    }
    return type == RDB_TYPE_STRING ? read_string(&in, size_max, text, value) : RDB_UNSUPPORTED_TYPE;
}
