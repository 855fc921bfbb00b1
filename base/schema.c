#include "base/schema.h"

#include <msgpack.h>

enum { FIXMAP_MAX = 15 }; /* The most fields of a map whose header is one byte. */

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

/* Inlined, because the packer passes a constant size of a few bytes. */
static inline __attribute__((always_inline)) int append(void *context, const char *bytes,
                                                        size_t size)
{
    struct buf *out = context;

    if (out->capacity - out->size < size) {
        buf_put(out, bytes, size);
    } else {
        memcpy(out->data + out->size, bytes, size);
        out->size += size;
    }
    return 0;
}

#define PACK(type, out, value) (void)msgpack_pack_##type(&(msgpack_packer){out, append}, value)

static void put_bytes(struct buf *out, struct bytes bytes)
{
    PACK(bin, out, bytes.size);
    buf_put_bytes(out, bytes);
}

__attribute__((noinline)) static uint32_t put_struct(const struct schema *schema, const char *value,
                                                     struct buf *out);

/* Append one value. Return false if it is a struct without fields. */
static inline bool put_value(struct buf *out, const struct schema_field *field, const void *item)
{
    if (field->kind == SCHEMA_NUMBER) {
        PACK(uint64, out, schema_number(field, item));
    } else if (field->kind == SCHEMA_BYTES) {
        put_bytes(out, *(const struct bytes *)item);
    } else if (field->kind == SCHEMA_STRUCT) {
        return put_struct(field->schema(), item, out) > 0;
    } else {
        struct buf encoded;
        buf_init(&encoded, SIZE_MAX);
        field->custom->encode(item, &encoded);
        put_bytes(out, buf_bytes(&encoded));
        buf_release(&encoded);
    }
    return true;
}

/* Append the number and the value of a field. Return false if it is omitted. */
static inline bool put_field(struct buf *out, uint32_t number, const struct schema_field *field,
                             const char *value)
{
    uint32_t count;
    const char *items = schema_items(field, value, &count);
    size_t start = out->size;

    if (field->shape != SCHEMA_VALUE   ? count == 0
        : field->kind == SCHEMA_NUMBER ? schema_number(field, items) == 0
        : field->kind == SCHEMA_BYTES  ? ((const struct bytes *)(const void *)items)->size == 0
                                       : field->kind == SCHEMA_UNUSED) {
        return false;
    }
    PACK(uint32, out, number);
    if (field->shape == SCHEMA_LIST) {
        PACK(array, out, count);
    }
    bool has_content = field->shape != SCHEMA_VALUE || field->min > 0;
    for (size_t i = 0; i < count; i++) {
        has_content = put_value(out, field, items + i * field->size) || has_content;
    }
    if (!has_content) {
        out->size = start;
    }
    return has_content;
}

/* Append a map, and return the number of its fields. The header is written again at the end, when
 * that number is known. */
__attribute__((flatten)) static uint32_t put_struct(const struct schema *schema, const char *value,
                                                    struct buf *out)
{
    uint32_t count = 0;
    size_t start = out->size;

    PACK(map, out, 0);
    size_t fields_start = out->size;
    for (uint32_t number = 1; number < schema->fields_end; number++) {
        count += put_field(out, number, &schema->fields[number], value);
    }
    size_t fields_size = out->size - fields_start;
    if (count > FIXMAP_MAX) { /* The header grows to that of a map 16. */
        (void)buf_reserve(out, 2);
        memmove(out->data + fields_start + 2, out->data + fields_start, fields_size);
    }
    out->size = start;
    PACK(map, out, (uint16_t)count);
    out->size += fields_size;
    return count;
}

void schema_write(const struct schema *schema, const void *value, struct buf *out)
{
    (void)put_struct(schema, value, out);
}

/* -- Reading. msgpack-c's parser reports each value, a container before its items, and the value is
 * stored in its member at once. No tree is built, and no length in the input is trusted. */

enum token { TOKEN_OTHER, TOKEN_NUMBER, TOKEN_BYTES, TOKEN_ARRAY, TOKEN_MAP };

/* An open map or array. It is skipped if it has neither a schema nor a field. */
struct level {
    const struct schema *schema;      /* Of a struct. */
    const struct schema_field *field; /* Of the next value; NULL if that is skipped. */
    char *value;                      /* The struct, or the next item of a list. */
    uint64_t left;                    /* The keys and values that are still to come. */
    uint64_t next_number;             /* The lowest field number that may follow. */
};

/* The first level is a list that holds the outermost struct. */
static const struct schema_field OUTERMOST = {.kind = SCHEMA_STRUCT};

struct decoder {
    const struct schema *schema;
    struct schema_reader *reader;
    size_t items_left; /* Each item of a list takes a byte of the input or more. */
    size_t memory_left;
    struct level *top;
    struct level levels[SCHEMA_DEPTH_MAX + 1];
};

static inline bool within_limits(const struct schema_field *field, uint64_t number)
{
    return number >= field->min && (field->max == 0 || number <= field->max);
}

/* Pass over the absent fields below `number`. Return false if one of them is required. */
static inline bool pass_fields(struct level *level, uint64_t number)
{
    const struct schema_field *fields = level->schema->fields;

    for (uint64_t i = level->next_number; i < MIN(number, level->schema->fields_end); i++) {
        if (fields[i].min > 0) {
            return false;
        }
        if (fields[i].kind == SCHEMA_BYTES || fields[i].shape == SCHEMA_LIST) {
            set_pointer(level->value + fields[i].offset, &EMPTY);
        }
    }
    return true;
}

static inline bool take_key(struct level *level, uint64_t number)
{
    const struct schema *schema = level->schema;

    if (number < level->next_number || number > UINT32_MAX || !pass_fields(level, number)) {
        return false;
    }
    bool is_known = number < schema->fields_end && schema->fields[number].kind != SCHEMA_UNUSED;
    level->field = is_known ? &schema->fields[number] : NULL;
    level->next_number = number + 1;
    return true;
}

static inline bool open_level(struct decoder *decoder, struct level level)
{
    if (decoder->top == &decoder->levels[SCHEMA_DEPTH_MAX]) {
        return false;
    }
    *++decoder->top = level;
    return true;
}

/* Allocate the items of a list or the struct behind a pointer. Return NULL beyond a limit. */
static char *allocate(struct decoder *decoder, const struct schema_field *field, char *value,
                      uint32_t count)
{
    size_t size = (size_t)count * field->size;

    if (count > decoder->items_left || size > decoder->memory_left ||
        !within_limits(field, count)) {
        return NULL;
    }
    decoder->items_left -= count;
    decoder->memory_left -= size;
    char *items = arena_alloc_zero(decoder->reader->arena, size);
    set_pointer(value + field->offset, items);
    if (field->shape == SCHEMA_LIST) {
        memcpy(value + field->count_offset, &count, sizeof(count));
    }
    return items;
}

/* Store one value in `item`. `number` is a number, the size of `data`, or a count of items. */
static inline bool store(struct decoder *decoder, const struct schema_field *field, void *item,
                         enum token token, uint64_t number, const uint8_t *data)
{
    struct schema_reader *reader = decoder->reader;

    if (field->kind == SCHEMA_NUMBER) {
        schema_set_number(field, item, number);
        if (field->is_timestamp) {
            reader->timestamp_max = MAX(reader->timestamp_max, number);
        }
        return token == TOKEN_NUMBER && number <= field->type_max;
    }
    if (field->kind == SCHEMA_STRUCT) {
        const struct schema *schema = field == &OUTERMOST ? decoder->schema : field->schema();
        return token == TOKEN_MAP &&
               open_level(decoder, (struct level){schema, NULL, item, 2 * number, 1});
    }
    if (token != TOKEN_BYTES) {
        return false;
    }
    const struct bytes bytes = {data, number};
    if (field->kind == SCHEMA_CUSTOM) {
        return field->custom->decode(bytes, reader->arena, item);
    }
    *(struct bytes *)item = bytes;
    return field->is_valid == NULL || field->is_valid(bytes);
}

static inline bool take_value(struct decoder *decoder, struct level *level, enum token token,
                              uint64_t number, const uint8_t *data)
{
    const struct schema_field *field = level->field;
    char *item = level->value;

    if (field == NULL) {
        return token < TOKEN_ARRAY ||
               open_level(decoder,
                          (struct level){.left = token == TOKEN_MAP ? 2 * number : number});
    }
    if (level->schema == NULL) {
        level->value += field->size;
    } else if (field->shape == SCHEMA_VALUE) {
        bool fits = field->kind == SCHEMA_STRUCT || within_limits(field, number);
        item = fits ? item + field->offset : NULL;
    } else if (field->shape == SCHEMA_POINTER) {
        item = allocate(decoder, field, item, 1);
    } else {
        item = token == TOKEN_ARRAY ? allocate(decoder, field, item, (uint32_t)number) : NULL;
        return item != NULL && open_level(decoder, (struct level){NULL, field, item, number, 0});
    }
    return item != NULL && store(decoder, field, item, token, number, data);
}

/* Close the containers that have ended. Return false if a struct is not acceptable. */
__attribute__((noinline)) static bool close_levels(struct decoder *decoder)
{
    for (struct level *level = decoder->top; level->left == 0 && level > decoder->levels;
         level = --decoder->top) {
        if (level->schema != NULL &&
            !(pass_fields(level, UINT64_MAX) && level->schema->accept(level->value))) {
            return false;
        }
    }
    return true;
}

/* Take the next key or value. Return -1 to stop the parser. */
static inline int on_token(struct decoder *decoder, enum token token, uint64_t number,
                           const uint8_t *data)
{
    struct level *level = decoder->top;

    if (--level->left % 2 == 1 && level->schema != NULL) {
        return token == TOKEN_NUMBER && take_key(level, number) ? 0 : -1;
    }
    return take_value(decoder, level, token, number, data) &&
                   (decoder->top->left > 0 || close_levels(decoder))
               ? 0
               : -1;
}

/* The hooks of msgpack-c's parser. It builds no objects, so their type is int. */
#define msgpack_unpack_struct(name) struct parser##name
#define msgpack_unpack_func(result, name) static __attribute__((unused)) result parser##name
#define msgpack_unpack_callback(name) on##name
#define msgpack_unpack_object int
#define msgpack_unpack_user struct decoder
/* clang-format off */
#define TAKE(decoder, object, ...) (*(object) = 0, on_token(decoder, __VA_ARGS__))
#define on_uint8(decoder, value, object) \
    TAKE(decoder, object, TOKEN_NUMBER, (uint64_t)(value), NULL)
#define on_nil(decoder, object) TAKE(decoder, object, TOKEN_OTHER, 0, NULL)
#define on_float(decoder, value, object) ((void)(value), on_nil(decoder, object))
#define on_bin(decoder, base, at, size, object) \
    TAKE(decoder, object, TOKEN_BYTES, size, (const uint8_t *)(at))
#define on_str(decoder, base, at, size, object) \
    on_bin(decoder, base, (size) > 0 ? at : base, size, object) /* `at` may be NULL if empty. */
#define on_ext(decoder, base, at, size, object) on_nil(decoder, object)
#define on_array(decoder, count, object) TAKE(decoder, object, TOKEN_ARRAY, count, NULL)
#define on_map(decoder, count, object) TAKE(decoder, object, TOKEN_MAP, count, NULL)
#define on_root(decoder) 0
#define on_array_item(decoder, array, item) 0
#define on_map_item(decoder, map, key, value) 0
#define on_uint16 on_uint8
#define on_uint32 on_uint8
#define on_uint64 on_uint8
#define on_int8 on_uint8
#define on_int16 on_uint8
#define on_int32 on_uint8
#define on_int64 on_uint8
#define on_true on_nil
#define on_false on_nil
#define on_double on_float
/* clang-format on */
#undef MSGPACK_EMBED_STACK_SIZE
#define MSGPACK_EMBED_STACK_SIZE SCHEMA_DEPTH_MAX
#include <msgpack/unpack_define.h>
#include <msgpack/unpack_template.h>

__attribute__((flatten)) bool schema_read(const struct schema *schema, struct schema_reader *reader,
                                          void *value)
{
    size_t size = reader->input.size, used = 0;
    struct parser_context parser;

    parser.user.schema = schema;
    parser.user.reader = reader;
    parser.user.items_left = size;
    parser.user.memory_left = SCHEMA_MEMORY_FACTOR * size + SCHEMA_MEMORY_EXTRA;
    parser.user.top = parser.user.levels;
    parser.user.levels[0] = (struct level){.field = &OUTERMOST, .value = value, .left = 1};
    parser_init(&parser);
    return size > 0 &&
           parser_execute(&parser, (const char *)reader->input.data, size, &used) == 1 &&
           used == size;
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
