/* tests/unit/base/test_json.c - the commas and the escapes of the JSON writer and reader. */
#include "base/json.h"
#include "tests/lib/unit.h"

static void expect(struct buf *out, const char *json)
{
    buf_put_u8(out, 0);
    ck_assert_str_eq((const char *)out->data, json);
    buf_release(out);
}

TEST(a_name_is_found_only_in_the_object_itself)
{
    const struct bytes json =
        BYTES_LITERAL("{\"a\":\"n\",\"b\":[{\"n\":1},[]],\"c\":\"\\\"n\\\":2,}\\n\\u0001\\\\\","
                      "\"n\":3,\"d\":null,\"e\":true}\n");
    struct bytes rest = json_get(json, "b"), value;
    char text[16];

    ck_assert_int_eq(json_get_i64(json, "n", -1), 3);
    ck_assert_int_eq(json_get_i64(json, "d", -1), -1);
    ck_assert(json_get_bool(json, "e") && !json_get_bool(json, "f"));
    ck_assert_str_eq(json_get_text(json, "c", text, sizeof(text)), "\"n\":2,}\n?\\");
    ck_assert_str_eq(json_get_text(json, "c", text, 3), "\"n");
    ck_assert_str_eq(json_get_text(json, "b", text, sizeof(text)), "");
    ck_assert(json_next(&rest, &value) && json_get_i64(value, "n", -1) == 1);
    ck_assert(json_next(&rest, &value) && !json_next(&value, &(struct bytes){0}));
    ck_assert(!json_next(&rest, &value));
}
END_TEST

TEST(the_reader_stays_within_any_short_input)
{
    uint8_t input[] = {'{', '"', 'a', '"', ':', 0, 0, 0, 0, 0, 0};
    char text[4];

    for (unsigned number = 0; number < 1U << 18; number++) {
        for (unsigned i = 0; i < 6; i++) {
            input[5 + i] = (uint8_t)"\"\\u[]},:"[number >> 3 * i & 7];
        }
        ASSERT(strlen(json_get_text((struct bytes){input, sizeof(input)}, "a", text, 4)) < 4);
    }
}
END_TEST

TEST(commas_separate_the_values_of_nested_containers)
{
    struct buf out;

    buf_init(&out, SIZE_MAX);
    json_begin_object(&out, NULL);
    json_put_text(&out, "a", "[");
    json_begin_array(&out, "b");
    json_break_line(&out);
    json_put_i64(&out, NULL, -1);
    json_break_line(&out);
    json_begin_object(&out, NULL);
    json_end_object(&out);
    json_put_optional(&out, NULL, 7, 7);
    json_put_optional(&out, NULL, UINT64_MAX, 0);
    json_end_array(&out);
    json_put_double(&out, "c", 0.5, 2);
    json_put_bool(&out, "d", false);
    json_end_object(&out);
    expect(&out,
           "{\"a\":\"[\",\"b\":[\n-1,\n{},null,18446744073709551615],\"c\":0.50,\"d\":false}");
}
END_TEST

TEST(any_bytes_become_valid_json)
{
    struct buf out;

    buf_init(&out, SIZE_MAX);
    json_put_bytes(&out, "\"", BYTES_LITERAL("\\\n\x01\xc3\xa9\xc3"));
    expect(&out, "\"\\\"\":\"\\\\\\n\\u0001\xc3\xa9\\ufffd\"");
    json_put_binary(&out, "a", BYTES_LITERAL("\xc3\xa9"));
    json_put_binary(&out, "b", BYTES_LITERAL("\xff"));
    expect(&out, "\"a\":\"\xc3\xa9\",\"b_base64\":\"/w==\"");
}
END_TEST

UNIT_MAIN(a_name_is_found_only_in_the_object_itself, the_reader_stays_within_any_short_input,
          commas_separate_the_values_of_nested_containers, any_bytes_become_valid_json)
