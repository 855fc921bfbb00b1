/* tests/unit/base/test_eta.c - estimates of remaining time. */
#include "base/eta.h"
#include "tests/lib/unit.h"

static const uint64_t SECOND_NS = 1000000000;

TEST(the_estimate_follows_the_average_rate)
{
    struct eta eta = {0};

    ck_assert_uint_eq(eta_seconds(&eta, 0), 0);
    eta_update(&eta, SECOND_NS, 10);
    ck_assert_uint_eq(eta_seconds(&eta, 2 * SECOND_NS), ETA_UNKNOWN);
    eta_update(&eta, 5 * SECOND_NS, 8);
    ck_assert_uint_eq(eta_seconds(&eta, 5 * SECOND_NS), 16);
    ck_assert_uint_eq(eta_seconds(&eta, 21 * SECOND_NS - SECOND_NS / 10), 1);
    eta_update(&eta, 21 * SECOND_NS, 0);
    ck_assert_uint_eq(eta_seconds(&eta, 22 * SECOND_NS), 0);
}

TEST(one_large_unit_after_many_small_ones_has_no_estimate)
{
    struct eta eta = {0};

    eta_update(&eta, SECOND_NS, 1000);
    eta_update(&eta, 2 * SECOND_NS, 1);
    ck_assert_uint_eq(eta_seconds(&eta, 3 * SECOND_NS), ETA_UNKNOWN);
}

TEST(more_work_restarts_the_estimate)
{
    struct eta eta = {0};

    eta_update(&eta, SECOND_NS, 10);
    eta_update(&eta, 2 * SECOND_NS, 5);
    eta_update(&eta, 3 * SECOND_NS, 50);
    ck_assert_uint_eq(eta_seconds(&eta, 3 * SECOND_NS), ETA_UNKNOWN);
}
END_TEST

UNIT_MAIN(the_estimate_follows_the_average_rate, more_work_restarts_the_estimate,
          one_large_unit_after_many_small_ones_has_no_estimate)
