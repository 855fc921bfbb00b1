#include "base/base64.h"

#include <openssl/evp.h>

void base64_put(struct buf *out, struct bytes data, enum base64_form form)
{
    enum { GROUPS = 256 }; /* A group is 3 bytes, or 4 characters. */
    uint8_t text[4 * GROUPS + 1];

    for (size_t at = 0; at < data.size; at += 3 * GROUPS) {
        int count = (int)MIN(data.size - at, (size_t)3 * GROUPS);
        size_t size = (size_t)EVP_EncodeBlock(text, data.data + at, count);
        for (size_t i = 0; form == BASE64_URL && i < size; i++) {
            if (text[i] == '+') {
                text[i] = '-';
            } else if (text[i] == '/') {
                text[i] = '_';
            } else if (text[i] == '=') {
                size = i;
            }
        }
        buf_put(out, text, size);
    }
}

bool base64_get(struct bytes text, enum base64_form form, struct arena *arena, struct bytes *data)
{
    size_t padded_size = (text.size + 3) / 4 * 4, digits_count = 0;
    uint8_t *padded = arena_alloc(arena, padded_size + 1);
    uint8_t *decoded = arena_alloc_zero(arena, padded_size + 1);
    struct buf again;

    for (size_t i = 0; i < padded_size; i++) {
        uint8_t digit = i < text.size ? text.data[i] : '=';
        padded[i] = digit == '-' ? '+' : digit == '_' ? '/' : digit;
        digits_count += digit != '=';
    }
    if (padded_size > INT32_MAX ||
        (text.size > 0 && EVP_DecodeBlock(decoded, padded, (int)padded_size) < 0)) {
        return false;
    }
    /* OpenSSL counts the padding as data, and tolerates white space and stray trailing bits. */
    struct bytes result = {decoded, digits_count * 3 / 4};
    buf_init(&again, SIZE_MAX);
    base64_put(&again, result, form);
    bool is_canonical = bytes_equal(buf_bytes(&again), text);
    buf_release(&again);
    if (is_canonical) {
        *data = result;
    }
    return is_canonical;
}
