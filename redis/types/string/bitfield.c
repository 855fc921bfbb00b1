#include "redis/types/string/bitfield.h"

#include "redis/types/string/bitmap.h"

enum field_action { FIELD_GET, FIELD_SET, FIELD_INCRBY, FIELD_OVERFLOW, FIELD_ACTIONS_COUNT };
enum overflow { OVERFLOW_WRAP, OVERFLOW_SAT, OVERFLOW_FAIL, OVERFLOWS_COUNT };

/* One subcommand. */
struct field {
    enum field_action action;
    enum overflow overflow; /* Carries over from the preceding subcommand. */
    bool is_signed;
    unsigned width;
    uint64_t offset;
    int64_t operand;
};

/* ---- Parsing ---- */

static unsigned find_word(struct bytes word, const char *const *names, unsigned count)
{
    unsigned i = 0;

    while (i < count && !bytes_match_option(word, names[i])) {
        i++;
    }
    return i;
}

static bool parse_type(struct reply *reply, struct bytes text, struct field *field)
{
    int64_t width = 0;

    field->is_signed = text.size > 0 && text.data[0] == 'i';
    if (text.size == 0 || (!field->is_signed && text.data[0] != 'u') ||
        !bytes_to_i64((struct bytes){text.data + 1, text.size - 1}, &width) || width < 1 ||
        width > (field->is_signed ? 64 : 63)) {
        reply_error(reply, "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is "
                           "not supported but i64 is.");
        return false;
    }
    field->width = (unsigned)width;
    return true;
}

/* Parse the subcommand at argument `*at`, and advance. Return false after replying with an error.
 */
static bool parse_field(const struct data_call *call, uint32_t *at, struct field *field)
{
    static const char *const ACTIONS[] = {"GET", "SET", "INCRBY", "OVERFLOW"};
    static const char *const OVERFLOWS[] = {"WRAP", "SAT", "FAIL"};
    static const uint32_t SIZES[] = {3, 4, 4, 2};
    const struct bytes *args = call->argv + *at;

    field->action = (enum field_action)find_word(args[0], ACTIONS, FIELD_ACTIONS_COUNT);
    if (field->action == FIELD_ACTIONS_COUNT || SIZES[field->action] > call->argc - *at) {
        reply_error(call->reply, ERROR_SYNTAX);
        return false;
    }
    *at += SIZES[field->action];
    if (field->action == FIELD_OVERFLOW) {
        field->overflow = (enum overflow)find_word(args[1], OVERFLOWS, OVERFLOWS_COUNT);
        if (field->overflow == OVERFLOWS_COUNT) {
            reply_error(call->reply, "ERR Invalid OVERFLOW type specified");
        }
        return field->overflow != OVERFLOWS_COUNT;
    }
    return parse_type(call->reply, args[1], field) &&
           bitmap_parse_offset(call->reply, args[2], field->width, &field->offset) &&
           (field->action == FIELD_GET || data_parse_i64(call->reply, args[3], &field->operand));
}

/* ---- Arithmetic ---- */

/* Return the number that the low bits of `bits` represent in the field. */
static int64_t wrap(const struct field *field, uint64_t bits)
{
    uint64_t mask = UINT64_MAX >> (64 - field->width);
    bool is_negative = field->is_signed && (bits >> (field->width - 1) & 1) != 0;

    return (int64_t)(is_negative ? bits | ~mask : bits & mask);
}

/* Compute the field's new value. Return false if it overflows under OVERFLOW FAIL. */
static bool next_value(const struct field *field, int64_t old, int64_t *next)
{
    int64_t max = (int64_t)(((uint64_t)1 << (field->width - field->is_signed)) - 1);
    int64_t min = field->is_signed ? -max - 1 : 0;
    bool wrapped =
        __builtin_add_overflow(field->action == FIELD_SET ? 0 : old, field->operand, next);
    /* In Redis, SET treats some negative operands as too large: all for an unsigned field, and for
     * a signed one those whose distance from the maximum exceeds 63 bits. */
    bool is_huge =
        field->action == FIELD_SET && field->operand < (field->is_signed ? max - INT64_MAX : 0);
    bool is_above = is_huge || (wrapped ? field->operand > 0 : *next > max);

    if (!wrapped && *next >= min && *next <= max) {
        return true;
    }
    *next = field->overflow == OVERFLOW_WRAP ? wrap(field, (uint64_t)*next) : is_above ? max : min;
    return field->overflow != OVERFLOW_FAIL;
}

/* Run a subcommand. Return true if a field has changed. */
static bool run_field(struct reply *reply, const struct field *field, struct string_value *string)
{
    int64_t old = wrap(field, bitmap_read(string, field->offset, field->width)), next;

    if (field->action == FIELD_GET) {
        reply_integer(reply, old);
        return false;
    }
    if (!next_value(field, old, &next)) {
        reply_null(reply);
        return false;
    }
    if (next != old) {
        bitmap_write(string, field->offset, field->width, (uint64_t)next);
    }
    reply_integer(reply, field->action == FIELD_SET ? old : next);
    return next != old;
}

void apply_bitfield(struct data_call *call)
{
    struct field field = {.overflow = OVERFLOW_WRAP};
    uint64_t size = 0; /* The bytes that the writes need. */
    size_t count = 0;
    struct string_value string;

    for (uint32_t at = 2; at < call->argc; count += field.action != FIELD_OVERFLOW) {
        if (!parse_field(call, &at, &field)) {
            return;
        }
        if (field.action == FIELD_SET || field.action == FIELD_INCRBY) {
            size = MAX(size, (field.offset + field.width + 7) / 8);
        }
    }
    if (size > 0 && call->command->variant == 1) {
        reply_error(call->reply, "ERR BITFIELD_RO only supports the GET subcommand");
        return;
    }
    if (!string_value_open(call, call->argv[1], size == 0 ? DATA_LOOKUP : 0, &string)) {
        return;
    }
    bool changed = size > string.size;
    if (changed) {
        string_value_write(&string, size, BYTES_LITERAL(""));
    }
    reply_array(call->reply, count);
    field.overflow = OVERFLOW_WRAP;
    for (uint32_t at = 2; at < call->argc && parse_field(call, &at, &field);) {
        if (field.action != FIELD_OVERFLOW && run_field(call->reply, &field, &string)) {
            changed = true;
        }
    }
    if (changed) {
        string_value_save(&string, "setbit");
    }
}
