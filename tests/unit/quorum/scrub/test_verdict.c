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

static struct verdicts damage_of(const struct copy *copies, unsigned count, enum verdict *slots)
{
    static uint8_t checksums[OWNERS][CHECKSUMS_HEADER_SIZE + SLOTS * CHECKSUMS_SLOT_SIZE];
    static uint8_t *places[OWNERS];
    struct verdicts verdicts;

    for (unsigned i = 0; i < count; i++) {
        places[i] = checksums[i];
        be64_set(checksums[i], copies[i].keys);
        for (unsigned s = 0; s < SLOTS; s++) {
            uint8_t *at = checksums[i] + CHECKSUMS_HEADER_SIZE + s * CHECKSUMS_SLOT_SIZE;
            char sum = copies[i].text[s];
            at[0] = sum == '?'  ? COMPARABLE_NONE
                    : sum < 'a' ? COMPARABLE_PERSISTENT
                                : COMPARABLE_ALL;
            be64_set(at + 1, (uint8_t)sum);
            be64_set(at + 9, (uint8_t)sum | 0x20);
        }
    }
    verdicts_init(&verdicts, places, count);
    for (unsigned s = 0; s < SLOTS; s++) {
        slots[s] = verdicts_judge_slot(&verdicts, s);
    }
    return verdicts;
}

TEST(whom_more_than_half_agree_against_is_damaged)
{
    static const struct copy COPIES[] = {{2, "ab"}, {3, "xb"}, {2, "ab"}};
    enum verdict slots[SLOTS];
    struct verdicts verdicts = damage_of(COPIES, 3, slots);

    ck_assert_int_eq(slots[0], VERDICT_DIFFERS);
    ck_assert_int_eq(slots[1], VERDICT_SAME);
    ck_assert(!verdicts_has_no_majority(&verdicts));
    ck_assert(!verdicts_is_corrupt(&verdicts, 0) && verdicts_is_corrupt(&verdicts, 1) &&
              !verdicts_is_corrupt(&verdicts, 2));
}

TEST(what_lasts_is_compared_while_something_expires)
{
    static const struct copy COPIES[] = {{3, "Ab"}, {2, "aB"}, {1, "xb"}};
    enum verdict slots[SLOTS];
    struct verdicts verdicts = damage_of(COPIES, 3, slots);

    ck_assert_int_eq(slots[0], VERDICT_DIFFERS);
    ck_assert_int_eq(slots[1], VERDICT_PERSISTENT_SAME);
    ck_assert(!verdicts_is_corrupt(&verdicts, 0) && !verdicts_is_corrupt(&verdicts, 1) &&
              verdicts_is_corrupt(&verdicts, 2));
}

TEST(where_too_few_agree_the_fullest_is_right_and_the_emptiest_heals_first)
{
    static const struct copy COPIES[] = {{1, "ab"}, {3, "cb"}, {2, "db"}};
    enum verdict slots[SLOTS];
    struct verdicts verdicts = damage_of(COPIES, 3, slots);

    ck_assert(verdicts_has_no_majority(&verdicts));
    ck_assert(verdicts_is_corrupt(&verdicts, 0) && !verdicts_is_corrupt(&verdicts, 1) &&
              verdicts_is_corrupt(&verdicts, 2));
    ck_assert_uint_eq(verdicts_first_to_rebuild(&verdicts), 0);
}

TEST(with_as_many_keys_the_first_is_right_and_the_last_heals_first)
{
    static const struct copy COPIES[] = {{2, "ab"}, {2, "cb"}, {2, "ab"}, {2, "db"}, {2, "eb"}};
    enum verdict slots[SLOTS];
    struct verdicts verdicts = damage_of(COPIES, 5, slots);

    ck_assert(verdicts_has_no_majority(&verdicts));
    ck_assert(!verdicts_is_corrupt(&verdicts, 0) && verdicts_is_corrupt(&verdicts, 1) &&
              !verdicts_is_corrupt(&verdicts, 2));
    ck_assert_uint_eq(verdicts_first_to_rebuild(&verdicts), 4);
}

TEST(an_odd_one_out_is_healed_before_what_is_torn)
{
    static const struct copy COPIES[] = {{1, "aa"}, {2, "bb"}, {3, "cb"}};
    enum verdict slots[SLOTS];
    struct verdicts verdicts = damage_of(COPIES, 3, slots);

    ck_assert(!verdicts_has_no_majority(&verdicts));
    ck_assert(verdicts_is_corrupt(&verdicts, 0) && !verdicts_is_corrupt(&verdicts, 1) &&
              !verdicts_is_corrupt(&verdicts, 2));
}

TEST(of_two_owners_none_is_believed)
{
    static const struct copy COPIES[] = {{1, "ab"}, {2, "cb"}};
    enum verdict slots[SLOTS];
    struct verdicts verdicts = damage_of(COPIES, 2, slots);

    ck_assert_int_eq(slots[0], VERDICT_DIFFERS);
    ck_assert(!verdicts_is_corrupt(&verdicts, 0) && !verdicts_is_corrupt(&verdicts, 1));
}

TEST(what_cannot_be_compared_says_nothing)
{
    static const struct copy COPIES[] = {{1, "?b"}, {2, "cb"}, {2, "cb"}};
    enum verdict slots[SLOTS];
    struct verdicts verdicts = damage_of(COPIES, 3, slots);

    ck_assert_int_eq(slots[0], VERDICT_UNKNOWN);
    ck_assert(!verdicts_is_corrupt(&verdicts, 0) && !verdicts_is_corrupt(&verdicts, 1) &&
              !verdicts_is_corrupt(&verdicts, 2));
}

UNIT_MAIN(whom_more_than_half_agree_against_is_damaged,
          what_lasts_is_compared_while_something_expires,
          where_too_few_agree_the_fullest_is_right_and_the_emptiest_heals_first,
          with_as_many_keys_the_first_is_right_and_the_last_heals_first,
          an_odd_one_out_is_healed_before_what_is_torn, of_two_owners_none_is_believed,
          what_cannot_be_compared_says_nothing)
