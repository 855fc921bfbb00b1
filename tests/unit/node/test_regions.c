/* tests/unit/node/test_regions.c - regional requests beside global ones, the lag of a region, and
 * the traffic between regions, on whole nodes in the layout 3+3. */
#include "base/time_units.h"
#include "keyspace/stats.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

#include <stdlib.h>
#include <string.h>

enum { REGION_NODES = 3, NODES = 2 * REGION_NODES, WAN_MS = 50 };

static bool is_split;

static struct route route(struct cluster *cluster, unsigned from, unsigned to)
{
    bool crosses = from / REGION_NODES != to / REGION_NODES;

    return (struct route){.delay_ns = crosses ? WAN_MS * NS_PER_MS : cluster->network_ns,
                          .is_cut = crosses && is_split};
}

static void set_split(struct cluster *cluster, bool on)
{
    is_split = on;
    for (unsigned a = 0; a < REGION_NODES; a++) {
        for (unsigned b = REGION_NODES; b < NODES; b++) {
            (on ? cluster_reset : cluster_heal)(cluster, a, b);
        }
    }
}

static void set_option(struct cluster *cluster, const char *name, const char *value)
{
    struct buf error;

    buf_init(&error, 1024);
    ck_assert_int_eq(options_set(cluster->options, name, value, &error), OK);
    buf_release(&error);
}

/* Database 0 is regional, and database 1 is linearizable. */
static void create(struct cluster *cluster, uint32_t partitions_count)
{
    is_split = false;
    cluster_init(cluster, NODES);
    cluster_set_members(cluster, NODES);
    cluster->hooks.route = route;
    cluster->overdue_ns = 1000; /* Each event postpones a due timer by this much. */
    cluster->options->partitions = partitions_count;
    set_option(cluster, "n", "eu=3,us=3");
    set_option(cluster, "db.0.consistency", "quorum");
    set_option(cluster, "db.0.scope", "region");
    for (unsigned i = 0; i < NODES; i++) {
        strcpy(cluster->options->members[i].rack, i < REGION_NODES ? "eu/a" : "us/a");
    }
}

static void start(struct cluster *cluster)
{
    for (unsigned i = 0; i < NODES; i++) {
        cluster_start(cluster, i);
    }
    cluster_run(cluster, 5 * NS_PER_SECOND);
}

/* Return a figure of the other region from the INFO of a node. */
static uint64_t figure(struct cluster *cluster, unsigned index, const char *name)
{
    struct bytes info = cluster_call(cluster, index, 0, "INFO ringfort").text;
    const char *text = arena_printf(&cluster->arena, "%.*s", (int)info.size, info.data);
    const char *line = strstr(text, index < REGION_NODES ? "region1:name=us" : "region0:name=eu");

    ck_assert_ptr_nonnull(line);
    return strtoull(strstr(line, name) + strlen(name) + 1, NULL, 10);
}

static uint64_t sum_of(struct cluster *cluster, const char *name)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < NODES; i++) {
        sum += figure(cluster, i, name);
    }
    return sum;
}

/* Run a command in database 0, and check that it succeeds without a message to the other region. */
static void expect_local(struct cluster *cluster, unsigned index, const char *command,
                         unsigned number)
{
    uint64_t start_ns = cluster->now_ns;
    struct resp_value reply = cluster_call(cluster, index, 0, "%s%u", command, number);

    ck_assert_msg(reply.type != RESP_ERROR, "%.*s", (int)reply.text.size, reply.text.data);
    ck_assert_uint_lt(cluster->now_ns - start_ns, WAN_MS * NS_PER_MS);
}

TEST(the_lag_counts_the_writes_of_a_split_until_they_have_arrived)
{
    struct cluster cluster;

    create(&cluster, 4);
    start(&cluster);
    expect_local(&cluster, 0, "INCR k", 0);
    cluster_run(&cluster, 8 * NS_PER_SECOND);
    ck_assert_uint_eq(sum_of(&cluster, "lag_writes") + sum_of(&cluster, "lag_ms"), 0);

    set_split(&cluster, true);
    for (unsigned i = 0; i < 3; i++) {
        expect_local(&cluster, i, "INCR k", i);
        cluster_run(&cluster, 10 * NS_PER_SECOND);
    }
    ck_assert_uint_eq(figure(&cluster, 0, "live"), 0);
    ck_assert_uint_eq(figure(&cluster, 0, "lag_writes"), 3);
    ck_assert_uint_ge(figure(&cluster, 0, "lag_ms"), 30000);
    ck_assert_uint_le(figure(&cluster, 0, "lag_ms"), 31100);
    ck_assert_uint_eq(figure(&cluster, NODES - 1, "lag_writes"), 0);

    cluster_kill(&cluster, 0, false);
    cluster_start(&cluster, 0);
    cluster_run(&cluster, 5 * NS_PER_SECOND);
    ck_assert_uint_eq(figure(&cluster, 0, "lag_writes"), 3);

    set_split(&cluster, false);
    cluster_run(&cluster, 15 * NS_PER_SECOND);
    ck_assert_uint_eq(sum_of(&cluster, "lag_writes") + sum_of(&cluster, "lag_ms"), 0);
    cluster_release(&cluster);
}

/* The split begins before the region has reported its last writes. */
TEST(a_region_is_not_behind_by_its_own_writes)
{
    struct cluster cluster;

    create(&cluster, 1);
    start(&cluster);
    for (unsigned i = 0; i < 6; i++) {
        expect_local(&cluster, NODES - 1, "INCR k", 0);
        cluster_run(&cluster, 400 * NS_PER_MS);
    }
    set_split(&cluster, true);
    cluster_run(&cluster, 20 * NS_PER_SECOND);
    ck_assert_uint_eq(figure(&cluster, 0, "lag_writes"), 0);

    expect_local(&cluster, 0, "INCR k", 0);
    cluster_run(&cluster, 3 * NS_PER_SECOND);
    ck_assert_uint_eq(figure(&cluster, 0, "lag_writes"), 1);
    ck_assert_uint_ge(figure(&cluster, 0, "lag_ms"), 3000);
    ck_assert_uint_le(figure(&cluster, 0, "lag_ms"), 4100);
    cluster_release(&cluster);
}

/* Write 100-byte values to new keys through all nodes, `rate` times a second. */
static void write_steadily(struct cluster *cluster, unsigned rate, unsigned seconds)
{
    uint64_t ids[NODES];
    char line[160];

    for (unsigned i = 0; i < NODES; i++) {
        ids[i] = cluster_connect(cluster, i, LISTENER_STANDALONE);
    }
    for (unsigned i = 0; i < rate * seconds; i++) {
        unsigned number = (unsigned)(cluster->now_ns / 1000) * 2654435761U;
        (void)snprintf(line, sizeof(line), "SET key:%u %0100d\r\n", number, 0);
        cluster_send(cluster, i % NODES, ids[i % NODES], bytes_of(line));
        cluster_run(cluster, NS_PER_SECOND / rate);
    }
}

/* The share depends on the writes per partition, which are those of 1,000 writes a second with
 * the default of 1,024 partitions. */
TEST(reports_are_at_most_a_quarter_of_the_traffic_between_regions)
{
    enum { SCALE = 16 };
    struct cluster cluster;

    create(&cluster, 1024 / SCALE);
    start(&cluster);
    write_steadily(&cluster, 1000 / SCALE, 20); /* Nearly every vector then has all actors. */
    uint64_t bytes = sum_of(&cluster, ",bytes_sent"),
             reports = sum_of(&cluster, "report_bytes_sent");
    write_steadily(&cluster, 1000 / SCALE, 16);
    bytes = sum_of(&cluster, ",bytes_sent") - bytes;
    reports = sum_of(&cluster, "report_bytes_sent") - reports;
    ck_assert_uint_gt(reports, 0);
    ck_assert_uint_le(4 * reports, bytes);
    /* The reports are seconds old, but the writes have arrived. */
    ck_assert_uint_gt(figure(&cluster, 0, "lag_writes"), 0);
    ck_assert_uint_ge(figure(&cluster, 0, "lag_ms"), WAN_MS);
    ck_assert_uint_le(figure(&cluster, 0, "lag_ms"), 3 * WAN_MS);
    cluster_release(&cluster);
}

TEST(a_regional_request_does_not_queue_behind_global_ones)
{
    struct cluster cluster;
    char line[64];

    create(&cluster, 4);
    set_option(&cluster, "admitted-requests-max", "8");
    start(&cluster);
    is_split = true; /* The connections stay open, so the nodes do not know yet. */
    for (unsigned i = 0; i < 20; i++) {
        (void)snprintf(line, sizeof(line), "SELECT 1\r\nINCR k%u\r\n", i);
        cluster_send(&cluster, 0, cluster_connect(&cluster, 0, LISTENER_STANDALONE),
                     bytes_of(line));
    }
    for (unsigned i = 0; i < 20; i++) {
        cluster_run(&cluster, 100 * NS_PER_MS);
        expect_local(&cluster, 0, "MSET a 1 b 2 c ", i);
    }
    cluster_release(&cluster);
}

/* Both sides outrun their dot logs, so all replicas need a transfer at the same time. */
TEST(the_end_of_a_long_split_delays_no_request)
{
    struct cluster cluster;
    struct quorum_stats stats;
    unsigned catching_up = 0;

    create(&cluster, 1);
    cluster.options->log_tail_bytes = 128;
    cluster.options->log_max_bytes = 0;
    start(&cluster);
    set_split(&cluster, true);
    for (unsigned i = 0; i < 60; i++) {
        expect_local(&cluster, i % NODES, i % 5 == 0 ? "DEL k" : "INCR k", i % 17);
        expect_local(&cluster, i % NODES, "SETEX short 1 ", i);
        cluster_run(&cluster, 300 * NS_PER_MS);
    }
    set_split(&cluster, false);
    for (unsigned i = 0; i < 300; i++) {
        expect_local(&cluster, i % NODES, i % 7 == 0 ? "KEYS k" : "INCR after", 0);
        keyspace_stats(node_keyspace(cluster.hosts[i % NODES].core), &stats);
        catching_up += stats.by_reason[TRANSFER_TRUNCATED] > 0;
        cluster_run(&cluster, 20 * NS_PER_MS);
    }
    ck_assert_uint_gt(catching_up, 0);
    cluster_run(&cluster, 15 * NS_PER_SECOND);
    for (unsigned i = 0; i < NODES; i++) {
        ck_assert(bytes_equal(cluster_call(&cluster, i, 0, "GET after0").text, bytes_of("257")));
    }
    cluster_release(&cluster);
}

UNIT_MAIN(the_lag_counts_the_writes_of_a_split_until_they_have_arrived,
          a_region_is_not_behind_by_its_own_writes,
          reports_are_at_most_a_quarter_of_the_traffic_between_regions,
          a_regional_request_does_not_queue_behind_global_ones,
          the_end_of_a_long_split_delays_no_request)
