/* tests/unit/gossip/test_probe_order.c - every member gets one turn per round. */
#include "gossip/probe_order.h"

#include "tests/lib/unit.h"

enum { MEMBERS = 8 };

/* Take `count` turns, which must go to distinct members. Return those members as a bit mask. */
static unsigned take_turns(struct probe_order *order, struct prng *prng, unsigned count)
{
    unsigned mask = 0;

    for (unsigned i = 0; i < count; i++) {
        unsigned bit = 1U << probe_order_next(order, prng);
        ck_assert_uint_eq(mask & bit, 0);
        mask |= bit;
    }
    return mask;
}

static void fill(struct probe_order *order, struct prng *prng)
{
    prng_init(prng, 1);
    probe_order_init(order, MEMBERS + 1);
    for (uint16_t member = 0; member < MEMBERS; member++) {
        probe_order_add(order, prng, member);
    }
}

TEST(a_removal_changes_no_other_members_turn)
{
    for (unsigned done = 0; done <= MEMBERS; done++) {
        for (uint16_t removed = 0; removed < MEMBERS; removed++) {
            struct probe_order order;
            struct prng prng;
            unsigned remaining = ((1U << MEMBERS) - 1) & ~(1U << removed);

            fill(&order, &prng);
            unsigned due = remaining & ~take_turns(&order, &prng, done);
            probe_order_remove(&order, removed);
            ck_assert_uint_eq(take_turns(&order, &prng, (unsigned)__builtin_popcount(due)), due);
            ck_assert_uint_eq(take_turns(&order, &prng, MEMBERS - 1), remaining);
            probe_order_release(&order);
        }
    }
}

TEST(a_new_member_gets_a_turn_in_the_current_round)
{
    for (unsigned done = 0; done <= MEMBERS; done++) {
        struct probe_order order;
        struct prng prng;

        fill(&order, &prng);
        unsigned due = ((2U << MEMBERS) - 1) & ~take_turns(&order, &prng, done);
        probe_order_add(&order, &prng, MEMBERS);
        ck_assert_uint_eq(take_turns(&order, &prng, MEMBERS + 1 - done), due);
        probe_order_release(&order);
    }
}

UNIT_MAIN(a_removal_changes_no_other_members_turn, a_new_member_gets_a_turn_in_the_current_round)
