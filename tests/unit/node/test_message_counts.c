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

/* -- PUBLISH. */

enum { REPEATS = 40 };

/* Reset the counts, and then send the first node a command every 10 ms. */
static void repeat(struct cluster *cluster, const char *line)
{
    reset_counts();
    for (unsigned i = 0; i < REPEATS; i++) {
        send_line(cluster, 0, line);
        cluster_run(cluster, 10 * NS_PER_MS);
    }
}

TEST(a_message_goes_only_to_the_members_with_a_subscriber)
{
    static const struct {
        const char *line;
        unsigned members_count;
    } CASES[] = {{"PUBLISH other text\r\n", 0},  {"PUBLISH news text\r\n", 2},
                 {"PUBLISH nails text\r\n", 1},  {"SPUBLISH news text\r\n", 1},
                 {"SPUBLISH nails text\r\n", 0}, {"GET text\r\n", 1}};
    struct cluster cluster;

    start(&cluster, NODES, 64);
    send_line(&cluster, 0, "CONFIG SET notify-keyspace-events Em$\r\n");
    repeat(&cluster, "PUBLISH other text\r\n");
    ck_assert_uint_eq(frames[WIRE_PUBLISH], 0);
    repeat(&cluster, "SET k v\r\n");
    ck_assert_uint_eq(frames[WIRE_PUBLISH], 0);

    send_line(&cluster, 1, "SUBSCRIBE news\r\n");
    send_line(&cluster, 2, "PSUBSCRIBE n*\r\n");
    send_line(&cluster, 3, "SSUBSCRIBE news\r\n");
    send_line(&cluster, 4, "SUBSCRIBE __keyevent@0__:keymiss\r\n");
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        repeat(&cluster, CASES[i].line); /* This may bring along the messages of the last case. */
        repeat(&cluster, CASES[i].line);
        ck_assert_uint_eq(frames[WIRE_PUBLISH], REPEATS * CASES[i].members_count);
        ck_assert_uint_eq(count_in_output("text"), REPEATS * CASES[i].members_count);
    }
    stop(&cluster);
}
END_TEST

TEST(a_lone_message_costs_nothing)
{
    struct cluster cluster;
    start(&cluster, 3, 4);
    for (unsigned i = 0; i < REPEATS; i++) {
        unsigned pings_count = frames[WIRE_PING];
        send_line(&cluster, 0, "PUBLISH other text\r\n");
        ck_assert_uint_eq(frames[WIRE_PING], pings_count);
        cluster_run(&cluster, 330 * NS_PER_MS);
    }
    ck_assert_uint_eq(frames[WIRE_PUBLISH], 0);
    stop(&cluster);
}
END_TEST

/* Publish 8 MB without subscribers in 400 ms, which is more than a node keeps. */
static void flood(struct cluster *cluster)
{
    const char *line = arena_printf(&cluster->arena, "PUBLISH other %020000d\r\n", 0);
    uint64_t id = cluster_connect(cluster, 0, LISTENER_STANDALONE);

    reset_counts();
    for (unsigned ms = 0; ms < 400; ms++) {
        cluster_send(cluster, 0, id, bytes_of(line));
        cluster_run(cluster, NS_PER_MS);
    }
}

TEST(a_flood_without_subscribers_costs_a_few_pings)
{
    struct cluster cluster;

    start(&cluster, 3, 4);
    flood(&cluster);
    ck_assert_uint_eq(frames[WIRE_PUBLISH], 0);
    ck_assert_uint_le(frames[WIRE_PING], 14);
    cluster_pause(&cluster, 1, cluster.now_ns + NS_PER_SECOND);
    flood(&cluster);
    cluster_run(&cluster, NS_PER_SECOND); /* Most of the frames wait for the window of the link. */
    ck_assert_uint_ge(frames[WIRE_PUBLISH], 100); /* The room for a silent member is limited. */
    stop(&cluster);
}
END_TEST

TEST(messages_for_others_do_not_keep_following_the_wanted_ones)
{
    struct cluster cluster;

    start(&cluster, 3, 4);
    send_line(&cluster, 1, "SUBSCRIBE c0\r\n");
    for (unsigned i = 0; i < 1000; i++) {
        cluster_run(&cluster, NS_PER_MS);
        send_line(&cluster, 0, arena_printf(&cluster.arena, "PUBLISH c%u text\r\n", i % 10));
    }
    ck_assert_uint_eq(count_in_output("text"), 100);
    ck_assert_uint_le(frames[WIRE_PUBLISH], 200);
    stop(&cluster);
}
END_TEST

static struct route delay_second_to_first(struct cluster *cluster, unsigned from, unsigned to)
{
    return (struct route){.delay_ns = from == 1 && to == 0 ? 600 * NS_PER_MS : cluster->network_ns};
}

TEST(a_late_subscription_gets_exactly_the_later_messages_in_order)
{
    for (unsigned has_second = 0; has_second <= 1; has_second++) {
        struct cluster cluster;
        start(&cluster, 3, 4);
        send_line(&cluster, 1, "SUBSCRIBE old\r\n");
        cluster_run(&cluster, 10 * NS_PER_MS);
        cluster.hooks.route = delay_second_to_first;
        cluster_run(&cluster, 200 * NS_PER_MS);
        send_line(&cluster, 0, "PUBLISH news early\r\n");
        send_line(&cluster, 1, "SUBSCRIBE news\r\n");
        cluster_run(&cluster, 201 * NS_PER_MS);
        ck_assert_uint_eq(count_in_output("subscribe"), 2);
        send_line(&cluster, 0,
                  has_second ? "PUBLISH news first\r\nPUBLISH old second\r\n"
                             : "PUBLISH news first\r\n");
        cluster_run(&cluster, 410 * NS_PER_MS);
        ck_assert_uint_eq(frames[WIRE_PUBLISH], 2 + has_second);
        ck_assert_uint_eq(count_in_output("early"), 0);
        ck_assert_uint_eq(count_in_output("first"), 1);
        ck_assert_uint_eq(count_in_output("first\r\n*3\r\n$7\r\nmessage\r\n$3\r\nold"), has_second);
        stop(&cluster);
    }
}
END_TEST

TEST(a_node_that_stops_sends_what_it_has_kept)
{
    struct cluster cluster;

    start(&cluster, 3, 4);
    cluster_block(&cluster, 1, 0, true /* on */);
    send_line(&cluster, 1, "SUBSCRIBE news\r\n");
    cluster_run(&cluster, 201 * NS_PER_MS);
    ck_assert_uint_eq(count_in_output("subscribe"), 1);
    send_line(&cluster, 0, "PUBLISH news text\r\n");
    send_line(&cluster, 0, "MULTI\r\nSET k v\r\nPUBLISH news text\r\nEXEC\r\n");
    cluster_deliver(&cluster, 0, &(struct event){.type = EVENT_STOP});
    cluster_run(&cluster, 2 * NS_PER_SECOND);
    ck_assert_ptr_null(cluster.hosts[0].core);
    ck_assert_uint_eq(count_in_output("text"), 2);
    stop(&cluster);
}
END_TEST

TEST(a_subscription_gets_no_earlier_message)
{
    struct cluster cluster;

    start(&cluster, 3, 4);
    for (unsigned i = 0; i < REPEATS; i++) {
        send_line(&cluster, 0, arena_printf(&cluster.arena, "PUBLISH c%u early\r\n", i));
        send_line(&cluster, 1,
                  arena_printf(&cluster.arena,
                               i % 2 == 0 ? "SUBSCRIBE c%u\r\n"
                                          : "HELLO 3\r\nMULTI\r\nSUBSCRIBE c%u\r\nEXEC\r\n",
                               i));
        cluster_run(&cluster, 10 * NS_PER_MS);
    }
    ck_assert_uint_ge(frames[WIRE_PUBLISH], 2);
    ck_assert_uint_eq(count_in_output("early"), 0);
    stop(&cluster);
}
END_TEST

TEST(a_subscription_that_the_publisher_has_not_seen_misses_no_message)
{
    struct cluster cluster;

    start(&cluster, 3, 4);
    flood(&cluster);
    cluster_block(&cluster, 1, 0, true /* on */);
    uint64_t begin_ns = cluster.now_ns;
    send_line(&cluster, 1, "SUBSCRIBE news\r\n");
    while (count_in_output("subscribe") == 0) {
        ck_assert(cluster_step(&cluster, begin_ns + 201 * NS_PER_MS));
    }
    repeat(&cluster, "PUBLISH news text\r\n");
    cluster_block(&cluster, 1, 0, false /* on */);
    cluster_run(&cluster, 20 * NS_PER_MS);
    ck_assert_uint_eq(count_in_output("text"), REPEATS);
    stop(&cluster);
}
END_TEST

TEST(a_command_that_a_lost_link_resumes_may_publish)
{
    static const char *const WAITING[] = {"GET k", "SET k v", "DBSIZE", "SCAN 0",
                                          "CLIENT TRACKING ON"};
    struct cluster cluster;

    start(&cluster, 3, 4);
    cluster_pause(&cluster, 1, cluster.now_ns + NS_PER_SECOND);
    cluster_pause(&cluster, 2, cluster.now_ns + NS_PER_SECOND);
    cluster_run(&cluster, 200 * NS_PER_MS);
    send_line(&cluster, 0, "PUBLISH other kept\r\n");
    for (size_t i = 0; i < ARRAY_COUNT(WAITING); i++) {
        send_line(&cluster, 0,
                  arena_printf(&cluster.arena, "%s\r\nRESET\r\nPUBLISH other text\r\nPING\r\n",
                               WAITING[i]));
    }
    cluster_run(&cluster, 10 * NS_PER_MS);
    cluster_reset(&cluster, 0, 1);
    cluster_reset(&cluster, 0, 2);
    cluster_run(&cluster, 5 * NS_PER_SECOND);
    ck_assert_uint_eq(count_in_output("PONG"), ARRAY_COUNT(WAITING));
    stop(&cluster);
}
END_TEST

TEST(a_member_that_was_slow_gets_leases_again)
{
    struct cluster cluster;

    start(&cluster, 3, 4);
    cluster_pause(&cluster, 0, cluster.now_ns + 500 * NS_PER_MS);
    send_line(&cluster, 1, "SUBSCRIBE news\r\n");
    cluster_run(&cluster, 3 * NS_PER_SECOND);
    flood(&cluster);
    flood(&cluster);
    ck_assert_uint_eq(frames[WIRE_PUBLISH], 0);
    stop(&cluster);
}
END_TEST

TEST(a_member_with_too_many_patterns_gets_every_message)
{
    struct cluster cluster;

    start(&cluster, 3, 4);
    uint64_t id = cluster_connect(&cluster, 1, LISTENER_STANDALONE);
    for (unsigned i = 0; i < 1000; i++) {
        cluster_send(&cluster, 1, id,
                     bytes_of(arena_printf(&cluster.arena, "PSUBSCRIBE *%u*\r\n", i)));
    }
    repeat(&cluster, "PUBLISH other text\r\n");
    repeat(&cluster, "PUBLISH other text\r\n");
    ck_assert_uint_eq(frames[WIRE_PUBLISH], REPEATS);
    stop(&cluster);
}
END_TEST

/* -- Tracking and users. */

TEST(only_the_feeds_in_use_are_renewed)
{
    struct cluster cluster;

    start(&cluster, NODES, 64);
    send_line(&cluster, 0, "HELLO 3\r\nCLIENT TRACKING ON\r\nGET k\r\n");
    cluster_run(&cluster, NS_PER_SECOND);
    reset_counts();
    cluster_run(&cluster, 10 * NS_PER_SECOND);
    ck_assert_uint_le(frames[MESSAGE_TRACK] + frames[MESSAGE_FEED], 3 * 25 + 2 * NODES);
    ck_assert_uint_eq(count_in_output("invalidate"), 0);
    stop(&cluster);
}
END_TEST

TEST(renewals_replace_the_pings_of_feeds)
{
    enum { FEEDS = NODES * (NODES - 1), SECONDS = 40 }; /* A feed without pings would expire. */
    struct cluster cluster;

    start(&cluster, NODES, 64);
    for (unsigned i = 0; i < NODES; i++) {
        send_line(&cluster, i, "HELLO 3\r\nCLIENT TRACKING ON BCAST\r\n");
    }
    cluster_run(&cluster, 2 * NS_PER_SECOND);
    reset_counts();
    cluster_run(&cluster, SECONDS * NS_PER_SECOND);
    ck_assert_uint_le(frames[MESSAGE_TRACK], FEEDS * SECONDS / 8);
    ck_assert_uint_le(frames[MESSAGE_FEED], FEEDS * SECONDS * 5 / 2);
    ck_assert_uint_eq(count_in_output("invalidate"), 0);
    stop(&cluster);
}
END_TEST

TEST(the_reports_on_users_get_no_responses)
{
    struct cluster cluster;

    start(&cluster, 3, 4);
    send_line(&cluster, 0, "GET k\r\n");
    cluster_run(&cluster, 2 * NS_PER_SECOND);
    ck_assert_uint_eq(frames[WIRE_SERVER_QUERY], 2);
    ck_assert_uint_eq(frames[WIRE_SERVER_RESPONSE], 0);
    stop(&cluster);
}
END_TEST

UNIT_MAIN(a_node_that_stops_sends_what_it_has_kept, a_command_that_a_lost_link_resumes_may_publish,
          a_message_goes_only_to_the_members_with_a_subscriber, a_lone_message_costs_nothing,
          a_flood_without_subscribers_costs_a_few_pings,
          messages_for_others_do_not_keep_following_the_wanted_ones,
          a_late_subscription_gets_exactly_the_later_messages_in_order,
          a_subscription_gets_no_earlier_message,
          a_subscription_that_the_publisher_has_not_seen_misses_no_message,
          a_member_that_was_slow_gets_leases_again,
          a_member_with_too_many_patterns_gets_every_message, only_the_feeds_in_use_are_renewed,
          renewals_replace_the_pings_of_feeds, the_reports_on_users_get_no_responses,
          a_round_of_info_survives_a_hung_member_and_clients_that_leave,
          a_small_count_does_not_make_batches_small, a_batch_on_slow_disks_ends_in_time,
          a_batch_keeps_the_partitions_before_those_of_a_slow_member,
          a_burst_of_clients_shares_the_rounds_of_info,
          info_takes_no_counts_from_a_round_that_began_before_it,
          a_scan_of_few_keys_asks_each_member_at_most_three_times,
          a_scan_is_complete_when_a_batch_ends_early_or_fails)
