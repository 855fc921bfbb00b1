/* tests/unit/quorum/record/test_replicas.c - the validity rules of replica sets. */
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

TEST(a_handoff_between_existing_members_is_valid)
{
    struct replica_sets sets = some();

    ck_assert(replica_sets_are_valid(&sets, 6));
    ck_assert(!replica_sets_are_valid(&sets, 5)); /* Member 5 does not exist yet. */
    ck_assert_int_eq(replica_set_index(&sets.new, 3), 1);
    ck_assert_int_eq(replica_set_index(&sets.new, 0), -1);
    ck_assert(replica_sets_is_leaving(&sets, 4));
    ck_assert(!replica_sets_is_leaving(&sets, 0));
}

TEST(each_broken_rule_makes_the_sets_invalid)
{
    struct replica_sets sets = some();
    sets.epoch = 0;
    ck_assert(!replica_sets_are_valid(&sets, 6));
    sets = some();
    sets.new.members[0] = 3; /* A member appears twice. */
    ck_assert(!replica_sets_are_valid(&sets, 6));
    sets = some();
    sets.new.count = 0;
    ck_assert(!replica_sets_are_valid(&sets, 6));
    sets = some();
    sets.new.w = 4; /* W exceeds the number of replicas. */
    ck_assert(!replica_sets_are_valid(&sets, 6));
    sets = some();
    sets.leaving[0] = 1; /* A replica cannot be a leaving member. */
    ck_assert(!replica_sets_are_valid(&sets, 6));
    sets = some();
    sets.leaving_count = REPLICAS_LEAVING_MAX + 1;
    ck_assert(!replica_sets_are_valid(&sets, 6));
    sets = some();
    sets.fallbacks[0] = 0; /* A replica cannot be a fallback. */
    ck_assert(!replica_sets_are_valid(&sets, 6));
}

TEST(fewer_replicas_than_n_use_majorities)
{
    for (uint8_t count = 1; count <= REPLICA_SET_MAX; count++) {
        struct replica_set set = {.count = count};
        replica_set_init_quorums(&set, 5, 2, 4);
        ck_assert_uint_eq(set.r, count < 5 ? count / 2U + 1U : 2);
        ck_assert_uint_eq(set.w, count < 5 ? count / 2U + 1U : 4);
        ck_assert_uint_gt(set.r + set.w, MIN(count, 5));
    }
}

UNIT_MAIN(a_handoff_between_existing_members_is_valid, each_broken_rule_makes_the_sets_invalid,
          fewer_replicas_than_n_use_majorities)
