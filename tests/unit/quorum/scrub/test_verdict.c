/* tests/unit/quorum/scrub/test_verdict.c - which replicas count as corrupt when their checksums
 * differ. */
#include "quorum/scrub/verdict.h"

#include "tests/lib/unit.h"

enum { REPLICAS = 5, SLOTS = 2 };

/* One replica: its number of keys, and one letter per slot as the checksum. '?' marks a slot that
 * cannot be compared. A capital letter has the same persistent values as its lowercase form, plus a
 * value that is about to expire. */
struct copy {
    uint64_t keys;
    const char *text;
};

static struct verdicts judge(const struct copy *copies, unsigned count, enum verdict *slots)
{
    static struct message_slot_checksum sums[REPLICAS][SLOTS];
    static struct message_checksums checksums[REPLICAS];
    struct verdicts verdicts;

    for (unsigned i = 0; i < count; i++) {
        checksums[i] = (struct message_checksums){copies[i].keys, sums[i], SLOTS, INT64_MAX};
        for (unsigned s = 0; s < SLOTS; s++) {
            char sum = copies[i].text[s];
            sums[i][s].comparable = sum == '?'  ? COMPARABLE_NONE
                                    : sum < 'a' ? COMPARABLE_PERSISTENT
                                                : COMPARABLE_ALL;
            sums[i][s].all = (uint8_t)sum;
            sums[i][s].lasting = (uint8_t)sum | 0x20;
        }
    }
    verdicts_init(&verdicts, checksums, count, 0);
    for (unsigned s = 0; s < SLOTS; s++) {
        slots[s] = verdicts_judge_slot(&verdicts, s, &(struct slot_difference){0});
    }
    return verdicts;
}

TEST(an_outvoted_replica_is_corrupt)
{
    static const struct copy COPIES[] = {{2, "ab"}, {3, "xb"}, {2, "ab"}};
    enum verdict slots[SLOTS];
    struct verdicts verdicts = judge(COPIES, 3, slots);

    ck_assert_int_eq(slots[0], VERDICT_DIFFERS);
    ck_assert_int_eq(slots[1], VERDICT_SAME);
    ck_assert(!verdicts_has_no_majority(&verdicts));
    ck_assert(!verdicts_is_corrupt(&verdicts, 0) && verdicts_is_corrupt(&verdicts, 1) &&
              !verdicts_is_corrupt(&verdicts, 2));
}

TEST(persistent_values_are_compared_while_others_expire)
{
    static const struct copy COPIES[] = {{3, "Ab"}, {2, "aB"}, {1, "xb"}};
    enum verdict slots[SLOTS];
    struct verdicts verdicts = judge(COPIES, 3, slots);

    ck_assert_int_eq(slots[0], VERDICT_DIFFERS);
    ck_assert_int_eq(slots[1], VERDICT_PERSISTENT_SAME);
    ck_assert(!verdicts_is_corrupt(&verdicts, 0) && !verdicts_is_corrupt(&verdicts, 1) &&
              verdicts_is_corrupt(&verdicts, 2));
}

TEST(without_a_majority_the_smallest_replica_is_rebuilt_first)
{
    static const struct copy COPIES[] = {{1, "ab"}, {3, "cb"}, {2, "db"}};
    enum verdict slots[SLOTS];
    struct verdicts verdicts = judge(COPIES, 3, slots);

    ck_assert(verdicts_has_no_majority(&verdicts));
    ck_assert(verdicts_is_corrupt(&verdicts, 0) && !verdicts_is_corrupt(&verdicts, 1) &&
              verdicts_is_corrupt(&verdicts, 2));
    ck_assert_uint_eq(verdicts_first_to_rebuild(&verdicts), 0);
}

TEST(with_equal_key_counts_the_last_replica_is_rebuilt_first)
{
    static const struct copy COPIES[] = {{2, "ab"}, {2, "cb"}, {2, "ab"}, {2, "db"}, {2, "eb"}};
    enum verdict slots[SLOTS];
    struct verdicts verdicts = judge(COPIES, 5, slots);

    ck_assert(verdicts_has_no_majority(&verdicts));
    ck_assert(!verdicts_is_corrupt(&verdicts, 0) && verdicts_is_corrupt(&verdicts, 1) &&
              !verdicts_is_corrupt(&verdicts, 2));
    ck_assert_uint_eq(verdicts_first_to_rebuild(&verdicts), 4);
}

TEST(an_outvoted_replica_is_rebuilt_before_a_tie_is_broken)
{
    static const struct copy COPIES[] = {{1, "aa"}, {2, "bb"}, {3, "cb"}};
    enum verdict slots[SLOTS];
    struct verdicts verdicts = judge(COPIES, 3, slots);

    ck_assert(!verdicts_has_no_majority(&verdicts));
    ck_assert(verdicts_is_corrupt(&verdicts, 0) && !verdicts_is_corrupt(&verdicts, 1) &&
              !verdicts_is_corrupt(&verdicts, 2));
}

TEST(neither_of_two_replicas_is_marked_corrupt)
{
    static const struct copy COPIES[] = {{1, "ab"}, {2, "cb"}};
    enum verdict slots[SLOTS];
    struct verdicts verdicts = judge(COPIES, 2, slots);

    ck_assert_int_eq(slots[0], VERDICT_DIFFERS);
    ck_assert(!verdicts_is_corrupt(&verdicts, 0) && !verdicts_is_corrupt(&verdicts, 1));
}

TEST(a_slot_that_cannot_be_compared_has_no_verdict)
{
    static const struct copy COPIES[] = {{1, "?b"}, {2, "cb"}, {2, "cb"}};
    enum verdict slots[SLOTS];
    struct verdicts verdicts = judge(COPIES, 3, slots);

    ck_assert_int_eq(slots[0], VERDICT_UNKNOWN);
    ck_assert(!verdicts_is_corrupt(&verdicts, 0) && !verdicts_is_corrupt(&verdicts, 1) &&
              !verdicts_is_corrupt(&verdicts, 2));
}

/* Judge a slot whose values all have a TTL. Its checksum is `sum` on two replicas and `other` on
 * the third, whose expiry is `lag_ms` behind. */
static enum verdict judge_expiring(struct slot_difference *last, int64_t now_ms, int64_t lag_ms,
                                   uint64_t sum, uint64_t other)
{
    const struct message_slot_checksum sums[] = {{.all = sum}, {.all = other}};
    const struct message_checksums checksums[] = {
        {1, &sums[0], 1, now_ms}, {1, &sums[0], 1, now_ms}, {1, &sums[1], 1, now_ms - lag_ms}};
    struct verdicts verdicts;

    verdicts_init(&verdicts, checksums, 3, now_ms);
    enum verdict verdict = verdicts_judge_slot(&verdicts, 0, last);
    ck_assert(verdicts_is_corrupt(&verdicts, 2) == (verdict == VERDICT_DIFFERS));
    return verdict;
}

TEST(a_difference_counts_once_it_has_outlasted_the_expired_values)
{
    struct slot_difference last = {0};

    ck_assert_int_eq(judge_expiring(&last, 1000, 100, 50, 50), VERDICT_SAME);
    ck_assert_int_eq(judge_expiring(&last, 2000, 100, 40, 47), VERDICT_PERSISTENT_SAME);
    /* The difference is a new one. */
    ck_assert_int_eq(judge_expiring(&last, 3000, 100, 30, 33), VERDICT_PERSISTENT_SAME);
    /* The third replica may still hold a value that had expired at 3000. */
    ck_assert_int_eq(judge_expiring(&last, 4000, 1000, 30, 33), VERDICT_PERSISTENT_SAME);
    ck_assert_int_eq(judge_expiring(&last, 5000, 1000, 20, 23), VERDICT_DIFFERS);
}

/* Update the result of a slot whose checksum is `sum` on two replicas and `other` on the third. */
static enum slot_state update(struct slot_result *result, uint64_t now_ns, uint64_t sum,
                              uint64_t other)
{
    const struct message_slot_checksum sums[] = {{.all = sum}, {.all = other}};
    const struct message_checksums checksums[] = {
        {1, &sums[0], 1, 0}, {1, &sums[0], 1, 0}, {1, &sums[1], 1, 0}};
    struct verdicts verdicts;

    verdicts_init(&verdicts, checksums, 3, 0);
    verdicts_update_result(&verdicts, 0, false /* is_proven */, now_ns, result);
    return result->state;
}

TEST(a_slot_is_busy_only_if_its_difference_changes)
{
    struct slot_result result = {0};

    ck_assert_int_eq(update(&result, 1, 50, 50), SLOT_IDENTICAL);
    ck_assert_int_eq(update(&result, 2, 60, 50), SLOT_IDENTICAL);
    ck_assert_uint_eq(result.found_ns, 1);
    ck_assert_int_eq(update(&result, 3, 77, 70), SLOT_BUSY);
    ck_assert_uint_eq(result.found_ns, 3);
    /* All replicas have applied another write, but the third still lacks the earlier one. */
    ck_assert_int_eq(update(&result, 4, 87, 80), SLOT_UNKNOWN);
    /* A further write in flight does not hide that. */
    ck_assert_int_eq(update(&result, 5, 99, 80), SLOT_UNKNOWN);
    ck_assert_int_eq(update(&result, 6, 99, 99), SLOT_IDENTICAL);
}

TEST(writes_do_not_hide_a_proven_difference)
{
    struct slot_result result = {.state = SLOT_DIFFERING, .difference = 1};

    ck_assert_int_eq(update(&result, 1, 60, 50), SLOT_DIFFERING);
    ck_assert_int_eq(update(&result, 2, 60, 60), SLOT_IDENTICAL);
}

UNIT_MAIN(a_slot_is_busy_only_if_its_difference_changes, writes_do_not_hide_a_proven_difference,
          a_difference_counts_once_it_has_outlasted_the_expired_values,
          an_outvoted_replica_is_corrupt, persistent_values_are_compared_while_others_expire,
          without_a_majority_the_smallest_replica_is_rebuilt_first,
          with_equal_key_counts_the_last_replica_is_rebuilt_first,
          an_outvoted_replica_is_rebuilt_before_a_tie_is_broken,
          neither_of_two_replicas_is_marked_corrupt, a_slot_that_cannot_be_compared_has_no_verdict)
