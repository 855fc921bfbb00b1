/* tests/unit/base/test_budget.c - the bound on the sum of claims, and the progress of the largest.
 */
#include "base/budget.h"

#include "base/prng.h"
#include "tests/lib/unit.h"

enum { MB = 1024 * 1024, CLAIMS_COUNT = 24 };

static const uint64_t LIMIT = 160 * MB;

TEST(a_lone_claim_gets_three_quarters)
{
    struct budget budget = {.limit = &LIMIT};
    struct budget_claim claim = {.budget = &budget};

    ck_assert_int_eq(budget_resize(&claim, 120 * MB), BUDGET_GRANTED);
    ck_assert_int_eq(budget_resize(&claim, 120 * MB + 1), BUDGET_TOO_LARGE);
    ck_assert_uint_eq(budget_used(&budget), 120 * MB);
    budget_shrink(&claim, 0);
    ck_assert_uint_eq(budget_used(&budget), 0);
    ck_assert_ptr_null(budget.largest);
}

TEST(the_largest_of_competing_claims_is_never_refused)
{
    struct budget budget = {.limit = &LIMIT};
    struct budget_claim claims[CLAIMS_COUNT];
    struct prng prng;
    unsigned finished = 0;

    prng_init(&prng, 1);
    for (unsigned i = 0; i < CLAIMS_COUNT; i++) {
        claims[i] = (struct budget_claim){.budget = &budget};
    }
    for (unsigned step = 0; step < 100000; step++) {
        struct budget_claim *claim = &claims[prng_below(&prng, CLAIMS_COUNT)];
        bool is_largest = budget.largest == claim;
        uint64_t size = claim->size + (2 + prng_below(&prng, 8)) * MB;
        bool is_granted = budget_resize(claim, MIN(size, 120 * MB)) == BUDGET_GRANTED;
        ck_assert(is_granted || !is_largest);
        ck_assert_uint_le(budget_used(&budget), LIMIT);
        finished += claim->size == 120 * MB;
        if (!is_granted || claim->size == 120 * MB) {
            budget_shrink(claim, 0);
        }
    }
    ck_assert_uint_gt(finished, 100);
    ck_assert_uint_gt(budget.refusals, 100);
}

TEST(small_claims_have_a_bounded_part_of_their_own)
{
    struct budget budget = {.limit = &LIMIT};
    struct budget_claim largest = {.budget = &budget}, other = largest, small[11];

    ck_assert_int_eq(budget_resize(&largest, 120 * MB), BUDGET_GRANTED);
    budget_shrink(&largest, 40 * MB);
    ck_assert_int_eq(budget_resize(&other, 50 * MB), BUDGET_BUSY);
    ck_assert_int_eq(budget_resize(&largest, 120 * MB), BUDGET_GRANTED);
    ck_assert_int_eq(budget_resize(&other, 30 * MB), BUDGET_GRANTED);
    ck_assert_int_eq(budget_resize(&other, 31 * MB), BUDGET_BUSY);
    for (unsigned i = 0; i < ARRAY_COUNT(small); i++) {
        small[i] = (struct budget_claim){.budget = &budget};
        ck_assert_int_eq(budget_resize(&small[i], MB), i < 10 ? BUDGET_GRANTED : BUDGET_BUSY);
    }
}

TEST(buffers_take_the_room_of_large_claims_only)
{
    struct budget budget = {.limit = &LIMIT};
    struct budget_claim claim = {.budget = &budget};

    budget_count_buffers(&budget, 0, 159 * MB);
    ck_assert_int_eq(budget_resize(&claim, MB), BUDGET_GRANTED);
    ck_assert(!budget.lacks_buffers);
    ck_assert_int_eq(budget_resize(&claim, 2 * MB), BUDGET_BUSY);
    ck_assert(budget.lacks_buffers);
    ck_assert(budget_admits_input(&budget, 150 * MB));
    ck_assert(budget_admits_input(&budget, 1000));
    ck_assert(!budget_admits_input(&budget, MB / 2));
    ck_assert(!budget_admits_input(&budget, 2 * MB));
    ck_assert(!budget_is_exceeded(&budget));
    budget_count_buffers(&budget, 0, 1);
    ck_assert(budget_is_exceeded(&budget));
}

UNIT_MAIN(a_lone_claim_gets_three_quarters, the_largest_of_competing_claims_is_never_refused,
          small_claims_have_a_bounded_part_of_their_own, buffers_take_the_room_of_large_claims_only)
