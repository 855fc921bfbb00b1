/* tests/unit/node/test_forwarded_pops.c - a blocking pop loses no element when the node to which it
 * was forwarded fails, at any moment. */
#include "base/time_units.h"
#include "keyspace/stats.h"
#include "node/wiring.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { COORDINATOR = 0, OTHER = 1, ORIGIN = 2, MOMENTS = 16 };

static uint64_t worker;
static char received[256];

static bool on_effect(struct cluster *cluster, unsigned index, struct effect *effect)
{
    (void)cluster;
    (void)index;
    if (effect->type == EFFECT_CLIENT_SEND && effect->client_send.id == worker) {
        (void)snprintf(received, sizeof(received), "%.*s", (int)effect->client_send.bytes.size,
                       (const char *)effect->client_send.bytes.data);
    }
    return true;
}

static uint64_t forwarded_count(const struct cluster *cluster)
{
    struct quorum_stats stats;

    keyspace_stats(cluster->hosts[ORIGIN].core->env.keyspace, &stats);
    return stats.txn_forwarded;
}

static uint64_t send_line(struct cluster *cluster, unsigned index, const char *line)
{
    uint64_t id = cluster_connect(cluster, index, LISTENER_STANDALONE);

    cluster_send(cluster, index, id, bytes_of(line));
    return id;
}

/* Run `prepare` after a conflict has routed q to COORDINATOR, and then start a pop at ORIGIN. */
static void start_pop(struct cluster *cluster, const char *prepare)
{
    cluster_init(cluster, 3);
    cluster_set_members(cluster, 3);
    cluster->options->partitions = 1;
    cluster->hooks.effect = on_effect;
    worker = 0;
    received[0] = '\0';
    for (unsigned i = 0; i < 3; i++) {
        cluster_start(cluster, i);
    }
    cluster_run(cluster, 2 * NS_PER_SECOND);
    (void)send_line(cluster, COORDINATOR, "RPUSH q x\r\n");
    (void)send_line(cluster, ORIGIN, "RPUSH q x\r\n");
    cluster_run(cluster, 100 * NS_PER_MS);
    (void)cluster_call(cluster, ORIGIN, 0, "%s", prepare);
    uint64_t count = forwarded_count(cluster);
    worker = send_line(cluster, ORIGIN, "BLPOP q 0.05\r\n");
    while (forwarded_count(cluster) == count) {
        ck_assert(cluster_step(cluster, cluster->now_ns + 10 * NS_PER_MS));
    }
}

TEST(a_pop_takes_one_element_whenever_its_coordinator_dies)
{
    for (unsigned moment = 0; moment < MOMENTS; moment++) {
        struct cluster cluster;

        start_pop(&cluster, "LPUSH q first");
        cluster_run(&cluster, moment * NS_PER_MS);
        cluster_kill(&cluster, COORDINATOR, false /* power */);
        cluster_run(&cluster, 2 * NS_PER_SECOND);
        ck_assert_str_eq(received, "*2\r\n$1\r\nq\r\n$5\r\nfirst\r\n");
        ck_assert_int_eq(cluster_call(&cluster, OTHER, 0, "LLEN q").integer, 2);
        cluster_release(&cluster);
    }
}

TEST(a_coordinator_that_resumes_takes_nothing_for_a_pop_that_has_ended)
{
    for (unsigned moment = 0; moment < MOMENTS; moment++) {
        struct cluster cluster;

        start_pop(&cluster, "DEL q");
        cluster_run(&cluster, moment * NS_PER_MS / 4);
        cluster_pause(&cluster, COORDINATOR, cluster.now_ns + 400 * NS_PER_MS);
        cluster_reset(&cluster, ORIGIN, COORDINATOR);
        cluster_run(&cluster, 300 * NS_PER_MS);
        ck_assert_str_eq(received, "*-1\r\n");
        ck_assert_int_eq(cluster_call(&cluster, OTHER, 0, "RPUSH q late").integer, 1);
        cluster_run(&cluster, 2 * NS_PER_SECOND);
        ck_assert_int_eq(cluster_call(&cluster, OTHER, 0, "LLEN q").integer, 1);
        cluster_release(&cluster);
    }
}

UNIT_MAIN(a_pop_takes_one_element_whenever_its_coordinator_dies,
          a_coordinator_that_resumes_takes_nothing_for_a_pop_that_has_ended)
