/* base/hex.h - converts bytes to and from hexadecimal digits. Digits are written in lower case. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

/* Write two digits for each of the `size` bytes at `data`, and a terminating NUL. Return `out`. */
char *hex_encode(const void *data, size_t size, char *out);
/* Return those digits as a string in `arena`. */
char *hex_text(struct arena *arena, const void *data, size_t size);
/* Decode digits of either case into the digits.size / 2 bytes at `out`. Return false if their
 * number is odd or one is no digit; `out` is undefined then. */
MUST_CHECK bool hex_decode(struct bytes digits, uint8_t *out);
/* Return whether `text` consists of digits in lower case. */
bool hex_is_lower_case(struct bytes text);
