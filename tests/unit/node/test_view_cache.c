/* tests/unit/node/test_view_cache.c - when the view of the cluster visits the partitions. */
#include "base/time_units.h"
#include "node/wiring.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/readiness.h"
#include "quorum/vnode/vnodes.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

/* The node and the keyspace each have a struct of this name. */
#define actor_gc quorum_actor_gc
#include "keyspace/modules.h"
#undef actor_gc

enum { NODES = 3 };

/* Return the view as if it had become too old. The cluster does not run, so it repairs nothing. */
static const struct cluster_view *refresh(struct node *node)
{
    node->view.built_ns -= NS_PER_SECOND;
    return view_cache_get(&node->view);
}

/* Start a cluster, and return its first node once all partitions are healthy. */
static struct node *start(struct cluster *cluster)
{
    cluster_init(cluster, NODES);
    cluster_set_members(cluster, NODES);
    cluster->options->partitions = 4;
    cluster->now_ns = cluster->stats_ns = NS_PER_SECOND;
    for (unsigned i = 0; i < NODES; i++) {
        cluster_start(cluster, i);
    }
    cluster_run(cluster, 5 * NS_PER_SECOND);
    const struct cluster_view *view = refresh(cluster->hosts[0].core);
    ck_assert_uint_eq(view->lost + view->partitions_behind, 0);
    return cluster->hosts[0].core;
}

TEST(requests_do_not_visit_healthy_partitions)
{
    struct cluster cluster;
    struct node *node = start(&cluster);

    node->view.map[0] = VIEW_MOVES; /* A visit would correct this. */
    for (int i = 1; i <= 20; i++) {
        ck_assert_int_eq(cluster_call(&cluster, 0, 0, "INCR key").integer, i);
        cluster_run(&cluster, NS_PER_SECOND / 4);
    }
    ck_assert_int_eq(refresh(node)->map[0], VIEW_MOVES);
    cluster_release(&cluster);
}
END_TEST

TEST(the_view_follows_a_quorum_while_all_members_stay_live)
{
    struct cluster cluster;
    struct node *node = start(&cluster);
    struct health *health = &node->env.keyspace->vnode.health;

    health_note_peer_excluded(health, 0, 1, true /* on */);
    ck_assert_uint_eq(refresh(node)->lost, 0);
    health_note_peer_excluded(health, 0, 2, true /* on */);
    ck_assert_uint_eq(refresh(node)->lost, 1);
    health_note_peer_excluded(health, 0, 2, false /* on */);
    ck_assert_uint_eq(refresh(node)->lost, 0);
    cluster_release(&cluster);
}
END_TEST

TEST(the_view_follows_a_partition_that_falls_behind)
{
    struct cluster cluster;
    struct node *node = start(&cluster);
    struct vnode_layer *layer = &node->env.keyspace->vnode;
    const struct transfer_progress transfer = {
        .reason = TRANSFER_TRUNCATED, .effects = {.counts_toward_quorum = true, .is_behind = true}};

    vnode_set_transfer(&layer->vnodes, 0, &transfer);
    ck_assert_uint_eq(refresh(node)->partitions_behind, 1);
    vnode_set_transfer(&layer->vnodes, 0, NULL);
    ck_assert_uint_eq(refresh(node)->partitions_behind, 0);
    readiness_reset(&layer->readiness, 0, true /* wait */);
    ck_assert_uint_eq(refresh(node)->partitions_behind, 1);
    cluster_run(&cluster, 5 * NS_PER_SECOND);
    ck_assert_uint_eq(refresh(node)->partitions_behind, 0);
    cluster_release(&cluster);
}
END_TEST

UNIT_MAIN(requests_do_not_visit_healthy_partitions,
          the_view_follows_a_quorum_while_all_members_stay_live,
          the_view_follows_a_partition_that_falls_behind)
