#include "redis/types/string/bitmap.h"

/* ---- Single bits ---- */

bool bitmap_parse_offset(struct reply *reply, struct bytes text, unsigned width, uint64_t *offset)
{
    const int64_t bits_max = (int64_t)STRING_SIZE_MAX * 8;
    bool is_scaled = width != 0 && text.size > 0 && text.data[0] == '#';
    int64_t number;

    if (is_scaled) {
        text = (struct bytes){text.data + 1, text.size - 1};
    }
    if (!bytes_to_i64(text, &number) || number < 0 || number >= bits_max ||
        (number *= is_scaled ? width : 1) >= bits_max) {
        reply_error(reply, "ERR bit offset is not an integer or out of range");
        return false;
    }
    *offset = (uint64_t)number;
    return true;
}

static bool bit_at(const uint8_t *data, uint64_t offset)
{
    return (data[offset / 8] >> (7 - offset % 8) & 1) != 0;
}

/* Return a copy of the bytes that hold the `width` bits from `offset` on. */
static struct buf read_bytes(const struct string_value *string, uint64_t offset, unsigned width)
{
    size_t size = (offset % 8 + width + 7) / 8;
    struct buf bytes = arena_buf(data_arena(string->call), size);

    string_value_read(string, offset / 8, size, &bytes);
    return bytes;
}

uint64_t bitmap_read(const struct string_value *string, uint64_t offset, unsigned width)
{
    const struct buf bytes = read_bytes(string, offset, width);
    uint64_t bits = 0;

    for (unsigned i = 0; i < width; i++) {
        bits = bits << 1 | bit_at(bytes.data, offset % 8 + i);
    }
    return bits;
}

void bitmap_write(struct string_value *string, uint64_t offset, unsigned width, uint64_t bits)
{
    const struct buf bytes = read_bytes(string, offset, width);

    for (uint64_t at = offset % 8 + width; at-- > offset % 8; bits >>= 1) {
        bytes.data[at / 8] ^= (uint8_t)(((bits & 1) ^ bit_at(bytes.data, at)) << (7 - at % 8));
    }
    string_value_write(string, offset / 8, buf_bytes(&bytes));
}

void apply_getbit(struct data_call *call)
{
    struct string_value string;
    uint64_t offset;

    if (bitmap_parse_offset(call->reply, call->argv[2], 0, &offset) &&
        string_value_open(call, call->argv[1], DATA_LOOKUP, &string)) {
        reply_integer(call->reply, (int64_t)bitmap_read(&string, offset, 1));
    }
}

void apply_setbit(struct data_call *call)
{
    struct string_value string;
    uint64_t offset;
    int64_t bit;

    if (!bitmap_parse_offset(call->reply, call->argv[2], 0, &offset)) {
        return;
    }
    if (!bytes_to_i64(call->argv[3], &bit) || (bit != 0 && bit != 1)) {
        reply_error(call->reply, "ERR bit is not an integer or out of range");
        return;
    }
    if (!string_value_open(call, call->argv[1], 0, &string)) {
        return;
    }
    int64_t old = (int64_t)bitmap_read(&string, offset, 1);
    if (old != bit || offset / 8 >= string.size) {
        bitmap_write(&string, offset, 1, (uint64_t)bit);
        string_value_save(&string, "setbit");
    }
    reply_integer(call->reply, old);
}

/* ---- BITCOUNT, BITPOS ---- */

/* Count the 1 bits at offsets first..last. */
static int64_t count_bits(const struct string_value *string, uint64_t first, uint64_t last)
{
    struct extent_iterator extents = string_value_iterate(string, first / 8, last / 8 + 1);
    struct extent extent;
    int64_t count = 0;

    while (string_value_next(&extents, &extent)) {
        uint64_t base = extent.offset * 8, end = MIN(last + 1, extent_end(extent) * 8) - base;
        for (uint64_t i = MAX(first, base) - base; i < end;) {
            if (i % 8 == 0 && end - i >= 64) {
                count += __builtin_popcountll(be64_at(extent.bytes.data + i / 8));
                i += 64;
            } else {
                count += bit_at(extent.bytes.data, i++);
            }
        }
        collection_release_pages(string->call);
    }
    return count;
}

/* Return the first offset in first..last that holds `bit`, or -1. */
static int64_t find_bit(const struct string_value *string, uint64_t first, uint64_t last, bool bit)
{
    struct extent_iterator extents = string_value_iterate(string, first / 8, last / 8 + 1);
    struct extent extent;

    /* A search for 0 ends at the first hole. */
    while (string_value_next(&extents, &extent) && (bit || extent.offset * 8 <= first)) {
        uint64_t base = extent.offset * 8, end = MIN(last + 1, extent_end(extent) * 8) - base;
        for (uint64_t i = MAX(first, base) - base; i < end;) {
            if (i % 8 == 0 && end - i >= 64 &&
                be64_at(extent.bytes.data + i / 8) == (bit ? 0 : UINT64_MAX)) {
                i += 64;
            } else if (bit_at(extent.bytes.data, i) == bit) {
                return (int64_t)(base + i);
            } else {
                i++;
            }
        }
        first = base + end;
        collection_release_pages(string->call);
    }
    return !bit && first <= last ? (int64_t)first : -1;
}

/* Parse BIT or BYTE. Return false after replying with an error. */
static bool parse_unit(struct data_call *call, struct bytes word, bool *in_bits)
{
    *in_bits = bytes_match_option(word, "BIT");
    if (!*in_bits && !bytes_match_option(word, "BYTE")) {
        reply_error(call->reply, ERROR_SYNTAX);
        return false;
    }
    return true;
}

/* Convert a range of bits or bytes to bit offsets in `size` bytes. Return false if it is empty. */
static bool resolve_range(uint64_t size, bool in_bits, int64_t *first, int64_t *last)
{
    if (!data_clamp_range(first, last, (int64_t)size * (in_bits ? 8 : 1))) {
        return false;
    }
    if (!in_bits) {
        *first *= 8;
        *last = *last * 8 + 7;
    }
    return true;
}

/* As in Redis, the range of BITCOUNT and BITPOS is checked only if the key exists. */
/* Parse [start [end [BYTE | BIT]]] from argument `at` on. Return false after an error reply. */
static bool parse_range(struct data_call *call, uint32_t at, int64_t *first, int64_t *last,
                        bool *in_bits)
{
    uint32_t count = call->argc - at;

    if (count > 3) {
        reply_error(call->reply, ERROR_SYNTAX);
        return false;
    }
    return (count < 1 || data_parse_i64(call->reply, call->argv[at], first)) &&
           (count < 3 || parse_unit(call, call->argv[at + 2], in_bits)) &&
           (count < 2 || data_parse_i64(call->reply, call->argv[at + 1], last));
}

void apply_bitcount(struct data_call *call)
{
    int64_t first = 0, last = -1;
    bool in_bits = false;
    struct string_value string;

    if (!parse_range(call, 2, &first, &last, &in_bits) ||
        !string_value_open(call, call->argv[1], DATA_LOOKUP, &string)) {
        return;
    }
    bool is_backwards = first < 0 && last < 0 && first > last;
    if (is_backwards || !resolve_range(string.size, in_bits, &first, &last)) {
        reply_integer(call->reply, 0);
        return;
    }
    reply_integer(call->reply, count_bits(&string, (uint64_t)first, (uint64_t)last));
}

void apply_bitpos(struct data_call *call)
{
    int64_t bit, first = 0, last = -1;
    bool in_bits = false;
    struct string_value string;

    if (!data_parse_i64(call->reply, call->argv[2], &bit)) {
        return;
    }
    if (bit != 0 && bit != 1) {
        reply_error(call->reply, "ERR The bit argument must be 1 or 0.");
        return;
    }
    if (!parse_range(call, 3, &first, &last, &in_bits) ||
        !string_value_open(call, call->argv[1], DATA_LOOKUP, &string)) {
        return;
    }
    if (!string.key.found) {
        reply_integer(call->reply, -bit);
        return;
    }
    if (!resolve_range(string.size, in_bits, &first, &last)) {
        reply_integer(call->reply, -1);
        return;
    }
    int64_t at = find_bit(&string, (uint64_t)first, (uint64_t)last, bit == 1);
    /* Without an end, the bits past the value count as 0. */
    reply_integer(call->reply, at < 0 && bit == 0 && call->argc <= 4 ? last + 1 : at);
}

/* ---- BITOP ---- */

/* Those from BITOP_DIFF on combine the first source with the union of the others. */
enum bit_operator {
    BITOP_AND,
    BITOP_OR,
    BITOP_XOR,
    BITOP_NOT,
    BITOP_ONE,
    BITOP_DIFF,
    BITOP_DIFF1,
    BITOP_ANDOR,
    BITOP_COUNT,
};

enum { SEGMENT_WORDS = 8 * 1024, SEGMENT_SIZE = SEGMENT_WORDS * sizeof(uint64_t) };

struct source {
    struct string_value string;
    struct extent_iterator extents;
    struct extent next; /* The first extent that ends after the bytes that have been combined. */
};

/* A range in which each source is either a hole or a part of one extent. */
struct segment {
    uint64_t first, end;
    uint64_t *result, *repeated, *operand; /* `repeated`: the bits of two sources, for ONE. */
};

/* Combine segment->operand into segment->result. */
static void combine(enum bit_operator operation, const struct segment *segment, size_t words)
{
    for (size_t i = 0; i < words; i++) {
        uint64_t others = segment->result[i], word = segment->operand[i];
        if (operation == BITOP_ONE) {
            segment->repeated[i] |= others & word;
        }
        segment->result[i] = operation == BITOP_OR      ? word | others
                             : operation == BITOP_XOR   ? word ^ others
                             : operation == BITOP_NOT   ? ~word
                             : operation == BITOP_ONE   ? (word | others) & ~segment->repeated[i]
                             : operation == BITOP_DIFF  ? word & ~others
                             : operation == BITOP_DIFF1 ? ~word & others
                                                        : word & others;
    }
}

/* Compute segment->result, from the last source to the first. */
static void combine_all(enum bit_operator operation, const struct source *sources, uint32_t count,
                        const struct segment *segment)
{
    size_t size = segment->end - segment->first, words = (size + 7) / 8;

    memset(segment->result, operation == BITOP_AND ? 0xff : 0, words * 8);
    memset(segment->repeated, 0, words * 8);
    for (uint32_t i = count; i-- > 0;) {
        const struct extent next = sources[i].next;
        memset(segment->operand, 0, words * 8);
        if (next.offset <= segment->first) {
            memcpy(segment->operand, next.bytes.data + (segment->first - next.offset), size);
        }
        combine(i > 0 && operation >= BITOP_DIFF ? BITOP_OR : operation, segment, words);
        data_charge(sources[i].string.call, 1 + (uint32_t)(size / 64));
    }
}

/* Write the result into a string of zeros. Only NOT has to visit the holes of all sources. */
static void write_result(enum bit_operator operation, struct source *sources, uint32_t count,
                         struct string_value *result)
{
    size_t words = MIN((uint64_t)SEGMENT_WORDS, result->size / 8 + 1);
    uint64_t *memory = ARENA_ARRAY(data_arena(result->call), uint64_t, 3 * words);
    struct segment segment = {
        .result = memory, .repeated = memory + words, .operand = memory + 2 * words};

    for (; segment.first < result->size; segment.first = segment.end) {
        bool is_hole = operation != BITOP_NOT;
        segment.end = result->size;
        for (uint32_t i = 0; i < count; i++) {
            struct extent *next = &sources[i].next;
            if (extent_end(*next) <= segment.first &&
                !string_value_next(&sources[i].extents, next)) {
                *next = (struct extent){.offset = result->size};
            }
            bool is_stored = next->offset <= segment.first;
            segment.end = MIN(segment.end, is_stored ? extent_end(*next) : next->offset);
            is_hole = is_hole && !is_stored;
        }
        if (!is_hole) {
            segment.end = MIN(segment.end, (segment.first / SEGMENT_SIZE + 1) * SEGMENT_SIZE);
            combine_all(operation, sources, count, &segment);
            string_value_write(
                result, segment.first,
                (struct bytes){(const uint8_t *)segment.result, segment.end - segment.first});
        }
    }
}

/* Return false after replying with an error. */
static bool parse_operator(struct data_call *call, enum bit_operator *operation)
{
    static const char *const NAMES[] = {"AND", "OR", "XOR", "NOT", "ONE", "DIFF", "DIFF1", "ANDOR"};

    *operation = BITOP_AND;
    while (*operation < BITOP_COUNT && !bytes_match_option(call->argv[1], NAMES[*operation])) {
        (*operation)++;
    }
    if (*operation == BITOP_COUNT) {
        reply_error(call->reply, ERROR_SYNTAX);
    } else if (*operation == BITOP_NOT && call->argc != 4) {
        reply_error(call->reply, "ERR BITOP NOT must be called with a single source key.");
    } else if (*operation >= BITOP_DIFF && call->argc == 4) {
        reply_error_printf(call->reply,
                           "ERR BITOP %s must be called with at least two source keys.",
                           NAMES[*operation]);
    } else {
        return true;
    }
    return false;
}

void apply_bitop(struct data_call *call)
{
    uint32_t count = call->argc - 3;
    enum bit_operator operation;
    uint64_t size = 0;

    if (!parse_operator(call, &operation)) {
        return;
    }
    struct source *sources = data_alloc_array(call, count, sizeof(*sources));
    for (uint32_t i = 0; i < count; i++) {
        struct source *source = &sources[i];
        if (!string_value_open(call, call->argv[3 + i], DATA_LOOKUP, &source->string)) {
            return;
        }
        data_refuse_siblings(call, &source->string.key);
        source->extents = string_value_iterate(&source->string, 0, source->string.size);
        source->next = (struct extent){0};
        size = MAX(size, source->string.size);
    }
    if (operation == BITOP_NOT &&
        !data_check_size(call->reply, call->context->host.options, size)) {
        return;
    }
    struct data_key key = data_get(call, call->argv[2], DATA_METADATA);
    if (size > 0) {
        data_notify_replaced(call, &key, VALUE_STRING);
        key.value = (struct txn_value){.type = VALUE_STRING};
        struct string_value result = string_value_of(call, &key);
        string_value_write(&result, size, BYTES_LITERAL(""));
        write_result(operation, sources, count, &result);
        string_value_save(&result, "set");
    } else {
        data_delete(call, &key);
    }
    if (size == 0 && key.found) {
        data_notify(call, NOTIFY_GENERIC, "del", &key);
    }
    reply_integer(call->reply, (int64_t)size);
}
