/* base/schema.h - describes a struct as numbered fields, and encodes, decodes and copies it.
 *
 * The encoding is MessagePack, written and parsed by msgpack-c. A struct is a map from field
 * numbers, in ascending order, to values. A number is an unsigned integer, a byte string is a bin,
 * and a list is an array. A field that is zero, false or empty is omitted, and a reader skips the
 * fields that it does not know, so a struct at any depth can gain fields. A reader refuses
 * field 0, with which a later release can mark a struct whose fields must not be skipped. Pure. */
#pragma once

#include "base/arena.h"

enum {
    SCHEMA_DEPTH_MAX = 16, /* Of the maps and arrays in an encoding. */
    /* The decoded lists may take this multiple of the input's size, which suits a list of small
     * uint64_t, plus room for the short lists whose items are mostly omitted fields. */
    SCHEMA_MEMORY_FACTOR = 8,
    SCHEMA_MEMORY_EXTRA = 1024 * 1024,
};

enum schema_kind { SCHEMA_UNUSED, SCHEMA_NUMBER, SCHEMA_BYTES, SCHEMA_STRUCT, SCHEMA_CUSTOM };
enum schema_shape { SCHEMA_VALUE, SCHEMA_POINTER, SCHEMA_LIST };

/* A type that has an encoding of its own, which travels as bytes. */
struct schema_custom {
    void (*encode)(const void *value, struct buf *out);
    bool (*decode)(struct bytes bytes, struct arena *arena, void *value);
    void (*copy)(void *value, struct arena *arena); /* As schema_copy. */
};

struct schema_field {
    /* The limits, which a declaration may set. The decoder enforces them. `min` and `max` apply to
     * a number, to the size of bytes, or to the length of a list. */
    uint64_t min; /* Above 0: the field is required. */
    uint64_t max; /* 0: only the C type limits the field. An enum needs a `max`. */
    bool (*is_valid)(struct bytes bytes); /* Checks each byte string that is present. */
    bool is_timestamp;                    /* The number enters schema_reader.timestamp_max. */

    /* The FIELD macros set the rest. */
    uint8_t kind, shape;           /* enum schema_kind, enum schema_shape. */
    uint16_t offset, count_offset; /* Of the member, and of the uint32_t length of a list. */
    uint16_t size;                 /* Of one value in memory. */
    uint64_t type_max;
    const char *name;
    const struct schema *(*schema)(void);
    const struct schema_custom *custom;
};

struct schema {
    const char *name;
    const struct schema_field *fields; /* Indexed by number; the numbers begin at 1. */
    uint32_t fields_end;               /* One past the highest number. */
    bool (*accept)(void *value);       /* Checks what concerns several fields, after decoding. */
};

/* -- Declarations. Each field is FIELD_X(number, [type,] member[, limits]), for example
 * FIELD_NUMBER(5, uint8_t, r, .max = 7). A list `x` has its length in `uint32_t x_count`.
 *
 * A field expands to SCHEMA_FIELD(C declaration, table entry). The user defines that macro as its
 * first argument for SCHEMA_DECLARE, and as its other arguments for SCHEMA_DEFINE. The compiler
 * rejects a member of another type, and a number that is used twice. */

/* An integer, a bool or an enum. */
#define FIELD_NUMBER(number, type, ...)                                                            \
    SCHEMA_ONE(number, type, SCHEMA_IS_NUMBER(type), __VA_ARGS__, )
/* A struct bytes. */
#define FIELD_BYTES(number, ...) SCHEMA_ONE(number, struct bytes, SCHEMA_IS_BYTES(), __VA_ARGS__, )
/* An embedded struct, or a pointer to one that may be NULL. Its schema must be defined earlier. */
#define FIELD_STRUCT(number, tag, ...)                                                             \
    SCHEMA_ONE(number, struct tag, SCHEMA_IS_STRUCT(tag), __VA_ARGS__, )
#define FIELD_POINTER(number, tag, ...)                                                            \
    SCHEMA_OPTIONAL(number, struct tag, SCHEMA_IS_STRUCT(tag), __VA_ARGS__, )
/* An embedded struct that the struct schema_custom `tag_custom` encodes. */
#define FIELD_CUSTOM(number, tag, ...)                                                             \
    SCHEMA_ONE(number, struct tag, SCHEMA_IS_CUSTOM(tag), __VA_ARGS__, )
/* Lists of structs, of numbers and of byte strings. */
#define FIELD_LIST(number, tag, ...)                                                               \
    SCHEMA_MANY(number, struct tag, SCHEMA_IS_STRUCT(tag), __VA_ARGS__, )
#define FIELD_NUMBERS(number, type, ...)                                                           \
    SCHEMA_MANY(number, type, SCHEMA_IS_NUMBER(type), __VA_ARGS__, )
#define FIELD_STRINGS(number, ...)                                                                 \
    SCHEMA_MANY(number, struct bytes, SCHEMA_IS_BYTES(), __VA_ARGS__, )

/* Declare `struct tag` with the fields that follow. `__extension__` allows one without fields. */
#define SCHEMA_DECLARE(tag, check, ...)                                                            \
    __extension__ struct tag {                                                                     \
        __VA_ARGS__                                                                                \
    };
/* Define the static function `tag_schema` for `struct tag`, with the fields that follow.
 * `check` is an expression that tells whether the decoded `struct tag *it` is acceptable. */
#define SCHEMA_DEFINE(tag, check, ...)                                                             \
    static bool tag##_accept(void *value)                                                          \
    {                                                                                              \
        [[maybe_unused]] struct tag *it = value;                                                   \
        return check;                                                                              \
    }                                                                                              \
    static const struct schema *tag##_schema(void)                                                 \
    {                                                                                              \
        [[maybe_unused]] typedef struct tag self;                                                  \
        static const struct schema_field FIELDS[] = {{0}, __VA_ARGS__};                            \
        static const struct schema SCHEMA = {#tag, FIELDS, ARRAY_COUNT(FIELDS), tag##_accept};     \
        return &SCHEMA;                                                                            \
    }

/* The parts of the macros above. */
/* clang-format off */
#define SCHEMA_IS_NUMBER(type) (.kind = SCHEMA_NUMBER, \
    .type_max = _Generic((type)0, bool: 1, default: UINT64_MAX >> (64 - 8 * sizeof((type)0))))
#define SCHEMA_IS_BYTES() (.kind = SCHEMA_BYTES)
#define SCHEMA_IS_STRUCT(tag) (.kind = SCHEMA_STRUCT, .schema = tag##_schema)
#define SCHEMA_IS_CUSTOM(tag) (.kind = SCHEMA_CUSTOM, .custom = &tag##_custom)
#define SCHEMA_UNWRAP(...) __VA_ARGS__
#define SCHEMA_OFFSET(type, member) _Generic(((self *)0)->member, type: offsetof(self, member))
#define SCHEMA_ONE(number, type, is, member, ...) SCHEMA_FIELD(type member;, \
    [number] = {.name = #member, .offset = SCHEMA_OFFSET(type, member), .size = sizeof(type), \
                SCHEMA_UNWRAP is, __VA_ARGS__},)
#define SCHEMA_OPTIONAL(number, type, is, member, ...) SCHEMA_FIELD(const type *member;, \
    [number] = {.name = #member, .offset = SCHEMA_OFFSET(const type *, member), \
                .size = sizeof(type), .shape = SCHEMA_POINTER, SCHEMA_UNWRAP is, __VA_ARGS__},)
#define SCHEMA_MANY(number, type, is, member, ...) SCHEMA_FIELD( \
    const type *member; uint32_t member##_count;, \
    [number] = {.name = #member, .offset = SCHEMA_OFFSET(const type *, member), \
                .count_offset = SCHEMA_OFFSET(uint32_t, member##_count), \
                .size = sizeof(type), .shape = SCHEMA_LIST, SCHEMA_UNWRAP is, __VA_ARGS__},)
/* clang-format on */

/* -- Operations. `value` points to the struct that `schema` describes. */

struct schema_reader {
    struct bytes input;
    struct arena *arena;
    uint64_t timestamp_max; /* The highest number read from a field with `is_timestamp`. */
};

/* Append the encoding of `value`. The size of `out` must not be limited. */
void schema_write(const struct schema *schema, const void *value, struct buf *out);
/* Read the input, which must be exactly one struct, into a zeroed `value`. Lists are allocated from
 * the arena, and byte strings point into the input. An empty one is not NULL, except in an absent
 * embedded struct, which stays zeroed and is not checked. Return false if the input is malformed or
 * breaks a limit; `value` is then unspecified. */
MUST_CHECK bool schema_read(const struct schema *schema, struct schema_reader *reader, void *value);
/* Replace all that the fields of `value` borrow by copies in `arena`. */
void schema_copy(const struct schema *schema, void *value, struct arena *arena);

/* Return the values of a field in `value`, which lie `field->size` bytes apart, and set `count`. */
const void *schema_items(const struct schema_field *field, const void *value, uint32_t *count);
/* Return or set one value of a field of the kind SCHEMA_NUMBER. */
uint64_t schema_number(const struct schema_field *field, const void *item);
void schema_set_number(const struct schema_field *field, void *item, uint64_t number);
