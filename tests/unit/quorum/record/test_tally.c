/* tests/unit/quorum/record/test_tally.c - every quorum of up to five replicas, against definitions
 * that count one replica at a time. */
#include "quorum/record/tally.h"

#include "tests/lib/unit.h"

enum { REPLICAS_MAX = 5, NOT_A_REPLICA = 1 << 20 };

static unsigned size_of(uint32_t mask)
{
    return (unsigned)__builtin_popcount(mask);
}

static uint32_t all_of(struct tally tally)
{
    return (uint32_t)tally.sets[0] | tally.sets[1];
}

/* The fallbacks of each set stand in for the replicas of that set that are missing. */
static bool is_quorum(struct tally tally, uint32_t mask, unsigned spare)
{
    for (unsigned set = 0; set < 2; set++) {
        unsigned got = 0, left = spare;
        for (unsigned i = 0; i < REPLICAS_MAX; i++) {
            if ((tally.sets[set] >> i & 1) != 0 && (mask >> i & 1) != 0) {
                got++;
            } else if ((tally.sets[set] >> i & 1) != 0 && left > 0) {
                got++, left--;
            }
        }
        if (got < tally.needed[set]) {
            return false;
        }
    }
    return true;
}

/* As in struct replica_list, the new set comes first, and the old set has all other replicas. */
static void for_each_tally(void (*check)(struct tally tally))
{
    for (unsigned count = 1; count <= REPLICAS_MAX; count++) {
        for (uint32_t old = 0; old < 1U << REPLICAS_MAX; old++) {
            uint32_t new = (1U << count) - 1, all = new | old;
            for (unsigned a = 1; a <= count && (all & (all + 1)) == 0; a++) {
                for (unsigned b = old != 0; b <= size_of(old); b++) {
                    check((struct tally){{(uint16_t)new, (uint16_t)old}, {(uint8_t)a, (uint8_t)b}});
                }
            }
        }
    }
}

static void check_counts(struct tally tally)
{
    for (uint32_t mask = 0; mask <= all_of(tally); mask++) {
        ASSERT(tally_is_met(tally, mask | NOT_A_REPLICA) == is_quorum(tally, mask, 0));
        for (unsigned spare = 0; spare <= 3; spare++) {
            struct tally_count count = tally_count(tally, mask, spare);
            ASSERT(tally_is_possible(tally, mask, spare) == is_quorum(tally, mask, spare));
            ASSERT((count.got >= count.needed) == is_quorum(tally, mask, spare));
        }
    }
}

TEST(a_quorum_is_needed_in_both_replica_sets)
{
    for_each_tally(check_counts);
}

static void check_combinations(struct tally tally)
{
    struct tally majority = tally_of_majority(tally), two = tally_of_count(tally, 2);

    ASSERT(tally_is_met(majority, all_of(tally)));
    for (uint32_t mask = 0; mask <= all_of(tally); mask++) {
        bool has_majority = true, has_two = true;
        for (unsigned set = 0; set < 2 && tally.sets[set] != 0; set++) {
            unsigned got = size_of(mask & tally.sets[set]), size = size_of(tally.sets[set]);
            has_majority = has_majority && 2 * got > size;
            has_two = has_two && (got >= 2 || got == size);
        }
        ASSERT(tally_is_met(majority, mask) == has_majority);
        ASSERT(tally_is_met(two, mask) == has_two);
        ASSERT(tally_is_met(tally_max(tally, majority), mask) ==
               (is_quorum(tally, mask, 0) && has_majority));
    }
}

TEST(derived_quorums_apply_to_each_set)
{
    for_each_tally(check_combinations);
}

static void check_choice(struct tally tally, uint32_t chosen, uint32_t candidates, unsigned start)
{
    uint32_t added = tally_choose(tally, chosen, candidates, start);
    bool is_possible = is_quorum(tally, chosen | candidates, 0);

    ASSERT((added & ~(candidates & ~chosen)) == 0);
    ASSERT(is_quorum(tally, chosen | added, 0) == is_possible);
    for (uint32_t other = candidates; is_possible; other = (other - 1) & candidates) {
        ASSERT(!is_quorum(tally, chosen | other, 0) || size_of(other) >= size_of(added));
        is_possible = other != 0;
    }
}

static void check_choices(struct tally tally)
{
    uint32_t all = all_of(tally);

    for (uint32_t chosen = 0; chosen <= all; chosen++) {
        for (uint32_t candidates = 0; candidates <= all; candidates++) {
            for (unsigned start = 0; start < size_of(all) && (chosen & candidates) == 0; start++) {
                check_choice(tally, chosen, candidates, start);
            }
        }
    }
}

TEST(the_fewest_replicas_that_complete_the_quorum_are_chosen)
{
    for_each_tally(check_choices);
}

TEST(the_start_breaks_ties)
{
    const struct tally two_of_three = {{7, 0}, {2, 0}};

    ck_assert_uint_eq(tally_choose(two_of_three, 1, 7, 0), 2);
    ck_assert_uint_eq(tally_choose(two_of_three, 1, 7, 2), 4);
}

TEST(a_mask_follows_its_members_to_a_new_placement)
{
    const struct replica_list before = {.members = {10, 11, 12}, .count = 3};
    const struct replica_list now = {.members = {12, 13, 10}, .count = 3};

    ck_assert_uint_eq(tally_translate(1, &before, &now), 4);
    ck_assert_uint_eq(tally_translate(2, &before, &now), 0);
    ck_assert_uint_eq(tally_translate(7 | NOT_A_REPLICA, &before, &now), 5);
}

/* The new set is replicas 0 to 5, and the old one is 0, 2, 4 and 6. */
TEST(a_region_counts_in_each_set_in_which_it_has_replicas)
{
    const struct tally global = {{0x3f, 0x55}, {4, 3}};
    struct tally added = tally_in_region(global, 0x2a, 0), kept = tally_in_region(global, 0x55, 0);

    ck_assert(tally_is_met(added, 0x0a | 0x15));
    ck_assert(!tally_is_met(added, 0x2a | 0x05));
    ck_assert(!tally_is_met(added, 0x02 | 0x55));
    ck_assert(tally_is_met(kept, 0x45));
    ck_assert(!tally_is_met(kept, 0x2a | 0x05));
    ck_assert_uint_eq(tally_in_region(global, 0x2a, 9).needed[0], 3);
    ck_assert_uint_eq(tally_with_region(global, 0x2a).needed[0], 5);
    ck_assert_uint_eq(tally_with_region(global, 0x2a).needed[1], 3);
    for (unsigned start = 0; start < 7; start++) {
        uint32_t chosen =
            tally_choose(tally_in_region((struct tally){{0x3f}, {4}}, 0x2a, 0), 0, 0x7f, start);
        ck_assert_uint_eq(chosen & ~0x2aU, 0);
        ck_assert_uint_eq(replica_count(chosen), 2);
    }
}

TEST(a_list_counts_only_its_own_positions)
{
    for (unsigned count = 1; count <= REPLICAS_MAX; count++) {
        for (uint32_t mask = 0; mask < 2U << REPLICAS_MAX; mask++) {
            unsigned got = size_of(mask % (1U << count));
            ASSERT(tally_is_majority(count, mask) == (2 * got > count));
            for (unsigned needed = 1; needed <= count + 1; needed++) {
                ASSERT(tally_is_met(tally_of_list(count, needed), mask) == (got >= needed));
            }
        }
    }
    ck_assert(tally_is_met(tally_of_list(0, 2), 0));
    ck_assert(!tally_is_majority(0, 1));
}

static void check_as_many(struct tally tally)
{
    for (uint32_t mask = 0; mask <= all_of(tally); mask++) {
        struct tally as_many = tally_of_as_many(tally, mask | NOT_A_REPLICA);
        ASSERT(tally_is_met(as_many, mask));
        ASSERT(mask == 0 || !tally_is_met(as_many, mask & (mask - 1)));
    }
}

TEST(a_quorum_of_as_many_replicas_has_none_to_spare)
{
    for_each_tally(check_as_many);
}

UNIT_MAIN(a_list_counts_only_its_own_positions, a_quorum_of_as_many_replicas_has_none_to_spare,
          a_region_counts_in_each_set_in_which_it_has_replicas,
          a_quorum_is_needed_in_both_replica_sets, derived_quorums_apply_to_each_set,
          the_fewest_replicas_that_complete_the_quorum_are_chosen, the_start_breaks_ties,
          a_mask_follows_its_members_to_a_new_placement)
