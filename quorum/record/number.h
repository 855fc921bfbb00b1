/* quorum/record/number.h - numbers as text: exact decimal sums, and floats as Redis 7.0.15 writes
 * them.
 *
 * A counter's parts are summed exactly, so that the sum does not depend on their order: a minus,
 * digits, and perhaps a point and digits. A float that Redis accepts and that is written otherwise
 * (5.0e3, inf) counts as what INCRBYFLOAT would write for it. Pure; results live in the arena. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

/* What a value counts as; false: it is no number. */
MUST_CHECK bool number_of(struct bytes text, struct arena *arena, struct bytes *out);
/* The exact sum (difference) of two results of number_of, without superfluous zeros. Anything else
 * counts as 0. */
struct bytes number_add(struct bytes a, struct bytes b, struct arena *arena);
struct bytes number_subtract(struct bytes a, struct bytes b, struct arena *arena);

enum number_error {
    NUMBER_OK,
    NUMBER_NOT_INTEGER,
    NUMBER_OVERFLOW,
    NUMBER_NOT_FLOAT,
    NUMBER_NOT_FINITE,
};
/* What INCRBY makes of a value: both must be integers of 64 bits, and so is the sum. */
enum number_error number_increment(struct bytes value, struct bytes amount, struct arena *arena,
                                   struct bytes *out);
/* What INCRBYFLOAT makes of it, digit by digit as Redis does on this processor: a long double with
 * 17 digits behind the point, without trailing zeros and never with an exponent. */
enum number_error number_increment_float(struct bytes value, struct bytes amount,
                                         struct arena *arena, struct bytes *out);
