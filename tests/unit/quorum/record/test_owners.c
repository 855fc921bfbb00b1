/* tests/unit/quorum/record/test_owners.c - what a set of owners may be. */
#include "quorum/record/replicas.h"

#include "tests/lib/unit.h"

static struct replica_sets some(void)
{
    return (struct replica_sets){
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
    struct replica_sets owners = some();

    ck_assert(replica_sets_are_valid(&owners, 6));
    ck_assert(!replica_sets_are_valid(&owners, 5)); /* Member 5 does not exist yet. */
    ck_assert_int_eq(replica_set_index(&owners.new, 3), 1);
    ck_assert_int_eq(replica_set_index(&owners.new, 0), -1);
    ck_assert(replica_sets_is_leaving(&owners, 4));
    ck_assert(!replica_sets_is_leaving(&owners, 0));
}

TEST(what_breaks_a_rule_is_not)
{
    struct replica_sets owners = some();
    owners.epoch = 0;
    ck_assert(!replica_sets_are_valid(&owners, 6));
    owners = some();
    owners.new.members[0] = 3; /* Twice. */
    ck_assert(!replica_sets_are_valid(&owners, 6));
    owners = some();
    owners.new.count = 0;
    ck_assert(!replica_sets_are_valid(&owners, 6));
    owners = some();
    owners.new.w = 4; /* More than there are. */
    ck_assert(!replica_sets_are_valid(&owners, 6));
    owners = some();
    owners.leaving[0] = 1; /* An owner does not leave. */
    ck_assert(!replica_sets_are_valid(&owners, 6));
    owners = some();
    owners.leaving_count = REPLICAS_LEAVING_MAX + 1;
    ck_assert(!replica_sets_are_valid(&owners, 6));
    owners = some();
    owners.fallbacks[0] = 0; /* Nor does an owner stand in for another. */
    ck_assert(!replica_sets_are_valid(&owners, 6));
}

TEST(fewer_owners_than_n_need_majorities)
{
    for (uint8_t count = 1; count <= REPLICA_SET_MAX; count++) {
        struct replica_set set = {.count = count};
        replica_set_init_quorums(&set, 5, 2, 4);
        ck_assert_uint_eq(set.r, count < 5 ? count / 2U + 1U : 2);
        ck_assert_uint_eq(set.w, count < 5 ? count / 2U + 1U : 4);
        ck_assert_uint_gt(set.r + set.w, MIN(count, 5));
    }
}

UNIT_MAIN(a_move_of_members_that_exist_is_sound, what_breaks_a_rule_is_not,
          fewer_owners_than_n_need_majorities)
