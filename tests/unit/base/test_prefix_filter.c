/* tests/unit/base/test_prefix_filter.c - a filter selects the keys that begin with its prefixes. */
#include "base/prefix_filter.h"

#include "tests/lib/unit.h"

TEST(a_filter_selects_keys_and_names_the_next_prefix)
{
    struct prefix_filter filter = prefix_filter_of(BYTES_LITERAL("\1b\2dd\1f"));

    ck_assert_int_eq(prefix_filter_test(&filter, bytes_of("a")), PREFIX_IS_AHEAD);
    ck_assert_int_eq(prefix_filter_test(&filter, bytes_of("b")), PREFIX_MATCHES);
    ck_assert_int_eq(prefix_filter_test(&filter, bytes_of("bz")), PREFIX_MATCHES);
    ck_assert_int_eq(prefix_filter_test(&filter, bytes_of("d")), PREFIX_IS_AHEAD);
    ck_assert(bytes_equal(filter.prefix, bytes_of("dd")));
    ck_assert_int_eq(prefix_filter_test(&filter, bytes_of("ff")), PREFIX_MATCHES);
    ck_assert_int_eq(prefix_filter_test(&filter, bytes_of("g")), PREFIX_NONE_LEFT);
}

TEST(an_empty_list_selects_all_keys_and_a_truncated_one_none)
{
    struct prefix_filter empty = prefix_filter_of((struct bytes){NULL, 0});
    struct prefix_filter truncated = prefix_filter_of(BYTES_LITERAL("\5b"));

    ck_assert_int_eq(prefix_filter_test(&empty, bytes_of("b")), PREFIX_MATCHES);
    ck_assert_int_eq(prefix_filter_test(&truncated, bytes_of("b")), PREFIX_NONE_LEFT);
}

UNIT_MAIN(a_filter_selects_keys_and_names_the_next_prefix,
          an_empty_list_selects_all_keys_and_a_truncated_one_none)
