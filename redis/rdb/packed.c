/* redis/rdb/packed.c - Redis's compact sequences, each stored in one RDB string. */
#include "redis/rdb/packed.h"

enum {
    TERMINATOR = 0xff,
    COUNT_UNKNOWN = 0xffff, /* In the header of a listpack or ziplist. */
    LENGTH_WIDE = 0xfe,     /* In a ziplist or zipmap, a length of 4 bytes follows. */

    /* The first byte of a listpack item. The low bits of the first four belong to the data. */
    LISTPACK_STRING_6 = 0x80,
    LISTPACK_INTEGER_13 = 0xc0,
    LISTPACK_STRING_12 = 0xe0,
    LISTPACK_STRING_32 = 0xf0,
    LISTPACK_INTEGER_WIDE = 0xf1, /* Plus an index of LISTPACK_WIDTHS. */

    /* The encoding byte of a ziplist item. */
    ZIPLIST_STRING_14 = 0x40,
    ZIPLIST_STRING_32 = 0x80,
    ZIPLIST_INTEGER_16 = 0xc0,
    ZIPLIST_INTEGER_32 = 0xd0,
    ZIPLIST_INTEGER_64 = 0xe0,
    ZIPLIST_INTEGER_24 = 0xf0,
    ZIPLIST_ZERO = 0xf1, /* The integers 0 to 12 have no further byte. */
    ZIPLIST_INTEGER_8 = 0xfe,
};

static const unsigned LISTPACK_WIDTHS[] = {2, 3, 4, 8};

static void require(struct reader *in, bool condition)
{
    in->failed = in->failed || !condition;
}

static void set_integer(struct rdb_item *item, int64_t integer)
{
    item->is_integer = true;
    item->integer = integer;
}

/* ---- Reading items ---- */

/* Return the number of 7-bit groups in the length after a listpack item. At the greatest length
 * that two, three or four groups can hold, Redis writes one more group, which is zero. */
static unsigned back_length_size(size_t length)
{
    unsigned size = 1;

    while (length >= (1ULL << 7 * size) - (size > 1)) {
        size++;
    }
    return size;
}

static uint8_t back_length_byte(size_t length, unsigned size, unsigned index)
{
    return (uint8_t)((length >> 7 * (size - 1 - index) & 0x7f) | (index > 0 ? 0x80 : 0));
}

static void read_back_length(struct reader *in, size_t length)
{
    unsigned size = back_length_size(length);

    if (back_length_byte(length, size, 0) == 0 && reader_left(in) > 0 && in->at[0] != 0) {
        size--; /* The group that is zero is optional. */
    }
    for (unsigned i = 0; i < size; i++) {
        require(in, reader_u8(in) == back_length_byte(length, size, i));
    }
}

static void read_listpack_item(struct reader *in, struct rdb_item *item)
{
    const uint8_t *start = in->at;
    unsigned first = reader_u8(in);

    if (first < LISTPACK_STRING_6) {
        set_integer(item, first);
    } else if (first < LISTPACK_INTEGER_13) {
        item->string = reader_bytes(in, first - LISTPACK_STRING_6);
    } else if (first < LISTPACK_STRING_12) {
        int64_t bits = (first - LISTPACK_INTEGER_13) << 8 | reader_u8(in);
        set_integer(item, bits < 1 << 12 ? bits : bits - (1 << 13));
    } else if (first < LISTPACK_STRING_32) {
        item->string = reader_bytes(in, (first - LISTPACK_STRING_12) << 8 | reader_u8(in));
    } else if (first == LISTPACK_STRING_32) {
        item->string = reader_bytes(in, rdb_read_le(in, 4));
    } else if (first - LISTPACK_INTEGER_WIDE < ARRAY_COUNT(LISTPACK_WIDTHS)) {
        set_integer(item, rdb_read_signed(in, LISTPACK_WIDTHS[first - LISTPACK_INTEGER_WIDE]));
    } else {
        in->failed = true;
    }
    if (!in->failed) {
        read_back_length(in, (size_t)(in->at - start));
    }
}

/* Read the length of the previous ziplist item, or of a zipmap string. */
static uint64_t read_short_length(struct reader *in)
{
    uint8_t first = reader_u8(in);

    require(in, first != TERMINATOR);
    return first == LENGTH_WIDE ? rdb_read_le(in, 4) : first;
}

/* Return the bytes of a ziplist integer, or 0 if `encoding` stands for something else. */
static unsigned ziplist_width(unsigned encoding)
{
    switch (encoding) {
    case ZIPLIST_INTEGER_8:
        return 1;
    case ZIPLIST_INTEGER_16:
        return 2;
    case ZIPLIST_INTEGER_24:
        return 3;
    case ZIPLIST_INTEGER_32:
        return 4;
    case ZIPLIST_INTEGER_64:
        return 8;
    default:
        return 0;
    }
}

static void read_ziplist_item(struct rdb_packed *packed, struct rdb_item *item)
{
    struct reader *in = &packed->reader;
    const uint8_t *start = in->at;

    require(in, read_short_length(in) == packed->previous_size);
    unsigned encoding = reader_u8(in);
    if (encoding < ZIPLIST_STRING_14) {
        item->string = reader_bytes(in, encoding);
    } else if (encoding < ZIPLIST_STRING_32) {
        item->string = reader_bytes(in, (encoding - ZIPLIST_STRING_14) << 8 | reader_u8(in));
    } else if (encoding == ZIPLIST_STRING_32) {
        item->string = reader_bytes(in, reader_be32(in));
    } else if (ziplist_width(encoding) > 0) {
        set_integer(item, rdb_read_signed(in, ziplist_width(encoding)));
    } else {
        require(in, encoding >= ZIPLIST_ZERO && encoding != TERMINATOR);
        set_integer(item, (int64_t)encoding - ZIPLIST_ZERO);
    }
    packed->previous_size = (size_t)(in->at - start);
}

static void read_intset_item(struct rdb_packed *packed, struct rdb_item *item)
{
    set_integer(item, rdb_read_signed(&packed->reader, packed->width));
    require(&packed->reader, packed->index == 0 || item->integer > packed->previous_number);
    packed->previous_number = item->integer;
}

static void read_zipmap_item(struct rdb_packed *packed, struct rdb_item *item)
{
    struct reader *in = &packed->reader;
    uint64_t size = read_short_length(in);
    uint8_t padding = packed->index % 2 == 1 ? reader_u8(in) : 0;

    item->string = reader_bytes(in, size);
    (void)reader_bytes(in, padding);
}

/* ---- Reading sequences ---- */

static uint64_t read_count(struct reader *in)
{
    uint64_t count = rdb_read_le(in, 2);

    return count == COUNT_UNKNOWN ? UINT64_MAX : count;
}

struct rdb_packed rdb_packed_open(enum rdb_packing packing, struct bytes bytes)
{
    struct rdb_packed packed = {.packing = packing, .reader = reader_of(bytes)};
    struct reader *in = &packed.reader;

    if (packing == RDB_INTSET) {
        packed.width = (unsigned)rdb_read_le(in, 4);
        packed.count = rdb_read_le(in, 4);
        require(in, packed.width == 2 || packed.width == 4 || packed.width == 8);
        return packed;
    }
    if (packing == RDB_ZIPMAP) {
        uint8_t pairs = reader_u8(in);
        packed.count = pairs < LENGTH_WIDE ? 2ULL * pairs : UINT64_MAX;
    } else {
        require(in, rdb_read_le(in, 4) == bytes.size);
        packed.last_size = packing == RDB_ZIPLIST ? bytes.size - 1 - rdb_read_le(in, 4) : 0;
        packed.count = read_count(in);
    }
    require(in, reader_left(in) > 0 && in->end[-1] == TERMINATOR);
    if (!in->failed) {
        in->end--;
    }
    return packed;
}

bool rdb_packed_next(struct rdb_packed *packed, struct rdb_item *item)
{
    struct reader *in = &packed->reader;

    *item = (struct rdb_item){0};
    if (reader_left(in) == 0) {
        require(in, packed->count == UINT64_MAX || packed->count == packed->index);
        require(in, packed->previous_size == packed->last_size);
        return false;
    }
    switch (packed->packing) {
    case RDB_LISTPACK:
        read_listpack_item(in, item);
        break;
    case RDB_ZIPLIST:
        read_ziplist_item(packed, item);
        break;
    case RDB_INTSET:
        read_intset_item(packed, item);
        break;
    case RDB_ZIPMAP:
        read_zipmap_item(packed, item);
        break;
    }
    packed->index++;
    return !in->failed;
}

void rdb_packed_take(struct rdb_packed *packed, struct rdb_item *item)
{
    if (!rdb_packed_next(packed, item)) {
        packed->reader.failed = true;
        *item = (struct rdb_item){0};
    }
}

int64_t rdb_packed_take_integer(struct rdb_packed *packed)
{
    struct rdb_item item;

    rdb_packed_take(packed, &item);
    require(&packed->reader, item.is_integer || bytes_to_i64(item.string, &item.integer));
    return item.integer;
}

struct bytes rdb_item_text(struct rdb_item *item)
{
    return item->is_integer ? rdb_format_integer(item->integer, item->digits) : item->string;
}

/* ---- Writing listpacks ---- */

struct rdb_listpack rdb_listpack_begin(struct buf *out)
{
    const struct rdb_listpack listpack = {.out = out, .start = out->size};

    (void)buf_reserve(out, 4 + 2); /* rdb_listpack_end fills in the header. */
    return listpack;
}

static void end_item(struct rdb_listpack *listpack, size_t item_start)
{
    size_t length = listpack->out->size - item_start;
    unsigned size = back_length_size(length);

    for (unsigned i = 0; i < size; i++) {
        buf_put_u8(listpack->out, back_length_byte(length, size, i));
    }
    listpack->count++;
}

static bool fits_bits(int64_t number, unsigned bits)
{
    return bits == 64 || (number >= -(1LL << (bits - 1)) && number < 1LL << (bits - 1));
}

void rdb_listpack_put_integer(struct rdb_listpack *listpack, int64_t number)
{
    struct buf *out = listpack->out;
    size_t start = out->size;

    if (number >= 0 && number < LISTPACK_STRING_6) {
        buf_put_u8(out, (uint8_t)number);
    } else if (fits_bits(number, 13)) {
        buf_put_be16(out, (uint16_t)(LISTPACK_INTEGER_13 << 8 | (number & 0x1fff)));
    } else {
        unsigned index = 0;
        while (!fits_bits(number, 8 * LISTPACK_WIDTHS[index])) {
            index++;
        }
        buf_put_u8(out, (uint8_t)(LISTPACK_INTEGER_WIDE + index));
        rdb_put_le(out, (uint64_t)number, LISTPACK_WIDTHS[index]);
    }
    end_item(listpack, start);
}

void rdb_listpack_put(struct rdb_listpack *listpack, struct bytes value)
{
    struct buf *out = listpack->out;
    size_t start = out->size;
    int64_t number;

    if (bytes_to_i64(value, &number)) {
        rdb_listpack_put_integer(listpack, number);
        return;
    }
    if (value.size < 1 << 6) {
        buf_put_u8(out, (uint8_t)(LISTPACK_STRING_6 | value.size));
    } else if (value.size < 1 << 12) {
        buf_put_be16(out, (uint16_t)(LISTPACK_STRING_12 << 8 | value.size));
    } else {
        buf_put_u8(out, LISTPACK_STRING_32);
        rdb_put_le(out, value.size, 4);
    }
    buf_put_bytes(out, value);
    end_item(listpack, start);
}

void rdb_listpack_end(struct rdb_listpack *listpack)
{
    struct buf *out = listpack->out;

    buf_put_u8(out, TERMINATOR);
    size_t end = out->size;
    ASSERT(end - listpack->start <= UINT32_MAX);
    out->size = listpack->start;
    rdb_put_le(out, end - listpack->start, 4);
    rdb_put_le(out, MIN(listpack->count, (uint64_t)COUNT_UNKNOWN), 2);
    out->size = end;
    rdb_wrap_string(out, listpack->start);
}
