/* quorum/record/number.c - arithmetic on numbers in text form. */
#include "quorum/record/number.h"

#include <errno.h>
#include <fenv.h>
#include <float.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

enum { FLOAT_TEXT_MAX = 5 * 1024 }; /* Redis rejects floats of this length or more. */

/* -- Exact decimals. */

struct decimal {
    bool negative;
    struct bytes whole, fraction;
};

/* Return false unless `text` is an exact decimal as number.h defines it. */
static bool decimal_parse(struct bytes text, struct decimal *out)
{
    struct decimal decimal = {.negative = text.size > 0 && text.data[0] == '-'};
    size_t at = decimal.negative, start = at;

    if (text.size == 0) {
        return false;
    }

    while (at < text.size && text.data[at] >= '0' && text.data[at] <= '9') {
        at++;
    }
    decimal.whole = (struct bytes){text.data + start, at - start};
    if (at < text.size && text.data[at] == '.') {
        start = ++at;
        while (at < text.size && text.data[at] >= '0' && text.data[at] <= '9') {
            at++;
        }
        decimal.fraction = (struct bytes){text.data + start, at - start};
        if (decimal.fraction.size == 0) {
            return false;
        }
    }
    *out = decimal;
    return decimal.whole.size > 0 && at == text.size;
}

/* Return the digits of `decimal`, padded with zeros to `whole` places before the point and
 * `fraction` places after it. */
static uint8_t *decimal_digits(const struct decimal *decimal, size_t whole, size_t fraction,
                               struct arena *arena)
{
    uint8_t *digits = arena_alloc_zero(arena, whole + fraction + 1);

    ASSERT(decimal->whole.size <= whole);
    ASSERT(decimal->fraction.size <= fraction);
    for (size_t i = 0; i < decimal->whole.size; i++) {
        digits[whole - decimal->whole.size + i] = decimal->whole.data[i] - '0';
    }
    for (size_t i = 0; i < decimal->fraction.size; i++) {
        digits[whole + i] = decimal->fraction.data[i] - '0';
    }
    return digits;
}

/* Set a to a + sign * b. If the sign is negative, a must not be less than b. */
static void digits_add(uint8_t *a, const uint8_t *b, size_t count, int sign)
{
    int carry = 0;

    ASSERT(sign == 1 || sign == -1);
    for (size_t i = count; i > 0; i--) {
        int digit = a[i - 1] + sign * (b[i - 1] + carry);
        carry = digit > 9 || digit < 0;
        a[i - 1] = (uint8_t)(digit - sign * carry * 10);
    }
    ASSERT(carry == 0);
}

static struct bytes digits_text(const uint8_t *digits, size_t whole, size_t fraction, bool negative,
                                struct arena *arena)
{
    uint8_t *text = arena_alloc(arena, whole + fraction + 2);
    size_t first = 0, size = 0;

    ASSERT(whole > 0);
    while (first + 1 < whole && digits[first] == 0) {
        first++;
    }
    while (fraction > 0 && digits[whole + fraction - 1] == 0) {
        fraction--;
    }
    if (negative && !(first + 1 == whole && digits[first] == 0 && fraction == 0)) {
        text[size++] = '-';
    }
    for (size_t i = first; i < whole + fraction; i++) {
        if (i == whole) {
            text[size++] = '.';
        }
        text[size++] = '0' + digits[i];
    }
    ASSERT(size <= whole + fraction + 2);
    return (struct bytes){text, size};
}

static struct bytes decimals_add(struct decimal a, struct decimal b, struct arena *arena)
{
    size_t whole = MAX(a.whole.size, b.whole.size) + 1; /* One more digit for the carry. */
    size_t fraction = MAX(a.fraction.size, b.fraction.size);
    uint8_t *x = decimal_digits(&a, whole, fraction, arena);
    uint8_t *y = decimal_digits(&b, whole, fraction, arena);

    if (a.negative == b.negative) {
        digits_add(x, y, whole + fraction, 1);
        return digits_text(x, whole, fraction, a.negative, arena);
    }
    if (memcmp(x, y, whole + fraction) >= 0) {
        digits_add(x, y, whole + fraction, -1);
        return digits_text(x, whole, fraction, a.negative, arena);
    }
    digits_add(y, x, whole + fraction, -1);
    return digits_text(y, whole, fraction, b.negative, arena);
}

static struct bytes number_sum(struct bytes a, struct bytes b, bool subtract, struct arena *arena)
{
    struct decimal x = {0}, y = {0};
    int64_t i, j, sum;

    if (bytes_to_i64(a, &i) && bytes_to_i64(b, &j) &&
        !(subtract ? __builtin_sub_overflow(i, j, &sum) : __builtin_add_overflow(i, j, &sum))) {
        return bytes_of(arena_printf(arena, "%lld", (long long)sum));
    }
    /* A peer or a record may hold invalid text, which counts as 0. */
    if (!decimal_parse(a, &x)) {
        x = (struct decimal){0};
    }
    if (!decimal_parse(b, &y)) {
        y = (struct decimal){0};
    }
    y.negative = y.negative != subtract;
    return decimals_add(x, y, arena);
}

struct bytes number_add(struct bytes a, struct bytes b, struct arena *arena)
{
    return number_sum(a, b, false, arena);
}

struct bytes number_subtract(struct bytes a, struct bytes b, struct arena *arena)
{
    return number_sum(a, b, true, arena);
}

/* -- Floats. */

enum { FLOAT_BITS = 64 }; /* Of the significand. */

static_assert(LDBL_MANT_DIG >= FLOAT_BITS && LDBL_MAX_EXP == 16384, "see number.h");

long double number_round_float(long double value, long double remainder)
{
    int exponent;

    if (LDBL_MANT_DIG == FLOAT_BITS || !isfinite(value)) {
        return value;
    }
    (void)frexpl(value, &exponent);
    int shift = FLOAT_BITS - MAX(exponent, LDBL_MIN_EXP); /* A subnormal number has fewer bits. */
    long double scaled = ldexpl(value, shift);
    if (remainder != 0 && scaled - floorl(scaled) == 0.5L) {
        scaled += copysignl(0.5L, remainder);
    }
    return ldexpl(rintl(scaled), -shift);
}

/* `value` is the result of strtold for `text`. Return the sign of what it has rounded off, or 0 if
 * number_round_float does not need it. */
static int parsed_remainder(const char *text, long double value)
{
    if (number_round_float(value, -1) == number_round_float(value, 1)) {
        return 0;
    }
    (void)fesetround(FE_DOWNWARD);
    long double below = strtold(text, NULL);
    (void)fesetround(FE_UPWARD);
    long double above = strtold(text, NULL);
    (void)fesetround(FE_TONEAREST);
    return (above > value) - (below < value);
}

/* The remainder of a sum is exact if the larger operand is subtracted first (Dekker, 1971). */
static long double float_add(long double a, long double b)
{
    long double sum = a + b;

    return number_round_float(sum, fabsl(a) >= fabsl(b) ? b - (sum - a) : a - (sum - b));
}

bool number_parse_float(struct bytes text, struct arena *arena, long double *out)
{
    char *end;

    if (text.size == 0 || text.size >= FLOAT_TEXT_MAX) {
        return false;
    }
    char *copy = arena_alloc_zero(arena, text.size + 1);
    memcpy(copy, text.data, text.size);
    if (strchr(" \t\n\v\f\r", copy[0]) != NULL) {
        return false;
    }
    errno = 0;
    long double parsed = strtold(copy, &end);
    bool has_range_error = errno == ERANGE;
    long double value = number_round_float(parsed, parsed_remainder(copy, parsed));
    bool out_of_range = (has_range_error || value != parsed) && (isinf(value) || value == 0);
    if ((size_t)(end - copy) != text.size || out_of_range || isnan(value)) {
        return false;
    }
    *out = value;
    return true;
}

/* Print a float in the format of an INCRBYFLOAT reply. */
static struct bytes float_text(long double value, struct arena *arena)
{
    struct bytes text = bytes_of(arena_printf(arena, "%.17Lf", value));

    ASSERT(isfinite(value));
    while (text.data[text.size - 1] == '0') {
        text.size--;
    }
    text.size -= text.data[text.size - 1] == '.';
    ASSERT(text.size > 0);
    return bytes_equal(text, bytes_of("-0")) ? bytes_of("0") : text;
}

bool number_of(struct bytes text, struct arena *arena, struct bytes *out)
{
    struct decimal decimal;
    long double value;

    if (text.size < FLOAT_TEXT_MAX && decimal_parse(text, &decimal)) {
        *out = text;
        return true;
    }
    if (!number_parse_float(text, arena, &value) || isinf(value)) {
        return false;
    }
    *out = float_text(value, arena);
    return true;
}

/* -- INCRBY and INCRBYFLOAT. */

enum number_error number_increment(struct bytes value, struct bytes amount, struct arena *arena,
                                   struct bytes *out)
{
    int64_t old, add, sum;

    if (!bytes_to_i64(value, &old) || !bytes_to_i64(amount, &add)) {
        return NUMBER_NOT_INTEGER;
    }
    if (__builtin_add_overflow(old, add, &sum)) {
        return NUMBER_OVERFLOW;
    }
    *out = bytes_of(arena_printf(arena, "%lld", (long long)sum));
    return NUMBER_OK;
}

enum number_error number_increment_float(struct bytes value, struct bytes amount,
                                         struct arena *arena, struct bytes *out)
{
    long double old, add;

    if (!number_parse_float(value, arena, &old) || !number_parse_float(amount, arena, &add)) {
        return NUMBER_NOT_FLOAT;
    }
    long double sum = float_add(old, add);
    if (!isfinite(sum)) {
        return NUMBER_NOT_FINITE;
    }
    *out = float_text(sum, arena);
    return NUMBER_OK;
}
