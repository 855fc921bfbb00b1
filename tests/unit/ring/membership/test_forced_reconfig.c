/* tests/unit/ring/membership/test_forced_reconfig.c - the configuration that survivors build
 * without a majority. */
#include "ring/membership/forced_reconfig.h"

#include "ring/membership/change.h"
#include "tests/lib/unit.h"

#include <string.h>

enum { MEMBERS = 6, PARTITIONS = 4 };

/* Six members; n = 3, r = w = 2. */
static void make(struct configuration *made)
{
    static const struct configured_set SETS[PARTITIONS] = {
        {.count = 3, .members = {0, 1, 2}},
        {.count = 3, .members = {1, 2, 3}},
        {.count = 3, .members = {3, 4, 5}},
        {.count = 3, .members = {0, 1, 5}},
    };

    configuration_init(made, MEMBERS, PARTITIONS);
    made->number = 17;
    made->n = 3;
    made->r = made->w = 2;
    for (unsigned i = 0; i < MEMBERS; i++) {
        snprintf(made->members[i].ring.name, sizeof(made->members[i].ring.name), "n%u", i + 1);
        made->members[i].ring.weight = 1;
        made->members[i].status = MEMBER_ACTIVE;
        made->members[i].replaces = CONFIGURATION_NO_MEMBER;
    }
    for (unsigned p = 0; p < PARTITIONS; p++) {
        made->partitions[p].epoch = 3;
        made->partitions[p].new = SETS[p];
    }
    configuration_set_baseline(made);
}

static void check_sound(const struct configuration *next)
{
    struct configuration read;
    struct buf bytes;

    buf_init(&bytes, SIZE_MAX);
    configuration_encode(next, &bytes);
    ck_assert_int_eq(configuration_decode(buf_bytes(&bytes), &read), OK);
    configuration_release(&read);
    buf_release(&bytes);
}

TEST(reads_need_all_survivors_until_they_have_synchronised)
{
    const bool lost[MEMBERS] = {[3] = true, [4] = true, [5] = true};
    const uint32_t epochs[MEMBERS] = {0, 7};
    struct configuration now, next;
    struct forced_reconfig_loss loss;

    make(&now);
    forced_reconfig_build(&now, lost, epochs, 12345678, &next, &loss);
    check_sound(&next);
    ck_assert_uint_eq(loss.lost, 3);
    ck_assert_uint_eq(loss.empty, 1);   /* Partition 2: n4 n5 n6. */
    ck_assert_uint_eq(loss.at_risk, 0); /* The others lost at most one replica. */
    ck_assert_uint_eq(next.partitions[2].new.count, 1);
    ck_assert_uint_eq(next.partitions[2].old.count, 1); /* Its store epoch is unchanged. */
    ck_assert_uint_eq(next.partitions[0].old.count, 0);
    ck_assert_uint_eq(next.partitions[0].new.count, 3);
    const struct configured_partition *left = &next.partitions[1];
    ck_assert_uint_eq(left->new.count, 2);
    ck_assert_uint_eq(left->old.count, 2);
    ck_assert_uint_eq(left->old.r, 2);
    ck_assert_uint_eq(left->old.w, 1);
    ck_assert_uint_eq(next.partitions[2].new.count, 1);
    ck_assert_int_eq((int)next.members[4].status, MEMBER_GONE);
    ck_assert_uint_eq(next.members[1].epoch, 7);
    configuration_release(&now);
    configuration_release(&next);
}

TEST(the_number_is_random_and_above_any_that_lost_members_can_choose)
{
    const bool lost[MEMBERS] = {[0] = true, [1] = true};
    const uint32_t epochs[MEMBERS] = {0};
    struct configuration now, one, two, again;
    struct forced_reconfig_loss loss;

    make(&now);
    forced_reconfig_build(&now, lost, epochs, 0x12345678, &one, &loss);
    ck_assert_uint_eq(loss.at_risk, 2); /* Partitions 0 and 3 have lost two of three. */
    forced_reconfig_build(&now, lost, epochs, 0xffffffff, &two, &loss);
    ck_assert_uint_ne(one.number, two.number);
    ck_assert_uint_gt(one.number, now.number + UINT32_MAX - 17);
    ck_assert_uint_eq(two.number >> 32, 1);
    forced_reconfig_build(&two, lost, epochs, 0, &again, &loss);
    ck_assert_uint_gt(again.number, two.number + 4096);
    configuration_release(&now);
    configuration_release(&one);
    configuration_release(&two);
    configuration_release(&again);
}

TEST(a_move_in_progress_returns_to_the_surviving_old_replicas)
{
    const bool lost[MEMBERS] = {[0] = true};
    const uint32_t epochs[MEMBERS] = {0};
    struct configuration now, next;
    struct forced_reconfig_loss loss;

    make(&now);
    now.partitions[0].old = now.partitions[0].new;
    now.partitions[0].new = (struct configured_set){.count = 3, .members = {0, 2, 4}};
    forced_reconfig_build(&now, lost, epochs, 0, &next, &loss);
    check_sound(&next);
    const struct configured_partition *left = &next.partitions[0];
    ck_assert_uint_eq(left->new.count, 2);
    ck_assert(configured_set_has(&left->new, 1));
    ck_assert(configured_set_has(&left->new, 2));
    ck_assert_uint_eq(left->leaving_count, 1); /* It may have applied writes. */
    ck_assert_uint_eq(left->leaving[0], 4);
    configuration_release(&now);
    configuration_release(&next);
}

UNIT_MAIN(reads_need_all_survivors_until_they_have_synchronised,
          the_number_is_random_and_above_any_that_lost_members_can_choose,
          a_move_in_progress_returns_to_the_surviving_old_replicas)
