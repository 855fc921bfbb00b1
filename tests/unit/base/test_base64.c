/* tests/unit/base/test_base64.c - both forms of base64, and the texts that they reject. */
#include "base/base64.h"
#include "tests/lib/unit.h"

static void check(struct bytes data, enum base64_form form, const char *expected)
{
    struct arena arena;
    struct buf text;
    struct bytes decoded;

    arena_init(&arena, 4096);
    buf_init(&text, SIZE_MAX);
    base64_put(&text, data, form);
    ck_assert(expected == NULL || bytes_equal(buf_bytes(&text), bytes_of(expected)));
    ck_assert(base64_get(buf_bytes(&text), form, &arena, &decoded));
    ck_assert(bytes_equal(decoded, data));
    buf_release(&text);
    arena_release(&arena);
}

TEST(the_forms_differ_in_two_digits_and_the_padding)
{
    check(BYTES_LITERAL("\xfb\xff"), BASE64_STANDARD, "+/8=");
    check(BYTES_LITERAL("\xfb\xff"), BASE64_URL, "-_8");
    check(BYTES_LITERAL("foob"), BASE64_STANDARD, "Zm9vYg==");
    check(BYTES_LITERAL("foob"), BASE64_URL, "Zm9vYg");
}
END_TEST

TEST(data_of_every_size_is_decoded_again)
{
    uint8_t data[800];

    for (size_t size = 0; size < sizeof(data); size++) {
        data[size] = (uint8_t)(size * 37);
        check((struct bytes){data, size}, BASE64_STANDARD, NULL);
        check((struct bytes){data, size}, BASE64_URL, NULL);
    }
}
END_TEST

TEST(only_the_canonical_text_is_accepted)
{
    static const char *const TEXTS[] = {"Z",      "Zh",       "Zg==", "+/8",
                                        "    Zg", "Zm9v    ", "Z=g",  "Z*"};
    struct arena arena;
    struct bytes data;

    arena_init(&arena, 4096);
    for (size_t i = 0; i < ARRAY_COUNT(TEXTS); i++) {
        ck_assert_msg(!base64_get(bytes_of(TEXTS[i]), BASE64_URL, &arena, &data), "%s", TEXTS[i]);
    }
    ck_assert(!base64_get(bytes_of("Zg"), BASE64_STANDARD, &arena, &data));
    ck_assert(!base64_get(bytes_of("-_8="), BASE64_STANDARD, &arena, &data));
    arena_release(&arena);
}
END_TEST

UNIT_MAIN(the_forms_differ_in_two_digits_and_the_padding, data_of_every_size_is_decoded_again,
          only_the_canonical_text_is_accepted)
