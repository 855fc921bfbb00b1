#include "base/fiber.h"

#include "tests/lib/unit.h"

struct counter {
    struct fiber *fiber;
    unsigned value;
};

static void count_down(struct counter *counter, unsigned depth)
{
    if (depth > 0) {
        count_down(counter, depth - 1);
    }
    counter->value = depth;
    fiber_suspend(counter->fiber);
}

static void count(void *context)
{
    for (;;) {
        count_down(context, 100);
    }
}

TEST(fibers_keep_their_stacks_while_they_are_suspended)
{
    struct counter a = {0}, b = {0};

    a.fiber = fiber_new(1 << 20, count, &a);
    b.fiber = fiber_new(1 << 20, count, &b);
    for (unsigned i = 0; i < 40; i++) {
        fiber_resume(a.fiber);
        fiber_resume(b.fiber);
        fiber_resume(b.fiber);
        ck_assert_uint_eq(a.value, i);
        ck_assert_uint_eq(b.value, 2 * i + 1);
    }
    fiber_free(a.fiber);
    fiber_free(b.fiber);
}

UNIT_MAIN(fibers_keep_their_stacks_while_they_are_suspended)
