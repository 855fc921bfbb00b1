/* tests/unit/txn/scheduler/test_write_choice.c - when a write of the first node is a commit. */
#include "base/time_units.h"
#include "keyspace/keyspace.h"
#include "keyspace/modules.h"
#include "txn/scheduler/write_choice.h"

#include "tests/lib/harnesses/txn_cluster.h"
#include "tests/lib/unit.h"

enum { MEASURED_MS = 2000, SAVING_US = WRITE_CHOICE_SAVING_MIN_US };

static struct env *env_of(struct txn_cluster *cluster)
{
    return &cluster->nodes[0].keyspace->env;
}

/* Return three replicas with these round trips from the first, which has known them for `ms`. */
static struct txn_cluster *cluster_of(uint64_t second_us, uint64_t third_us, uint32_t ms)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct env *env = env_of(cluster);

    cluster->now_ns = env->members[1].live_since_ns + ms * NS_PER_MS;
    env_set_now(env, txn_cluster_now(cluster));
    member_observe_clock(env, 1, env->now.ns - second_us * NS_PER_US, env->now.ns);
    member_observe_clock(env, 2, env->now.ns - third_us * NS_PER_US, env->now.ns);
    return cluster;
}

static bool commits(struct txn_cluster *cluster, const char *key, uint32_t requests_count)
{
    return keyspace_prefers_commit(cluster->nodes[0].keyspace, txn_cluster_now(cluster),
                                   txn_cluster_key(cluster, key), requests_count);
}

/* Record a write to `member` that has just ended after `us`. */
static void time_write(struct txn_cluster *cluster, uint16_t member, uint64_t us)
{
    env_of(cluster)->members[member].latencies[LATENCY_ACK] =
        (struct latency){.mean_ns = us * NS_PER_US, .received_ns = cluster->now_ns};
}

TEST(a_commit_must_save_more_than_it_costs)
{
    static const struct {
        uint64_t second_us, third_us;
        uint32_t requests_count, known_ms;
        bool commits;
    } CASES[] = {
        {SAVING_US - 1, SAVING_US - 1, 0, MEASURED_MS, false},
        {SAVING_US, SAVING_US, 0, MEASURED_MS, true},
        {SAVING_US, SAVING_US, 0, MEASURED_MS - 1, false},
        {1000, 2000 - SAVING_US, 0, MEASURED_MS, true},
        {1000, 2001 - SAVING_US, 0, MEASURED_MS, false},
        {1000, 50000, 0, MEASURED_MS, false},
        {1000, 1000, 25, MEASURED_MS, true},
        {1000, 1000, 26, MEASURED_MS, false},
        {100000, 100000, 1000, MEASURED_MS, true},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct txn_cluster *cluster =
            cluster_of(CASES[i].second_us, CASES[i].third_us, CASES[i].known_ms);
        ck_assert_msg(commits(cluster, "k", CASES[i].requests_count) == CASES[i].commits,
                      "case %zu", i);
        txn_cluster_free(cluster);
    }
}
END_TEST

TEST(only_a_replica_that_is_slower_than_the_others_counts_as_slow)
{
    struct txn_cluster *cluster = cluster_of(1000, 1000, MEASURED_MS);

    time_write(cluster, 1, 11000);
    ck_assert(commits(cluster, "the other times are unknown", 0));
    time_write(cluster, 2, 12500);
    ck_assert(commits(cluster, "at the limit", 0));
    time_write(cluster, 2, 12501);
    ck_assert(!commits(cluster, "above the limit", 0));
    time_write(cluster, 2, 11000);
    time_write(cluster, 0, 20000);
    ck_assert(!commits(cluster, "this node is slow", 0));
    cluster->now_ns += LATENCY_PROBE_MS * NS_PER_MS;
    ck_assert(commits(cluster, "it may have recovered", 0));
    txn_cluster_free(cluster);
}
END_TEST

TEST(a_commit_needs_every_replica)
{
    struct txn_cluster *cluster = cluster_of(1000, 1000, MEASURED_MS);
    struct env *env = env_of(cluster);

    member_set_stopping(env, 2, true);
    ck_assert(!commits(cluster, "stopping", 0));
    member_set_stopping(env, 2, false);
    member_set_withdrawn(env, 2, true);
    ck_assert(!commits(cluster, "withdrawn", 0));
    member_set_withdrawn(env, 2, false);
    member_set_disk_space(env, 2, DISK_SPACE_LOW);
    ck_assert(!commits(cluster, "full", 0));
    member_set_disk_space(env, 2, DISK_SPACE_OK);
    ck_assert(commits(cluster, "healthy", 0));
    member_set_reach(env, 2, REACH_SUSPECT, false /* fresh */);
    ck_assert(!commits(cluster, "suspect", 0));
    txn_cluster_free(cluster);
}
END_TEST

TEST(overlapping_writes_keep_a_key_plain_for_a_while)
{
    enum { TRIP_MS = 10 };
    enum { PLAIN_MS = WRITE_CHOICE_CONTENDED_MS + WRITE_CHOICE_CONTENDED_ROUND_TRIPS * TRIP_MS };
    struct txn_cluster *cluster = cluster_of(TRIP_MS * 1000, TRIP_MS * 1000, MEASURED_MS);

    ck_assert(commits(cluster, "k", 0));
    cluster->now_ns += TRIP_MS * NS_PER_MS;
    ck_assert(commits(cluster, "k", 0));
    cluster->now_ns += TRIP_MS * NS_PER_MS - 1;
    ck_assert(!commits(cluster, "k", 0));
    ck_assert(commits(cluster, "other", 0));
    ck_assert(!commits(cluster, "other", 0));
    cluster->now_ns += PLAIN_MS * NS_PER_MS - 1;
    ck_assert(!commits(cluster, "k", 0));
    cluster->now_ns += 1;
    ck_assert(commits(cluster, "other", 0));
    txn_cluster_free(cluster);
}
END_TEST

UNIT_MAIN(a_commit_must_save_more_than_it_costs,
          only_a_replica_that_is_slower_than_the_others_counts_as_slow,
          a_commit_needs_every_replica, overlapping_writes_keep_a_key_plain_for_a_while)
