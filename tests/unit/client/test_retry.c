#include "client/retry.h"

#include "client/clock.h"
#include "client/interrupt.h"
#include "tests/lib/unit.h"

#include <signal.h>

enum { HOUR_MS = 3600 * 1000 };

TEST(a_limit_of_zero_allows_one_attempt_without_a_pause)
{
    struct retry retry = retry_begin(HOUR_MS, 0);

    ck_assert(retry_next(&retry) && retry.is_last);
    ck_assert(!retry_next(&retry));
    ck_assert_uint_eq(retry.attempts, 1);
}
END_TEST

TEST(the_last_attempt_begins_after_the_limit)
{
    struct retry retry = retry_begin(1, HOUR_MS);

    ck_assert(retry_next(&retry) && retry_next(&retry) && !retry.is_last);
    retry.began_ms -= HOUR_MS; /* As if the second attempt had taken that long. */
    retry.pause_ms = HOUR_MS;
    ck_assert(retry_next(&retry) && retry.is_last);
    ck_assert(!retry_next(&retry));
}
END_TEST

TEST(a_pause_ends_at_the_limit)
{
    struct retry retry = retry_begin(HOUR_MS, 20);

    while (retry_next(&retry)) {
    }
    ck_assert_uint_ge(clock_now_ms() - retry.began_ms, 20);
    ck_assert_uint_le(retry.attempts, 2);
}
END_TEST

TEST(the_default_limit_is_a_minute_and_outlives_bad_input)
{
    ck_assert(retry_set_limit(NULL) && !retry_set_limit("-1") && !retry_set_limit("1m"));
    ck_assert_uint_eq(retry_limit_ms(), 60000);
    ck_assert(retry_set_limit("9223372036854775807") && retry_limit_ms() > INT64_MAX);
}
END_TEST

TEST(only_the_first_signal_is_caught)
{
    struct sigaction action;

    interrupt_catch();
    ck_assert(!interrupt_is_requested());
    ck_assert(raise(SIGTERM) == 0 && interrupt_is_requested());
    ck_assert(sigaction(SIGTERM, NULL, &action) == 0 && action.sa_handler == SIG_DFL);
}
END_TEST

UNIT_MAIN(a_limit_of_zero_allows_one_attempt_without_a_pause,
          the_last_attempt_begins_after_the_limit, a_pause_ends_at_the_limit,
          the_default_limit_is_a_minute_and_outlives_bad_input, only_the_first_signal_is_caught)
