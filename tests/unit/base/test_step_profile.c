/* tests/unit/base/test_step_profile.c - the division of a step among its causes. */
#include "base/step_profile.h"
#include "tests/lib/unit.h"

static const char COMMAND[] = "command", EXPIRY[] = "expiry";
static uint64_t time_ns;

static uint64_t read_clock(void)
{
    return time_ns;
}

static void work(struct step_profile *profile, const char *kind, const char *name, uint64_t ns)
{
    step_profile_enter(profile, kind, name);
    time_ns += ns;
}

TEST(the_cause_with_the_largest_sum_is_reported_among_any_number)
{
    static const char NAMES[3 * STEP_CAUSES_MAX] = {0};
    struct step_profile profile = {.clock_ns = read_clock};
    struct step_summary summary;

    work(&profile, COMMAND, NULL, 50);
    for (size_t i = 0; i < sizeof(NAMES); i++) {
        work(&profile, EXPIRY, NULL, 2);
        work(&profile, COMMAND, &NAMES[i], 1);
    }
    ck_assert(step_profile_end(&profile, &summary));
    ck_assert_uint_eq(summary.ns, 50 + 3 * sizeof(NAMES));
    ck_assert_str_eq(summary.largest.cause.kind, EXPIRY);
    ck_assert_uint_eq(summary.largest.ns, 2 * sizeof(NAMES));
}

TEST(resumed_work_keeps_its_cause_and_the_wait_is_not_charged)
{
    struct step_profile profile = {.clock_ns = read_clock};
    struct step_summary summary;

    work(&profile, EXPIRY, NULL, 20);
    step_profile_suspend(&profile, 7);
    ck_assert(step_profile_end(&profile, &summary));
    time_ns += 1000;
    ck_assert(!step_profile_end(&profile, &summary));
    work(&profile, COMMAND, NULL, 1);
    step_profile_resume(&profile, 7);
    time_ns += 5;
    ck_assert(step_profile_end(&profile, &summary));
    ck_assert_uint_eq(summary.ns, 6);
    ck_assert_str_eq(summary.largest.cause.kind, EXPIRY);
    ck_assert_uint_eq(summary.largest.ns, 5);
}

UNIT_MAIN(the_cause_with_the_largest_sum_is_reported_among_any_number,
          resumed_work_keeps_its_cause_and_the_wait_is_not_charged)
