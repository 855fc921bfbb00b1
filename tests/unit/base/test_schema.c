/* tests/unit/base/test_schema.c - the encoding of structs, and the rejection of malformed input. */
#include "base/schema.h"

#include "tests/lib/unit.h"

struct part {
    uint16_t id;
    struct bytes text;
};

struct whole {
    bool flag;
    uint8_t small;
    int64_t wide;
    struct part embedded;
    const struct part *pointer;
    const struct part *parts;
    uint32_t parts_count;
    const uint32_t *numbers;
    uint32_t numbers_count;
    const struct bytes *names;
    uint32_t names_count;
};

static bool is_word(struct bytes text)
{
    return bytes_is_alphanumeric(text, "");
}

/* clang-format off */
#define SCHEMA_FIELD(member, ...) __VA_ARGS__
SCHEMA_DEFINE(part, it->id != 99,
    FIELD_NUMBER(1, uint16_t, id, .min = 1)
    FIELD_BYTES(2, text, .max = 3))
SCHEMA_DEFINE(whole, true,
    FIELD_NUMBER(1, bool, flag)
    FIELD_NUMBER(2, uint8_t, small, .max = 200)
    FIELD_NUMBER(3, int64_t, wide, .is_timestamp = true)
    FIELD_STRUCT(5, part, embedded) /* The number 4 is no longer used. */
    FIELD_POINTER(6, part, pointer)
    FIELD_LIST(7, part, parts)
    FIELD_STRINGS(16, names, .is_valid = is_word)
    FIELD_NUMBERS(17, uint32_t, numbers, .max = 2))
/* clang-format on */

static struct arena arena;

static bool decode(struct bytes bytes, struct whole *whole)
{
    if (arena.block_size == 0) {
        arena_init(&arena, 256);
    }
    struct schema_reader reader = {.input = bytes, .arena = &arena};

    *whole = (struct whole){0};
    return schema_read(whole_schema(), &reader, whole);
}

static void check_encoding(const struct whole *whole, struct bytes expected)
{
    struct buf out;

    buf_init(&out, SIZE_MAX);
    schema_write(whole_schema(), whole, &out);
    ck_assert(bytes_equal(buf_bytes(&out), expected));
    buf_release(&out);
}

static const char SAMPLE[] = "\x88\x01\x01"
                             "\x02\xcc\xc8"
                             "\x03\xcf\xff\xff\xff\xff\xff\xff\xff\xfe"
                             "\x05\x82\x01\x01\x02\xc4\x01x"
                             "\x06\x81\x01\x02"
                             "\x07\x91\x82\x01\x03\x02\xc4\x01y"
                             "\x10\x92\xc4\x00\xc4\x01z"
                             "\x11\x92\x05"; /* The NUL is the last number. */

TEST(every_kind_of_field_has_its_documented_encoding_and_is_copied)
{
    const struct bytes sample = {(const uint8_t *)SAMPLE, sizeof(SAMPLE)};
    struct whole whole = {true,
                          200,
                          -2,
                          {1, BYTES_LITERAL("x")},
                          &(struct part){.id = 2},
                          &(struct part){3, BYTES_LITERAL("y")},
                          1,
                          (uint32_t[]){5, 0},
                          2,
                          (struct bytes[]){{NULL, 0}, BYTES_LITERAL("z")},
                          2};
    uint8_t input[sizeof(SAMPLE)];
    struct arena copies;

    check_encoding(&whole, sample);
    memcpy(input, SAMPLE, sizeof(input));
    ck_assert(decode((struct bytes){input, sizeof(input)}, &whole));
    arena_init(&copies, 256);
    schema_copy(whole_schema(), &whole, &copies);
    memset(input, 0xee, sizeof(input));
    arena_release(&arena);
    check_encoding(&whole, sample);
    arena_release(&copies);
    for (size_t size = 0; size < sample.size; size++) {
        ck_assert(!decode((struct bytes){sample.data, size}, &whole));
    }
}

TEST(zero_fields_are_omitted_and_empty_ones_are_not_null)
{
    struct whole whole = {0};

    check_encoding(&whole, BYTES_LITERAL("\x80"));
    ck_assert(decode(BYTES_LITERAL("\x81\x06\x81\x01\x02"), &whole));
    ck_assert_ptr_nonnull(whole.parts);
    ck_assert_ptr_nonnull(whole.pointer->text.data);
    ck_assert(decode(BYTES_LITERAL("\x81\x10\x91\xa0"), &whole)); /* An empty str. */
    ck_assert_ptr_nonnull(whole.names[0].data);
}

TEST(integers_of_all_sizes_survive_a_round_trip)
{
    struct buf out;

    buf_init(&out, SIZE_MAX);
    for (unsigned bits = 0; bits < 64; bits++) {
        for (uint64_t near = 0; near < 3; near++) {
            struct whole sent = {.wide = (int64_t)((1ULL << bits) + near - 1)}, got;
            buf_clear(&out);
            schema_write(whole_schema(), &sent, &out);
            ck_assert(decode(buf_bytes(&out), &got));
            ck_assert_int_eq(got.wide, sent.wide);
        }
    }
    buf_release(&out);
}

TEST(malformed_input_and_broken_limits_are_rejected)
{
#define CASE(is_valid, text) is_valid, text, sizeof(text) - 1
    static const struct {
        bool is_valid;
        const char *text;
        size_t size;
    } CASES[] = {
        {CASE(false, "\x81\x01\x02")},                         /* Not a bool. */
        {CASE(false, "\x81\x02\xcc\xc9")},                     /* Above the maximum. */
        {CASE(false, "\x81\x02\xff")},                         /* Negative. */
        {CASE(false, "\x81\x05\x81\x01\xce\x00\x01\x00\x00")}, /* Too large for its type. */
        {CASE(false, "\x81\x01\xc4\x01x")},                    /* Bytes for a number. */
        {CASE(false, "\x81\x01\xc0")},                         /* Nil for a number. */
        {CASE(false, "\x81\x05\x00")},                         /* A number for a struct. */
        {CASE(false, "\x81\x07\x80")},                         /* A struct for a list. */
        {CASE(false, "\x90")},                                 /* A list for the whole. */
        {CASE(false, "\x81\xa1x\x01")},                        /* A name for a field number. */
        {CASE(false, "\x81\x05\x80")},                         /* A required field is absent. */
        {CASE(false, "\x81\x05\x81\x01\x00")},                 /* Below the minimum. */
        {CASE(false, "\x81\x05\x81\x01\x63")},                 /* The check fails. */
        {CASE(false, "\x81\x05\x82\x01\x01\x02\xc4\x04long")}, /* Too long. */
        {CASE(false, "\x81\x11\x93\x01\x01\x01")},             /* Too many. */
        {CASE(false, "\x81\x10\x91\xc4\x01?")},                /* An invalid string. */
        {CASE(false, "\x82\x02\x01\x01\x01")},                 /* Out of order. */
        {CASE(false, "\x82\x01\x01\x01\x01")},                 /* Repeated. */
        {CASE(false, "\x81\x07\xdd\xff\xff\xff\xff")},         /* More items than bytes. */
        {CASE(false, "\x80\x00")},                             /* Input after the end. */
        {CASE(true, "\x81\x07\x90")},                          /* An empty list. */
        {CASE(true, "\x82\x04\xa3old\x06\x81\x01\x01")},       /* A field of an older version. */
        {CASE(true, "\x81\x64\x81\xc3\x92\xca\x00\x00\x00\x00\x80")}, /* One of a newer version. */
        {CASE(false, "\x81\x64\xc1")},                                /* An unknown type. */
        {CASE(false, "\x81\x64\xdf\xff\xff\xff\xff")}, /* An unknown map without its items. */
    };
    struct whole whole;

    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct bytes bytes = {(const uint8_t *)CASES[i].text, CASES[i].size};
        ck_assert_msg(decode(bytes, &whole) == CASES[i].is_valid, "case %zu", i);
    }
    ck_assert_uint_lt(arena.used, 4096); /* No announced length was allocated. */
}

TEST(the_nesting_of_unknown_fields_is_bounded)
{
    uint8_t input[SCHEMA_DEPTH_MAX + 3] = {0x81, 0x04};
    struct whole whole;

    for (size_t depth = SCHEMA_DEPTH_MAX; depth <= SCHEMA_DEPTH_MAX + 1; depth++) {
        memset(input + 2, 0x91, depth - 1);
        ck_assert(decode((struct bytes){input, depth + 2}, &whole) == (depth == SCHEMA_DEPTH_MAX));
    }
}

TEST(corrupt_input_is_decoded_or_rejected_in_bounded_memory)
{
    uint8_t *input = mem_alloc(sizeof(SAMPLE));
    struct whole whole;

    for (size_t at = 0; at < sizeof(SAMPLE); at++) {
        for (unsigned byte = 0; byte < 256; byte++) {
            memcpy(input, SAMPLE, sizeof(SAMPLE));
            input[at] = (uint8_t)byte;
            bool is_valid = decode((struct bytes){input, sizeof(SAMPLE)}, &whole);
            ck_assert(is_valid || byte != (uint8_t)SAMPLE[at]);
            ck_assert_uint_le(arena.used, sizeof(struct part) * sizeof(SAMPLE));
            arena_reset(&arena);
        }
    }
    mem_free(input);
}

TEST(a_long_list_of_tiny_items_takes_bounded_memory)
{
    enum { COUNT = 1 << 20, SIZE = 7 + COUNT };
    uint8_t *input = mem_alloc(SIZE);
    struct whole whole;

    memcpy(input, "\x81\x07\xdd", 3);
    be32_set(input + 3, COUNT);
    memset(input + 7, 0x80, COUNT);
    ck_assert(!decode((struct bytes){input, SIZE}, &whole));
    ck_assert_uint_le(arena.used, 10 * SIZE);
    mem_free(input);
}

UNIT_MAIN(every_kind_of_field_has_its_documented_encoding_and_is_copied,
          zero_fields_are_omitted_and_empty_ones_are_not_null,
          integers_of_all_sizes_survive_a_round_trip,
          malformed_input_and_broken_limits_are_rejected, the_nesting_of_unknown_fields_is_bounded,
          corrupt_input_is_decoded_or_rejected_in_bounded_memory,
          a_long_list_of_tiny_items_takes_bounded_memory)
