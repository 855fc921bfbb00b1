#include "node/http/json.h"

#include <openssl/evp.h>

/* Return the size of the UTF-8 sequence at text[at], or 0 if it is invalid (RFC 3629, section 4).
 */
static size_t sequence_size(struct bytes text, size_t at)
{
    uint8_t first = text.data[at];
    size_t size = first < 0x80 ? 1 : first < 0xc2 ? 0 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
    /* The range of the second byte excludes overlong forms, surrogates and values that are too
     * high. */
    uint8_t low = first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : 0x80;
    uint8_t high = first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : 0xbf;

    if (first > 0xf4 || size > text.size - at) {
        return 0;
    }
    for (size_t i = 1; i < size; i++, low = 0x80, high = 0xbf) {
        if (text.data[at + i] < low || text.data[at + i] > high) {
            return 0;
        }
    }
    return size;
}

static bool is_utf8(struct bytes text)
{
    size_t size = 1;

    for (size_t at = 0; at < text.size && size > 0; at += size) {
        size = sequence_size(text, at);
    }
    return size > 0;
}

void json_put_string(struct buf *out, struct bytes text)
{
    static const char HEX[] = "0123456789abcdef";

    buf_put_u8(out, '"');
    for (size_t at = 0; at < text.size;) {
        size_t size = sequence_size(text, at);
        char byte = (char)text.data[at];
        if (size == 0) {
            buf_put_bytes(out, BYTES_LITERAL("\\ufffd"));
        } else if (byte == '"' || byte == '\\' || byte == '\n') {
            buf_put(out, (char[]){'\\', byte == '\n' ? 'n' : byte}, 2);
        } else if (text.data[at] < ' ') {
            buf_put(out, (char[]){'\\', 'u', '0', '0', HEX[byte >> 4], HEX[byte & 15]}, 6);
        } else {
            buf_put(out, text.data + at, size);
        }
        at += MAX(size, (size_t)1);
    }
    buf_put_u8(out, '"');
}

void json_put_binary_member(struct buf *out, const char *name, struct bytes value)
{
    if (is_utf8(value)) {
        buf_printf(out, "\"%s\":", name);
        json_put_string(out, value);
        return;
    }
    size_t size = (value.size + 2) / 3 * 4;
    buf_printf(out, "\"%s_base64\":\"", name);
    uint8_t *encoded = buf_reserve(out, size + 1);
    (void)EVP_EncodeBlock(encoded, value.data, (int)value.size);
    encoded[size] = '"'; /* This replaces the terminating NUL. */
}
