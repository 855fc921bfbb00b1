#include "client/fields.h"

#include "tests/lib/unit.h"

TEST(a_field_is_found_only_in_the_object_itself_and_with_its_type)
{
    json_t *json = fields_parse(
        BYTES_LITERAL("{\"a\": \"\\u00e9\\t\", \"b\": [{\"m\": 1}], \"n\": -3, \"d\": null, "
                      "\"e\": true, \"huge\": 18446744073709551615, \"key\": \"\\u0000\"}\n"));

    ck_assert_str_eq(fields_text(json, "a"), "\xc3\xa9\t");
    ck_assert_str_eq(fields_text(json, "b"), "");
    ck_assert_int_eq(fields_integer(json, "n", 0), -3);
    ck_assert_int_eq(fields_integer(json, "m", -1), -1);
    ck_assert_int_eq(fields_integer(json, "d", -1), -1);
    ck_assert_int_eq(fields_integer(json, "huge", -1), -1);
    ck_assert(fields_is_true(json, "e") && !fields_is_true(json, "n"));
    json_decref(json);
}
END_TEST

TEST(a_reply_that_is_cut_off_has_no_fields)
{
    const struct bytes whole = BYTES_LITERAL("{\"ready\":true,\"n\":3,\"node\":\"n1\"}");

    ck_assert(fields_parse((struct bytes){0}) == NULL);
    for (size_t size = 0; size <= whole.size; size++) {
        json_t *json = fields_parse((struct bytes){whole.data, size});
        ck_assert(fields_is_true(json, "ready") == (size == whole.size));
        ck_assert_int_eq(fields_integer(json, "n", 0), size == whole.size ? 3 : 0);
        ck_assert_str_eq(fields_text(json, "node"), size == whole.size ? "n1" : "");
        json_decref(json);
    }
}
END_TEST

UNIT_MAIN(a_field_is_found_only_in_the_object_itself_and_with_its_type,
          a_reply_that_is_cut_off_has_no_fields)
