/* tests/unit/quorum/env/test_hedge.c - the percentile estimate against a sorted array, and the
 * hedge budget. */
#include "quorum/env/hedge.h"

#include "base/prng.h"
#include "tests/lib/unit.h"

#include <stdlib.h>

static int time_compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

TEST(ninety_five_percent_are_within_the_estimate_and_it_is_close)
{
    enum { RUNS = 300 };
    struct prng prng;

    prng_init(&prng, 7);
    for (int run = 0; run < RUNS; run++) {
        uint64_t times[HEDGE_WINDOW - 1];
        size_t count = HEDGE_SAMPLES_MIN + prng_below(&prng, HEDGE_WINDOW - HEDGE_SAMPLES_MIN);
        struct hedge_times noted = {.total = 0};
        for (size_t i = 0; i < count; i++) { /* Up to 8 s, most of them short. */
            times[i] = prng_below(&prng, 1000ULL << prng_below(&prng, 24));
            hedge_note(&noted, times[i]);
        }
        qsort(times, count, sizeof(times[0]), time_compare);
        uint64_t exact = times[(count * 95 + 99) / 100 - 1], p95 = hedge_p95_ns(&noted);
        ck_assert_uint_gt(p95, exact);
        ck_assert_uint_le(p95, exact + exact / 4 + 1000);
    }
}

TEST(too_few_samples_give_no_estimate)
{
    struct hedge_times noted = {.total = 0};

    for (unsigned i = 1; i <= HEDGE_SAMPLES_MIN + 1; i++) {
        hedge_note(&noted, 5000000);
        ck_assert(i < HEDGE_SAMPLES_MIN ? hedge_p95_ns(&noted) == 0 : hedge_p95_ns(&noted) > 0);
    }
    hedge_note(&noted, 0);
    hedge_note(&noted, UINT64_MAX);
}

TEST(old_samples_decay)
{
    struct hedge_times noted = {.total = 0};

    for (unsigned i = 0; i < 10 * HEDGE_WINDOW; i++) {
        hedge_note(&noted, 1000000);
    }
    ck_assert_uint_lt(hedge_p95_ns(&noted), 2000000);
    for (unsigned i = 0; i < 3 * HEDGE_WINDOW; i++) {
        hedge_note(&noted, 100000000);
    }
    ck_assert_uint_gt(hedge_p95_ns(&noted), 90000000);
    for (unsigned i = 0; i < 5 * HEDGE_WINDOW; i++) {
        hedge_note(&noted, 1000000);
    }
    ck_assert_uint_lt(hedge_p95_ns(&noted), 2000000);
}

TEST(the_budget_allows_five_percent_in_bursts_of_ten)
{
    struct hedge_budget budget;
    unsigned taken = 0;

    hedge_init(&budget);
    for (int i = 0; i < 10; i++) {
        ck_assert(hedge_take(&budget));
    }
    ck_assert(!hedge_take(&budget));
    for (int i = 1; i <= 10000; i++) {
        hedge_earn(&budget);
        bool got = hedge_take(&budget);
        ck_assert(got == (i % 20 == 0));
        taken += got;
    }
    ck_assert_uint_eq(taken, 500);
    for (int i = 0; i < 10000; i++) {
        hedge_earn(&budget); /* An unused budget does not grow without bound. */
    }
    for (taken = 0; hedge_take(&budget); taken++) {
    }
    ck_assert_uint_eq(taken, 10);
}

UNIT_MAIN(ninety_five_percent_are_within_the_estimate_and_it_is_close,
          too_few_samples_give_no_estimate, old_samples_decay,
          the_budget_allows_five_percent_in_bursts_of_ten)
