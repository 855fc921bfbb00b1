#include "base/json.h"

#include "base/base64.h"
#include "base/escape.h"
#include "base/hex.h"

bool json_is_utf8(struct bytes text)
{
    size_t size = 1;

    for (size_t at = 0; at < text.size && size > 0; at += size) {
        size = escape_utf8_size(text, at);
    }
    return size > 0;
}

/* Return how many ASCII characters from text[at] on need no escape. */
static size_t plain_size(struct bytes text, size_t at)
{
    size_t end = at;

    while (end < text.size && text.data[end] >= ' ' && text.data[end] < 0x80 &&
           text.data[end] != '"' && text.data[end] != '\\') {
        end++;
    }
    return end - at;
}

static void put_escaped(struct buf *out, struct bytes text)
{
    for (size_t at = 0; at < text.size;) {
        size_t size = plain_size(text, at);
        if (size == 0) {
            size = escape_utf8_size(text, at);
        }
        char byte = (char)text.data[at];
        if (size == 0) {
            buf_put_bytes(out, BYTES_LITERAL("\\ufffd"));
        } else if (byte == '"' || byte == '\\' || byte == '\n') {
            buf_put(out, (char[]){'\\', byte == '\n' ? 'n' : byte}, 2);
        } else if (text.data[at] < ' ') {
            char escape[] = "\\u00xx";
            hex_encode(&byte, 1, escape + strlen("\\u00"));
            buf_put_bytes(out, BYTES_LITERAL(escape));
        } else {
            buf_put(out, text.data + at, size);
        }
        at += MAX(size, (size_t)1);
    }
}

static void put_comma(struct buf *out)
{
    uint8_t last = out->size == 0 ? '\n' : out->data[out->size - 1];

    if (last != '{' && last != '[' && last != ':' && last != '\n') {
        buf_put_u8(out, ',');
    }
}

/* Append everything that precedes a value. The name is followed by `suffix`. */
static void put_name(struct buf *out, const char *name, const char *suffix)
{
    put_comma(out);
    if (name != NULL) {
        buf_put_u8(out, '"');
        put_escaped(out, bytes_of(name));
        buf_put_bytes(out, bytes_of(suffix));
        buf_put_bytes(out, BYTES_LITERAL("\":"));
    }
}

void json_put_raw(struct buf *out, const char *name, struct bytes json)
{
    put_name(out, name, "");
    buf_put_bytes(out, json);
}

void json_begin_object(struct buf *out, const char *name)
{
    json_put_raw(out, name, BYTES_LITERAL("{"));
}

void json_end_object(struct buf *out)
{
    buf_put_u8(out, '}');
}

void json_begin_array(struct buf *out, const char *name)
{
    json_put_raw(out, name, BYTES_LITERAL("["));
}

void json_end_array(struct buf *out)
{
    buf_put_u8(out, ']');
}

void json_break_line(struct buf *out)
{
    json_put_raw(out, NULL, BYTES_LITERAL("\n"));
}

void json_end_name(struct buf *out)
{
    buf_put_u8(out, ':');
}

void json_put_bytes(struct buf *out, const char *name, struct bytes text)
{
    json_put_raw(out, name, BYTES_LITERAL("\""));
    put_escaped(out, text);
    buf_put_u8(out, '"');
}

void json_put_text(struct buf *out, const char *name, const char *text)
{
    json_put_bytes(out, name, bytes_of(text));
}

static void put_base64(struct buf *out, struct bytes value)
{
    buf_put_u8(out, '"');
    base64_put(out, value, BASE64_STANDARD);
    buf_put_u8(out, '"');
}

void json_put_base64(struct buf *out, const char *name, struct bytes value)
{
    put_name(out, name, "");
    put_base64(out, value);
}

void json_put_binary(struct buf *out, const char *name, struct bytes value)
{
    if (json_is_utf8(value)) {
        json_put_bytes(out, name, value);
        return;
    }
    put_name(out, name, "_base64");
    put_base64(out, value);
}

void json_put_u64(struct buf *out, const char *name, uint64_t value)
{
    put_name(out, name, "");
    buf_printf(out, "%llu", (unsigned long long)value);
}

void json_put_i64(struct buf *out, const char *name, int64_t value)
{
    put_name(out, name, "");
    buf_printf(out, "%lld", (long long)value);
}

void json_put_optional(struct buf *out, const char *name, uint64_t value, uint64_t none)
{
    if (value == none) {
        json_put_raw(out, name, BYTES_LITERAL("null"));
    } else {
        json_put_u64(out, name, value);
    }
}

void json_put_double(struct buf *out, const char *name, double value, int decimals)
{
    put_name(out, name, "");
    buf_printf(out, "%.*f", decimals, value);
}

void json_put_bool(struct buf *out, const char *name, bool value)
{
    json_put_raw(out, name, bytes_of(value ? "true" : "false"));
}
