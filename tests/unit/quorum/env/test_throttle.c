/* tests/unit/quorum/env/test_throttle.c - background work rests longer where its timer comes late.
 */
#include "quorum/env/throttle.h"

#include "tests/lib/unit.h"

static const uint64_t MS = 1000000;

/* Beat so often, each so late. */
static void beat(struct yield *yield, unsigned times, uint64_t late_ms)
{
    for (unsigned i = 0; i < times; i++) {
        yield_beat(yield, yield->at_ns + late_ms * MS, 0);
    }
}

TEST(where_there_is_time_it_soon_rests_no_more)
{
    struct yield yield = {0};

    yield_beat(&yield, 2000 * MS, 0);
    ck_assert_uint_eq(yield.rest_ms, YIELD_FIRST_MS);
    beat(&yield, 100, YIELD_LATE_MS);
    ck_assert_uint_eq(yield.rest_ms, 0);
}

TEST(what_begins_again_soon_rests_as_it_did)
{
    struct yield yield = {0};

    yield_beat(&yield, 2000 * MS, 0);
    beat(&yield, 6, YIELD_LATE_MS + 1);
    uint64_t now_ns = yield.at_ns;
    yield_end(&yield, now_ns);
    now_ns += YIELD_KEEP_MS * MS;
    ck_assert(yield_is_late(&yield, now_ns));
    ck_assert(!yield_is_late(&yield, now_ns + 1));
    struct yield later = yield;
    yield_beat(&yield, now_ns, 0);
    ck_assert_uint_eq(yield.rest_ms, YIELD_MOST_MS);
    yield_beat(&later, now_ns + 1, 0);
    ck_assert_uint_eq(later.rest_ms, YIELD_FIRST_MS);
}

TEST(a_loop_that_is_late_gets_longer_rests_at_once_and_shorter_ones_slowly)
{
    struct yield yield = {0};

    yield_beat(&yield, MS, 0);
    ck_assert(!yield_is_late(&yield, MS));
    beat(&yield, 6, YIELD_LATE_MS + 1);
    ck_assert(yield_is_late(&yield, yield.at_ns));
    ck_assert_uint_eq(yield.rest_ms, YIELD_MOST_MS);
    struct yield_kind kind = {.work = YIELD_PIECE / 10};
    yield_begin(&yield, &kind, MS);
    ck_assert_uint_eq(kind.until_ns, MS + YIELD_MOST_MS * MS / 10);
    beat(&yield, 100, 0);
    ck_assert_uint_gt(yield.rest_ms, YIELD_MOST_MS / 3);
    beat(&yield, 1000, 0);
    ck_assert_uint_eq(yield.rest_ms, 0);
    beat(&yield, 1, YIELD_LATE_MS + 1);
    ck_assert_uint_eq(yield.rest_ms, 1);
}

TEST(who_begins_with_long_rests_is_not_late_for_that)
{
    struct yield yield = {.first_ms = 5 * YIELD_MANY_MS};

    yield_beat(&yield, 2000 * MS, 0);
    ck_assert_uint_eq(yield.rest_ms, 5 * YIELD_MANY_MS);
    ck_assert(!yield_is_late(&yield, yield.at_ns));
    beat(&yield, 1, YIELD_LATE_MS + 1);
    ck_assert(yield_is_late(&yield, yield.at_ns));
    yield_end(&yield, yield.at_ns);
    yield_beat(&yield, yield.at_ns + 5000 * MS, 0);
    ck_assert_uint_eq(yield.rest_ms, 5 * YIELD_MANY_MS);
    ck_assert(!yield_is_late(&yield, yield.at_ns));
}

TEST(while_many_requests_are_in_flight_rests_stay_long)
{
    struct yield yield = {.most_ms = 2 * YIELD_MOST_MS};

    for (unsigned i = 0; i < 1000; i++) {
        yield_beat(&yield, 2000 * MS + i * YIELD_BEAT_MS * MS, i % 2 == 0 ? 0 : 20);
    }
    ck_assert_uint_ge(yield.rest_ms, 9 * YIELD_REQUEST_MS);
    ck_assert_uint_le(yield.rest_ms, 11 * YIELD_REQUEST_MS);
    ck_assert(yield_is_late(&yield, yield.at_ns));
    beat(&yield, 1000, 0);
    ck_assert_uint_eq(yield.rest_ms, 0);
    ck_assert(!yield_is_late(&yield, yield.at_ns));
    yield_beat(&yield, yield.at_ns, 100000);
    yield_beat(&yield, yield.at_ns, 100000);
    ck_assert_uint_eq(yield.rest_ms, 2 * YIELD_MOST_MS);
}

UNIT_MAIN(where_there_is_time_it_soon_rests_no_more, what_begins_again_soon_rests_as_it_did,
          who_begins_with_long_rests_is_not_late_for_that,
          while_many_requests_are_in_flight_rests_stay_long,
          a_loop_that_is_late_gets_longer_rests_at_once_and_shorter_ones_slowly)
