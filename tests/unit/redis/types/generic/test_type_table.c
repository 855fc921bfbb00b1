/* tests/unit/redis/types/generic/test_type_table.c - the rows agree with the layers below them. */
#include "redis/types/generic/type_table.h"
#include "tests/lib/unit.h"

TEST(what_a_type_writes_is_read_as_that_type)
{
    for (unsigned type = 0; type < VALUE_TYPES_COUNT; type++) {
        enum value_type read;
        ck_assert(rdb_object_type((uint8_t)data_type_of(type)->rdb_type, &read));
        ck_assert_ptr_eq(data_type_of(read), data_type_of(type));
    }
}
END_TEST

TEST(only_the_two_forms_of_a_string_share_a_name_or_a_digest_number)
{
    for (unsigned a = 0; a < VALUE_TYPES_COUNT; a++) {
        for (unsigned b = 0; b < a; b++) {
            bool is_same = value_type_is_string(a) && value_type_is_string(b);
            ck_assert((strcmp(data_type_of(a)->name, data_type_of(b)->name) == 0) == is_same);
            ck_assert((data_type_of(a)->digest_number == data_type_of(b)->digest_number) ==
                      is_same);
        }
    }
}
END_TEST

TEST(a_type_converges_exactly_if_the_replicas_can_merge_it)
{
    const struct bytes no_elements = {&(const uint8_t){ELEMENTS_MARK}, 1};

    for (unsigned type = 0; type < VALUE_TYPES_COUNT; type++) {
        ck_assert((data_type_of(type)->convergent != NULL) ==
                  value_is_elements((uint8_t)type, no_elements));
    }
}
END_TEST

UNIT_MAIN(what_a_type_writes_is_read_as_that_type,
          only_the_two_forms_of_a_string_share_a_name_or_a_digest_number,
          a_type_converges_exactly_if_the_replicas_can_merge_it)
