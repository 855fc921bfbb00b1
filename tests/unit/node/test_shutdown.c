/* tests/unit/node/test_shutdown.c - the graceful shutdown of a node that its peers keep busy. */
#include "base/time_units.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { NODES = 3, SYNC_MS = 10, STOPPED = 2 };

static struct cluster cluster;
static unsigned writes_count, acknowledged_count;

static bool count_replies(struct cluster *observed, unsigned index, struct effect *effect)
{
    (void)observed, (void)index;
    if (effect->type == EFFECT_CLIENT_SEND) {
        acknowledged_count += bytes_equal(effect->client_send.bytes, bytes_of("+OK\r\n"));
    }
    return true;
}

static void start(void)
{
    cluster_init(&cluster, NODES);
    cluster_set_members(&cluster, NODES);
    cluster.options->partitions = 4;
    for (unsigned i = 0; i < NODES; i++) {
        cluster.hosts[i].sync_ns = SYNC_MS * NS_PER_MS;
        cluster_start(&cluster, i);
    }
    cluster_run(&cluster, 2 * NS_PER_SECOND);
    cluster.hooks.effect = count_replies;
    writes_count = acknowledged_count = 0;
}

/* Write a new key through the first node in each millisecond, so that several arrive in each sync.
 */
static void write_steadily(unsigned duration_ms)
{
    for (unsigned i = 0; i < duration_ms; i++) {
        const char *line = arena_printf(&cluster.arena, "SET k%u v\r\n", writes_count++);
        cluster_send(&cluster, 0, cluster_connect(&cluster, 0, LISTENER_STANDALONE),
                     bytes_of(line));
        cluster_run(&cluster, NS_PER_MS);
    }
}

TEST(a_replica_stops_although_its_peers_keep_writing)
{
    start();
    write_steadily(100);
    cluster_deliver(&cluster, STOPPED, &(struct event){.type = EVENT_STOP});
    write_steadily(450);
    ck_assert_ptr_nonnull(cluster.hosts[STOPPED].core);
    write_steadily(100);
    ck_assert_ptr_null(cluster.hosts[STOPPED].core);
    ck_assert_str_eq(cluster.hosts[STOPPED].fatal, "");
    cluster_run(&cluster, 100 * NS_PER_MS);
    ck_assert_uint_eq(acknowledged_count, writes_count);

    cluster_start(&cluster, STOPPED);
    cluster_run(&cluster, NS_PER_SECOND);
    ck_assert(cluster_serves(&cluster, STOPPED));
    for (unsigned i = 0; i < writes_count; i++) {
        ck_assert_int_eq(cluster_call(&cluster, STOPPED, 0, "EXISTS k%u", i).integer, 1);
    }
    cluster_release(&cluster);
}
END_TEST

TEST(a_replica_stops_although_its_peers_keep_scanning)
{
    start();
    write_steadily(100);
    cluster_run(&cluster, 100 * NS_PER_MS);
    cluster.hosts[STOPPED].scan_ns = 20 * NS_PER_MS;
    for (unsigned ms = 0; ms < 700; ms++) {
        if (ms == 100) {
            cluster_deliver(&cluster, STOPPED, &(struct event){.type = EVENT_STOP});
        }
        cluster_send(&cluster, ms % 2, cluster_connect(&cluster, ms % 2, LISTENER_STANDALONE),
                     bytes_of("KEYS none\r\n"));
        cluster_run(&cluster, NS_PER_MS);
    }
    ck_assert_ptr_null(cluster.hosts[STOPPED].core);
    ck_assert_str_eq(cluster.hosts[STOPPED].fatal, "");
    cluster_release(&cluster);
}
END_TEST

TEST(a_replica_stops_as_soon_as_it_has_answered_its_peers)
{
    start();
    write_steadily(100);
    cluster_deliver(&cluster, STOPPED, &(struct event){.type = EVENT_STOP});
    cluster_run(&cluster, 150 * NS_PER_MS);
    ck_assert_ptr_null(cluster.hosts[STOPPED].core);
    ck_assert_uint_eq(acknowledged_count, writes_count);
    cluster_release(&cluster);
}
END_TEST

UNIT_MAIN(a_replica_stops_although_its_peers_keep_writing,
          a_replica_stops_although_its_peers_keep_scanning,
          a_replica_stops_as_soon_as_it_has_answered_its_peers)
