/* tests/unit/node/identity/test_durability_check.c - comparing a store with its commit marker. */
#include "node/identity/durability_check.h"

#include <string.h>

#include "node/wiring.h"
#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

static struct commit_marker at(uint64_t commit, uint64_t hash)
{
    struct commit_marker marker = {
        .name = "n1", .bootstrapped = true, .epoch = 3, .boot = 7, .commit = commit, .hash = hash};

    memset(marker.node_id, 1, sizeof(marker.node_id));
    memset(marker.cluster_id, 2, sizeof(marker.cluster_id));
    return marker;
}

/* Also check that exactly the results that show a problem come with a reason. */
static enum durability_result compare(struct commit_marker store,
                                      const struct commit_marker *marker)
{
    char reason[256];
    enum durability_result result = durability_compare(&store, marker, reason, sizeof(reason));
    bool is_problem = result == DURABILITY_DATA_LOST || result == DURABILITY_MISMATCH;

    ck_assert(is_problem == (reason[0] != '\0') || result == DURABILITY_ACCEPTED);
    return result;
}

TEST(a_store_at_or_ahead_of_the_marker_is_intact)
{
    struct commit_marker marker = at(100, 5);

    ck_assert_int_eq(compare(at(100, 5), &marker), DURABILITY_INTACT);
    ck_assert_int_eq(compare(at(101, 9), &marker), DURABILITY_INTACT);
}

TEST(a_store_behind_the_marker_or_with_another_history_has_lost_data)
{
    struct commit_marker marker = at(100, 5), older = at(100, 5);

    ck_assert_int_eq(compare(at(99, 5), &marker), DURABILITY_DATA_LOST);
    ck_assert_int_eq(compare(at(100, 6), &marker), DURABILITY_DATA_LOST);
    older.epoch = 2;
    ck_assert_int_eq(compare(older, &marker), DURABILITY_DATA_LOST);
    older = at(101, 5);
    older.boot = 6;
    ck_assert_int_eq(compare(older, &marker), DURABILITY_DATA_LOST);
}

TEST(a_missing_store_or_marker_is_data_loss_only_after_bootstrap)
{
    struct commit_marker marker = at(100, 5), empty = {0}, early = at(2, 5), old = at(0, 0);

    early.bootstrapped = false;
    ck_assert_int_eq(compare(empty, NULL), DURABILITY_NEW);
    ck_assert_int_eq(compare(empty, &early), DURABILITY_NEW);
    ck_assert_int_eq(compare(empty, &marker), DURABILITY_DATA_LOST);
    ck_assert_int_eq(compare(at(100, 5), NULL), DURABILITY_DATA_LOST);
    ck_assert_int_eq(compare(early, NULL), DURABILITY_INTACT);
    ck_assert_int_eq(compare(old, NULL), DURABILITY_INTACT); /* The store predates markers. */
}

TEST(a_store_and_a_marker_of_different_nodes_are_a_mismatch)
{
    struct commit_marker marker = at(100, 5), other = at(100, 5);

    other.node_id[0] ^= 1;
    ck_assert_int_eq(compare(other, &marker), DURABILITY_MISMATCH);
    other = at(100, 5);
    other.cluster_id[15] ^= 1;
    ck_assert_int_eq(compare(other, &marker), DURABILITY_MISMATCH);
    marker.bootstrapped = false; /* The ids in a marker from before bootstrap are provisional. */
    ck_assert_int_eq(compare(other, &marker), DURABILITY_INTACT);
    marker.bootstrapped = true;
    other.bootstrapped = false;
    ck_assert_int_eq(compare(other, &marker), DURABILITY_DATA_LOST);
    other = at(100, 5);
    memcpy(other.name, "n2", 2);
    ck_assert_int_eq(compare(other, &marker), DURABILITY_MISMATCH);
}

TEST(an_operator_can_accept_data_loss_but_not_a_mismatch)
{
    struct commit_marker marker = at(100, 5), empty = {0}, other = at(100, 5);

    marker.recovered = true;
    ck_assert_int_eq(compare(at(99, 5), &marker), DURABILITY_ACCEPTED);
    ck_assert_int_eq(compare(empty, &marker), DURABILITY_ACCEPTED);
    other.node_id[0] ^= 1;
    ck_assert_int_eq(compare(other, &marker), DURABILITY_MISMATCH);
}

/* Kill a node with `sync = os`, and return what its next start finds. The arguments are the commits
 * that shared memory names, relative to the last one in the store. */
static enum durability_result result_after_kill(int written, int closed)
{
    struct cluster cluster;

    cluster_init(&cluster, 1);
    cluster_set_members(&cluster, 1);
    cluster.options->sync = SYNC_OS;
    cluster_start(&cluster, 0);
    cluster_run(&cluster, NS_PER_SECOND);
    for (unsigned i = 0; i < 3; i++) {
        (void)cluster_call(&cluster, 0, 0, "SET k v");
    }
    cluster_kill(&cluster, 0, false /* power */);
    struct host *host = &cluster.hosts[0];
    const struct commit_marker last = host->committed_marker;
    host->last_commit = (struct last_commit){
        .written = {(uint64_t)((int64_t)last.commit + written), written == 0 ? last.hash : 1},
        .closed = {(uint64_t)((int64_t)last.commit + closed), closed == 0 ? last.hash : 1}};
    cluster_start(&cluster, 0);
    cluster_run(&cluster, NS_PER_SECOND);
    enum durability_result result = host->core->durability.result;
    cluster_release(&cluster);
    return result;
}

TEST(shared_memory_vouches_only_for_a_store_between_its_two_commits)
{
    ck_assert_int_eq(result_after_kill(0, 0), DURABILITY_INTACT);
    ck_assert_int_eq(result_after_kill(0, 2), DURABILITY_INTACT);
    ck_assert_int_eq(result_after_kill(-1, 0), DURABILITY_INTACT);
    ck_assert_int_eq(result_after_kill(-1, 1), DURABILITY_INTACT);
    ck_assert_int_eq(result_after_kill(1, 1), DURABILITY_UNSYNCED);
    /* The directory has since been used on another machine, which may have lost power. */
    ck_assert_int_eq(result_after_kill(-2, -1), DURABILITY_UNSYNCED);
}

UNIT_MAIN(shared_memory_vouches_only_for_a_store_between_its_two_commits,
          a_store_at_or_ahead_of_the_marker_is_intact,
          a_store_behind_the_marker_or_with_another_history_has_lost_data,
          a_missing_store_or_marker_is_data_loss_only_after_bootstrap,
          a_store_and_a_marker_of_different_nodes_are_a_mismatch,
          an_operator_can_accept_data_loss_but_not_a_mismatch)
