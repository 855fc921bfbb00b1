/* tests/unit/quorum/env/test_latency.c - who is slow: by what it took, and by what it has not
 * answered yet. */
#include "quorum/env/latency.h"

#include "tests/lib/unit.h"

static const uint64_t MS = 1000000;

/* A question that is answered after so long. Return when. */
static uint64_t asked(struct latency *latency, uint64_t number, uint64_t now_ns, uint64_t took_ns)
{
    latency_sent(latency, number, now_ns);
    latency_received(latency, number, now_ns + took_ns);
    return now_ns + took_ns;
}

static bool slow(const struct latency *latency, uint64_t best_ns, uint64_t now_ns)
{
    return latency_is_slow(latency_expected_ns(latency, now_ns), best_ns);
}

TEST(who_falls_silent_is_slow_within_a_few_answer_times)
{
    struct latency latency = {0};
    uint64_t now = asked(&latency, 1, MS, MS);

    latency_sent(&latency, 2, now);
    latency_sent(&latency, 3, now + 2 * MS); /* Others do not hide how long the first has waited. */
    ck_assert(!slow(&latency, MS, now + 3 * MS));
    ck_assert(slow(&latency, MS, now + 3 * MS + 1));
    latency_received(&latency, 3, now + 4 * MS);
    ck_assert(slow(&latency, MS, now + 4 * MS));
}

TEST(who_was_slow_is_fast_again_after_a_dozen_fast_answers)
{
    struct latency latency = {0};
    uint64_t now = asked(&latency, 1, MS, 50 * MS), number = 2;

    ck_assert(slow(&latency, MS, now));
    while (slow(&latency, MS, now)) {
        ck_assert(!latency_probe_is_due(&latency, now + LATENCY_PROBE_MS * MS - 1));
        now += LATENCY_PROBE_MS * MS;
        ck_assert(latency_probe_is_due(&latency, now));
        now = asked(&latency, number++, now, MS);
    }
    ck_assert_uint_le(number, 14);
}

TEST(one_long_answer_among_short_ones_is_forgiven)
{
    struct latency latency = {0};
    uint64_t now = MS;

    for (uint64_t i = 1; i < 10; i++) {
        now = asked(&latency, i, now, MS);
    }
    now = asked(&latency, 10, now, 5 * MS);
    ck_assert(!slow(&latency, MS, now));
}

TEST(a_lost_question_is_given_up)
{
    struct latency latency = {0};
    uint64_t give_up = LATENCY_GIVE_UP_MS * MS;

    latency_sent(&latency, 1, MS);
    ck_assert(!latency_probe_is_due(&latency, MS + give_up - 1));
    ck_assert(latency_probe_is_due(&latency, MS + give_up));
    uint64_t now = asked(&latency, 2, MS + give_up, MS);
    ck_assert_uint_lt(latency_expected_ns(&latency, now), give_up);
    ck_assert(slow(&latency, MS, now));
}

TEST(who_has_too_much_to_do_is_left_alone_for_a_while)
{
    struct latency latency = {0};
    uint64_t now = asked(&latency, 1, MS, MS);

    latency_busy(&latency, now);
    ck_assert(slow(&latency, 10 * MS, now));
    ck_assert(!latency_probe_is_due(&latency, now));
}

UNIT_MAIN(who_falls_silent_is_slow_within_a_few_answer_times,
          who_was_slow_is_fast_again_after_a_dozen_fast_answers,
          one_long_answer_among_short_ones_is_forgiven, a_lost_question_is_given_up,
          who_has_too_much_to_do_is_left_alone_for_a_while)
