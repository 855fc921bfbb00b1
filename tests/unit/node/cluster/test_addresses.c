/* tests/unit/node/cluster/test_addresses.c - whole nodes that change their addresses. */
#include "base/time_units.h"
#include "node/wiring.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

#include <stdio.h>

/* Node i begins on host i. Its initial-members never changes. */
enum { HOSTS = 9, FOUNDERS = 3, WAIT_S = 20 };

static struct cluster cluster;
static unsigned host_of[HOSTS], nodes_count;

static bool all_are_connected(void)
{
    for (unsigned i = 0; i < nodes_count; i++) {
        const struct host *host = &cluster.hosts[host_of[i]];
        ck_assert_str_eq(host->fatal, "");
        if (host->core == NULL) {
            continue;
        }
        if (!cluster_serves(&cluster, host_of[i]) || host->core->members.count < nodes_count) {
            return false;
        }
        for (uint16_t j = 0; j < nodes_count; j++) {
            if (cluster.hosts[host_of[j]].core != NULL && !link_is_up(&host->core->links, j)) {
                return false;
            }
        }
    }
    return true;
}

/* Wait until the running nodes serve and are all connected. */
static void await_connections(void)
{
    uint64_t end_ns = cluster.now_ns + WAIT_S * NS_PER_SECOND;

    do {
        ck_assert_msg(cluster.now_ns < end_ns, "the nodes do not find each other");
        cluster_run(&cluster, 200 * NS_PER_MS);
    } while (!all_are_connected());
    cluster_run(&cluster, 50 * NS_PER_MS); /* For a sync. */
}

static void create(bool has_gossip)
{
    cluster_init(&cluster, HOSTS);
    cluster_set_members(&cluster, FOUNDERS);
    cluster.options->partitions = 4;
    cluster.options->requests_max = 1000;
    if (!has_gossip) {
        cluster.options->gossip_probe_ms = 0;
    }
    cluster.now_ns = cluster.stats_ns = NS_PER_SECOND;
    for (nodes_count = 0; nodes_count < FOUNDERS; nodes_count++) {
        host_of[nodes_count] = nodes_count;
        cluster_start(&cluster, nodes_count);
    }
    await_connections();
}

static void stop(unsigned node)
{
    cluster_kill(&cluster, host_of[node], true /* power */);
}

/* Restart a node with its data directory on the idle host `to`. */
static void move(unsigned node, unsigned to)
{
    struct host *old = &cluster.hosts[host_of[node]], *new = &cluster.hosts[to];

    stop(node);
    struct directory directory = cluster_take_directory(&cluster, host_of[node]);
    storage_close(new->directory.storage);
    new->directory = directory;
    new->is_initial = old->is_initial;
    (void)snprintf(new->name, sizeof(new->name), "n%u", node + 1);
    host_of[node] = to;
    cluster_start(&cluster, to);
    await_connections();
}

static void join(unsigned at, unsigned weight)
{
    struct host *host = &cluster.hosts[at];
    struct resp_value reply = {0};

    (void)snprintf(host->name, sizeof(host->name), "n%u", nodes_count + 1);
    for (unsigned i = 0; i < 100 && reply.type != RESP_BULK; i++) {
        cluster_run(&cluster, 10 * NS_PER_MS);
        reply = cluster_call(&cluster, host_of[1], 0, "RF.JOIN %s %s \"\" %u LEVEL %u", host->name,
                             host->address, weight, host->feature_level);
    }
    ck_assert_int_eq(reply.type, RESP_BULK);
    buf_put_bytes(&host->admission, reply.text);
    host->is_initial = false;
    host_of[nodes_count++] = at;
    cluster_start(&cluster, at);
    await_connections();
}

static void restart_all_and_release(void)
{
    for (unsigned i = 0; i < nodes_count; i++) {
        stop(i);
    }
    for (unsigned i = 0; i < nodes_count; i++) {
        cluster_start(&cluster, host_of[i]);
    }
    await_connections();
    for (unsigned i = 0; i < nodes_count; i++) {
        struct resp_value reply = cluster_call(&cluster, host_of[i], 0, "SET key %u", i);
        ck_assert(resp_is_simple(&reply, "OK"));
    }
    cluster_release(&cluster);
}

TEST(all_nodes_move_one_at_a_time_with_or_without_gossip)
{
    for (unsigned variant = 0; variant < 4; variant++) {
        create(variant % 2 == 0 /* has_gossip */);
        for (unsigned i = 0; i < FOUNDERS; i++) {
            move(variant < 2 ? i : FOUNDERS - 1 - i, FOUNDERS + i);
        }
        restart_all_and_release();
    }
}

TEST(founders_a_joined_node_and_a_router_take_over_each_others_addresses)
{
    create(true /* has_gossip */);
    join(3, 1 /* weight */);
    join(4, 0 /* weight */);
    unsigned idle = 5;
    for (unsigned i = 0; i < 2 * nodes_count; i++) {
        unsigned from = host_of[i % nodes_count];
        move(i % nodes_count, idle);
        idle = from;
    }
    restart_all_and_release();
}

TEST(a_node_that_was_down_or_has_lost_its_data_finds_the_moved_ones)
{
    for (unsigned variant = 0; variant < 2 * FOUNDERS; variant++) {
        unsigned absent = variant % FOUNDERS;
        create(true /* has_gossip */);
        move(absent, 3);
        stop(absent);
        move((absent + 1) % FOUNDERS, 4);
        move((absent + 2) % FOUNDERS, 5);
        if (variant >= FOUNDERS) {
            storage_close(cluster_take_directory(&cluster, 3).storage);
        }
        cluster_run(&cluster, 20 * NS_PER_SECOND);
        move(absent, 3);
        restart_all_and_release();
    }
}

TEST(two_nodes_that_missed_each_others_move_meet_through_a_third)
{
    for (unsigned absent = 0; absent < FOUNDERS; absent++) {
        create(true /* has_gossip */);
        stop(absent);
        move((absent + 1) % FOUNDERS, 3);
        cluster_run(&cluster, 20 * NS_PER_SECOND);
        move(absent, 4);
        restart_all_and_release();
    }
}

TEST(a_node_joins_when_no_configured_address_is_right)
{
    create(true /* has_gossip */);
    for (unsigned i = 0; i < FOUNDERS; i++) {
        move(i, FOUNDERS + i);
    }
    join(0, 1 /* weight */);
    move(3, 6);
    restart_all_and_release();
}

/* The configuration forgets a founder that has left, once a new member takes over its entry. */
TEST(initial_members_may_name_a_node_that_is_no_member)
{
    create(true /* has_gossip */);
    join(3, 1 /* weight */);
    cluster.options->members[cluster.options->members_count++] =
        (struct options_member){.name = "former", .address = "10.0.0.9:8379", .weight = 1};
    restart_all_and_release();
}

UNIT_MAIN(all_nodes_move_one_at_a_time_with_or_without_gossip,
          founders_a_joined_node_and_a_router_take_over_each_others_addresses,
          a_node_that_was_down_or_has_lost_its_data_finds_the_moved_ones,
          two_nodes_that_missed_each_others_move_meet_through_a_third,
          a_node_joins_when_no_configured_address_is_right,
          initial_members_may_name_a_node_that_is_no_member)
