/* tests/unit/quorum/env/test_throttle.c - background work rests longer where its timer comes late.
 */
#include "quorum/env/throttle.h"

#include "tests/lib/unit.h"

static const uint64_t MS = 1000000;

/* Beat so often, each so late. */
static void beat(struct throttle *throttle, unsigned times, uint64_t late_ms)
{
    for (unsigned i = 0; i < times; i++) {
        throttle_tick(throttle, throttle->at_ns + late_ms * MS, 0);
    }
}

TEST(where_there_is_time_it_soon_rests_no_more)
{
    struct throttle throttle = {0};

    throttle_tick(&throttle, 2000 * MS, 0);
    ck_assert_uint_eq(throttle.rest_ms, THROTTLE_FIRST_MS);
    beat(&throttle, 100, THROTTLE_LATE_MS);
    ck_assert_uint_eq(throttle.rest_ms, 0);
}

TEST(what_begins_again_soon_rests_as_it_did)
{
    struct throttle throttle = {0};

    throttle_tick(&throttle, 2000 * MS, 0);
    beat(&throttle, 6, THROTTLE_LATE_MS + 1);
    uint64_t now_ns = throttle.at_ns;
    throttle_end(&throttle, now_ns);
    now_ns += THROTTLE_KEEP_MS * MS;
    ck_assert(throttle_is_overloaded(&throttle, now_ns));
    ck_assert(!throttle_is_overloaded(&throttle, now_ns + 1));
    struct throttle later = throttle;
    throttle_tick(&throttle, now_ns, 0);
    ck_assert_uint_eq(throttle.rest_ms, THROTTLE_MAX_MS);
    throttle_tick(&later, now_ns + 1, 0);
    ck_assert_uint_eq(later.rest_ms, THROTTLE_FIRST_MS);
}

TEST(a_loop_that_is_late_gets_longer_rests_at_once_and_shorter_ones_slowly)
{
    struct throttle throttle = {0};

    throttle_tick(&throttle, MS, 0);
    ck_assert(!throttle_is_overloaded(&throttle, MS));
    beat(&throttle, 6, THROTTLE_LATE_MS + 1);
    ck_assert(throttle_is_overloaded(&throttle, throttle.at_ns));
    ck_assert_uint_eq(throttle.rest_ms, THROTTLE_MAX_MS);
    struct throttle_work kind = {.work = THROTTLE_WORK_UNIT / 10};
    throttle_begin(&throttle, &kind, MS);
    ck_assert_uint_eq(kind.until_ns, MS + THROTTLE_MAX_MS * MS / 10);
    beat(&throttle, 100, 0);
    ck_assert_uint_gt(throttle.rest_ms, THROTTLE_MAX_MS / 3);
    beat(&throttle, 1000, 0);
    ck_assert_uint_eq(throttle.rest_ms, 0);
    beat(&throttle, 1, THROTTLE_LATE_MS + 1);
    ck_assert_uint_eq(throttle.rest_ms, 1);
}

TEST(who_begins_with_long_rests_is_not_late_for_that)
{
    struct throttle throttle = {.first_ms = 5 * THROTTLE_OVERLOAD_MS};

    throttle_tick(&throttle, 2000 * MS, 0);
    ck_assert_uint_eq(throttle.rest_ms, 5 * THROTTLE_OVERLOAD_MS);
    ck_assert(!throttle_is_overloaded(&throttle, throttle.at_ns));
    beat(&throttle, 1, THROTTLE_LATE_MS + 1);
    ck_assert(throttle_is_overloaded(&throttle, throttle.at_ns));
    throttle_end(&throttle, throttle.at_ns);
    throttle_tick(&throttle, throttle.at_ns + 5000 * MS, 0);
    ck_assert_uint_eq(throttle.rest_ms, 5 * THROTTLE_OVERLOAD_MS);
    ck_assert(!throttle_is_overloaded(&throttle, throttle.at_ns));
}

TEST(while_many_requests_are_in_flight_rests_stay_long)
{
    struct throttle throttle = {.most_ms = 2 * THROTTLE_MAX_MS};

    for (unsigned i = 0; i < 1000; i++) {
        throttle_tick(&throttle, 2000 * MS + i * THROTTLE_TICK_MS * MS, i % 2 == 0 ? 0 : 20);
    }
    ck_assert_uint_ge(throttle.rest_ms, 9 * THROTTLE_REQUEST_MS);
    ck_assert_uint_le(throttle.rest_ms, 11 * THROTTLE_REQUEST_MS);
    ck_assert(throttle_is_overloaded(&throttle, throttle.at_ns));
    beat(&throttle, 1000, 0);
    ck_assert_uint_eq(throttle.rest_ms, 0);
    ck_assert(!throttle_is_overloaded(&throttle, throttle.at_ns));
    throttle_tick(&throttle, throttle.at_ns, 100000);
    throttle_tick(&throttle, throttle.at_ns, 100000);
    ck_assert_uint_eq(throttle.rest_ms, 2 * THROTTLE_MAX_MS);
}

UNIT_MAIN(where_there_is_time_it_soon_rests_no_more, what_begins_again_soon_rests_as_it_did,
          who_begins_with_long_rests_is_not_late_for_that,
          while_many_requests_are_in_flight_rests_stay_long,
          a_loop_that_is_late_gets_longer_rests_at_once_and_shorter_ones_slowly)
