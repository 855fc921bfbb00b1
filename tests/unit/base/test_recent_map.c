/* tests/unit/base/test_recent_map.c - the map that forgets its oldest entries. */
#include "base/recent_map.h"

#include "tests/lib/unit.h"

enum { CAPACITY = 8 };

TEST(the_last_entries_stay_and_the_older_ones_go)
{
    struct recent_map map;

    recent_map_init(&map, CAPACITY);
    for (uint64_t last = 1; last <= 5 * CAPACITY; last++) {
        recent_map_set(&map, last, 100 + last);
        for (uint64_t key = 1; key <= last; key++) {
            uint64_t value = recent_map_get(&map, key);
            ck_assert(value == 100 + key || (value == 0 && key + CAPACITY <= last));
            ck_assert(value == 0 || key + 2 * CAPACITY > last);
            ck_assert((value == 0) == (100 + key <= map.forgotten));
        }
    }
    recent_map_release(&map);
}

TEST(a_new_value_hides_the_one_of_the_older_generation)
{
    struct recent_map map;

    recent_map_init(&map, CAPACITY);
    for (uint64_t key = 1; key <= CAPACITY + 1; key++) {
        recent_map_set(&map, key, 1);
    }
    recent_map_set(&map, 1, 2);
    ck_assert_uint_eq(recent_map_get(&map, 1), 2);
    recent_map_release(&map);
}

UNIT_MAIN(the_last_entries_stay_and_the_older_ones_go,
          a_new_value_hides_the_one_of_the_older_generation)
