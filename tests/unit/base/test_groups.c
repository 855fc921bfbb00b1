#include "base/groups.h"

#include "tests/lib/unit.h"

TEST(each_key_gets_the_index_of_its_first_occurrence)
{
    enum { COUNT = 5 };
    static const char *const TEXTS[] = {"", "a", "ab", "b"};

    for (unsigned choice = 0; choice < 1U << 2 * COUNT; choice++) {
        struct bytes keys[COUNT];
        uint16_t firsts[COUNT];
        for (unsigned i = 0; i < COUNT; i++) {
            keys[i] = bytes_of(TEXTS[choice >> 2 * i & 3]);
        }
        unsigned distinct = groups_find(keys, COUNT, firsts);
        for (unsigned i = 0; i < COUNT; i++) {
            unsigned first = 0;
            while (!bytes_equal(keys[first], keys[i])) {
                first++;
            }
            ck_assert_uint_eq(firsts[i], first);
            distinct -= first == i;
        }
        ck_assert_uint_eq(distinct, 0);
    }
}
END_TEST

UNIT_MAIN(each_key_gets_the_index_of_its_first_occurrence)
