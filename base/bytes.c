#include "base/bytes.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { BUF_CAPACITY_MIN = 64, BUF_PREFETCH_SIZE = 128 };
/* From this capacity on, a buffer is a mapping of its own, so that it grows without a copy. */
enum { BUF_MAPPED_MIN = 8 * 1024 * 1024 };

struct bytes bytes_of(const char *text)
{
    return (struct bytes){(const uint8_t *)text, strlen(text)};
}

bool bytes_equal(struct bytes a, struct bytes b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

bool bytes_starts_with(struct bytes text, struct bytes prefix)
{
    return prefix.size <= text.size && bytes_equal((struct bytes){text.data, prefix.size}, prefix);
}

int bytes_compare(struct bytes a, struct bytes b)
{
    size_t common = MIN(a.size, b.size);
    int order = common > 0 ? memcmp(a.data, b.data, common) : 0;

    return order != 0 ? order : (a.size > b.size) - (a.size < b.size);
}

static uint8_t lower(uint8_t byte)
{
    return byte >= 'A' && byte <= 'Z' ? (uint8_t)(byte + ('a' - 'A')) : byte;
}

bool bytes_equal_nocase(struct bytes a, const char *text)
{
    for (size_t i = 0; i < a.size; i++) {
        /* Stop at the end of `text`, even if `a` has a NUL byte at the same position. */
        if (text[i] == '\0' || lower(a.data[i]) != lower((uint8_t)text[i])) {
            return false;
        }
    }
    return text[a.size] == '\0';
}

bool bytes_is_alphanumeric(struct bytes text, const char *more)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        bool is_letter = (byte | 0x20) >= 'a' && (byte | 0x20) <= 'z';
        bool is_digit = byte >= '0' && byte <= '9';
        if (!is_letter && !is_digit && (byte == 0 || strchr(more, byte) == NULL)) {
            return false;
        }
    }
    return true;
}

bool bytes_match_option(struct bytes a, const char *text)
{
    const uint8_t *end = a.size == 0 ? NULL : memchr(a.data, 0, a.size);

    return bytes_equal_nocase((struct bytes){a.data, end == NULL ? a.size : (size_t)(end - a.data)},
                              text);
}

bool bytes_to_i64(struct bytes text, int64_t *out)
{
    size_t at = 0;
    uint64_t value = 0;
    bool negative = text.size > 0 && text.data[0] == '-';

    at = negative ? 1 : 0;
    bool lone_zero = text.size == 1 && text.data[0] == '0';
    if (text.size == at || text.size > 20 || (text.data[at] == '0' && !lone_zero)) {
        return false;
    }
    for (; at < text.size; at++) {
        uint8_t digit = (uint8_t)(text.data[at] - '0');
        if (digit > 9 || value > (UINT64_MAX - digit) / 10) {
            return false;
        }
        value = value * 10 + digit;
    }
    if (value > (uint64_t)INT64_MAX + (negative ? 1 : 0)) {
        return false;
    }
    *out = negative ? (int64_t)(0 - value) : (int64_t)value;
    return true;
}

void buf_init(struct buf *buf, size_t size_max)
{
    ASSERT(size_max > 0);
    *buf = (struct buf){.size_max = size_max};
}

void buf_release(struct buf *buf)
{
    if (buf->capacity < BUF_MAPPED_MIN) {
        mem_free(buf->data);
    } else {
        (void)mem_remap(buf->data, buf->capacity, 0);
    }
    buf_init(buf, buf->size_max);
}

void buf_clear(struct buf *buf)
{
    buf->size = 0;
}

void buf_clear_shrink(struct buf *buf, size_t keep_max)
{
    if (buf->capacity > keep_max) {
        buf_release(buf);
    }
    buf->size = 0;
}

static void grow(struct buf *buf, size_t needed)
{
    bool is_mapped = buf->capacity >= BUF_MAPPED_MIN;
    size_t larger = buf->capacity + (is_mapped ? BUF_MAPPED_MIN / 2 : buf->capacity);
    size_t capacity = MIN(MAX(needed, MAX((size_t)BUF_CAPACITY_MIN, larger)), buf->size_max);

    if (capacity < BUF_MAPPED_MIN) {
        buf->data = mem_resize(buf->data, capacity);
    } else if (is_mapped) {
        buf->data = mem_remap(buf->data, buf->capacity, capacity);
    } else {
        uint8_t *mapped = mem_remap(NULL, 0, capacity);
        if (buf->size > 0) {
            memcpy(mapped, buf->data, buf->size);
        }
        mem_free(buf->data);
        buf->data = mapped;
    }
    buf->capacity = capacity;
}

/* Return true if more than `size` bytes can be appended without growing the buffer. */
static inline bool has_room(const struct buf *buf, size_t size)
{
    return size < buf->capacity - buf->size && size <= buf->size_max - buf->size;
}

/* Not inlined, so that buf_reserve needs no stack frame: one write calls it about 60 times, and the
 * buffer rarely grows. */
__attribute__((noinline)) static uint8_t *reserve_with_growth(struct buf *buf, size_t size)
{
    ASSERT(size <= buf->size_max - buf->size);
    size_t needed = buf->size + size;
    if (needed > buf->capacity) {
        grow(buf, needed);
    }
    buf->size = needed;
    return size > 0 ? buf->data + needed - size : buf->data;
}

inline uint8_t *buf_reserve(struct buf *buf, size_t size)
{
    if (!has_room(buf, size)) {
        return reserve_with_growth(buf, size);
    }
    uint8_t *reserved = buf->data + buf->size;
    buf->size += size;
    return reserved;
}

enum err buf_append(struct buf *buf, const void *data, size_t size)
{
    if (size > buf->size_max - buf->size) {
        return ERR_TOO_LARGE;
    }
    buf_put(buf, data, size);
    return OK;
}

void buf_put(struct buf *buf, const void *data, size_t size)
{
    if (size > 0) {
        memcpy(buf_reserve(buf, size), data, size);
    }
}

void buf_put_bytes(struct buf *buf, struct bytes bytes)
{
    buf_put(buf, bytes.data, bytes.size);
}

void buf_put_u8(struct buf *buf, uint8_t value)
{
    *buf_reserve(buf, 1) = value;
}

void buf_put_be16(struct buf *buf, uint16_t value)
{
    be16_set(buf_reserve(buf, 2), value);
}

void buf_put_be32(struct buf *buf, uint32_t value)
{
    be32_set(buf_reserve(buf, 4), value);
}

void buf_put_be64(struct buf *buf, uint64_t value)
{
    be64_set(buf_reserve(buf, 8), value);
}

enum { VARINT_SIZE_MAX = 10 };

/* Write a varint to `out`, which has room for VARINT_SIZE_MAX bytes, and return its size. */
static inline size_t varint_set(uint8_t *out, uint64_t value)
{
    size_t size = 0;

    while (value >= 0x80) {
        out[size++] = (uint8_t)(value | 0x80);
        value >>= 7;
    }
    out[size++] = (uint8_t)value;
    return size;
}

/* Not inlined, like reserve_with_growth. */
__attribute__((noinline)) static void put_varint_with_growth(struct buf *buf, uint64_t value)
{
    uint8_t bytes[VARINT_SIZE_MAX];

    buf_put(buf, bytes, varint_set(bytes, value));
}

void buf_put_varint(struct buf *buf, uint64_t value)
{
    if (!has_room(buf, VARINT_SIZE_MAX)) {
        put_varint_with_growth(buf, value);
        return;
    }
    size_t size = varint_set(buf->data + buf->size, value);
    buf->size += size;
}

void buf_put_sized(struct buf *buf, struct bytes bytes)
{
    buf_put_varint(buf, bytes.size);
    buf_put_bytes(buf, bytes);
}

void buf_printf(struct buf *buf, const char *format, ...)
{
    va_list arguments, again;

    va_start(arguments, format);
    va_copy(again, arguments);
    int size = vsnprintf(NULL, 0, format, arguments);
    ASSERT(size >= 0);
    char *at = (char *)buf_reserve(buf, (size_t)size + 1);
    (void)vsnprintf(at, (size_t)size + 1, format, again);
    buf->size--; /* The NUL is not part of the text. */
    va_end(again);
    va_end(arguments);
}

void buf_consume(struct buf *buf, size_t size)
{
    ASSERT(size <= buf->size);
    buf->size -= size;
    if (buf->size > 0 && size > 0) {
        memmove(buf->data, buf->data + size, buf->size);
    }
}

void buf_prefetch(const struct buf *buf)
{
    if (buf->data != NULL) {
        mem_prefetch(buf->data + buf->size, BUF_PREFETCH_SIZE);
    }
}

struct bytes buf_bytes(const struct buf *buf)
{
    return (struct bytes){buf->data, buf->size};
}

struct reader reader_of(struct bytes bytes)
{
    static const uint8_t nothing[1];
    const uint8_t *at = bytes.data != NULL ? bytes.data : nothing;

    return (struct reader){.at = at, .end = at + bytes.size};
}

/* Consume `size` bytes and return their address, or NULL if the reader has failed. */
static const uint8_t *reader_take(struct reader *reader, size_t size)
{
    if (reader->failed || size > (size_t)(reader->end - reader->at)) {
        reader->failed = true;
        return NULL;
    }
    reader->at += size;
    return reader->at - size;
}

uint8_t reader_u8(struct reader *reader)
{
    const uint8_t *at = reader_take(reader, 1);
    return at != NULL ? *at : 0;
}

uint16_t reader_be16(struct reader *reader)
{
    const uint8_t *at = reader_take(reader, 2);
    return at != NULL ? be16_at(at) : 0;
}

uint32_t reader_be32(struct reader *reader)
{
    const uint8_t *at = reader_take(reader, 4);
    return at != NULL ? be32_at(at) : 0;
}

uint64_t reader_be64(struct reader *reader)
{
    const uint8_t *at = reader_take(reader, 8);
    return at != NULL ? be64_at(at) : 0;
}

uint64_t reader_varint(struct reader *reader)
{
    const uint8_t *at = reader->at, *end = reader->failed ? at : reader->end;
    uint64_t value = 0;

    if (at != end && *at < 0x80) {
        reader->at = at + 1;
        return *at;
    }
    for (unsigned shift = 0; shift < 64 && at != end; shift += 7) {
        uint8_t byte = *at++;
        value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) {
            bool too_large = shift == 63 && byte > 1, not_minimal = byte == 0 && shift > 0;
            reader->at = at;
            reader->failed = too_large || not_minimal;
            return reader->failed ? 0 : value;
        }
    }
    reader->failed = true;
    return 0;
}

struct bytes reader_bytes(struct reader *reader, size_t size)
{
    const uint8_t *at = reader_take(reader, size);
    return at != NULL ? (struct bytes){at, size} : (struct bytes){NULL, 0};
}

struct bytes reader_sized(struct reader *reader)
{
    return reader_bytes(reader, reader_varint(reader));
}

size_t reader_left(const struct reader *reader)
{
    return reader->failed ? 0 : (size_t)(reader->end - reader->at);
}

bool reader_done(const struct reader *reader)
{
    return !reader->failed && reader->at == reader->end;
}
