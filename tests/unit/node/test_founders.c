/* tests/unit/node/test_founders.c - crashes after each event of a cluster's first start. */
#include "base/time_units.h"
#include "node/wiring.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/unit.h"

enum { NODES = 3, ALL = (1 << NODES) - 1 };

static struct cluster cluster;

static bool all_serve(void)
{
    bool all = true;

    for (unsigned i = 0; i < NODES; i++) {
        all = all && cluster.hosts[i].core->env.state == NODE_SERVING;
    }
    return all;
}

/* Restart the set `victims` after `steps` events. Return true if the cluster had formed by then. */
static bool crash_after(unsigned steps, unsigned victims, bool power)
{
    cluster_init(&cluster, NODES);
    cluster_set_members(&cluster, NODES);
    cluster.options->partitions = 1;
    cluster.options->requests_max = 1000;
    cluster.now_ns = NS_PER_SECOND;
    for (unsigned i = 0; i < NODES; i++) {
        cluster.hosts[i].sync_ns = (1 + 10 * i) * NS_PER_MS;
        cluster_start(&cluster, i);
    }
    for (unsigned i = 0; i < steps; i++) {
        ck_assert(cluster_step(&cluster, 60 * NS_PER_SECOND));
    }
    bool had_formed = all_serve();
    for (unsigned i = 0; i < NODES; i++) {
        if ((victims >> i & 1) != 0) {
            cluster_kill(&cluster, i, power);
            cluster_start(&cluster, i);
        }
    }
    cluster_run(&cluster, 4 * NS_PER_SECOND);
    ck_assert(all_serve());
    for (unsigned i = 0; i < NODES; i++) {
        const struct node *node = cluster.hosts[i].core;
        ck_assert_msg(node->durability.marker.epoch == 0, "host %u rebuilds: step %u, victims %u",
                      i, steps, victims);
        for (unsigned j = 0; j < NODES; j++) {
            ck_assert(i == j ||
                      node->records.items[j].run_id == cluster.hosts[j].core->identity.run_id);
        }
    }
    cluster_release(&cluster);
    return had_formed;
}

START_TEST(founders_record_each_other_and_a_crash_causes_no_rebuild)
{
    for (unsigned steps = 0; !crash_after(steps, ALL, true /* power */); steps++) {
        (void)crash_after(steps, 1U << steps % NODES, steps % 2 == 0 /* power */);
    }
}
END_TEST

UNIT_MAIN(founders_record_each_other_and_a_crash_causes_no_rebuild)
