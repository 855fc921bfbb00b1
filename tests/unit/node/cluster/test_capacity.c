/* tests/unit/node/cluster/test_capacity.c - how much free space means what, at each limit and on
 * the way back. */
#include "node/env/state.h"

#include "tests/lib/unit.h"

static const uint64_t RESERVE = 256 << 20, QUARTER = 64 << 20;

TEST(each_limit_is_exact_on_the_way_down)
{
    ck_assert_int_eq(room_of(DISK_SPACE_OK, RESERVE + 1, RESERVE), DISK_SPACE_OK);
    ck_assert_int_eq(room_of(DISK_SPACE_OK, RESERVE, RESERVE), DISK_SPACE_OK);
    ck_assert_int_eq(room_of(DISK_SPACE_OK, RESERVE - 1, RESERVE), DISK_SPACE_LOW);
    ck_assert_int_eq(room_of(DISK_SPACE_LOW, QUARTER + 1, RESERVE), DISK_SPACE_LOW);
    ck_assert_int_eq(room_of(DISK_SPACE_LOW, QUARTER, RESERVE), DISK_SPACE_LOW);
    ck_assert_int_eq(room_of(DISK_SPACE_LOW, QUARTER - 1, RESERVE), DISK_SPACE_FULL);
    ck_assert_int_eq(room_of(DISK_SPACE_OK, 0, RESERVE), DISK_SPACE_FULL);
}

TEST(the_way_back_is_an_eighth_longer)
{
    uint64_t more = RESERVE + RESERVE / 8;
    ck_assert_int_eq(room_of(DISK_SPACE_FULL, QUARTER, RESERVE), DISK_SPACE_FULL);
    ck_assert_int_eq(room_of(DISK_SPACE_FULL, more / 4 - 1, RESERVE), DISK_SPACE_FULL);
    ck_assert_int_eq(room_of(DISK_SPACE_FULL, more / 4, RESERVE), DISK_SPACE_LOW);
    ck_assert_int_eq(room_of(DISK_SPACE_LOW, more - 1, RESERVE), DISK_SPACE_LOW);
    ck_assert_int_eq(room_of(DISK_SPACE_LOW, more, RESERVE), DISK_SPACE_OK);
    ck_assert_int_eq(room_of(DISK_SPACE_FULL, more, RESERVE), DISK_SPACE_OK);
}

TEST(without_a_reserve_there_is_always_room)
{
    for (int before = DISK_SPACE_OK; before <= DISK_SPACE_FULL; before++) {
        ck_assert_int_eq(room_of((enum disk_space)before, 0, 0), DISK_SPACE_OK);
        ck_assert_int_eq(room_of((enum disk_space)before, UINT64_MAX, 0), DISK_SPACE_OK);
    }
}

UNIT_MAIN(each_limit_is_exact_on_the_way_down, the_way_back_is_an_eighth_longer,
          without_a_reserve_there_is_always_room)
