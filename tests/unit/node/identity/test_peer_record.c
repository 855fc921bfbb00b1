/* tests/unit/node/identity/test_peer_record.c - recognizing an old copy of a data directory. */
#include "node/identity/peer_record.h"

#include "tests/lib/unit.h"

/* Compare a claim with a record of store epoch 3, boot 7, run id 70 and commit 100. */
static bool is_rollback(uint32_t epoch, uint64_t boot, uint64_t run_id, uint64_t commit)
{
    const struct peer_record record = {
        .known = true, .epoch = 3, .boot = 7, .run_id = 70, .commit = 100};
    const struct peer_record claimed = {
        .epoch = epoch, .boot = boot, .run_id = run_id, .commit = commit};

    return peer_record_is_rollback(&record, &claimed);
}

TEST(the_same_process_and_a_complete_successor_are_accepted)
{
    ck_assert(!is_rollback(3, 7, 70, 0));
    ck_assert(!is_rollback(3, 8, 80, 100));
}

TEST(a_new_process_with_fewer_commits_or_boots_is_a_rollback)
{
    ck_assert(is_rollback(3, 8, 80, 99));
    ck_assert(is_rollback(3, 7, 80, 100));
    ck_assert(is_rollback(3, 6, 60, 200));
}

TEST(a_different_store_epoch_decides_alone)
{
    ck_assert(is_rollback(2, 9, 90, 200));
    ck_assert(!is_rollback(4, 1, 10, 0));
}

TEST(there_is_no_rollback_without_a_record_or_a_run_id)
{
    const struct peer_record none = {0}, claimed = {.boot = 1, .run_id = 9};

    ck_assert(!peer_record_is_rollback(&none, &claimed));
    ck_assert(!is_rollback(3, 1, 0, 0));
}

UNIT_MAIN(the_same_process_and_a_complete_successor_are_accepted,
          a_new_process_with_fewer_commits_or_boots_is_a_rollback,
          a_different_store_epoch_decides_alone, there_is_no_rollback_without_a_record_or_a_run_id)
