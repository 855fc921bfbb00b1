/* tests/unit/base/test_timers.c - the order of timers, and their groups. */
#include "base/timers.h"

#include "tests/lib/unit.h"

static struct timers *root, *group;
static struct timer timers[3];
static char events[32]; /* The index of each timer that has fired; parentheses around `group`. */

static void note(char event)
{
    events[strlen(events)] = event;
}

static void enter(void *context, struct now now)
{
    (void)context, (void)now;
    note('(');
}

static void leave(void *context)
{
    (void)context;
    note(')');
}

/* A timer with a context sets that timer for the past, once. */
static void fire(void *context, struct timer *timer)
{
    note((char)('0' + (timer - timers)));
    if (context != NULL) {
        timer->context = NULL;
        timer_set(group, context, 0);
    }
}

static void begin(bool repeats)
{
    root = timers_new((struct timers_options){0});
    group = timers_new((struct timers_options){enter, leave, .repeats = repeats});
    for (size_t i = 0; i < ARRAY_COUNT(timers); i++) {
        timers[i] = (struct timer){.fire = fire};
    }
}

static void expect_run(uint64_t now_ns, const char *expected)
{
    memset(events, 0, sizeof(events));
    timers_run(root, (struct now){.ns = now_ns});
    ck_assert_str_eq(events, expected);
}

static void end(void)
{
    ck_assert_uint_eq(timers_deadline_ns(root), UINT64_MAX);
    timers_stop(group);
    timers_free(group);
    timers_free(root);
}

TEST(timers_of_equal_time_fire_in_the_order_in_which_they_were_set)
{
    begin(false);
    timers_join(group, root);
    timer_set(group, &timers[2], 5);
    timer_set(group, &timers[0], 5);
    timer_set(root, &timers[1], 9);
    timer_set_by(root, &timers[1], 5);
    timer_set_by(group, &timers[2], 7);
    expect_run(4, "");
    expect_run(5, "(20)1");
    end();
}

TEST(a_timer_fires_twice_in_a_run_only_if_its_group_repeats)
{
    for (int repeats = 0; repeats < 2; repeats++) {
        begin(repeats);
        timers_join(group, root);
        timers[0].context = &timers[0];
        timer_set(group, &timers[0], 1);
        expect_run(5, repeats ? "(00)" : "(0)");
        ck_assert_uint_eq(timers_deadline_ns(root), repeats ? UINT64_MAX : 0);
        expect_run(5, repeats ? "" : "(0)");
        end();
    }
}

TEST(a_run_passes_through_the_ranks_once)
{
    begin(true);
    timers_join(group, root);
    timers[0] = (struct timer){.fire = fire, .context = &timers[2]};
    timers[1] = (struct timer){.fire = fire, .context = &timers[0], .rank = 1};
    timers[2].rank = 2;
    timer_set(group, &timers[1], 1);
    timer_set(group, &timers[0], 2);
    expect_run(5, "(012)");
    expect_run(5, "(0)");
    end();
}

TEST(a_group_fires_only_between_its_join_and_its_stop)
{
    begin(false);
    timer_set(group, &timers[0], 1);
    timer_set(group, &timers[1], 6);
    timer_set(root, &timers[2], 7);
    expect_run(5, "");
    timers_join(group, root);
    expect_run(5, "(0)");
    timers_stop(group);
    timer_set(group, &timers[0], 6);
    expect_run(9, "2");
    end();
}

UNIT_MAIN(timers_of_equal_time_fire_in_the_order_in_which_they_were_set,
          a_timer_fires_twice_in_a_run_only_if_its_group_repeats,
          a_run_passes_through_the_ranks_once, a_group_fires_only_between_its_join_and_its_stop)
