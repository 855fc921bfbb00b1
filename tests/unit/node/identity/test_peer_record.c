/* tests/unit/node/identity/test_peer_record.c - recognizing an old copy of a data directory. */
#include "node/identity/peer_record.h"

#include "base/time_units.h"
#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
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

/* Make the first two nodes commit once a second. The third learns of that from their PINGs. */
static void write_for_seconds(struct cluster *cluster, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        struct resp_value reply = cluster_call(cluster, 0, 0, "SET k v");
        ck_assert(resp_is_simple(&reply, "OK"));
        cluster_run(cluster, NS_PER_SECOND);
    }
}

TEST(a_node_whose_disk_hangs_queues_no_further_commits)
{
    struct cluster cluster;

    cluster_init(&cluster, 3);
    cluster_set_members(&cluster, 3);
    cluster.options->partitions = 4;
    for (unsigned i = 0; i < 3; i++) {
        cluster_start(&cluster, i);
    }
    cluster_run(&cluster, 5 * NS_PER_SECOND);
    cluster_hang_disk(&cluster, 2, cluster.now_ns + 100 * NS_PER_SECOND);
    write_for_seconds(&cluster, 20);
    uint64_t committed = cluster.hosts[2].committed;
    write_for_seconds(&cluster, 60);
    ck_assert_uint_eq(cluster.hosts[2].committed, committed);
    cluster_release(&cluster);
}

UNIT_MAIN(the_same_process_and_a_complete_successor_are_accepted,
          a_new_process_with_fewer_commits_or_boots_is_a_rollback,
          a_different_store_epoch_decides_alone, there_is_no_rollback_without_a_record_or_a_run_id,
          a_node_whose_disk_hangs_queues_no_further_commits)
