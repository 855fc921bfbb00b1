/* tests/unit/base/test_histogram.c - the accuracy of the log-linear histogram. */
#include "base/histogram.h"
#include "tests/lib/unit.h"

TEST(a_percentile_is_less_than_one_percent_above_the_exact_one)
{
    struct histogram *histogram = histogram_new(128);

    ck_assert_uint_eq(histogram_percentile(histogram, 50), 0);
    for (uint64_t i = 1; i <= 1000; i++) {
        histogram_add(histogram, i * i * i);
    }
    for (uint64_t i = 10; i <= 1000; i += 10) {
        uint64_t got = histogram_percentile(histogram, (double)i / 10), exact = i * i * i;
        ck_assert_uint_ge(got, exact);
        ck_assert_uint_le(got, exact + exact / 128);
    }
    ck_assert_uint_eq(histogram_percentile(histogram, 0), 1);
    histogram_add(histogram, UINT64_MAX);
    ck_assert_uint_eq(histogram_percentile(histogram, 100), UINT64_MAX);
    ck_assert_uint_eq(histogram_count_up_to(histogram, 27), 3);
    ck_assert_uint_eq(histogram_count_up_to(histogram, UINT64_MAX), 1001);
    histogram_clear(histogram);
    histogram_add(histogram, 100);
    ck_assert_uint_eq(histogram_percentile(histogram, 50), 100);
    mem_free(histogram);
}
END_TEST

UNIT_MAIN(a_percentile_is_less_than_one_percent_above_the_exact_one)
