#include "node/command/data/bitmap.h"

#include "node/session/invocation.h"
#include "node/session/operation.h"
#include "node/session/outcome.h"

/* The range argument of BITCOUNT or BITPOS, kept in call->variant. call->numbers holds its start
 * and end. */
enum range {
    RANGE_ALL,
    RANGE_OPEN, /* BITPOS without an end: bits past the value count as 0. */
    RANGE_BYTES,
    RANGE_BITS,
    RANGE_NOT_INTEGER, /* This and RANGE_SYNTAX are errors if the key exists. */
    RANGE_SYNTAX,
};

/* ---- Ranges ---- */

/* Return true for a range such as -1 -2, which every command but BITPOS treats as empty. */
static bool is_backwards(int64_t first, int64_t last)
{
    return first < 0 && last < 0 && first > last;
}

/* ---- GETRANGE, GETBIT ---- */

static void on_getrange(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);
    int64_t first = call->numbers[0];
    int64_t last = call->numbers[1];

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        struct bytes out = {NULL, 0};
        if (result->found && !is_backwards(first, last) &&
            invocation_clamp_range(&first, &last, (int64_t)result->value.size)) {
            out = (struct bytes){result->value.data + first, (size_t)(last - first + 1)};
        }
        reply_bulk(&reply, out);
    }
    call_finish(call);
}

enum run run_getrange(struct invocation *in)
{
    if (!invocation_parse_i64(in, in->argv[2], &in->call->numbers[0]) ||
        !invocation_parse_i64(in, in->argv[3], &in->call->numbers[1])) {
        return RUN_REPLIED;
    }
    in->call->value_use = VALUE_RANGE;
    return operation_read_key(in, on_getrange);
}

static bool bit_at(struct bytes value, uint64_t index)
{
    ASSERT(index / 8 < value.size);
    return (value.data[index / 8] >> (7 - index % 8) & 1) != 0;
}

static void on_getbit(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);
    uint64_t index = (uint64_t)(call->numbers[0] * 8 + call->numbers[2]);

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        bool in_value = result->found && index / 8 < result->value.size;
        reply_integer(&reply, in_value && bit_at(result->value, index));
    }
    call_finish(call);
}

enum run run_getbit(struct invocation *in)
{
    const int64_t bits_max = (int64_t)1 << 32; /* Redis strings have at most 512 MB. */
    int64_t index;

    if (!bytes_to_i64(in->argv[2], &index) || index < 0 || index >= bits_max) {
        reply_error(&in->reply, "ERR bit offset is not an integer or out of range");
        return RUN_REPLIED;
    }
    in->call->value_use = VALUE_RANGE;
    in->call->numbers[0] = in->call->numbers[1] = index / 8;
    in->call->numbers[2] = index % 8;
    return operation_read_key(in, on_getbit);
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
            count += bit_at(value, i);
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
        } else if (bit_at(value, i) == bit) {
            return (int64_t)i;
        } else {
            i++;
        }
    }
    return -1;
}

/* Return false after replying with an error if the range argument was invalid. */
static bool check_range(const struct call *call, struct reply *reply)
{
    if (call->variant == RANGE_NOT_INTEGER) {
        reply_error(reply, "ERR value is not an integer or out of range");
        return false;
    }
    if (call->variant == RANGE_SYNTAX) {
        reply_error(reply, "ERR syntax error");
        return false;
    }
    return true;
}

/* Convert the call's range to the bit offsets *first..*last of `value`. Return false if the range
 * is empty. */
static bool range_bits(const struct call *call, struct bytes value, int64_t *first, int64_t *last)
{
    bool in_bits = call->variant == RANGE_BITS;
    int64_t size = (int64_t)value.size;

    *first = call->numbers[0];
    *last = call->numbers[1];
    if (!invocation_clamp_range(first, last, in_bits ? size * 8 : size)) {
        return false;
    }
    if (!in_bits) {
        *first *= 8;
        *last = *last * 8 + 7;
    }
    return true;
}

static void on_bitcount(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        int64_t first;
        int64_t last;
        if (!result->found) {
            reply_integer(&reply, 0);
        } else if (check_range(call, &reply)) {
            bool non_empty = !is_backwards(call->numbers[0], call->numbers[1]) &&
                             range_bits(call, result->value, &first, &last);
            reply_integer(
                &reply, non_empty ? count_bits(result->value, (uint64_t)first, (uint64_t)last) : 0);
        }
    }
    call_finish(call);
}

static void on_bitpos(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);
    bool bit = call->numbers[2] == 1;

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        int64_t first;
        int64_t last;
        if (!result->found) {
            reply_integer(&reply, bit ? -1 : 0);
        } else if (check_range(call, &reply)) {
            int64_t at = -1;
            if (range_bits(call, result->value, &first, &last)) {
                bool open = call->variant == RANGE_ALL || call->variant == RANGE_OPEN;
                at = find_bit(result->value, (uint64_t)first, (uint64_t)last, bit);
                at = at < 0 && !bit && open ? last + 1 : at;
            }
            reply_integer(&reply, at);
        }
    }
    call_finish(call);
}

static enum range unit_of(struct bytes word)
{
    return bytes_match_option(word, "BIT")    ? RANGE_BITS
           : bytes_match_option(word, "BYTE") ? RANGE_BYTES
                                              : RANGE_SYNTAX;
}

enum run run_bitcount(struct invocation *in)
{
    int64_t *numbers = in->call->numbers;
    enum range range = RANGE_BYTES;

    numbers[1] = -1;
    if (in->argc == 2) {
        range = RANGE_ALL;
    } else if (in->argc != 4 && in->argc != 5) {
        range = RANGE_SYNTAX;
    } else if (!bytes_to_i64(in->argv[2], &numbers[0]) || !bytes_to_i64(in->argv[3], &numbers[1])) {
        range = RANGE_NOT_INTEGER;
    } else if (in->argc == 5 && !is_backwards(numbers[0], numbers[1])) {
        range = unit_of(in->argv[4]); /* Redis ignores the unit of an empty range. */
    }
    in->call->variant = (uint8_t)range;
    return operation_read_key(in, on_bitcount);
}

enum run run_bitpos(struct invocation *in)
{
    int64_t *numbers = in->call->numbers;
    enum range range = in->argc == 3 ? RANGE_ALL : in->argc == 4 ? RANGE_OPEN : RANGE_BYTES;

    if (!invocation_parse_i64(in, in->argv[2], &numbers[2])) {
        return RUN_REPLIED;
    }
    if (numbers[2] != 0 && numbers[2] != 1) {
        reply_error(&in->reply, "ERR The bit argument must be 1 or 0.");
        return RUN_REPLIED;
    }
    numbers[1] = -1;
    if (in->argc > 6) {
        range = RANGE_SYNTAX;
    } else if (in->argc > 3 && !bytes_to_i64(in->argv[3], &numbers[0])) {
        range = RANGE_NOT_INTEGER;
    } else if (in->argc == 6) {
        range = unit_of(in->argv[5]);
    }
    if (in->argc > 4 && range != RANGE_SYNTAX && !bytes_to_i64(in->argv[4], &numbers[1])) {
        range = RANGE_NOT_INTEGER;
    }
    in->call->variant = (uint8_t)range;
    return operation_read_key(in, on_bitpos);
}
