/* tests/unit/node/identity/test_durability_check.c - what store and anchor say together, and what
 * peers remember. */
#include "node/env/state.h"

#include <string.h>

#include "tests/lib/unit.h"

static struct commit_marker at(uint64_t commit, uint64_t hash)
{
    struct commit_marker commit_marker = {
        .name = "n1", .bootstrapped = true, .epoch = 3, .boot = 7, .commit = commit, .hash = hash};

    memset(commit_marker.node_id, 1, sizeof(commit_marker.node_id));
    memset(commit_marker.cluster_id, 2, sizeof(commit_marker.cluster_id));
    return commit_marker;
}

static enum memory_verdict judge(struct commit_marker store,
                                 const struct commit_marker *commit_marker)
{
    char words[256];
    enum memory_verdict verdict = memory_judge(&store, commit_marker, words, sizeof(words));
    bool tells = verdict == MEMORY_AMNESIAC || verdict == MEMORY_REFUSED;

    ck_assert(tells == (words[0] != '\0') || verdict == MEMORY_ACCEPTED);
    return verdict;
}

TEST(a_store_at_the_anchor_or_ahead_is_proven)
{
    struct commit_marker commit_marker = at(100, 5);

    ck_assert_int_eq(judge(at(100, 5), &commit_marker), MEMORY_PROVEN);
    ck_assert_int_eq(judge(at(101, 9), &commit_marker), MEMORY_PROVEN);
}

TEST(a_store_behind_the_anchor_or_of_another_history_is_amnesiac)
{
    struct commit_marker commit_marker = at(100, 5);
    struct commit_marker older = at(100, 5);

    ck_assert_int_eq(judge(at(99, 5), &commit_marker), MEMORY_AMNESIAC);
    ck_assert_int_eq(judge(at(100, 6), &commit_marker), MEMORY_AMNESIAC);
    older.epoch = 2;
    ck_assert_int_eq(judge(older, &commit_marker), MEMORY_AMNESIAC);
    older = at(101, 5);
    older.boot = 6;
    ck_assert_int_eq(judge(older, &commit_marker), MEMORY_AMNESIAC);
}

TEST(one_without_the_other_is_amnesiac_unless_nothing_was_promised)
{
    struct commit_marker commit_marker = at(100, 5), empty = {0}, unformed = at(2, 5),
                         old = at(0, 0);

    unformed.bootstrapped = false;
    ck_assert_int_eq(judge(empty, NULL), MEMORY_NEW);
    ck_assert_int_eq(judge(empty, &unformed), MEMORY_NEW);
    ck_assert_int_eq(judge(empty, &commit_marker), MEMORY_AMNESIAC);
    ck_assert_int_eq(judge(at(100, 5), NULL), MEMORY_AMNESIAC);
    ck_assert_int_eq(judge(unformed, NULL), MEMORY_PROVEN);
    ck_assert_int_eq(judge(old, NULL), MEMORY_PROVEN); /* A version that kept no anchor. */
}

TEST(halves_of_two_directories_are_refused)
{
    struct commit_marker commit_marker = at(100, 5), other = at(100, 5);

    other.node_id[0] ^= 1;
    ck_assert_int_eq(judge(other, &commit_marker), MEMORY_REFUSED);
    other = at(100, 5);
    other.cluster_id[15] ^= 1;
    ck_assert_int_eq(judge(other, &commit_marker), MEMORY_REFUSED);
    commit_marker.bootstrapped =
        false; /* It had promised nothing: the store took back its identity since. */
    ck_assert_int_eq(judge(other, &commit_marker), MEMORY_PROVEN);
    commit_marker.bootstrapped = true;
    other.bootstrapped = false;
    ck_assert_int_eq(judge(other, &commit_marker), MEMORY_AMNESIAC);
    other = at(100, 5);
    memcpy(other.name, "n2", 2);
    ck_assert_int_eq(judge(other, &commit_marker), MEMORY_REFUSED);
}

TEST(an_operators_word_outweighs_what_is_missing_but_not_whose_it_is)
{
    struct commit_marker commit_marker = at(100, 5), empty = {0}, other = at(100, 5);

    commit_marker.recovered = true;
    ck_assert_int_eq(judge(at(99, 5), &commit_marker), MEMORY_ACCEPTED);
    ck_assert_int_eq(judge(empty, &commit_marker), MEMORY_ACCEPTED);
    other.node_id[0] ^= 1;
    ck_assert_int_eq(judge(other, &commit_marker), MEMORY_REFUSED);
}

static bool forgot(uint32_t epoch, uint64_t boot, uint64_t run_id, uint64_t commit)
{
    const struct recall recall = {
        .known = true, .epoch = 3, .boot = 7, .run_id = 70, .commit = 100};
    const struct recall said = {.epoch = epoch, .boot = boot, .run_id = run_id, .commit = commit};

    return recall_forgot(&recall, &said);
}

TEST(peers_notice_who_says_less_than_before)
{
    const struct recall none = {0}, said = {.epoch = 0, .boot = 1, .run_id = 9, .commit = 0};

    ck_assert(!forgot(3, 7, 70, 0));   /* The same process again. */
    ck_assert(!forgot(3, 8, 80, 100)); /* The next one, with all that was told. */
    ck_assert(forgot(3, 8, 80, 99));
    ck_assert(forgot(3, 7, 80, 100)); /* Another process of the same boot: a copy. */
    ck_assert(forgot(3, 6, 60, 200));
    ck_assert(forgot(2, 9, 90, 200));
    ck_assert(!forgot(4, 1, 10, 0)); /* It knows that it has forgotten. */
    ck_assert(!forgot(3, 1, 0, 0));  /* A version that does not tell. */
    ck_assert(!recall_forgot(&none, &said));
}

UNIT_MAIN(a_store_at_the_anchor_or_ahead_is_proven,
          a_store_behind_the_anchor_or_of_another_history_is_amnesiac,
          one_without_the_other_is_amnesiac_unless_nothing_was_promised,
          halves_of_two_directories_are_refused,
          an_operators_word_outweighs_what_is_missing_but_not_whose_it_is,
          peers_notice_who_says_less_than_before)
