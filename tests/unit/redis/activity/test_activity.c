/* tests/unit/redis/activity/test_activity.c - the history, hot keys, reports and RF.ACTIVITY. */
#include "redis/activity/report.h"
#include "tests/lib/fakes/clients_fake.h"
#include "tests/lib/unit.h"

enum { WINDOW_MS = ACTIVITY_WINDOW_INTERVALS * TIMELINE_INTERVAL_MS };

static void repeat(struct fake *fake, const char *line, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        (void)fake_ask(fake, 1, line);
    }
}

static bool reply_contains(struct fake *fake, const char *line, const char *part)
{
    return strstr(fake_ask(fake, 1, line), part) != NULL;
}

TEST(a_request_counts_in_its_own_interval_until_that_is_too_old)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    repeat(fake, "GET a", 10);
    repeat(fake, "SET a b", 4);
    repeat(fake, "NOSUCHCOMMAND", 2);
    fake->now.wall_ms += 3 * TIMELINE_INTERVAL_MS;
    ck_assert(!reply_contains(fake, "RF.ACTIVITY 4", "\"reads\":5.0"));
    ck_assert(reply_contains(fake, "RF.ACTIVITY 6",
                             "\"reads\":5.0,\"writes\":2.0,\"transactions\":0.0,\"rejected\":0.0,"
                             "\"uncertain\":0.0,\"client_errors\":1.0"));
    expect(fake, "CONFIG RESETSTAT", "+OK\r\n");
    repeat(fake, "GET a", 2);
    fake->now.wall_ms += TIMELINE_INTERVAL_MS;
    ck_assert(reply_contains(fake, "RF.ACTIVITY 2", "\"reads\":1.0,\"writes\":0.0"));
    fake->now.wall_ms += TIMELINE_INTERVALS * TIMELINE_INTERVAL_MS;
    ck_assert(!reply_contains(fake, "RF.ACTIVITY 900", "\"reads\":5.0"));
    expect(fake, "RF.ACTIVITY 901", "-ERR seconds must be between 1 and 900\r\n");
    fake_free(fake);
}

TEST(a_percentile_is_interpolated_within_its_bucket)
{
    struct timeline_counts counts = {{0}};

    ck_assert_uint_eq(timeline_percentile_us(&counts, 0.5), 0);
    counts.of[TIMELINE_DURATIONS + 4] = 8; /* 500 to 1000 us. */
    ck_assert_uint_eq(timeline_percentile_us(&counts, 0.5), 750);
    counts.of[TIMELINE_COUNTERS - 1] = 8;
    ck_assert_uint_eq(timeline_percentile_us(&counts, 0.99), 10000000);
}

TEST(a_key_with_two_percent_of_a_stream_stands_out)
{
    struct hot_keys *sketch = mem_alloc_zero(1, sizeof(*sketch));
    struct hot_keys_top top;

    for (uint32_t i = 0; i < 50000; i++) {
        struct bytes cold = {(const uint8_t *)&i, sizeof(i)};
        hot_keys_add(sketch, 1, 0, i % 50 == 0 ? BYTES_LITERAL("hot") : cold);
    }
    hot_keys_take(sketch, 2, &top);
    ck_assert_uint_eq(top.count, 1);
    ck_assert(bytes_equal(hot_keys_name(&top.keys[0]), BYTES_LITERAL("hot")));
    ck_assert(top.keys[0].count > 950 && top.keys[0].count <= 1000);
    mem_free(sketch);
}

TEST(a_hot_key_is_named_only_to_a_user_who_may_inspect_it)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    char long_get[HOT_KEY_NAME_MAX + 8] = "GET ";

    memset(long_get + 4, 'a', HOT_KEY_NAME_MAX);
    long_get[4 + HOT_KEY_NAME_MAX] = 'z'; /* Only the truncated name matches the user's pattern. */
    repeat(fake, "GET a", 200);
    repeat(fake, "GET b", 200);
    repeat(fake, long_get, 200);
    fake->now.wall_ms += WINDOW_MS;
    ck_assert(reply_contains(fake, "RF.ACTIVITY", "\"key_hex\":\"62\""));
    ck_assert(reply_contains(fake, "RF.ACTIVITY", "\"key_size\":129,\"key_hex\":\"6161"));
    expect(fake, "ACL SETUSER viewer on >secret ~*a +@all", "+OK\r\n");
    expect(fake, "AUTH viewer secret", "+OK\r\n");
    ck_assert(reply_contains(fake, "RF.ACTIVITY", "\"key_hex\":\"61\""));
    ck_assert(!reply_contains(fake, "RF.ACTIVITY", "\"key_hex\":\"62\""));
    ck_assert(!reply_contains(fake, "RF.ACTIVITY", "\"key_hex\":\"6161"));
    fake->now.wall_ms += WINDOW_MS;
    ck_assert(reply_contains(fake, "RF.ACTIVITY", "\"hot_keys\":[]"));
    expect(fake, "SELECT 1", "+OK\r\n");
    repeat(fake, "GET a", 200);
    fake->now.wall_ms += WINDOW_MS;
    ck_assert(reply_contains(fake, "RF.ACTIVITY", "\"key_hex\":\"61\""));
    expect(fake, "ACL SETUSER viewer -select", "+OK\r\n");
    ck_assert(!reply_contains(fake, "RF.ACTIVITY", "\"key_hex\":\"61\""));
    fake_free(fake);
}

TEST(a_truncated_report_is_refused_and_a_corrupt_one_stays_in_bounds)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    const struct report_request request = {.intervals_count = 2, .events_max = 4};
    struct timeline_counts samples[2];
    struct report report = {.samples = samples};
    struct buf encoded;

    repeat(fake, "GET a", 200);
    fake->now.wall_ms += WINDOW_MS;
    repeat(fake, "PING", 1);
    buf_init(&encoded, SIZE_MAX);
    report_put(fake->clients, &request, &encoded);
    ck_assert(report_get(buf_bytes(&encoded), &request, &report));
    ck_assert_uint_eq(report.hot_keys.count, 1);
    for (size_t at = 0; at < encoded.size; at++) {
        ck_assert(!report_get((struct bytes){encoded.data, at}, &request, &report));
        for (unsigned step = 0; step < 256; step++) {
            encoded.data[at]++;
            if (report_get(buf_bytes(&encoded), &request, &report)) {
                ck_assert(report.hot_keys.count <= HOT_KEYS_TOP && report.events_count <= 4);
            }
        }
    }
    buf_release(&encoded);
    fake_free(fake);
}

UNIT_MAIN(a_request_counts_in_its_own_interval_until_that_is_too_old,
          a_percentile_is_interpolated_within_its_bucket,
          a_key_with_two_percent_of_a_stream_stands_out,
          a_hot_key_is_named_only_to_a_user_who_may_inspect_it,
          a_truncated_report_is_refused_and_a_corrupt_one_stays_in_bounds)
