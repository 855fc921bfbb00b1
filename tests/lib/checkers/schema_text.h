/* tests/lib/checkers/schema_text.h - prints any struct that has a schema, with all that it holds.
 *
 * Two values are equal if their texts are. */
#pragma once

#include "base/schema.h"

static inline void schema_text(const struct schema *schema, const void *value, struct buf *out);

static inline void schema_text_bytes(struct bytes bytes, struct buf *out)
{
    buf_put_u8(out, '"');
    for (size_t i = 0; i < bytes.size; i++) {
        uint8_t byte = bytes.data[i];
        buf_printf(out,
                   byte >= ' ' && byte <= '~' && byte != '"' && byte != '\\' ? "%c" : "\\x%02x",
                   byte);
    }
    buf_put_u8(out, '"');
}

static inline void schema_text_item(const struct schema_field *field, const void *item,
                                    struct buf *out)
{
    if (field->kind == SCHEMA_NUMBER) {
        buf_printf(out, "%llu", (unsigned long long)schema_number(field, item));
    } else if (field->kind == SCHEMA_BYTES) {
        schema_text_bytes(*(const struct bytes *)item, out);
    } else if (field->kind == SCHEMA_STRUCT) {
        schema_text(field->schema(), item, out);
    } else {
        struct buf encoded;
        buf_init(&encoded, SIZE_MAX);
        field->custom->encode(item, &encoded);
        schema_text_bytes(buf_bytes(&encoded), out);
        buf_release(&encoded);
    }
}

/* Append `{name=value name=value,value ...}`. */
static inline void schema_text(const struct schema *schema, const void *value, struct buf *out)
{
    const char *separator = "";

    buf_put_u8(out, '{');
    for (uint32_t i = 1; i < schema->fields_end; i++) {
        const struct schema_field *field = &schema->fields[i];
        uint32_t count;
        const char *items = schema_items(field, value, &count);
        for (size_t j = 0; field->kind != SCHEMA_UNUSED && j < count; j++) {
            buf_printf(out, j > 0 ? "," : "%s%s=", separator, field->name);
            schema_text_item(field, items + j * field->size, out);
            separator = " ";
        }
    }
    buf_put_u8(out, '}');
}
