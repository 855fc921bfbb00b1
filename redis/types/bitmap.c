#include "redis/types/bitmap.h"

#include "redis/types/string.h"

/* ---- Single bits ---- */

bool bitmap_parse_offset(struct reply *reply, struct bytes text, unsigned width, uint64_t *offset)
{
    const int64_t bits_max = (int64_t)1 << 32; /* Redis strings have at most 512 MB. */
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

bool bitmap_get(struct bytes value, uint64_t offset)
{
    return offset / 8 < value.size && (value.data[offset / 8] >> (7 - offset % 8) & 1) != 0;
}

void bitmap_set(uint8_t *data, uint64_t offset, bool bit)
{
    uint8_t mask = (uint8_t)(0x80 >> offset % 8);

    data[offset / 8] = (uint8_t)(bit ? data[offset / 8] | mask : data[offset / 8] & ~mask);
}

void apply_getbit(struct data_call *call)
{
    struct data_key key;
    uint64_t offset;

    if (!bitmap_parse_offset(call->reply, call->argv[2], 0, &offset)) {
        return;
    }
    if (!data_get_string(call, call->argv[1], DATA_LOOKUP | DATA_CONTENTS, &key)) {
        return;
    }
    reply_integer(call->reply, bitmap_get(key.value.bytes, offset));
}

void apply_setbit(struct data_call *call)
{
    struct data_key key;
    uint64_t offset;
    int64_t bit;

    if (!bitmap_parse_offset(call->reply, call->argv[2], 0, &offset)) {
        return;
    }
    if (!bytes_to_i64(call->argv[3], &bit) || (bit != 0 && bit != 1)) {
        reply_error(call->reply, "ERR bit is not an integer or out of range");
        return;
    }
    if (!data_check_size(call->reply, call->context->host.options, offset / 8 + 1)) {
        return;
    }
    if (!data_get_string(call, call->argv[1], DATA_CONTENTS, &key)) {
        return;
    }
    bool old = bitmap_get(key.value.bytes, offset);
    if (old != (bit == 1) || offset / 8 >= key.value.bytes.size) {
        uint8_t *data = string_copy_padded(call, key.value.bytes, offset / 8 + 1, &key.value.bytes);
        bitmap_set(data, offset, bit == 1);
        data_put(call, &key);
        data_notify(call, NOTIFY_STRING, "setbit", &key);
    }
    reply_integer(call->reply, old);
}

/* ---- BITCOUNT, BITPOS ---- */

/* Count the 1 bits at offsets first..last. */
static int64_t count_bits(struct bytes value, uint64_t first, uint64_t last)
{
    int64_t count = 0;

    for (uint64_t i = first; i <= last;) {
        if (i % 8 == 0 && last - i >= 63) {
            count += __builtin_popcountll(be64_at(value.data + i / 8));
            i += 64;
        } else {
            count += bitmap_get(value, i);
            i++;
        }
    }
    return count;
}

/* Return the first offset in first..last that holds `bit`, or -1. */
static int64_t find_bit(struct bytes value, uint64_t first, uint64_t last, bool bit)
{
    for (uint64_t i = first; i <= last;) {
        if (i % 8 == 0 && last - i >= 63 && be64_at(value.data + i / 8) == (bit ? 0 : UINT64_MAX)) {
            i += 64;
        } else if (bitmap_get(value, i) == bit) {
            return (int64_t)i;
        } else {
            i++;
        }
    }
    return -1;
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

/* Convert a range of bits or bytes to bit offsets of `value`. Return false if it is empty. */
static bool resolve_range(struct bytes value, bool in_bits, int64_t *first, int64_t *last)
{
    if (!data_clamp_range(first, last, (int64_t)value.size * (in_bits ? 8 : 1))) {
        return false;
    }
    if (!in_bits) {
        *first *= 8;
        *last = *last * 8 + 7;
    }
    return true;
}

/* As in Redis, the range of BITCOUNT and BITPOS is checked only if the key exists. */
void apply_bitcount(struct data_call *call)
{
    int64_t first = 0, last = -1;
    bool in_bits = false;
    struct data_key key;

    if (!data_get_string(call, call->argv[1], DATA_LOOKUP | DATA_CONTENTS, &key)) {
        return;
    }
    if (!key.found) {
        reply_integer(call->reply, 0);
        return;
    }
    if (call->argc == 3 || call->argc > 5) {
        reply_error(call->reply, ERROR_SYNTAX);
        return;
    }
    if (call->argc > 2 && (!data_parse_i64(call->reply, call->argv[2], &first) ||
                           !data_parse_i64(call->reply, call->argv[3], &last))) {
        return;
    }
    if (first < 0 && last < 0 && first > last) {
        reply_integer(call->reply, 0);
        return;
    }
    if (call->argc == 5 && !parse_unit(call, call->argv[4], &in_bits)) {
        return;
    }
    if (!resolve_range(key.value.bytes, in_bits, &first, &last)) {
        reply_integer(call->reply, 0);
        return;
    }
    reply_integer(call->reply, count_bits(key.value.bytes, (uint64_t)first, (uint64_t)last));
}

void apply_bitpos(struct data_call *call)
{
    int64_t bit, first = 0, last = -1;
    bool in_bits = false;
    struct data_key key;

    if (!data_parse_i64(call->reply, call->argv[2], &bit)) {
        return;
    }
    if (bit != 0 && bit != 1) {
        reply_error(call->reply, "ERR The bit argument must be 1 or 0.");
        return;
    }
    if (!data_get_string(call, call->argv[1], DATA_LOOKUP | DATA_CONTENTS, &key)) {
        return;
    }
    if (!key.found) {
        reply_integer(call->reply, -bit);
        return;
    }
    if (call->argc > 6) {
        reply_error(call->reply, ERROR_SYNTAX);
        return;
    }
    if ((call->argc > 3 && !data_parse_i64(call->reply, call->argv[3], &first)) ||
        (call->argc > 5 && !parse_unit(call, call->argv[5], &in_bits)) ||
        (call->argc > 4 && !data_parse_i64(call->reply, call->argv[4], &last))) {
        return;
    }
    if (!resolve_range(key.value.bytes, in_bits, &first, &last)) {
        reply_integer(call->reply, -1);
        return;
    }
    int64_t at = find_bit(key.value.bytes, (uint64_t)first, (uint64_t)last, bit == 1);
    /* Without an end, the bits past the value count as 0. */
    reply_integer(call->reply, at < 0 && bit == 0 && call->argc <= 4 ? last + 1 : at);
}

/* ---- BITOP ---- */

enum bit_operator { BITOP_AND, BITOP_OR, BITOP_XOR, BITOP_NOT, BITOP_COUNT };

/* Combine `operand`, padded with zeros, into the `size` bytes of `result`. */
static void combine(enum bit_operator operation, uint8_t *result, size_t size, struct bytes operand)
{
    for (size_t i = 0; i < operand.size; i++) {
        uint8_t byte = operand.data[i];
        result[i] = (uint8_t)(operation == BITOP_AND   ? result[i] & byte
                              : operation == BITOP_OR  ? result[i] | byte
                              : operation == BITOP_XOR ? result[i] ^ byte
                                                       : ~byte);
    }
    if (operation == BITOP_AND) {
        memset(result + operand.size, 0, size - operand.size);
    }
}

/* Return the result of `size` bytes. */
static uint8_t *combine_all(struct data_call *call, enum bit_operator operation, size_t size)
{
    uint8_t *result = arena_alloc_zero(data_arena(call), size);

    for (uint32_t i = 3; i < call->argc; i++) {
        struct data_key key = data_get(call, call->argv[i], 0);
        data_charge(call, (uint32_t)(size / 64));
        combine(i == 3 && operation == BITOP_AND ? BITOP_OR : operation, result, size,
                key.value.bytes);
    }
    return result;
}

void apply_bitop(struct data_call *call)
{
    enum { WORK_BYTES_MAX = 256 * 1024 * 1024 };
    static const char *const NAMES[] = {"AND", "OR", "XOR", "NOT"};
    enum bit_operator operation = BITOP_AND;
    struct data_key key;
    size_t size = 0;

    while (operation < BITOP_COUNT && !bytes_match_option(call->argv[1], NAMES[operation])) {
        operation++;
    }
    if (operation == BITOP_COUNT) {
        reply_error(call->reply, ERROR_SYNTAX);
        return;
    }
    if (operation == BITOP_NOT && call->argc != 4) {
        reply_error(call->reply, "ERR BITOP NOT must be called with a single source key.");
        return;
    }
    for (uint32_t i = 3; i < call->argc; i++) {
        if (!data_get_string(call, call->argv[i], DATA_LOOKUP | DATA_CONTENTS, &key)) {
            return;
        }
        size = MAX(size, key.value.bytes.size);
    }
    key = data_get(call, call->argv[2], 0);
    if (size > WORK_BYTES_MAX / (call->argc - 3)) {
        reply_error(call->reply, "ERR BITOP would block the node: the number of keys times "
                                 "the size of the longest value must be at most 256 MB");
        return;
    }
    if (size > 0) {
        uint8_t *result = combine_all(call, operation, size);
        key.value = (struct txn_value){.type = VALUE_STRING, .bytes = {result, size}};
        data_put(call, &key);
        data_notify(call, NOTIFY_STRING, "set", &key);
    } else {
        data_delete(call, &key);
    }
    if (size == 0 && key.found) {
        data_notify(call, NOTIFY_GENERIC, "del", &key);
    }
    reply_integer(call->reply, (int64_t)size);
}
