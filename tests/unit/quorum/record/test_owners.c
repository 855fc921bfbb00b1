/* tests/unit/quorum/record/test_owners.c - what a set of owners may be. */
#include "quorum/record/replicas.h"

#include "tests/lib/unit.h"

static struct owners some(void)
{
    return (struct owners){
        .epoch = 7,
        .old = {.count = 3, .r = 2, .w = 2, .members = {0, 1, 2}},
        .new = {.count = 3, .r = 2, .w = 2, .members = {2, 3, 1}},
        .leaving_count = 1,
        .leaving = {4},
        .fallbacks_count = 2,
        .fallbacks = {4, 5},
    };
}

TEST(a_move_of_members_that_exist_is_sound)
{
    struct owners owners = some();

    ck_assert(owners_are_sound(&owners, 6));
    ck_assert(!owners_are_sound(&owners, 5)); /* Member 5 does not exist yet. */
    ck_assert_int_eq(owner_set_index(&owners.new, 3), 1);
    ck_assert_int_eq(owner_set_index(&owners.new, 0), -1);
    ck_assert(owners_leaves(&owners, 4));
    ck_assert(!owners_leaves(&owners, 0));
}

TEST(what_breaks_a_rule_is_not)
{
    struct owners owners = some();
    owners.epoch = 0;
    ck_assert(!owners_are_sound(&owners, 6));
    owners = some();
    owners.new.members[0] = 3; /* Twice. */
    ck_assert(!owners_are_sound(&owners, 6));
    owners = some();
    owners.new.count = 0;
    ck_assert(!owners_are_sound(&owners, 6));
    owners = some();
    owners.new.w = 4; /* More than there are. */
    ck_assert(!owners_are_sound(&owners, 6));
    owners = some();
    owners.leaving[0] = 1; /* An owner does not leave. */
    ck_assert(!owners_are_sound(&owners, 6));
    owners = some();
    owners.leaving_count = OWNERS_LEAVING_MAX + 1;
    ck_assert(!owners_are_sound(&owners, 6));
    owners = some();
    owners.fallbacks[0] = 0; /* Nor does an owner stand in for another. */
    ck_assert(!owners_are_sound(&owners, 6));
}

TEST(fewer_owners_than_n_need_majorities)
{
    for (uint8_t count = 1; count <= OWNERS_SET_MAX; count++) {
        struct owner_set set = {.count = count};
        owner_set_shape(&set, 5, 2, 4);
        ck_assert_uint_eq(set.r, count < 5 ? count / 2U + 1U : 2);
        ck_assert_uint_eq(set.w, count < 5 ? count / 2U + 1U : 4);
        ck_assert_uint_gt(set.r + set.w, MIN(count, 5));
    }
}

UNIT_MAIN(a_move_of_members_that_exist_is_sound, what_breaks_a_rule_is_not,
          fewer_owners_than_n_need_majorities)
