/* tests/unit/ring/membership/test_fallbacks.c - the choice of the members that store hints. */
#include "ring/membership/fallbacks.h"

#include "base/prng.h"
#include "tests/lib/fakes/change_fake.h"
#include "tests/lib/unit.h"

enum { MOST = 8 };

static struct configuration now;
static uint16_t chosen[MOST];

static unsigned choose(uint32_t partition)
{
    struct fallback_index index;

    fallbacks_index(&now, &index);
    return fallbacks_choose(&index, partition, chosen, MOST);
}

static void set_rack(unsigned member, unsigned region, unsigned rack)
{
    struct ring_member *ring = &now.members[member].ring;

    snprintf(ring->rack, sizeof(ring->rack), "region%u/rack%u", region, rack);
}

static bool rack_has_replica(uint32_t partition, uint16_t member)
{
    const struct configured_set *set = &now.partitions[partition].new;

    for (unsigned i = 0; i < set->count; i++) {
        if (strcmp(now.members[set->members[i]].ring.rack, now.members[member].ring.rack) == 0) {
            return true;
        }
    }
    return false;
}

TEST(fallbacks_are_distinct_other_members_and_unused_racks_come_first)
{
    struct prng prng;

    prng_init(&prng, 1);
    for (unsigned members = 3; members <= 24; members++) {
        first(&now, members, 3);
        for (unsigned m = 0; m < members; m++) {
            unsigned region = (unsigned)prng_below(&prng, 1 + members % 3);
            set_rack(m, region, (unsigned)prng_below(&prng, 1 + members % 5));
        }
        for (uint32_t p = 0; p < PARTITIONS; p++) {
            unsigned count = choose(p), mask = 0;
            ck_assert_uint_eq(count, MIN(members - 3, (unsigned)MOST));
            for (unsigned i = 0; i < count; i++) {
                ck_assert(!configured_set_has(&now.partitions[p].new, chosen[i]));
                ck_assert(i == 0 || !rack_has_replica(p, chosen[i - 1]) ||
                          rack_has_replica(p, chosen[i]));
                mask |= 1U << chosen[i];
            }
            ck_assert_int_eq(__builtin_popcount(mask), count);
        }
        configuration_release(&now);
    }
}

/* Check 30 members in three groups of ten, each of which has one replica of every partition. */
static void check_spread(bool are_regions)
{
    unsigned mask = 0;

    first(&now, 30, 3);
    for (unsigned m = 0; m < 30; m++) {
        set_rack(m, are_regions ? m / 10 : 0, m / 10);
    }
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        unsigned in_group[3] = {0};
        for (unsigned i = 0; i < 3; i++) {
            now.partitions[p].new.members[i] = (uint16_t)(10 * i + (p + i) % 10);
        }
        ck_assert_uint_eq(choose(p), MOST);
        for (unsigned i = 0; i < MOST; i++) {
            in_group[chosen[i] / 10]++;
        }
        for (unsigned i = 0; i < 3; i++) {
            ck_assert_uint_ge(in_group[i], 2);
        }
        mask |= 1U << chosen[0] | 1U << chosen[1];
    }
    ck_assert_int_eq(__builtin_popcount(mask), 30);
    configuration_release(&now);
}

TEST(a_region_or_rack_that_is_cut_off_has_fallbacks_of_its_own)
{
    check_spread(true /* are_regions */);
    check_spread(false /* are_regions */);
}

TEST(a_replica_becomes_a_fallback_when_its_handoff_begins)
{
    first(&now, 4, 3);
    now.partitions[0].old = (struct configured_set){.count = 3, .members = {0, 1, 2}};
    now.partitions[0].new = (struct configured_set){.count = 3, .members = {0, 1, 3}};
    ck_assert_uint_eq(choose(0), 0);
    now.partitions[0].old.count = 0;
    now.partitions[0].leaving[now.partitions[0].leaving_count++] = 2;
    ck_assert_uint_eq(choose(0), 1);
    ck_assert_uint_eq(chosen[0], 2);
    now.members[2].status = MEMBER_LEAVING; /* It would take its hints with it. */
    ck_assert_uint_eq(choose(0), 0);
    configuration_release(&now);
}

UNIT_MAIN(fallbacks_are_distinct_other_members_and_unused_racks_come_first,
          a_region_or_rack_that_is_cut_off_has_fallbacks_of_its_own,
          a_replica_becomes_a_fallback_when_its_handoff_begins)
