#include "base/schema.h"

enum {
    FORM_MASK = (1 << SCHEMA_FORM_BITS) - 1,
    HEAD_SIZE_MAX = 20, /* A tag and a number. */
    ITEM_SIZE_MIN = 2,  /* A tag and one more byte. */
};

/* A larger number is faster to write and read as be64, and at most two bytes longer. */
static const uint64_t VARINT_MAX = (1ULL << 35) - 1;

/* What an empty list or byte string points to, so that it can be passed to memcpy. */
static const max_align_t EMPTY;

/* -- Members. They are accessed with memcpy, because their C types vary. */

static void set_pointer(void *member, const void *pointer)
{
    memcpy(member, &pointer, sizeof(pointer));
}

inline const void *schema_items(const struct schema_field *field, const void *value,
                                uint32_t *count)
{
    const void *items = (const char *)value + field->offset;

    *count = 1;
    if (field->shape != SCHEMA_VALUE) {
        memcpy(&items, (const char *)value + field->offset, sizeof(items));
        *count = items != NULL;
    }
    if (field->shape == SCHEMA_LIST) {
        memcpy(count, (const char *)value + field->count_offset, sizeof(*count));
    }
    return items;
}

inline uint64_t schema_number(const struct schema_field *field, const void *item)
{
    uint64_t number = 0; /* The machine is little-endian: base/bytes.h. */

    if (field->size == 8) {
        memcpy(&number, item, 8);
    } else if (field->size == 1) {
        memcpy(&number, item, 1);
    } else if (field->size == 4) {
        memcpy(&number, item, 4);
    } else {
        memcpy(&number, item, 2);
    }
    return number;
}

inline void schema_set_number(const struct schema_field *field, void *item, uint64_t number)
{
    if (field->size == 8) {
        memcpy(item, &number, 8);
    } else if (field->size == 1) {
        memcpy(item, &number, 1);
    } else if (field->size == 4) {
        memcpy(item, &number, 4);
    } else {
        memcpy(item, &number, 2);
    }
}

/* -- Writing. */

static inline uint8_t *set_varint(uint8_t *at, uint64_t number)
{
    for (; number >= 0x80; number >>= 7) {
        *at++ = (uint8_t)(number | 0x80);
    }
    *at = (uint8_t)number;
    return at + 1;
}

/* Append a tag, and the number, size or count that its form has. */
static void put_head(struct buf *out, uint32_t field_number, enum schema_form form, uint64_t number)
{
    if (out->capacity - out->size < HEAD_SIZE_MAX) {
        (void)buf_reserve(out, HEAD_SIZE_MAX);
        out->size -= HEAD_SIZE_MAX;
    }
    uint8_t *at = set_varint(out->data + out->size, field_number << SCHEMA_FORM_BITS | form);
    if (form == FORM_FIXED) {
        be64_set(at, number);
        at += 8;
    } else if (form != FORM_STRUCT) {
        at = set_varint(at, number);
    }
    out->size = (size_t)(at - out->data);
}

static void put_bytes(struct buf *out, uint32_t number, struct bytes bytes)
{
    put_head(out, number, FORM_BYTES, bytes.size);
    buf_put_bytes(out, bytes);
}

static void put_value(struct buf *out, uint32_t number, const struct schema_field *field,
                      const void *item)
{
    if (field->kind == SCHEMA_NUMBER) {
        uint64_t value = schema_number(field, item);
        put_head(out, number, value > VARINT_MAX ? FORM_FIXED : FORM_VARINT, value);
    } else if (field->kind == SCHEMA_BYTES) {
        put_bytes(out, number, *(const struct bytes *)item);
    } else if (field->kind == SCHEMA_STRUCT) {
        put_head(out, number, FORM_STRUCT, 0);
        schema_write(field->schema(), item, out);
    } else {
        struct buf encoded;
        buf_init(&encoded, SIZE_MAX);
        field->custom->encode(item, &encoded);
        put_bytes(out, number, buf_bytes(&encoded));
        buf_release(&encoded);
    }
}

/* Append a field of the shape SCHEMA_VALUE, unless it is zero or empty. */
static inline void put_member(struct buf *out, uint32_t number, const struct schema_field *field,
                              const void *member)
{
    if (field->kind == SCHEMA_NUMBER  ? schema_number(field, member) != 0
        : field->kind == SCHEMA_BYTES ? ((const struct bytes *)member)->size > 0
                                      : field->kind == SCHEMA_CUSTOM) {
        put_value(out, number, field, member);
    } else if (field->kind == SCHEMA_STRUCT) {
        size_t start = out->size;
        put_head(out, number, FORM_STRUCT, 0);
        size_t fields_start = out->size;
        schema_write(field->schema(), member, out);
        if (out->size == fields_start + 1 && field->min == 0) {
            out->size = start;
        }
    }
}

void schema_write(const struct schema *schema, const void *value, struct buf *out)
{
    const struct schema_field *field = schema->fields + 1;

    for (uint32_t number = 1, end = schema->fields_end; number < end; number++, field++) {
        if (field->shape == SCHEMA_VALUE) {
            put_member(out, number, field, (const char *)value + field->offset);
            continue;
        }
        uint32_t count;
        const char *items = schema_items(field, value, &count);
        if (field->shape == SCHEMA_LIST && count > 0) {
            put_head(out, number, FORM_LIST, count);
        }
        for (size_t i = 0; i < count; i++) {
            put_value(out, field->shape == SCHEMA_LIST ? 0 : number, field,
                      items + i * field->size);
        }
    }
    buf_put_u8(out, 0);
}

/* -- Reading. */

/* Fail unless `condition` holds. All further reads then return 0, which ends every struct. */
static inline void require(struct reader *in, bool condition)
{
    if (!condition) {
        in->failed = true;
        in->at = in->end;
    }
}

static inline uint64_t get_varint(struct reader *in)
{
    if (in->at != in->end && *in->at < 0x80) {
        return *in->at++;
    }
    uint64_t number = reader_varint(in);
    require(in, !in->failed);
    return number;
}

static inline struct bytes get_bytes(struct reader *in, uint64_t size)
{
    require(in, size <= (uint64_t)(in->end - in->at));
    struct bytes bytes = {in->at, in->failed ? 0 : size};
    in->at += bytes.size;
    return bytes;
}

static inline uint64_t get_number(struct reader *in, uint64_t form)
{
    if (form == FORM_FIXED) {
        struct bytes bytes = get_bytes(in, 8);
        return in->failed ? 0 : be64_at(bytes.data);
    }
    require(in, form == FORM_VARINT);
    return get_varint(in);
}

static inline void require_limits(struct reader *in, const struct schema_field *field,
                                  uint64_t number)
{
    require(in, number >= field->min && (field->max == 0 || number <= field->max));
}

static void skip_value(struct reader *in, uint64_t form, unsigned depth)
{
    require(in, depth <= SCHEMA_DEPTH_MAX);
    if (form == FORM_BYTES) {
        (void)get_bytes(in, get_varint(in));
    } else if (form == FORM_STRUCT) {
        for (uint64_t tag = get_varint(in); tag != 0; tag = get_varint(in)) {
            skip_value(in, tag & FORM_MASK, depth + 1);
        }
    } else if (form == FORM_LIST) {
        for (uint64_t left = get_varint(in); left > 0 && !in->failed; left--) {
            skip_value(in, get_varint(in), depth + 1);
        }
    } else {
        (void)get_number(in, form);
    }
}

/* Read one value. Return what the limits of a field apply to: a number or a size. */
static uint64_t get_value(struct schema_reader *reader, const struct schema_field *field,
                          uint64_t form, void *item)
{
    struct reader *in = &reader->in;

    if (field->kind == SCHEMA_NUMBER) {
        uint64_t number = get_number(in, form);
        require(in, number <= field->type_max);
        schema_set_number(field, item, number);
        if (field->is_timestamp) {
            reader->timestamp_max = MAX(reader->timestamp_max, number);
        }
        return number;
    }
    if (field->kind == SCHEMA_STRUCT) {
        require(in, form == FORM_STRUCT);
        schema_read(field->schema(), reader, item);
        return 1;
    }
    require(in, form == FORM_BYTES);
    struct bytes bytes = get_bytes(in, get_varint(in));
    if (field->kind == SCHEMA_CUSTOM) {
        require(in, field->custom->decode(bytes, reader->arena, item));
    } else {
        require(in, field->is_valid == NULL || field->is_valid(bytes));
        *(struct bytes *)item = bytes;
    }
    return bytes.size;
}

/* Read a list, or the struct behind a pointer. */
static void get_items(struct schema_reader *reader, const struct schema_field *field, uint64_t form,
                      char *value)
{
    struct reader *in = &reader->in;
    bool is_list = field->shape == SCHEMA_LIST;
    uint64_t claimed = is_list ? get_varint(in) : 1;

    require(in, !is_list || (form == FORM_LIST && claimed <= UINT32_MAX &&
                             claimed <= (uint64_t)(in->end - in->at) / ITEM_SIZE_MIN));
    require_limits(in, field, claimed);
    uint32_t count = in->failed ? 0 : (uint32_t)claimed;
    char *items = arena_alloc_zero(reader->arena, (size_t)count * field->size);
    set_pointer(value + field->offset, items);
    if (is_list) {
        memcpy(value + field->count_offset, &count, sizeof(count));
    }
    for (size_t i = 0; i < count && !in->failed; i++) {
        (void)get_value(reader, field, is_list ? get_varint(in) : form, items + i * field->size);
    }
}

void schema_read(const struct schema *schema, struct schema_reader *reader, void *value)
{
    const struct schema_field *field = schema->fields + 1;
    struct reader *in = &reader->in;
    uint64_t tag = get_varint(in), number = 1;

    for (uint32_t end = schema->fields_end; number < end; number++, field++) {
        if (tag >> SCHEMA_FORM_BITS != number) {
            require(in, field->min == 0);
            if (field->kind == SCHEMA_BYTES || field->shape == SCHEMA_LIST) {
                set_pointer((char *)value + field->offset, &EMPTY);
            }
            continue;
        }
        if (field->shape != SCHEMA_VALUE) {
            get_items(reader, field, tag & FORM_MASK, value);
        } else if (field->kind != SCHEMA_UNUSED) {
            void *member = (char *)value + field->offset;
            require_limits(in, field, get_value(reader, field, tag & FORM_MASK, member));
        } else {
            skip_value(in, tag & FORM_MASK, 1); /* An older version had the field. */
        }
        tag = get_varint(in);
    }
    for (; tag != 0; tag = get_varint(in)) { /* The fields of a newer version. */
        require(in, tag >> SCHEMA_FORM_BITS >= number);
        skip_value(in, tag & FORM_MASK, 1);
    }
    require(in, !in->failed && schema->accept(value));
}

/* -- Copying. */

static void copy_value(const struct schema_field *field, void *item, struct arena *arena)
{
    if (field->kind == SCHEMA_BYTES) {
        *(struct bytes *)item = arena_copy_bytes(arena, *(struct bytes *)item);
    } else if (field->kind == SCHEMA_STRUCT) {
        schema_copy(field->schema(), item, arena);
    } else if (field->kind == SCHEMA_CUSTOM) {
        field->custom->copy(item, arena);
    }
}

void schema_copy(const struct schema *schema, void *value, struct arena *arena)
{
    const struct schema_field *end = schema->fields + schema->fields_end;

    for (const struct schema_field *field = schema->fields + 1; field < end; field++) {
        if (field->shape == SCHEMA_VALUE) {
            if (field->kind != SCHEMA_NUMBER) {
                copy_value(field, (char *)value + field->offset, arena);
            }
            continue;
        }
        uint32_t count;
        const void *borrowed = schema_items(field, value, &count);
        if (field->shape == SCHEMA_POINTER && count == 0) {
            continue;
        }
        char *items = arena_copy(arena, borrowed, (size_t)count * field->size);
        set_pointer((char *)value + field->offset, items);
        for (size_t i = 0; i < count; i++) {
            copy_value(field, items + i * field->size, arena);
        }
    }
}
