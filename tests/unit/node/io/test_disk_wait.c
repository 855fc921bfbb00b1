/* tests/unit/node/io/test_disk_wait.c - tests the measure of how long the disk takes. */
#include "node/io/disk_wait.h"

#include "base/time_units.h"
#include "tests/lib/unit.h"

static struct disk_wait operations;

static void add(unsigned count, uint64_t took_ms)
{
    for (unsigned i = 0; i < count; i++) {
        disk_wait_add(&operations, took_ms * NS_PER_MS);
    }
}

static uint64_t take_ms(void)
{
    return disk_wait_take(&operations) / NS_PER_MS;
}

TEST(equal_operations_give_their_duration_once)
{
    add(2, 450);
    ck_assert_uint_eq(take_ms(), 450);
    ck_assert_uint_eq(take_ms(), 0);
}

TEST(many_short_operations_do_not_hide_a_long_one)
{
    add(500, 1);
    add(1, 500);
    ck_assert_uint_eq(take_ms(), 250);
}

TEST(a_brief_delay_of_a_busy_disk_counts_little)
{
    add(800, 1);
    add(1, 200);
    ck_assert_uint_eq(take_ms(), 40);
}

UNIT_MAIN(equal_operations_give_their_duration_once, many_short_operations_do_not_hide_a_long_one,
          a_brief_delay_of_a_busy_disk_counts_little)
