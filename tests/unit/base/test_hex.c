/* tests/unit/base/test_hex.c - hexadecimal digits, compared with those of the C library. */
#include "base/hex.h"
#include "tests/lib/unit.h"

#include <ctype.h>
#include <stdio.h>

TEST(every_byte_is_encoded_as_printf_does_and_decoded_from_either_case)
{
    for (unsigned value = 0; value < 256; value++) {
        uint8_t byte = (uint8_t)value, decoded = 0;
        char expected[3], text[3];
        ck_assert_int_eq(snprintf(expected, sizeof(expected), "%02x", value), 2);
        ck_assert_str_eq(hex_encode(&byte, 1, text), expected);
        ck_assert(hex_decode(bytes_of(text), &decoded) && decoded == byte);
        ck_assert_int_eq(snprintf(text, sizeof(text), "%02X", value), 2);
        ck_assert(hex_decode(bytes_of(text), &decoded) && decoded == byte);
    }
}

TEST(only_pairs_of_digits_are_decoded)
{
    uint8_t out[2];

    for (int value = 0; value < 256; value++) {
        const uint8_t digits[] = {'0', (uint8_t)value, '0'};
        bool is_digit = isxdigit(value) != 0;
        ck_assert(hex_decode((struct bytes){digits, 2}, out) == is_digit);
        ck_assert(hex_decode((struct bytes){digits + 1, 2}, out) == is_digit);
        ck_assert(hex_is_lower_case((struct bytes){digits, 3}) == (is_digit && !isupper(value)));
    }
    ck_assert(!hex_decode(BYTES_LITERAL("abc"), out));
    ck_assert(hex_decode(BYTES_LITERAL(""), out));
}

UNIT_MAIN(every_byte_is_encoded_as_printf_does_and_decoded_from_either_case,
          only_pairs_of_digits_are_decoded)
