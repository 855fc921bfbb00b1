/* tests/unit/node/cluster/test_disk_space.c - the thresholds of the free space levels. */
#include "node/cluster/disk_space.h"

#include "tests/lib/unit.h"

static const uint64_t RESERVE = 256 << 20, QUARTER = 64 << 20;

TEST(each_threshold_is_exact_as_the_disk_fills)
{
    ck_assert_int_eq(disk_space_level(DISK_SPACE_OK, RESERVE + 1, RESERVE), DISK_SPACE_OK);
    ck_assert_int_eq(disk_space_level(DISK_SPACE_OK, RESERVE, RESERVE), DISK_SPACE_OK);
    ck_assert_int_eq(disk_space_level(DISK_SPACE_OK, RESERVE - 1, RESERVE), DISK_SPACE_LOW);
    ck_assert(disk_space_level(DISK_SPACE_LOW, RESERVE / 16 * 7, RESERVE) == DISK_SPACE_LOW);
    ck_assert(disk_space_level(DISK_SPACE_LOW, RESERVE / 16 * 7 - 1, RESERVE) ==
              DISK_SPACE_CRITICAL);
    ck_assert_int_eq(disk_space_level(DISK_SPACE_LOW, QUARTER + 1, RESERVE), DISK_SPACE_CRITICAL);
    ck_assert_int_eq(disk_space_level(DISK_SPACE_LOW, QUARTER, RESERVE), DISK_SPACE_CRITICAL);
    ck_assert_int_eq(disk_space_level(DISK_SPACE_LOW, QUARTER - 1, RESERVE), DISK_SPACE_FULL);
    ck_assert_int_eq(disk_space_level(DISK_SPACE_OK, 0, RESERVE), DISK_SPACE_FULL);
}

TEST(a_level_improves_only_an_eighth_above_its_threshold)
{
    uint64_t recovery = RESERVE + RESERVE / 8;

    ck_assert_int_eq(disk_space_level(DISK_SPACE_FULL, QUARTER, RESERVE), DISK_SPACE_FULL);
    ck_assert_int_eq(disk_space_level(DISK_SPACE_FULL, recovery / 4 - 1, RESERVE), DISK_SPACE_FULL);
    ck_assert_int_eq(disk_space_level(DISK_SPACE_FULL, recovery / 4, RESERVE), DISK_SPACE_CRITICAL);
    ck_assert_int_eq(disk_space_level(DISK_SPACE_LOW, recovery - 1, RESERVE), DISK_SPACE_LOW);
    ck_assert_int_eq(disk_space_level(DISK_SPACE_LOW, recovery, RESERVE), DISK_SPACE_OK);
    ck_assert_int_eq(disk_space_level(DISK_SPACE_FULL, recovery, RESERVE), DISK_SPACE_OK);
}

TEST(a_reserve_of_zero_never_restricts_writes)
{
    for (int previous = DISK_SPACE_OK; previous <= DISK_SPACE_FULL; previous++) {
        ck_assert_int_eq(disk_space_level((enum disk_space)previous, 0, 0), DISK_SPACE_OK);
        ck_assert_int_eq(disk_space_level((enum disk_space)previous, UINT64_MAX, 0), DISK_SPACE_OK);
    }
}

TEST(writes_stall_while_a_compaction_outgrows_the_free_space)
{
    static struct options options;
    struct storage_stats storage = {.compaction_space_bytes = RESERVE, .compactions_running = 1};
    uint64_t enough = RESERVE + RESERVE / 2;

    options.disk_reserve_bytes = RESERVE;
    options.instances = 1;
    ck_assert(disk_space_stall(&storage, DISK_SPACE_OK, UINT64_MAX, &options) == WRITE_STALL_NONE);
    ck_assert(disk_space_stall(&storage, DISK_SPACE_OK, enough, &options) == WRITE_STALL_NONE);
    ck_assert(disk_space_stall(&storage, DISK_SPACE_OK, enough - 1, &options) ==
              WRITE_STALL_STOPPED);
    ck_assert(disk_space_stall(&storage, DISK_SPACE_LOW, RESERVE, &options) == WRITE_STALL_NONE);
    options.instances = 2;
    ck_assert(disk_space_stall(&storage, DISK_SPACE_OK, enough, &options) == WRITE_STALL_STOPPED);
    storage.compactions_running = 0;
    ck_assert(disk_space_stall(&storage, DISK_SPACE_OK, enough, &options) == WRITE_STALL_NONE);
    storage.compactions_running = 1;
    options.disk_reserve_bytes = 0;
    ck_assert(disk_space_stall(&storage, DISK_SPACE_OK, 0, &options) == WRITE_STALL_NONE);
}

UNIT_MAIN(each_threshold_is_exact_as_the_disk_fills,
          a_level_improves_only_an_eighth_above_its_threshold,
          a_reserve_of_zero_never_restricts_writes,
          writes_stall_while_a_compaction_outgrows_the_free_space)
