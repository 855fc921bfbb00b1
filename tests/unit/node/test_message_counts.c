/* tests/unit/node/test_message_counts.c - the messages that commands cost among many members. */
#include "base/time_units.h"
#include "node/peer/wire.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { NODES = 24, TYPES_COUNT = 256 };

static unsigned frames[TYPES_COUNT]; /* Sent by all nodes, by type. */
static struct buf output;            /* Sent to all clients. */

static bool observe(struct cluster *cluster, unsigned index, struct effect *effect)
{
    struct bytes rest =
        effect->type == EFFECT_PEER_SEND ? effect->peer_send.bytes : (struct bytes){0};
    struct frame frame;
    size_t size;

    (void)cluster, (void)index;
    while (rest.size > 0 && wire_next(rest, SIZE_MAX, &frame, &size) == OK) {
        frames[frame.type]++;
        rest = (struct bytes){rest.data + size, rest.size - size};
    }
    if (effect->type == EFFECT_CLIENT_SEND) {
        buf_put_bytes(&output, effect->client_send.bytes);
    }
    return true;
}

static void reset_counts(void)
{
    memset(frames, 0, sizeof(frames));
    buf_clear(&output);
}

static unsigned count_in_output(const char *text)
{
    size_t size = strlen(text);
    unsigned count = 0;

    for (size_t at = 0; at + size <= output.size; at++) {
        count += output.data[at] == text[0] && memcmp(output.data + at, text, size) == 0;
    }
    return count;
}

static void start(struct cluster *cluster, unsigned nodes_count, uint32_t partitions_count)
{
    cluster_init(cluster, nodes_count);
    cluster_set_members(cluster, nodes_count);
    cluster->options->partitions = partitions_count;
    cluster->now_ns = cluster->stats_ns = NS_PER_SECOND;
    for (unsigned i = 0; i < nodes_count; i++) {
        cluster_start(cluster, i);
    }
    cluster_run(cluster, 2 * NS_PER_SECOND);
    cluster->hooks.effect = observe;
    buf_init(&output, SIZE_MAX);
    reset_counts();
}

static void stop(struct cluster *cluster)
{
    cluster_release(cluster);
    buf_release(&output);
}

/* Send a command on a new connection, which stays open. */
static void send_line(struct cluster *cluster, unsigned index, const char *line)
{
    cluster_send(cluster, index, cluster_connect(cluster, index, LISTENER_STANDALONE),
                 bytes_of(line));
}

/* -- SCAN. */

enum { KEYS_COUNT = 80 };

static void write_keys(struct cluster *cluster, const char *prefix, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        send_line(cluster, 0, arena_printf(&cluster->arena, "SET %s%u v\r\n", prefix, i));
    }
    cluster_run(cluster, 200 * NS_PER_MS);
}

static unsigned calls_count;     /* Of the latest scan. */
static uint64_t longest_call_ns; /* In virtual time. */

/* Return the number of keys of a complete scan, and count its frames. */
static unsigned scan_all(struct cluster *cluster, unsigned count)
{
    unsigned keys_count = 0;
    int64_t cursor = 0;

    reset_counts();
    longest_call_ns = calls_count = 0;
    do {
        uint64_t begin_ns = cluster->now_ns;
        struct resp_value reply =
            cluster_call(cluster, 0, 0, "SCAN %lld COUNT %u", (long long)cursor, count);
        ck_assert_uint_eq(reply.items_count, 2);
        ck_assert(bytes_to_i64(reply.items[0].text, &cursor));
        keys_count += reply.items[1].items_count;
        calls_count++;
        longest_call_ns = MAX(longest_call_ns, cluster->now_ns - begin_ns);
    } while (cursor != 0);
    return keys_count;
}

TEST(a_scan_of_few_keys_asks_each_member_at_most_three_times)
{
    for (uint32_t partitions = 1024; partitions <= 4096; partitions *= 4) {
        struct cluster cluster;
        start(&cluster, NODES, partitions);
        write_keys(&cluster, "key", KEYS_COUNT);
        ck_assert_uint_eq(scan_all(&cluster, 1000), KEYS_COUNT);
        ck_assert_uint_le(frames[MESSAGE_SCAN], 3 * NODES);
        ck_assert_uint_eq(frames[MESSAGE_READ], 0);

        cluster_kill(&cluster, NODES - 1, false /* power */);
        cluster_run(&cluster, 100 * NS_PER_MS);
        ck_assert_uint_eq(scan_all(&cluster, 1000), KEYS_COUNT);
        ck_assert_uint_le(frames[MESSAGE_SCAN], 3 * NODES);
        stop(&cluster);
    }
}
END_TEST

TEST(a_scan_is_complete_when_a_batch_ends_early_or_fails)
{
    enum { CROWD = 300 };
    struct cluster cluster;

    start(&cluster, 6, 64);
    write_keys(&cluster, "key", KEYS_COUNT);
    write_keys(&cluster, "{c}", CROWD);
    ck_assert_uint_eq(scan_all(&cluster, 10), KEYS_COUNT + CROWD);
    ck_assert_uint_eq(scan_all(&cluster, 100), KEYS_COUNT + CROWD);
    for (unsigned i = 1; i < 6; i++) {
        cluster_pause(&cluster, i, cluster.now_ns + 3 * NS_PER_SECOND);
        ck_assert_uint_eq(scan_all(&cluster, 1000), KEYS_COUNT + CROWD);
        ck_assert_uint_lt(cluster.now_ns, cluster.hosts[i].paused_until_ns);
        cluster_run(&cluster, 5 * NS_PER_SECOND);
    }
    stop(&cluster);
}
END_TEST

TEST(a_small_count_does_not_make_batches_small)
{
    struct cluster cluster;

    start(&cluster, NODES, 1024);
    write_keys(&cluster, "key", KEYS_COUNT);
    ck_assert_uint_eq(scan_all(&cluster, 10), KEYS_COUNT);
    ck_assert_uint_le(frames[MESSAGE_SCAN], 5 * NODES);
    stop(&cluster);
}
END_TEST

TEST(a_batch_on_slow_disks_ends_in_time)
{
    struct cluster cluster;

    start(&cluster, 8, 1024);
    write_keys(&cluster, "key", KEYS_COUNT);
    for (unsigned i = 0; i < cluster.hosts_count; i++) {
        cluster.hosts[i].scan_ns = 40 * NS_PER_MS;
    }
    ck_assert_uint_eq(scan_all(&cluster, 1000), KEYS_COUNT);
    ck_assert_uint_le(longest_call_ns, 200 * NS_PER_MS);
    ck_assert_uint_le(calls_count, 40);
    stop(&cluster);
}
END_TEST

TEST(a_batch_keeps_the_partitions_before_those_of_a_slow_member)
{
    enum { PARTITIONS = 256 };
    struct cluster cluster;

    start(&cluster, NODES, PARTITIONS);
    write_keys(&cluster, "key", KEYS_COUNT);
    cluster.hosts[NODES / 2].scan_ns = 2 * NS_PER_SECOND;
    ck_assert_uint_eq(scan_all(&cluster, 1000), KEYS_COUNT);
    /* At most one call ends before each of the member's partitions, and one after it. */
    ck_assert_uint_le(calls_count, 2 * (3 * PARTITIONS / NODES));
    stop(&cluster);
}
END_TEST

/* -- INFO. */

TEST(a_burst_of_clients_shares_the_rounds_of_info)
{
    enum { CLIENTS = 500 };
    struct cluster cluster;

    start(&cluster, NODES, 256);
    write_keys(&cluster, "key", KEYS_COUNT);
    send_line(&cluster, 1, "SUBSCRIBE news\r\n");
    cluster_run(&cluster, 10 * NS_PER_MS);
    reset_counts();
    for (unsigned i = 0; i < CLIENTS; i++) {
        send_line(&cluster, 0, "INFO clients keyspace\r\n");
    }
    cluster_run(&cluster, 200 * NS_PER_MS);
    ck_assert_uint_eq(count_in_output("db0:keys=80,"), CLIENTS);
    ck_assert_uint_eq(count_in_output("pubsub_clients:1\r"), CLIENTS);
    /* A client that finds no round in flight has one of its own. */
    ck_assert_uint_le(frames[WIRE_BARRIER], 2 * (NODES - 1));
    ck_assert_uint_le(frames[MESSAGE_COUNT], 3 * (NODES - 1));
    stop(&cluster);
}
END_TEST

TEST(info_takes_no_counts_from_a_round_that_began_before_it)
{
    struct cluster cluster;

    start(&cluster, 3, 4);
    cluster_pause(&cluster, 2, cluster.now_ns + 100 * NS_PER_MS);
    send_line(&cluster, 0, "INFO clients\r\n");
    cluster_run(&cluster, 10 * NS_PER_MS);
    send_line(&cluster, 1, "SUBSCRIBE news\r\n");
    send_line(&cluster, 0, "INFO clients\r\n");
    cluster_run(&cluster, 200 * NS_PER_MS);
    ck_assert_uint_eq(count_in_output("pubsub_clients:0\r"), 1);
    ck_assert_uint_eq(count_in_output("pubsub_clients:1\r"), 1);
    stop(&cluster);
}
END_TEST

TEST(a_round_of_info_survives_a_hung_member_and_clients_that_leave)
{
    enum { CLIENTS = 100 };
    struct cluster cluster;

    start(&cluster, 6, 64);
    write_keys(&cluster, "key", KEYS_COUNT);
    cluster_pause(&cluster, 5, cluster.now_ns + 10 * NS_PER_SECOND);
    for (unsigned i = 0; i < CLIENTS; i++) {
        send_line(&cluster, 0, i % 4 < 2 ? "INFO keyspace\r\n" : "INFO\r\n");
        if (i % 2 == 0) {
            cluster_disconnect(&cluster, 0, cluster.client_last);
        }
    }
    cluster_run(&cluster, 500 * NS_PER_MS);
    ck_assert_uint_eq(count_in_output("db0:keys=80,"), CLIENTS / 2);
    /* The node stops while clients wait for the current round and for the next. */
    for (unsigned i = 0; i < CLIENTS; i++) {
        send_line(&cluster, 0, i % 2 == 0 ? "INFO keyspace\r\n" : "INFO\r\n");
    }
    stop(&cluster);
}
END_TEST

UNIT_MAIN(a_round_of_info_survives_a_hung_member_and_clients_that_leave,
          a_small_count_does_not_make_batches_small, a_batch_on_slow_disks_ends_in_time,
          a_batch_keeps_the_partitions_before_those_of_a_slow_member,
          a_burst_of_clients_shares_the_rounds_of_info,
          info_takes_no_counts_from_a_round_that_began_before_it,
          a_scan_of_few_keys_asks_each_member_at_most_three_times,
          a_scan_is_complete_when_a_batch_ends_early_or_fails)
