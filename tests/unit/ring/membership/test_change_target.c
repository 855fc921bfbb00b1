/* tests/unit/ring/membership/test_change_target.c - a plan in slices equals one that is made at
 * once. */
#include "ring/membership/change_target.h"

#include "tests/lib/fakes/change_fake.h"
#include "tests/lib/unit.h"

enum { MEMBERS = 12, SLICE_WORK = 256, CALLERS = 2 * PLANNER_RESULTS_MAX };

/* Ask for one slice. Return whether the target is ready, and check it if so. */
static bool try_target(const struct configuration *configuration, struct planner *planner)
{
    struct place sliced, whole;

    if (!change_target(configuration, planner, &sliced)) {
        return false;
    }
    ck_assert(change_target(configuration, NULL, &whole));
    ck_assert_uint_eq(sliced.replicas_count, whole.replicas_count);
    ck_assert_mem_eq(sliced.replicas, whole.replicas,
                     sizeof(uint16_t) * PARTITIONS * whole.replicas_count);
    place_release(&sliced);
    place_release(&whole);
    return true;
}

static void must_plan_anew(const struct configuration *configuration, struct planner *planner)
{
    uint64_t before = planner->deferrals;

    while (!try_target(configuration, planner)) {
        ck_assert_uint_lt(planner->deferrals, 100000);
    }
    ck_assert_uint_gt(planner->deferrals, before + 4);
    ck_assert(try_target(configuration, planner));
}

TEST(a_result_is_kept_until_an_input_changes)
{
    struct planner planner = {.slice_work = SLICE_WORK};
    struct configuration now;

    first(&now, MEMBERS, 3);
    now.members[0].status = MEMBER_LEAVING;
    must_plan_anew(&now, &planner);
    now.members[1].ring.weight = 2;
    must_plan_anew(&now, &planner);
    now.partitions[0].new = now.partitions[PARTITIONS / 2].new;
    must_plan_anew(&now, &planner);
    now.n = 4;
    must_plan_anew(&now, &planner);
    now.uses_copysets = true;
    must_plan_anew(&now, &planner);
    now.settled_uses_copysets = true;
    must_plan_anew(&now, &planner);
    planner_release(&planner);
    configuration_release(&now);
}

TEST(callers_that_take_turns_all_finish_after_one_has_given_up)
{
    struct planner planner = {.slice_work = SLICE_WORK};
    struct configuration now;
    unsigned waiting = (1U << CALLERS) - 1;

    first(&now, MEMBERS, 3);
    ck_assert(!try_target(&now, &planner));
    for (unsigned i = 0; waiting != 0; i = (i + 1) % CALLERS) {
        ck_assert_uint_lt(planner.deferrals, 100000);
        now.members[i].status = MEMBER_LEAVING;
        if ((waiting >> i & 1) != 0 && try_target(&now, &planner)) {
            waiting &= ~(1U << i);
        }
        now.members[i].status = MEMBER_ACTIVE;
    }
    planner_release(&planner);
    configuration_release(&now);
}

TEST(an_unfinished_plan_is_freed)
{
    struct planner planner = {.slice_work = SLICE_WORK};
    struct configuration now;
    size_t used = mem_used();

    first(&now, MEMBERS, 3);
    ck_assert(!try_target(&now, &planner));
    configuration_release(&now);
    planner_release(&planner);
    ck_assert_uint_eq(mem_used(), used);
}

UNIT_MAIN(a_result_is_kept_until_an_input_changes,
          callers_that_take_turns_all_finish_after_one_has_given_up, an_unfinished_plan_is_freed)
