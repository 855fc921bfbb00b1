/* tests/unit/quorum/env/test_throttle.c - background work pauses longer when its timer is late. */
#include "quorum/env/throttle.h"

#include "tests/lib/unit.h"

static const uint64_t MS = 1000000;

/* Run a number of ticks, each with the given delay. */
static void tick(struct throttle *throttle, unsigned times, uint64_t late_ms)
{
    for (unsigned i = 0; i < times; i++) {
        throttle_tick(throttle, throttle->at_ns + late_ms * MS, 0, false);
    }
}

TEST(punctual_ticks_reduce_the_pause_to_zero)
{
    struct throttle throttle = {0};

    throttle_tick(&throttle, 2000 * MS, 0, false);
    ck_assert_uint_eq(throttle.rest_ms, THROTTLE_FIRST_MS);
    tick(&throttle, 300, THROTTLE_LATE_MS);
    ck_assert_uint_eq(throttle.rest_ms, 0);
}

TEST(work_that_resumes_soon_keeps_its_pause)
{
    struct throttle throttle = {0};

    throttle_tick(&throttle, 2000 * MS, 0, false);
    tick(&throttle, 6, THROTTLE_LATE_MS + 1);
    uint64_t now_ns = throttle.at_ns;
    throttle_end(&throttle, now_ns);
    now_ns += THROTTLE_KEEP_MS * MS;
    struct throttle later = throttle;
    throttle_tick(&throttle, now_ns, 0, false);
    ck_assert_uint_eq(throttle.rest_ms, THROTTLE_MAX_MS);
    throttle_tick(&later, now_ns + 1, 0, false);
    ck_assert_uint_eq(later.rest_ms, THROTTLE_FIRST_MS);
}

TEST(the_pause_grows_quickly_and_shrinks_slowly)
{
    struct throttle throttle = {0};

    throttle_tick(&throttle, MS, 0, false);
    tick(&throttle, 7, THROTTLE_LATE_MS + 1);
    ck_assert_uint_eq(throttle.rest_ms, THROTTLE_MAX_MS);
    struct throttle_work kind = {.work = THROTTLE_WORK_UNIT / 10};
    throttle_begin(&throttle, &kind, MS);
    ck_assert_uint_eq(kind.until_ns, MS + THROTTLE_MAX_MS * MS / 10);
    tick(&throttle, 100, 0);
    ck_assert_uint_gt(throttle.rest_ms, THROTTLE_MAX_MS / 3);
    tick(&throttle, 1000, 0);
    ck_assert_uint_eq(throttle.rest_ms, 0);
    tick(&throttle, 1, THROTTLE_LATE_MS + 1);
    ck_assert_uint_eq(throttle.rest_ms, 1);
}

TEST(no_load_takes_the_guaranteed_share_away)
{
    struct throttle throttle = {0};

    for (unsigned i = 0; i < 100; i++) {
        throttle_tick(&throttle, throttle.at_ns + 500 * MS, 100000, false);
    }
    ck_assert_uint_eq(throttle_pause_ns(&throttle, 40000), 1000 * MS);
    throttle_tick(&throttle, throttle.at_ns + 500 * MS, 0, true /* alone */);
    ck_assert_uint_eq(throttle_pause_ns(&throttle, 40000), 0);
}

TEST(many_requests_in_flight_keep_the_pause_long)
{
    struct throttle throttle = {0};

    for (unsigned i = 0; i < 1000; i++) {
        throttle_tick(&throttle, 2000 * MS + i * THROTTLE_TICK_MS * MS, i % 2 == 0 ? 0 : 20, false);
    }
    ck_assert_uint_ge(throttle.rest_ms, 9 * THROTTLE_REQUEST_MS);
    ck_assert_uint_le(throttle.rest_ms, 11 * THROTTLE_REQUEST_MS);
    tick(&throttle, 1000, 0);
    ck_assert_uint_eq(throttle.rest_ms, 0);
    throttle_tick(&throttle, throttle.at_ns, 100000, false);
    throttle_tick(&throttle, throttle.at_ns, 100000, false);
    ck_assert_uint_eq(throttle.rest_ms, THROTTLE_MAX_MS);
}

UNIT_MAIN(punctual_ticks_reduce_the_pause_to_zero, work_that_resumes_soon_keeps_its_pause,
          no_load_takes_the_guaranteed_share_away, many_requests_in_flight_keep_the_pause_long,
          the_pause_grows_quickly_and_shrinks_slowly)
