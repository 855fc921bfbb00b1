/* tests/unit/quorum/scrub/test_verdict.c - owners that hold different things: whose copy is
 * damaged? */
#include "quorum/scrub/verdict.h"

#include "tests/lib/unit.h"

enum { OWNERS = 5, SLOTS = 2 };

/* What owner i has: `keys` in all, and in slot s contents with the sum text[s], '?' when it cannot
 * be compared. What lasts is its small letter: a capital is the same with something that expires,
 * about which owners do not agree now. */
struct copy {
    uint64_t keys;
    const char *text;
};

static struct damage damage_of(const struct copy *copies, unsigned count, enum verdict *verdicts)
{
    static uint8_t told[OWNERS][DAMAGE_KEYS_SIZE + SLOTS * DAMAGE_SLOT_SIZE];
    static uint8_t *places[OWNERS];
    struct damage damage;

    for (unsigned i = 0; i < count; i++) {
        places[i] = told[i];
        be64_set(told[i], copies[i].keys);
        for (unsigned s = 0; s < SLOTS; s++) {
            uint8_t *at = told[i] + DAMAGE_KEYS_SIZE + s * DAMAGE_SLOT_SIZE;
            char sum = copies[i].text[s];
            at[0] = sum == '?' ? DAMAGE_NONE : sum < 'a' ? DAMAGE_LASTING : DAMAGE_ALL;
            be64_set(at + 1, (uint8_t)sum);
            be64_set(at + 9, (uint8_t)sum | 0x20);
        }
    }
    damage_init(&damage, places, count);
    for (unsigned s = 0; s < SLOTS; s++) {
        verdicts[s] = damage_look(&damage, s);
    }
    return damage;
}

TEST(whom_more_than_half_agree_against_is_damaged)
{
    static const struct copy COPIES[] = {{2, "ab"}, {3, "xb"}, {2, "ab"}};
    enum verdict verdicts[SLOTS];
    struct damage damage = damage_of(COPIES, 3, verdicts);

    ck_assert_int_eq(verdicts[0], VERDICT_DIFFERS);
    ck_assert_int_eq(verdicts[1], VERDICT_SAME);
    ck_assert(!damage_is_torn(&damage));
    ck_assert(!damage_has(&damage, 0) && damage_has(&damage, 1) && !damage_has(&damage, 2));
}

TEST(what_lasts_is_compared_while_something_expires)
{
    static const struct copy COPIES[] = {{3, "Ab"}, {2, "aB"}, {1, "xb"}};
    enum verdict verdicts[SLOTS];
    struct damage damage = damage_of(COPIES, 3, verdicts);

    ck_assert_int_eq(verdicts[0], VERDICT_DIFFERS);
    ck_assert_int_eq(verdicts[1], VERDICT_LASTING);
    ck_assert(!damage_has(&damage, 0) && !damage_has(&damage, 1) && damage_has(&damage, 2));
}

TEST(where_too_few_agree_the_fullest_is_right_and_the_emptiest_heals_first)
{
    static const struct copy COPIES[] = {{1, "ab"}, {3, "cb"}, {2, "db"}};
    enum verdict verdicts[SLOTS];
    struct damage damage = damage_of(COPIES, 3, verdicts);

    ck_assert(damage_is_torn(&damage));
    ck_assert(damage_has(&damage, 0) && !damage_has(&damage, 1) && damage_has(&damage, 2));
    ck_assert_uint_eq(damage_first(&damage), 0);
}

TEST(with_as_many_keys_the_first_is_right_and_the_last_heals_first)
{
    static const struct copy COPIES[] = {{2, "ab"}, {2, "cb"}, {2, "ab"}, {2, "db"}, {2, "eb"}};
    enum verdict verdicts[SLOTS];
    struct damage damage = damage_of(COPIES, 5, verdicts);

    ck_assert(damage_is_torn(&damage));
    ck_assert(!damage_has(&damage, 0) && damage_has(&damage, 1) && !damage_has(&damage, 2));
    ck_assert_uint_eq(damage_first(&damage), 4);
}

TEST(an_odd_one_out_is_healed_before_what_is_torn)
{
    static const struct copy COPIES[] = {{1, "aa"}, {2, "bb"}, {3, "cb"}};
    enum verdict verdicts[SLOTS];
    struct damage damage = damage_of(COPIES, 3, verdicts);

    ck_assert(!damage_is_torn(&damage));
    ck_assert(damage_has(&damage, 0) && !damage_has(&damage, 1) && !damage_has(&damage, 2));
}

TEST(of_two_owners_none_is_believed)
{
    static const struct copy COPIES[] = {{1, "ab"}, {2, "cb"}};
    enum verdict verdicts[SLOTS];
    struct damage damage = damage_of(COPIES, 2, verdicts);

    ck_assert_int_eq(verdicts[0], VERDICT_DIFFERS);
    ck_assert(!damage_has(&damage, 0) && !damage_has(&damage, 1));
}

TEST(what_cannot_be_compared_says_nothing)
{
    static const struct copy COPIES[] = {{1, "?b"}, {2, "cb"}, {2, "cb"}};
    enum verdict verdicts[SLOTS];
    struct damage damage = damage_of(COPIES, 3, verdicts);

    ck_assert_int_eq(verdicts[0], VERDICT_UNKNOWN);
    ck_assert(!damage_has(&damage, 0) && !damage_has(&damage, 1) && !damage_has(&damage, 2));
}

UNIT_MAIN(whom_more_than_half_agree_against_is_damaged,
          what_lasts_is_compared_while_something_expires,
          where_too_few_agree_the_fullest_is_right_and_the_emptiest_heals_first,
          with_as_many_keys_the_first_is_right_and_the_last_heals_first,
          an_odd_one_out_is_healed_before_what_is_torn, of_two_owners_none_is_believed,
          what_cannot_be_compared_says_nothing)
