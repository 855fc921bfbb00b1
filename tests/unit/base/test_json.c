/* tests/unit/base/test_json.c - the commas and the escapes of the JSON writer and reader. */
#include "base/json.h"
#include "tests/lib/unit.h"

static void expect(struct buf *out, const char *json)
{
    buf_put_u8(out, 0);
    ck_assert_str_eq((const char *)out->data, json);
    buf_release(out);
}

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

UNIT_MAIN(commas_separate_the_values_of_nested_containers, any_bytes_become_valid_json)
