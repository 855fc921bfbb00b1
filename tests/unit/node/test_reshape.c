/* tests/unit/node/test_reshape.c - when whole nodes use copysets, and that they agree on the table.
 */
#include "keyspace/membership.h"
#include "node/wiring.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { NODES = 6, PARTITIONS = 32, KEYS = 64 };

static struct cluster cluster;

static void restart_all(void)
{
    for (unsigned i = 0; i < NODES; i++) {
        cluster_kill(&cluster, i, false /* power */);
        cluster_start(&cluster, i);
        cluster.hosts[i].core->planner.slice_work = 64; /* Each plan takes many steps. */
    }
    cluster_run(&cluster, 3 * NS_PER_SECOND);
}

static void begin(bool as_2_0)
{
    cluster_init(&cluster, NODES);
    cluster_set_members(&cluster, NODES);
    cluster.options->partitions = PARTITIONS;
    cluster.now_ns = cluster.stats_ns = NS_PER_SECOND;
    cluster.begins_as_2_0 = as_2_0;
    restart_all();
    cluster.begins_as_2_0 = false;
    for (unsigned key = 0; key < KEYS; key++) {
        struct resp_value reply = cluster_call(&cluster, key % NODES, 0, "SET k%u kept", key);
        ck_assert(resp_is_simple(&reply, "OK"));
    }
}

static bool says(struct resp_value reply, const char *text)
{
    return reply.text.size > 0 && memmem(reply.text.data, reply.text.size, text, strlen(text));
}

static void complete(const char *command)
{
    for (unsigned polls = 0; !says(cluster_call(&cluster, 0, 0, "%s", command), "OK"); polls++) {
        ck_assert_uint_lt(polls, 600);
        cluster_run(&cluster, 100 * NS_PER_MS);
    }
    cluster_run(&cluster, NS_PER_SECOND);
}

static const struct configuration *latest(void)
{
    return &cluster.hosts[0].core->topology.latest;
}

/* Check that all nodes use the same table and find all keys. Return the number of replica sets. */
static int check_and_count_sets(void)
{
    uint64_t sets = 0;

    for (uint16_t p = 0; p < PARTITIONS; p++) {
        const uint16_t *members = latest()->partitions[p].new.members;
        sets |= 1ULL << (1 << members[0] | 1 << members[1] | 1 << members[2]);
        for (unsigned i = 0; i < NODES; i++) {
            ck_assert(cluster_serves(&cluster, i));
            ck_assert_mem_eq(
                keyspace_replica_sets(cluster.hosts[i].core->env.keyspace, p)->new.members, members,
                3 * sizeof(*members));
        }
    }
    for (unsigned key = 0; key < KEYS; key++) {
        ck_assert(says(cluster_call(&cluster, key % NODES, 0, "GET k%u", key), "kept"));
    }
    return __builtin_popcountll(sets);
}

/* Restart the last node with an empty store, and check that it rebuilds each of its partitions.
 * With its commit marker, it notices the loss before it has learned the table. */
static void lose_store(bool keeps_marker)
{
    struct host *host = &cluster.hosts[NODES - 1];

    cluster_kill(&cluster, NODES - 1, true /* power */);
    struct directory old = cluster_take_directory(&cluster, NODES - 1);
    storage_close(old.storage);
    if (keeps_marker) {
        host->directory.marker = old.marker;
        host->directory.has_marker = true;
    } else {
        host->last_commit = (struct last_commit){0};
    }
    cluster_start(&cluster, NODES - 1);
    for (uint64_t end_ns = cluster.now_ns + 10 * NS_PER_SECOND;
         !identity_has_cluster(&host->core->identity);) {
        ck_assert(cluster_step(&cluster, end_ns));
    }
    for (uint16_t p = 0; p < PARTITIONS; p++) {
        ck_assert_int_eq(keyspace_transfer_reason(host->core->env.keyspace, p) ==
                             TRANSFER_DATA_LOSS,
                         configured_set_has(&latest()->partitions[p].new, NODES - 1));
    }
    cluster_run(&cluster, 10 * NS_PER_SECOND);
}

TEST(a_new_cluster_keeps_its_copysets_through_restarts_and_lost_stores)
{
    for (unsigned variant = 0; variant < 4; variant++) {
        begin(false /* as_2_0 */);
        restart_all();
        ck_assert_int_eq(check_and_count_sets(), 2);
        ck_assert_uint_eq(latest()->number, 1);
        if (variant >= 2) {
            complete("RF.PAUSE");
            complete("RF.RESUME");
        }
        lose_store(variant % 2 == 0);
        ck_assert_int_eq(check_and_count_sets(), 2);
        restart_all();
        ck_assert_int_eq(check_and_count_sets(), 2);
        cluster_release(&cluster);
    }
}

TEST(an_upgraded_cluster_changes_its_shape_only_on_request)
{
    begin(true /* as_2_0 */);
    int scattered = check_and_count_sets();
    restart_all();
    lose_store(false /* keeps_marker */);
    ck_assert_int_eq(check_and_count_sets(), scattered);
    ck_assert(says(cluster_call(&cluster, 0, 0, "RF.REBALANCE RESHAPE"), "finalize-upgrade"));
    complete("RF.FINALIZE");
    complete("RF.REBALANCE");
    lose_store(true /* keeps_marker */);
    uint64_t deferrals = cluster.hosts[0].core->planner.deferrals;
    struct resp_value plan = cluster_call(&cluster, 0, 0, "RF.REBALANCE RESHAPE PLAN");
    ck_assert(says(plan, "copies to make, less than 1 MB"));
    ck_assert_uint_gt(cluster.hosts[0].core->planner.deferrals, deferrals);
    ck_assert_int_eq(check_and_count_sets(), scattered);
    complete("RF.REBALANCE RESHAPE");
    ck_assert_int_gt(scattered, 2 * NODES);
    ck_assert_int_le(check_and_count_sets(), NODES + 2);
    cluster_release(&cluster);
}

enum { CALLERS = 6 * PLANNER_RESULTS_MAX };

static unsigned plans_count, refusals_count;

static bool count_replies(struct cluster *unused, unsigned index, struct effect *effect)
{
    (void)unused;
    if (index == 0 && effect->type == EFFECT_CLIENT_SEND) {
        struct resp_value sent = {.text = effect->client_send.bytes};
        plans_count += says(sent, "copies to make");
        refusals_count += says(sent, "-LOADING");
    }
    return true;
}

/* Ask for different plans at once, and close every other connection. */
static void request_plans(const char *member)
{
    for (unsigned i = 0; i < CALLERS; i++) {
        char command[64];
        uint64_t id = cluster_connect(&cluster, 0, LISTENER_STANDALONE);
        (void)snprintf(command, sizeof(command), "RF.REBALANCE %s %u PLAN\r\n", member, 2 + i);
        cluster_send(&cluster, 0, id, bytes_of(command));
        if (i % 2 == 0) {
            cluster_disconnect(&cluster, 0, id);
        }
    }
}

TEST(concurrent_plans_run_one_at_a_time_until_the_node_stops)
{
    begin(false /* as_2_0 */);
    const struct planner *planner = &cluster.hosts[0].core->planner;
    uint64_t deferrals = planner->deferrals;
    cluster.hooks.effect = count_replies;
    request_plans("n1");
    ck_assert_uint_eq(planner->deferrals, deferrals + 1);
    cluster_run(&cluster, NS_PER_SECOND);
    ck_assert_uint_eq(plans_count, CALLERS / 2);
    request_plans("n2");
    cluster_deliver(&cluster, 0, &(struct event){.type = EVENT_STOP});
    cluster_run(&cluster, 5 * NS_PER_SECOND);
    ck_assert_uint_eq(plans_count + refusals_count, CALLERS);
    ck_assert_uint_gt(refusals_count, 0);
    cluster_release(&cluster);
}

UNIT_MAIN(concurrent_plans_run_one_at_a_time_until_the_node_stops,
          a_new_cluster_keeps_its_copysets_through_restarts_and_lost_stores,
          an_upgraded_cluster_changes_its_shape_only_on_request)
