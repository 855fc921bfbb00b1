/* redis/rdb/object.c - the value of one key in the RDB format. */
#include "redis/rdb/object.h"

#include "redis/rdb/packed.h"

#include <math.h>
#include <stdlib.h>

enum layout {
    LAYOUT_UNKNOWN,
    LAYOUT_STRING,
    LAYOUT_PLAIN,     /* A count and the elements. */
    LAYOUT_PACKED,    /* One compact sequence. */
    LAYOUT_QUICKLIST, /* A count and the nodes. */
    LAYOUT_STREAM,
    LAYOUT_TEMPLATE, /* All names, and then all values. */
};

enum {
    NODE_PLAIN = 1, /* A node of RDB_TYPE_QUICKLIST_2 is one element, or a listpack. */
    NODE_PACKED = 2,
    SCORE_NAN =
        253, /* A score of RDB_TYPE_ZSET_TEXT begins with one of these, or with its length. */
    SCORE_INFINITY = 254,
    SCORE_MINUS_INFINITY = 255,
};

enum { TIME_SIZE = 8 };
#define REDIS_FIELD_TIME_MAX (((int64_t)1 << 46) - 1)

static const struct encoding {
    enum value_type type;
    enum layout layout;
    enum rdb_packing packing;
    unsigned stream_format;
} ENCODINGS[] = {
#define ENCODING(name, byte, value_type, ...) [name] = {.type = value_type, .layout = __VA_ARGS__},
    RDB_ENCODINGS(ENCODING)
#undef ENCODING
};

struct decoder {
    struct rdb_input *input;
    uint8_t type_byte;
    const struct encoding *encoding;
    const struct rdb_sink *sink;
    void *context;
    struct rdb_text name, value; /* `name` also holds a compact sequence. */
    uint64_t count;              /* The elements that the sink has received. */
    int64_t first_ms;            /* The earliest time in a hash of Redis with field TTLs. */
};

/* ---- Decoding ---- */

bool rdb_object_type(uint8_t type_byte, enum value_type *type)
{
    if (type_byte >= ARRAY_COUNT(ENCODINGS) || ENCODINGS[type_byte].layout == LAYOUT_UNKNOWN) {
        return false;
    }
    *type = ENCODINGS[type_byte].type;
    return true;
}

bool rdb_object_has_field_ttls(uint8_t type_byte)
{
    return type_byte == RDB_TYPE_VALKEY_HASH_TTLS || type_byte == RDB_TYPE_HASH_TTLS ||
           type_byte == RDB_TYPE_HASH_LISTPACK_TTLS;
}

static void emit(struct decoder *decoder, const struct rdb_element *element)
{
    if (rdb_require(decoder->input, !isnan(element->score) && element->expiry_ms >= 0)) {
        (void)rdb_require(decoder->input, decoder->sink->element(decoder->context, element));
        decoder->count++;
    }
}

/* Return NaN unless all of `text` is a number. */
static double parse_score(struct bytes text)
{
    char copy[SCORE_NAN], *end;

    if (text.size == 0 || text.size >= sizeof(copy)) {
        return NAN;
    }
    memcpy(copy, text.data, text.size);
    copy[text.size] = '\0';
    double score = strtod(copy, &end);
    return end == copy + text.size ? score : NAN;
}

static double read_score(struct decoder *decoder)
{
    struct reader *in = &decoder->input->reader;

    if (decoder->type_byte == RDB_TYPE_ZSET_BINARY) {
        uint64_t bits = rdb_read_le(in, sizeof(bits));
        double score;
        memcpy(&score, &bits, sizeof(score));
        return score;
    }
    uint8_t first = reader_u8(in);
    return first == SCORE_INFINITY         ? INFINITY
           : first == SCORE_MINUS_INFINITY ? -INFINITY
           : first == SCORE_NAN            ? NAN
                                           : parse_score(reader_bytes(in, first));
}

/* Read the expiry time before a field of RDB_TYPE_HASH_TTLS. Return -1 if it is out of range. */
static int64_t read_relative_time(struct decoder *decoder)
{
    uint64_t after = rdb_read_length(decoder->input);
    int64_t time;

    return after == 0                                                    ? 0
           : __builtin_add_overflow(decoder->first_ms, after - 1, &time) ? -1
                                                                         : MAX(time, (int64_t)1);
}

static void read_element(struct decoder *decoder)
{
    struct rdb_element element = {
        .expiry_ms = decoder->type_byte == RDB_TYPE_HASH_TTLS ? read_relative_time(decoder) : 0};

    element.name = rdb_read_string(decoder->input, &decoder->name);
    if (decoder->encoding->type == VALUE_HASH) {
        element.value = rdb_read_string(decoder->input, &decoder->value);
    } else if (decoder->encoding->type == VALUE_ZSET) {
        element.score = read_score(decoder);
    }
    if (decoder->type_byte == RDB_TYPE_VALKEY_HASH_TTLS) {
        int64_t time = rdb_read_signed(&decoder->input->reader, TIME_SIZE);
        element.expiry_ms = time == -1 ? 0 : time == 0 ? 1 : time;
    }
    emit(decoder, &element);
}

static void read_packed(struct decoder *decoder)
{
    struct rdb_input *input = decoder->input;
    enum value_type type = decoder->encoding->type;
    struct rdb_packed packed =
        rdb_packed_open(decoder->encoding->packing, rdb_read_string(input, &decoder->name));
    struct rdb_item name, value;

    while (!input->reader.failed && rdb_packed_next(&packed, &name)) {
        struct rdb_element element = {.name = rdb_item_text(&name)};
        if (type == VALUE_HASH) {
            rdb_packed_take(&packed, &value);
            element.value = rdb_item_text(&value);
        } else if (type == VALUE_ZSET) {
            rdb_packed_take(&packed, &value);
            element.score = value.is_integer ? (double)value.integer : parse_score(value.string);
        }
        if (decoder->type_byte == RDB_TYPE_HASH_LISTPACK_TTLS) {
            element.expiry_ms = rdb_packed_take_integer(&packed);
        }
        (void)rdb_require(input, !packed.reader.failed);
        emit(decoder, &element);
    }
    (void)rdb_require(input, !packed.reader.failed);
}

static void read_quicklist_node(struct decoder *decoder)
{
    uint64_t kind =
        decoder->type_byte == RDB_TYPE_QUICKLIST_2 ? rdb_read_length(decoder->input) : NODE_PACKED;

    if (kind == NODE_PLAIN) {
        read_element(decoder);
    } else if (rdb_require(decoder->input, kind == NODE_PACKED)) {
        read_packed(decoder);
    }
}

static void read_each(struct decoder *decoder, void (*read)(struct decoder *decoder))
{
    struct rdb_input *input = decoder->input;

    for (uint64_t left = rdb_read_count(input, 1); left > 0 && !input->reader.failed; left--) {
        read(decoder);
    }
}

/* The names or the values of a hash with a template. */
struct column {
    bool is_packed;
    struct rdb_packed packed;
    struct rdb_item item;
    struct rdb_input strings; /* Unless `is_packed`: at the next one of `left` strings. */
    uint64_t left;
    struct rdb_text *text;
};

/* Step over a listpack, or over `count` strings, and return an iterator over them. */
static struct column read_column(struct rdb_input *input, bool is_packed, uint64_t count,
                                 struct rdb_text *text)
{
    struct column column = {.is_packed = is_packed, .strings = *input, .left = count, .text = text};

    if (is_packed) {
        column.packed = rdb_packed_open(RDB_LISTPACK, rdb_read_string(input, text));
    } else {
        rdb_skip_strings(input, count, text);
    }
    return column;
}

static bool column_next(struct column *column, struct bytes *text)
{
    if (column->is_packed ? !rdb_packed_next(&column->packed, &column->item) : column->left == 0) {
        return false;
    }
    column->left -= !column->is_packed;
    *text = column->is_packed ? rdb_item_text(&column->item)
                              : rdb_read_string(&column->strings, column->text);
    return true;
}

static void read_template(struct decoder *decoder)
{
    struct rdb_input *input = decoder->input;
    uint64_t form = rdb_read_length(input), count = 0;
    struct rdb_element field = {0};

    (void)rdb_require(input, form <= RDB_NAMES_STRINGS);
    uint64_t strings_count = form == RDB_NAMES_STRINGS ? rdb_read_count(input, 1) : 0;
    struct column names =
        read_column(input, form == RDB_NAMES_LISTPACK, strings_count, &decoder->name);
    for (struct column all = names; !input->reader.failed && column_next(&all, &field.name);) {
        count++;
    }
    struct column values = read_column(input, decoder->type_byte == RDB_TYPE_TEMPLATE_LISTPACK,
                                       count, &decoder->value);
    if (values.is_packed) {
        (void)rdb_packed_take_integer(&values.packed); /* The id of the template. */
    }
    while (!input->reader.failed && column_next(&names, &field.name)) {
        (void)rdb_require(input, column_next(&values, &field.value));
        emit(decoder, &field);
    }
    (void)rdb_require(input, !input->reader.failed && !column_next(&values, &field.value) &&
                                 !names.packed.reader.failed && !values.packed.reader.failed);
}

enum rdb_result rdb_object_read(struct rdb_input *input, uint8_t type_byte,
                                const struct rdb_sink *sink, void *context)
{
    struct decoder decoder = {
        .input = input, .type_byte = type_byte, .sink = sink, .context = context};
    enum value_type type;

    if (!rdb_object_type(type_byte, &type)) {
        rdb_fail(input, RDB_UNSUPPORTED_TYPE);
        return rdb_status(input);
    }
    decoder.encoding = &ENCODINGS[type_byte];
    if (type_byte == RDB_TYPE_HASH_TTLS || type_byte == RDB_TYPE_HASH_LISTPACK_TTLS) {
        decoder.first_ms = rdb_read_signed(&input->reader, TIME_SIZE);
    }
    switch (decoder.encoding->layout) {
    case LAYOUT_PLAIN:
        read_each(&decoder, read_element);
        break;
    case LAYOUT_PACKED:
        read_packed(&decoder);
        break;
    case LAYOUT_QUICKLIST:
        read_each(&decoder, read_quicklist_node);
        break;
    case LAYOUT_TEMPLATE:
        read_template(&decoder);
        break;
    case LAYOUT_STREAM:
        rdb_stream_read(input, decoder.encoding->stream_format, &sink->stream, context);
        return rdb_status(input);
    default:
        ASSERT(type == VALUE_STRING);
        read_element(&decoder);
        break;
    }
    return rdb_status(input) == RDB_OK && decoder.count == 0 ? RDB_EMPTY : rdb_status(input);
}

/* ---- Encoding ---- */

void rdb_object_put_element(struct buf *out, enum value_type type,
                            const struct rdb_element *element)
{
    ASSERT(type != VALUE_STREAM);
    rdb_put_string(out, element->name);
    if (type == VALUE_HASH) {
        rdb_put_string(out, element->value);
    } else if (type == VALUE_ZSET) {
        uint64_t bits;
        memcpy(&bits, &element->score, sizeof(bits));
        rdb_put_le(out, bits, sizeof(bits));
    }
}

unsigned rdb_dialect_version(enum rdb_dialect dialect)
{
    static const unsigned VERSIONS[] = {[RDB_COMMON] = 10, [RDB_REDIS] = 12, [RDB_VALKEY] = 80};

    return VERSIONS[dialect];
}

uint8_t rdb_hash_type_byte(enum rdb_dialect dialect)
{
    static const uint8_t TYPES[] = {[RDB_COMMON] = RDB_TYPE_HASH,
                                    [RDB_REDIS] = RDB_TYPE_HASH_TTLS,
                                    [RDB_VALKEY] = RDB_TYPE_VALKEY_HASH_TTLS};

    return TYPES[dialect];
}

void rdb_hash_put_count(struct buf *out, struct rdb_hash_format format, uint64_t count)
{
    if (format.dialect == RDB_REDIS) {
        rdb_put_le(out, (uint64_t)MIN(format.first_ms, REDIS_FIELD_TIME_MAX), TIME_SIZE);
    }
    rdb_put_length(out, count);
}

void rdb_hash_put_field(struct buf *out, struct rdb_hash_format format,
                        const struct rdb_element *field)
{
    if (format.dialect == RDB_REDIS) {
        int64_t after = MIN(field->expiry_ms, REDIS_FIELD_TIME_MAX) -
                        MIN(format.first_ms, REDIS_FIELD_TIME_MAX);
        rdb_put_length(out, field->expiry_ms == 0 ? 0 : (uint64_t)MAX(after, (int64_t)0) + 1);
    }
    rdb_object_put_element(out, VALUE_HASH, field);
    if (format.dialect == RDB_VALKEY) {
        rdb_put_le(out, field->expiry_ms == 0 ? UINT64_MAX : (uint64_t)field->expiry_ms, TIME_SIZE);
    }
}
