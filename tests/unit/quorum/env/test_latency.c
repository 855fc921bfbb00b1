/* tests/unit/quorum/env/test_latency.c - a member is slow because of past responses or a pending
 * request. */
#include "base/time_units.h"
#include "quorum/env/latency.h"

#include "tests/lib/unit.h"

/* Time a request that is answered after the given delay. Return the time of the response. */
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

TEST(an_unresponsive_member_is_slow_within_a_few_response_times)
{
    struct latency latency = {0};
    uint64_t now = asked(&latency, 1, NS_PER_MS, NS_PER_MS);

    latency_sent(&latency, 2, now);
    latency_sent(&latency, 3,
                 now + 2 * NS_PER_MS); /* Later requests do not hide the age of the first. */
    ck_assert(!slow(&latency, NS_PER_MS, now + 3 * NS_PER_MS));
    ck_assert(slow(&latency, NS_PER_MS, now + 3 * NS_PER_MS + 1));
    latency_received(&latency, 3, now + 4 * NS_PER_MS);
    ck_assert(slow(&latency, NS_PER_MS, now + 4 * NS_PER_MS));
}

TEST(a_slow_member_recovers_after_a_dozen_fast_responses)
{
    struct latency latency = {0};
    uint64_t now = asked(&latency, 1, NS_PER_MS, 50 * NS_PER_MS), number = 2;

    ck_assert(slow(&latency, NS_PER_MS, now));
    while (slow(&latency, NS_PER_MS, now)) {
        ck_assert(!latency_probe_is_due(&latency, now + LATENCY_PROBE_MS * NS_PER_MS - 1));
        now += LATENCY_PROBE_MS * NS_PER_MS;
        ck_assert(latency_probe_is_due(&latency, now));
        now = asked(&latency, number++, now, NS_PER_MS);
    }
    ck_assert_uint_le(number, 14);
}

TEST(one_slow_response_among_fast_ones_is_tolerated)
{
    struct latency latency = {0};
    uint64_t now = NS_PER_MS;

    for (uint64_t i = 1; i < 10; i++) {
        now = asked(&latency, i, now, NS_PER_MS);
    }
    now = asked(&latency, 10, now, 5 * NS_PER_MS);
    ck_assert(!slow(&latency, NS_PER_MS, now));
}

TEST(a_lost_request_is_no_longer_timed)
{
    struct latency latency = {0};
    uint64_t give_up = LATENCY_GIVE_UP_MS * NS_PER_MS;

    latency_sent(&latency, 1, NS_PER_MS);
    ck_assert(!latency_probe_is_due(&latency, NS_PER_MS + give_up - 1));
    ck_assert(latency_probe_is_due(&latency, NS_PER_MS + give_up));
    uint64_t now = asked(&latency, 2, NS_PER_MS + give_up, NS_PER_MS);
    ck_assert_uint_lt(latency_expected_ns(&latency, now), give_up);
    ck_assert(slow(&latency, NS_PER_MS, now));
}

TEST(a_busy_member_is_avoided_for_a_while)
{
    struct latency latency = {0};
    uint64_t now = asked(&latency, 1, NS_PER_MS, NS_PER_MS);

    latency_busy(&latency, now);
    ck_assert(slow(&latency, 10 * NS_PER_MS, now));
    ck_assert(!latency_probe_is_due(&latency, now));
}

UNIT_MAIN(an_unresponsive_member_is_slow_within_a_few_response_times,
          a_slow_member_recovers_after_a_dozen_fast_responses,
          one_slow_response_among_fast_ones_is_tolerated, a_lost_request_is_no_longer_timed,
          a_busy_member_is_avoided_for_a_while)
