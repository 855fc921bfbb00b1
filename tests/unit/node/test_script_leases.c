/* tests/unit/node/test_script_leases.c - a removal of code outlasts the leases of all members while
 * the cluster grows, and the leases with it (rule 5 of model/script_cache_model.py). */
#include "base/time_units.h"
#include "node/wiring.h"
#include "redis/script/cache.h"
#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { FOUNDERS = 3, HOSTS = 2, ALL = FOUNDERS + HOSTS * HOST_MEMBERS_MAX };

static struct cluster cluster;
static bool is_cut; /* The last founder reaches no other. */

static struct route route(struct cluster *unused, unsigned from, unsigned to)
{
    (void)unused;
    return (struct route){.delay_ns = NS_PER_MS, .is_cut = is_cut && MAX(from, to) == FOUNDERS - 1};
}

/* Admit members that never start. */
static void grow(void)
{
    cluster_init(&cluster, ALL);
    cluster_set_members(&cluster, FOUNDERS);
    cluster.options->partitions = 8;
    cluster.hooks.route = route;
    is_cut = false;
    for (unsigned i = 0; i < FOUNDERS; i++) {
        cluster_start(&cluster, i);
    }
    cluster_run(&cluster, 3 * NS_PER_SECOND);
    is_cut = true;
    for (unsigned first = FOUNDERS; first < ALL; first += HOST_MEMBERS_MAX) {
        (void)cluster_call(&cluster, 0, 0, "RF.JOIN h%u %s \"\" 1 INSTANCES %d LEVEL %u", first,
                           cluster.hosts[first].address, HOST_MEMBERS_MAX,
                           feature_level_supported());
        cluster_run(&cluster, 2 * NS_PER_SECOND);
    }
}

static void heal(void)
{
    is_cut = false;
    cluster_heal(&cluster, 0, 2);
    cluster_heal(&cluster, 1, 2);
    cluster_run(&cluster, 3 * NS_PER_SECOND);
}

static const struct member_counts *counts(void)
{
    return &cluster.hosts[0].core->progress.member_counts;
}

TEST(members_count_for_a_lease_once_all_know_of_them)
{
    grow();
    ck_assert_uint_eq(counts()->own, ALL);
    ck_assert_uint_eq(counts()->common, FOUNDERS);
    heal();
    /* The first new host may not know of the second. */
    ck_assert_uint_eq(counts()->common, FOUNDERS + HOST_MEMBERS_MAX);
    uint64_t start_ns = cluster.now_ns;
    ck_assert_int_eq(cluster_call(&cluster, 0, 0, "FUNCTION FLUSH").type, RESP_SIMPLE);
    ck_assert_uint_gt(cluster.now_ns - start_ns, 2 * ALL * NS_PER_MS);
    cluster_release(&cluster);
}
END_TEST

TEST(only_a_read_that_began_after_the_growth_gets_the_longer_lease)
{
    const struct member_counts grown = {.own = 1000, .common = 900, .common_ns = 5};

    ck_assert_uint_eq(script_lease_end_ns(&grown, 5), 5 + 100 * NS_PER_MS);
    ck_assert_uint_eq(script_lease_end_ns(&grown, 6), 6 + 1800 * NS_PER_MS);
    ck_assert_uint_eq(script_lease_wait_ns(&grown), 2200 * NS_PER_MS);
}
END_TEST

UNIT_MAIN(members_count_for_a_lease_once_all_know_of_them,
          only_a_read_that_began_after_the_growth_gets_the_longer_lease)
