/* quorum/record/number.h - arithmetic on numbers in text form, compatible with Redis 7.0.
 *
 * The sums of a counter are added exactly, so the total does not depend on their order. An exact
 * decimal is an optional minus sign, digits, and optionally a point and more digits. Pure; results
 * are allocated from the arena or point into the input.
 *
 * Each node that reads a counter converts the value beneath it, such as 1.1e3, so all nodes must
 * round alike. A float therefore always has the 64-bit significand of the long double of x86-64.
 * The long double of arm64 has the same exponents, but 113 bits. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

/* Convert `text` to an exact decimal. Other float syntax (5.0e3) is converted as INCRBYFLOAT would
 * print it. Return false if the text is not a finite number. */
MUST_CHECK bool number_of(struct bytes text, struct arena *arena, struct bytes *out);
/* Return the exact sum of two decimals, without leading or trailing zeros. An invalid operand
 * counts as 0. */
struct bytes number_add(struct bytes a, struct bytes b, struct arena *arena);
/* Return the exact difference a - b, in the format of number_add. */
struct bytes number_subtract(struct bytes a, struct bytes b, struct arena *arena);

enum number_error {
    NUMBER_OK,
    NUMBER_NOT_INTEGER,
    NUMBER_OVERFLOW,
    NUMBER_NOT_FLOAT,
    NUMBER_NOT_FINITE,
};
/* Compute INCRBY. Return NUMBER_NOT_INTEGER if an operand is not a 64-bit integer, and
 * NUMBER_OVERFLOW if the sum is not. */
enum number_error number_increment(struct bytes value, struct bytes amount, struct arena *arena,
                                   struct bytes *out);
/* Compute INCRBYFLOAT, and print it with up to 17 decimals and no exponent. Return
 * NUMBER_NOT_FLOAT for an invalid operand, and NUMBER_NOT_FINITE for an infinite or NaN sum. */
enum number_error number_increment_float(struct bytes value, struct bytes amount,
                                         struct arena *arena, struct bytes *out);
/* Parse a float, with scratch memory from `arena`. Like Redis, return false for leading white
 * space, NaN, overflow, and underflow to zero. */
bool number_parse_float(struct bytes text, struct arena *arena, long double *out);
/* Round the result of one long double operation to a float. `remainder` has the sign of the exact
 * result minus `value`, and decides if `value` lies halfway between two floats. */
long double number_round_float(long double value, long double remainder);
