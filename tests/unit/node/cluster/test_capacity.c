/* tests/unit/node/cluster/test_capacity.c - how much free space means what, at each limit and on
 * the way back. */
#include "node/env/state.h"

#include "tests/lib/unit.h"

static const uint64_t RESERVE = 256 << 20, QUARTER = 64 << 20;

TEST(each_limit_is_exact_on_the_way_down)
{
    ck_assert_int_eq(room_of(ROOM_ENOUGH, RESERVE + 1, RESERVE), ROOM_ENOUGH);
    ck_assert_int_eq(room_of(ROOM_ENOUGH, RESERVE, RESERVE), ROOM_ENOUGH);
    ck_assert_int_eq(room_of(ROOM_ENOUGH, RESERVE - 1, RESERVE), ROOM_SHORT);
    ck_assert_int_eq(room_of(ROOM_SHORT, QUARTER + 1, RESERVE), ROOM_SHORT);
    ck_assert_int_eq(room_of(ROOM_SHORT, QUARTER, RESERVE), ROOM_SHORT);
    ck_assert_int_eq(room_of(ROOM_SHORT, QUARTER - 1, RESERVE), ROOM_NONE);
    ck_assert_int_eq(room_of(ROOM_ENOUGH, 0, RESERVE), ROOM_NONE);
}

TEST(the_way_back_is_an_eighth_longer)
{
    uint64_t more = RESERVE + RESERVE / 8;
    ck_assert_int_eq(room_of(ROOM_NONE, QUARTER, RESERVE), ROOM_NONE);
    ck_assert_int_eq(room_of(ROOM_NONE, more / 4 - 1, RESERVE), ROOM_NONE);
    ck_assert_int_eq(room_of(ROOM_NONE, more / 4, RESERVE), ROOM_SHORT);
    ck_assert_int_eq(room_of(ROOM_SHORT, more - 1, RESERVE), ROOM_SHORT);
    ck_assert_int_eq(room_of(ROOM_SHORT, more, RESERVE), ROOM_ENOUGH);
    ck_assert_int_eq(room_of(ROOM_NONE, more, RESERVE), ROOM_ENOUGH);
}

TEST(without_a_reserve_there_is_always_room)
{
    for (int before = ROOM_ENOUGH; before <= ROOM_NONE; before++) {
        ck_assert_int_eq(room_of((enum room)before, 0, 0), ROOM_ENOUGH);
        ck_assert_int_eq(room_of((enum room)before, UINT64_MAX, 0), ROOM_ENOUGH);
    }
}

UNIT_MAIN(each_limit_is_exact_on_the_way_down, the_way_back_is_an_eighth_longer,
          without_a_reserve_there_is_always_room)
