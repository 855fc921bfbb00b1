/* tests/unit/redis/command/data/test_large_read.c - reads that fetch omitted values. */
#include "base/time_units.h"
#include "tests/lib/fakes/clients_fake.h"

/* Return a node without transactions, on which the value of `k` counts as half a full record. */
static struct fake *fake_with_large_value(void)
{
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);

    expect(fake, "SET k v", "+OK\r\n");
    fake->omitted_size = VALUE_RECORD_MAX / 2;
    return fake;
}

static void pass_time(struct fake *fake, uint64_t ms)
{
    fake->now.ns += ms * NS_PER_MS;
    timers_run(fake->clients->timers, fake->now);
}

TEST(mget_fetches_few_large_values_at_a_time)
{
    struct fake *fake = fake_with_large_value();

    expect(fake, "MGET k k absent k k k", "");
    fake->later = true;
    pass_time(fake, 1);
    fake_answer_all(fake);
    ck_assert_uint_eq(fake->pending_peak, 2);
    ck_assert_str_eq(fake_read(fake, 1),
                     "*6\r\n$1\r\nv\r\n$1\r\nv\r\n$-1\r\n$1\r\nv\r\n$1\r\nv\r\n$1\r\nv\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_fetch_reports_how_long_it_has_waited_for_room)
{
    struct fake *fake = fake_with_large_value();

    for (uint64_t client = 2; client < 10; client++) {
        fake_open(fake, client, LISTENER_STANDALONE);
        expect_of(fake, client, "GET k", "");
    }
    fake->later = true;
    pass_time(fake, 1);
    ck_assert_uint_eq(fake->pending_count, 4);
    pass_time(fake, 998);
    fake_answer(fake, 0);
    pass_time(fake, 1);
    ck_assert_uint_eq(fake->pending_count, 4);
    ck_assert_uint_eq(fake->last.waited_ms, 1000);
    fake_free(fake); /* Three calls still await room. */
}
END_TEST

TEST(metadata_needs_a_fetch_only_with_session_guarantees)
{
    static const char *const CASES[][2] = {{"TTL k", ":-1\r\n"}, {"EXISTS k absent k", ":2\r\n"}};

    for (size_t i = 0; i < 2; i++) {
        struct fake *fake = fake_with_large_value();
        expect(fake, CASES[i][0], CASES[i][1]);
        expect_prefix(fake, "RF.SESSION", "$");
        expect(fake, CASES[i][0], "");
        pass_time(fake, 1);
        ck_assert_uint_eq(fake->last.omitted_size_min, 0);
        ck_assert_str_eq(fake_read(fake, 1), CASES[i][1]);
        fake_free(fake);
    }
}
END_TEST

UNIT_MAIN(metadata_needs_a_fetch_only_with_session_guarantees,
          mget_fetches_few_large_values_at_a_time, a_fetch_reports_how_long_it_has_waited_for_room)
