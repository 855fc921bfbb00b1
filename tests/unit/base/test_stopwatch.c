/* tests/unit/base/test_stopwatch.c - the division of durations by cause, and their histogram. */
#include "base/duration_histogram.h"
#include "base/stopwatch.h"
#include "base/time_units.h"
#include "tests/lib/unit.h"

TEST(time_goes_to_the_cause_of_each_charge)
{
    struct stopwatch stopwatch = stopwatch_start(100 * NS_PER_US);

    stopwatch_charge(&stopwatch, 130 * NS_PER_US, WAIT_DISK);
    stopwatch_charge(&stopwatch, 120 * NS_PER_US,
                     WAIT_QUEUE); /* An earlier time charges nothing. */
    stopwatch_charge(&stopwatch, 135 * NS_PER_US, WAIT_REPLICA);
    ck_assert_uint_eq(stopwatch.waits.us[WAIT_DISK], 30);
    ck_assert_uint_eq(stopwatch.waits.us[WAIT_QUEUE], 0);
    ck_assert_uint_eq(stopwatch.waits.us[WAIT_REPLICA], 5);
}

TEST(time_beyond_the_known_parts_goes_to_the_given_cause)
{
    const struct waits known = {.us[WAIT_DISK] = 60, .us[WAIT_REPLICA] = 10};
    struct stopwatch stopwatch = stopwatch_start(0);

    stopwatch_charge_parts(&stopwatch, 100 * NS_PER_US, &known, WAIT_REPLICA);
    ck_assert_uint_eq(stopwatch.waits.us[WAIT_DISK], 60);
    ck_assert_uint_eq(stopwatch.waits.us[WAIT_REPLICA], 40);
}

TEST(parts_that_exceed_the_elapsed_time_are_scaled_down)
{
    const struct waits known = {{UINT32_MAX, UINT32_MAX, UINT32_MAX, UINT32_MAX}};
    struct stopwatch stopwatch = stopwatch_start(0);

    stopwatch_charge_parts(&stopwatch, 102 * NS_PER_US, &known, WAIT_QUEUE);
    ck_assert_uint_eq(stopwatch.waits.us[WAIT_DISK], 25);
    ck_assert_uint_eq(stopwatch.waits.us[WAIT_QUEUE], 27);
    stopwatch_charge_parts(&stopwatch, UINT64_MAX, &known, WAIT_QUEUE);
    stopwatch = stopwatch_start(0);
    stopwatch_charge(&stopwatch, UINT64_MAX, WAIT_DISK);
    ck_assert_uint_eq(stopwatch.waits.us[WAIT_DISK], UINT32_MAX);
}

TEST(a_bucket_includes_its_bound)
{
    struct duration_histogram histogram = {0};

    for (unsigned i = 0; i + 1 < DURATION_BUCKETS; i++) {
        duration_histogram_add(&histogram, duration_histogram_bound_us(i));
        duration_histogram_add(&histogram, duration_histogram_bound_us(i) + 1);
        ck_assert_uint_eq(histogram.counts[i], i == 0 ? 1 : 2);
        ck_assert_uint_eq(histogram.counts[i + 1], 1);
    }
}

UNIT_MAIN(time_goes_to_the_cause_of_each_charge,
          time_beyond_the_known_parts_goes_to_the_given_cause,
          parts_that_exceed_the_elapsed_time_are_scaled_down, a_bucket_includes_its_bound)
