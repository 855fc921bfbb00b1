#include "base/hex.h"

static const char DIGITS[] = "0123456789abcdef";

char *hex_encode(const void *data, size_t size, char *out)
{
    const uint8_t *bytes = data;

    for (size_t i = 0; i < size; i++) {
        out[2 * i] = DIGITS[bytes[i] >> 4];
        out[2 * i + 1] = DIGITS[bytes[i] & 15];
    }
    out[2 * size] = '\0';
    return out;
}

char *hex_text(struct arena *arena, const void *data, size_t size)
{
    return hex_encode(data, size, arena_alloc(arena, 2 * size + 1));
}

/* Return the value of a digit, or -1. */
static int value_of(uint8_t digit)
{
    if (digit >= '0' && digit <= '9') {
        return digit - '0';
    }
    uint8_t lower = digit | 0x20;
    return lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

bool hex_decode(struct bytes digits, uint8_t *out)
{
    for (size_t i = 0; i < digits.size / 2; i++) {
        int high = value_of(digits.data[2 * i]), low = value_of(digits.data[2 * i + 1]);
        if (high < 0 || low < 0) {
            return false;
        }
        out[i] = (uint8_t)(16 * high + low);
    }
    return digits.size % 2 == 0;
}

bool hex_is_lower_case(struct bytes text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (memchr(DIGITS, text.data[i], sizeof(DIGITS) - 1) == NULL) {
            return false;
        }
    }
    return true;
}
