/* tests/unit/cli/backup/test_backup_times.c - durations and times on the command line. */
#include "cli/backup/times.h"

#include "tests/lib/unit.h"

#include <stdlib.h>

static int64_t parsed(bool (*parse)(const char *text, int64_t *ms), const char *text)
{
    int64_t ms = 0;

    return parse(text, &ms) ? ms : -1;
}

TEST(a_duration_needs_a_unit)
{
    ck_assert_int_eq(parsed(times_parse_duration, "1m"), 60000);
    ck_assert_int_eq(parsed(times_parse_duration, "250ms"), 250);
    ck_assert_int_eq(parsed(times_parse_duration, "7d"), 604800000);
    const char *const wrong[] = {"", "60", "m", "0s", "-1s", "1.5h", "1w", "999999999999999999d"};
    for (size_t i = 0; i < ARRAY_COUNT(wrong); i++) {
        ck_assert_int_eq(parsed(times_parse_duration, wrong[i]), -1);
    }
}

TEST(a_time_without_a_zone_is_local)
{
    const char *const same[] = {"2026-01-31T12:00:00Z",      "2026-01-31 12:00:00 UTC",
                                "2026-01-31T13:30:00+01:30", "2026-01-31 14:00",
                                "2026-01-31T12:00:00.0004Z", "1769860800"};
    const char *const wrong[] = {"",         "2026-01-31",    "2026-02-31 12:00",     "12:00",
                                 "tomorrow", "1769860800000", "2026-01-31 12:00 noon"};

    setenv("TZ", "EET-2", true);
    for (size_t i = 0; i < ARRAY_COUNT(same); i++) {
        ck_assert_int_eq(parsed(times_parse_time, same[i]), 1769860800000);
    }
    ck_assert_int_eq(parsed(times_parse_time, "1769860800.25"), 1769860800250);
    for (size_t i = 0; i < ARRAY_COUNT(wrong); i++) {
        ck_assert_int_eq(parsed(times_parse_time, wrong[i]), -1);
    }
}

UNIT_MAIN(a_duration_needs_a_unit, a_time_without_a_zone_is_local)
