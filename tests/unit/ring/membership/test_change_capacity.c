/* tests/unit/ring/membership/test_change_capacity.c - rebalancing onto a member whose disk is too
 * small. */
#include "ring/membership/change.h"

#include "base/prng.h"
#include "tests/lib/fakes/change_fake.h"
#include "tests/lib/harnesses/planned.h"
#include "tests/lib/unit.h"

/* Join a fifth member that catches up at once. Return the number of partitions that it receives. */
static unsigned join_with_capacity(struct configuration *now, struct change_request request,
                                   const uint32_t *partitions_fit, unsigned incoming_max)
{
    struct members members = {.live = {true, true, true, true, true}};
    struct change_report reports[PARTITIONS] = {0};
    const struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports,
                                       .partitions_fit = partitions_fit};
    struct configuration next;
    unsigned has = 0;

    for (unsigned step = 0; change_next(now, &facts, &request, &next); step++) {
        configuration_release(now);
        *now = next;
        request.kind = CHANGE_NONE;
        unsigned coming = 0;
        for (uint32_t p = 0; p < PARTITIONS; p++) {
            coming += now->partitions[p].old.count > 0;
        }
        ck_assert_uint_le(coming, incoming_max);
        ck_assert_uint_lt(step, STEPS_MAX);
        memset(reports, 0xff, sizeof(reports));
    }
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        has += configured_set_has(&now->partitions[p].new, 4);
    }
    return has;
}

TEST(a_full_member_gets_no_partition_until_it_has_space)
{
    uint32_t partitions_fit[CONFIGURATION_MEMBERS_MAX], incoming[CONFIGURATION_MEMBERS_MAX];
    struct configuration now;

    memset(partitions_fit, 0xff, sizeof(partitions_fit));
    partitions_fit[4] = 0;
    first(&now, 4, 3);
    ck_assert_uint_eq(join_with_capacity(&now, wish_of(CHANGE_JOIN, 5), partitions_fit, 0), 0);
    ck_assert_int_eq((int)now.members[4].status, MEMBER_ACTIVE);
    struct place target;
    ck_assert(change_target(&now, NULL, &target));
    change_incoming(&now, &target, incoming);
    place_release(&target);
    ck_assert_uint_eq(incoming[4], now.copies);
    ck_assert_uint_ge(incoming[4], PARTITIONS * 3 / 5);
    ck_assert_uint_eq(incoming[0], 0);
    partitions_fit[4] =
        2; /* The limit applies to concurrent moves; completed ones do not count here. */
    unsigned has = join_with_capacity(&now, wish_of(CHANGE_NONE, 5), partitions_fit, 2);
    ck_assert_uint_ge(has, PARTITIONS * 3 / 5);
    ck_assert_uint_eq(planned_copies_left(&now), 0);
    configuration_release(&now);
}

/* Return the largest number of handoffs in progress at any member. */
static unsigned handed_over_at_most(const struct configuration *now)
{
    unsigned counts[CONFIGURATION_MEMBERS_MAX] = {0}, most = 0;

    for (uint32_t p = 0; p < PARTITIONS; p++) {
        const struct configured_partition *partition = &now->partitions[p];
        for (uint16_t m = 0; m < now->members_count; m++) {
            counts[m] +=
                configured_partition_has(partition, m) && !configured_set_has(&partition->new, m);
            most = MAX(most, counts[m]);
        }
    }
    return most;
}

TEST(handoffs_are_spread_over_all_members)
{
    struct members members = {.live = {true, true, true, true, true}};
    struct change_report reports[PARTITIONS] = {0};
    struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                 .live = members.live,
                                 .epochs = members.epochs,
                                 .reports = reports};
    struct change_request request = wish_of(CHANGE_JOIN, 5);
    struct configuration now, next;
    struct prng prng;

    prng_init(&prng, 3);
    first(&now, 4, 3);
    for (unsigned step = 0; step < 5000 && (step == 0 || now.copies > PARTITIONS / 4); step++) {
        if (change_next(&now, &facts, &request, &next)) {
            configuration_release(&now);
            now = next;
            memset(reports, 0, sizeof(reports));
            ck_assert_uint_le(handed_over_at_most(&now), PARTITIONS / 2 / 4 + 1);
        }
        request.kind = CHANGE_NONE;
        uint64_t p = prng_below(&prng, PARTITIONS);
        reports[p] = (struct change_report){.joined = 0xff, .drained = 0xffff};
    }
    ck_assert_uint_le(now.copies, PARTITIONS / 4);
    configuration_release(&now);
}

/* Complete `request` while no member may hold more partitions than its entry in `limits`. Set
 * `loads` to the partitions that each holds afterwards. */
static void complete_within(struct configuration *now, struct change_request request,
                            const uint32_t *limits, uint32_t *loads)
{
    struct members members = {0};
    struct change_report reports[PARTITIONS];
    uint32_t fit[CONFIGURATION_MEMBERS_MAX] = {0};
    const struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports,
                                       .partitions_fit = fit};
    struct configuration next;

    memset(members.live, true, sizeof(members.live));
    memset(reports, 0xff, sizeof(reports));
    while (change_next(now, &facts, &request, &next)) {
        configuration_release(now);
        *now = next;
        request.kind = CHANGE_NONE;
        for (uint16_t m = 0; m < now->members_count; m++) {
            loads[m] = 0;
            for (uint32_t p = 0; p < PARTITIONS; p++) {
                loads[m] += configured_partition_has(&now->partitions[p], m);
            }
            fit[m] = limits[m] - MIN(loads[m], limits[m]);
        }
    }
    ck_assert_uint_eq(now->copies, 0);
}

/* With copysets, old members receive partitions too. They must be able to give up others first. */
TEST(a_join_relieves_full_members_that_have_copysets)
{
    uint32_t limits[CONFIGURATION_MEMBERS_MAX], loads[CONFIGURATION_MEMBERS_MAX];
    struct configuration now;

    first(&now, 5, 3);
    memset(limits, 0xff, sizeof(limits));
    complete_within(&now, wish_of(CHANGE_RESHAPE, 0), limits, loads);
    for (unsigned count = 5; count < 20; count++) {
        memcpy(limits, loads, count * sizeof(loads[0]));
        complete_within(&now, wish_of(CHANGE_JOIN, count + 1), limits, loads);
    }
    configuration_release(&now);
}

UNIT_MAIN(a_join_relieves_full_members_that_have_copysets,
          a_full_member_gets_no_partition_until_it_has_space, handoffs_are_spread_over_all_members)
