#include "base/escape.h"

size_t escape_utf8_size(struct bytes text, size_t at)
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

/* Return the size of the character at text[at], or 0 if it is not printable. */
static size_t printable_size(struct bytes text, size_t at)
{
    size_t size = escape_utf8_size(text, at);
    uint32_t code = text.data[at] & (size == 1 ? 0x7fU : 0x7fU >> size);

    for (size_t i = 1; i < size; i++) {
        code = code << 6 | (text.data[at + i] & 0x3fU);
    }
    bool is_control = code < ' ' || (code >= 0x7f && code < 0xa0);
    bool is_layout = (code >= 0x2028 && code <= 0x202e) || (code >= 0x2066 && code <= 0x2069);
    return is_control || is_layout ? 0 : size;
}

void escape_put(struct buf *out, struct bytes text, enum escape_style style, const char *separators)
{
    size_t size_max = style == ESCAPE_NAME ? 4 : 1;

    for (size_t at = 0; at < text.size;) {
        uint8_t byte = text.data[at];
        size_t size = printable_size(text, at);
        if (size > 0 && size <= size_max && strchr(separators, byte) == NULL) {
            buf_put(out, text.data + at, size);
            at += size;
            continue;
        }
        if (style == ESCAPE_MASK) {
            buf_put_u8(out, '?');
        } else {
            buf_printf(out, style == ESCAPE_PERCENT ? "%%%02X" : "\\x%02x", byte);
        }
        at++;
    }
}

const char *escape_text(struct arena *arena, struct bytes text, enum escape_style style,
                        const char *separators)
{
    struct buf out = arena_buf(arena, 4 * text.size + 1);

    escape_put(&out, text, style, separators);
    buf_put_u8(&out, '\0');
    return (const char *)out.data;
}

void escape_message(char *message, const char *kept)
{
    const struct bytes text = bytes_of(message);

    for (size_t at = 0; at < text.size;) {
        size_t size = printable_size(text, at);
        if (size == 0 && strchr(kept, message[at]) == NULL) {
            message[at] = '?';
        }
        at += MAX(size, (size_t)1);
    }
}
