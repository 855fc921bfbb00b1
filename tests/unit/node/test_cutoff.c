/* tests/unit/node/test_cutoff.c - the commands of a client that has left end at its cut-off.
 *
 * Four nodes with default options have links of 10 Mbit/s, so a value of 4 MB needs 3.2 seconds.
 * The cut-off comes three seconds after a close. */
#include "base/time_units.h"
#include "keyspace/keyspace.h"
#include "keyspace/stats.h"
#include "node/wiring.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum {
    NODES_COUNT = 4, /* One of them is no replica of a given key. */
    PACKET_SIZE = 16 * 1024,
    LINK_BYTES_PER_S = 1250 * 1000,
    CUTOFF_MS = 3000,
    WORDS_MAX = 16,
};

/* The cluster, and the one client whose replies the test reads. */
struct world {
    struct cluster cluster;
    uint64_t busy_until_ns[NODES_COUNT][NODES_COUNT];
    uint64_t packet_delay_ns; /* Of the packet that is being sent. */
    unsigned host;
    uint64_t client;
    struct resp_client replies;
    struct arena arena;
};

static struct route route(struct cluster *cluster, unsigned from, unsigned to)
{
    const struct world *world = CONTAINER_OF(cluster, struct world, cluster);

    (void)from;
    (void)to;
    return (struct route){.delay_ns = NS_PER_MS + world->packet_delay_ns};
}

static void transmit(struct world *world, unsigned from, struct connection_bytes sent)
{
    struct cluster *cluster = &world->cluster;
    unsigned to = cluster_far_host(cluster, sent.id);

    for (size_t at = 0; at < sent.bytes.size && to != HOST_NONE; at += PACKET_SIZE) {
        size_t size = MIN((size_t)PACKET_SIZE, sent.bytes.size - at);
        uint64_t *busy_ns = &world->busy_until_ns[from][to];
        *busy_ns = MAX(*busy_ns, cluster->now_ns) + size * NS_PER_SECOND / LINK_BYTES_PER_S;
        world->packet_delay_ns = *busy_ns - cluster->now_ns;
        cluster_transmit(cluster, sent.id, (struct bytes){sent.bytes.data + at, size});
    }
    world->packet_delay_ns = 0;
}

static bool observe(struct cluster *cluster, unsigned index, struct effect *effect)
{
    struct world *world = CONTAINER_OF(cluster, struct world, cluster);

    if (effect->type == EFFECT_PEER_SEND) {
        transmit(world, index, effect->peer_send);
        return false;
    }
    if (effect->type == EFFECT_CLIENT_SEND && effect->client_send.id == world->client) {
        ck_assert_int_eq(resp_client_feed(&world->replies, effect->client_send.bytes), OK);
    }
    return true;
}

static void run_ms(struct world *world, uint64_t ms)
{
    cluster_run(&world->cluster, ms * NS_PER_MS);
}

static struct world *world_new(void)
{
    struct world *world = mem_alloc_zero(1, sizeof(*world));
    struct cluster *cluster = &world->cluster;

    resp_client_init(&world->replies, SIZE_MAX);
    arena_init(&world->arena, 1024);
    cluster_init(cluster, NODES_COUNT);
    cluster_set_members(cluster, NODES_COUNT);
    cluster->options->partitions = 4;
    cluster->now_ns = cluster->stats_ns = NS_PER_SECOND;
    cluster->hooks = (struct cluster_hooks){.route = route, .effect = observe};
    for (unsigned i = 0; i < NODES_COUNT; i++) {
        cluster->hosts[i].sync_ns = 10 * NS_PER_MS;
        cluster_start(cluster, i);
    }
    run_ms(world, 4000);
    return world;
}

static void world_free(struct world *world)
{
    cluster_release(&world->cluster);
    resp_client_release(&world->replies);
    arena_release(&world->arena);
    mem_free(world);
}

static void connect_to(struct world *world, unsigned host)
{
    world->host = host;
    world->client = cluster_connect(&world->cluster, host, LISTENER_STANDALONE);
    resp_client_clear(&world->replies);
    arena_reset(&world->arena);
}

static struct bytes make_value(struct arena *arena, const char *megabytes)
{
    size_t size = (size_t)atoi(megabytes) * 1000 * 1000;

    return (struct bytes){memset(arena_alloc(arena, size), 'v', size), size};
}

/* Send the words of `command`. The word ~N stands for a value of N MB. */
static void send_command(struct world *world, const char *command)
{
    char *rest = arena_copy(&world->arena, command, strlen(command) + 1);
    struct bytes words[WORDS_MAX];
    size_t count = 0;
    struct buf out;

    for (char *word; (word = strsep(&rest, " ")) != NULL;) {
        words[count++] = word[0] == '~' ? make_value(&world->arena, word + 1) : bytes_of(word);
    }
    buf_init(&out, SIZE_MAX);
    resp_client_command(&out, words, count);
    cluster_send(&world->cluster, world->host, world->client, buf_bytes(&out));
    buf_release(&out);
}

/* The close has arrived `age_ms` ago, but the node has not read up to the end of the stream. */
static void hang_up(struct world *world, uint64_t age_ms)
{
    cluster_deliver(
        &world->cluster, world->host,
        &(struct event){.type = EVENT_CLIENT_HUNG_UP,
                        .client_hung_up = {world->client, .age_ns = age_ms * NS_PER_MS}});
}

static void report(struct world *world, struct event_client_hung_up hung_up)
{
    hung_up.id = world->client;
    cluster_deliver(&world->cluster, world->host,
                    &(struct event){.type = EVENT_CLIENT_HUNG_UP, .client_hung_up = hung_up});
}

static void half_close(struct world *world)
{
    cluster_deliver(&world->cluster, world->host,
                    &(struct event){.type = EVENT_CLIENT_EOF, .client_eof = {world->client}});
}

static struct resp_value await_reply(struct world *world)
{
    uint64_t due_ns = world->cluster.now_ns + 60 * NS_PER_SECOND;
    struct resp_value reply;

    while (resp_client_next(&world->replies, &world->arena, &reply) != OK) {
        ck_assert_msg(world->cluster.now_ns < due_ns, "a reply is missing");
        run_ms(world, 10);
    }
    return reply;
}

static void expect_success(struct world *world)
{
    struct resp_value reply = await_reply(world);

    ck_assert_msg(reply.type != RESP_ERROR, "%.*s", (int)reply.text.size, reply.text.data);
}

static void expect_cut_off(struct world *world)
{
    const struct bytes start = BYTES_LITERAL("TRYAGAIN the client has closed");
    struct resp_value reply = await_reply(world);
    struct bytes text = {reply.text.data, MIN(reply.text.size, start.size)};

    ck_assert_msg(bytes_equal(text, start), "the reply is \"%.*s\"", (int)text.size, text.data);
}

static int64_t count_keys(struct world *world, const char *keys)
{
    struct resp_value reply = cluster_call(&world->cluster, 0, 0, "EXISTS %s", keys);

    ck_assert_int_eq(reply.type, RESP_INTEGER);
    return reply.integer;
}

/* Return the host that is no replica of the key k. Only that one forwards a GET. */
static unsigned host_without_key(struct world *world)
{
    for (unsigned host = 0; host < NODES_COUNT; host++) {
        const struct keyspace *keyspace = node_keyspace(world->cluster.hosts[host].core);
        struct quorum_stats before, after;
        keyspace_stats(keyspace, &before);
        (void)cluster_call(&world->cluster, host, 0, "GET k");
        keyspace_stats(keyspace, &after);
        if (after.ops_forwarded > before.ops_forwarded) {
            return host;
        }
    }
    ck_abort_msg("every node has the key");
    return HOST_NONE;
}

TEST(a_write_that_uploads_past_the_cut_off_fails_with_the_writes_behind_it)
{
    static const char *const COMMANDS[] = {"SET k ~4", "SET k ~6",
                                           "RF.WITH CONSISTENCY quorum SET k ~6",
                                           "MSET k ~6 other 1", "HSET k field ~6"};
    struct world *world = world_new();
    unsigned router = host_without_key(world);

    for (unsigned i = 0; i < 2 * ARRAY_COUNT(COMMANDS); i++) {
        connect_to(world, (router + i % 2) % NODES_COUNT);
        send_command(world, COMMANDS[i / 2]);
        send_command(world, "SET plain 1");
        send_command(world, "INCR counter");
        send_command(world, "PUBLISH channel written");
        send_command(world, "ACL SETUSER late");
        send_command(world, "CONFIG SET txn-max-time-ms 9000");
        send_command(world, "GET plain");
        half_close(world);
        for (unsigned write = 0; write < 6; write++) {
            expect_cut_off(world);
        }
        ck_assert_int_eq(await_reply(world).type, RESP_NIL);
        run_ms(world, 6000);
        ck_assert_int_eq(count_keys(world, "k other plain counter"), 0);
    }
    world_free(world);
}
END_TEST

TEST(a_write_is_given_up_if_its_connection_is_lost)
{
    static const char *const COMMANDS[] = {"SET k ~4", "SET k ~6", "MSET k ~6 other 1"};
    struct world *world = world_new();

    for (unsigned i = 0; i < ARRAY_COUNT(COMMANDS); i++) {
        connect_to(world, 0);
        send_command(world, COMMANDS[i]);
        run_ms(world, 100);
        cluster_disconnect(&world->cluster, world->host, world->client);
        run_ms(world, 15000);
        ck_assert_int_eq(count_keys(world, "k other"), 0);
    }
    world_free(world);
}
END_TEST

/* The node learns of the close one second late, and holds the command meanwhile. */
TEST(the_cut_off_counts_from_the_arrival_of_the_close)
{
    static const char *const COMMANDS[] = {"SET k 1", "INCR k", "FLUSHDB",
                                           "BLMOVE a b LEFT LEFT 0.01"};
    struct world *world = world_new();

    for (unsigned i = 0; i < 2 * ARRAY_COUNT(COMMANDS); i++) {
        bool is_late = i % 2 == 1;
        (void)cluster_call(&world->cluster, 0, 0, "CLIENT PAUSE 60000 WRITE LOCAL");
        connect_to(world, 0);
        send_command(world, COMMANDS[i / 2]);
        run_ms(world, 1000);
        hang_up(world, 1000);
        run_ms(world, CUTOFF_MS - 1000 - (is_late ? 0 : 100));
        (void)cluster_call(&world->cluster, 0, 0, "CLIENT UNPAUSE");
        (is_late ? expect_cut_off : expect_success)(world);
    }
    world_free(world);
}
END_TEST

/* Let the next packets of the client's node wait in its links. */
static void stall_links(struct world *world, uint64_t ms)
{
    for (unsigned to = 0; to < NODES_COUNT; to++) {
        world->busy_until_ns[world->host][to] = world->cluster.now_ns + ms * NS_PER_MS;
    }
}

/* The replica gives this write its rank, and knows nothing of the client. The first client leaves
 * after its write has been forwarded, and the second one before. */
TEST(a_forwarded_write_does_not_begin_after_the_cut_off)
{
    struct world *world = world_new();
    unsigned router = host_without_key(world);

    for (uint64_t age_ms = 0; age_ms < CUTOFF_MS; age_ms += 2500) {
        for (int64_t is_in_time = 0; is_in_time <= 1; is_in_time++) {
            connect_to(world, router);
            stall_links(world, CUTOFF_MS - age_ms + 100 - 200 * (uint64_t)is_in_time);
            if (age_ms > 0) {
                hang_up(world, age_ms);
            }
            send_command(world, "RF.WITH TIMEOUT 30000 CONSISTENCY quorum SET k 1");
            hang_up(world, age_ms);
            run_ms(world, 10000);
            ck_assert_int_eq(count_keys(world, "k"), is_in_time);
        }
        (void)cluster_call(&world->cluster, 0, 0, "DEL k");
    }
    world_free(world);
}
END_TEST

TEST(a_client_that_half_closes_gets_the_replies_of_a_long_pipeline)
{
    enum { COMMANDS_COUNT = 2000 };
    struct world *world = world_new();

    connect_to(world, 0);
    hang_up(world, 0);
    for (unsigned i = 0; i < COMMANDS_COUNT; i++) {
        send_command(world, "INCR counter");
    }
    half_close(world);
    for (unsigned i = 1; i <= COMMANDS_COUNT; i++) {
        ck_assert_int_eq(await_reply(world).integer, i);
    }
    world_free(world);
}
END_TEST

/* Such a client has probably timed out, so only the write that is running goes on. */
TEST(a_client_that_half_closes_after_a_silence_gets_its_replies)
{
    struct world *world = world_new();

    connect_to(world, 0);
    send_command(world, "SET k ~6");
    send_command(world, "MSET first 1 second 2");
    run_ms(world, 4000);
    half_close(world);
    hang_up(world, 0);
    expect_success(world);
    expect_cut_off(world);
    world_free(world);
}
END_TEST

TEST(the_cut_off_spares_the_slow_reads_of_a_client_that_half_closes)
{
    static const char *const COMMANDS[] = {"GET k", "MGET k other"};
    struct world *world = world_new();
    unsigned router = host_without_key(world);

    connect_to(world, router);
    send_command(world, "SET k ~6");
    expect_success(world);
    for (unsigned i = 0; i < ARRAY_COUNT(COMMANDS); i++) {
        uint64_t cutoff_ns = world->cluster.now_ns + CUTOFF_MS * NS_PER_MS;
        connect_to(world, router);
        send_command(world, COMMANDS[i]);
        half_close(world);
        expect_success(world);
        ck_assert_uint_gt(world->cluster.now_ns, cutoff_ns);
    }
    world_free(world);
}
END_TEST

enum departure { STAYS, HALF_CLOSES, IS_KILLED, LOSES_ITS_USER, DEPARTURES_COUNT };

/* No disk answers a read, so each attempt times out, and is repeated for txn-max-time-ms. */
TEST(the_retries_of_a_transaction_that_only_reads_end_at_the_cut_off)
{
    for (enum departure departure = STAYS; departure < DEPARTURES_COUNT; departure++) {
        struct world *world = world_new();
        struct cluster *cluster = &world->cluster;
        (void)cluster_call(cluster, 0, 0, "ACL SETUSER reader on nopass ~* +@read");
        connect_to(world, 0);
        send_command(world, "AUTH reader any");
        expect_success(world);
        for (unsigned i = 0; i < NODES_COUNT; i++) {
            cluster->hosts[i].read_ns = 60 * NS_PER_SECOND;
        }
        send_command(world, "MGET first second");
        if (departure == HALF_CLOSES) {
            half_close(world);
        } else if (departure != STAYS) {
            const char *command =
                departure == IS_KILLED ? "CLIENT KILL USER reader" : "ACL DELUSER reader";
            ck_assert_int_eq(cluster_call(cluster, 0, 0, "%s", command).integer, 1);
        }
        run_ms(world, 5000);
        uint64_t oldest_ns = keyspace_oldest_transaction_ns(node_keyspace(cluster->hosts[0].core));
        ck_assert_msg((oldest_ns != UINT64_MAX) == (departure == STAYS), "departure %d", departure);
        world_free(world);
    }
}
END_TEST

static int64_t ask_integer(struct world *world, const char *command)
{
    struct resp_value reply = cluster_call(&world->cluster, 0, 0, "%s", command);

    ck_assert_int_eq(reply.type, RESP_INTEGER);
    return reply.integer;
}

static int64_t count_cut_off(struct world *world)
{
    static const char FIELD[] = "commands_cut_off:";
    struct bytes text = cluster_call(&world->cluster, world->host, 0, "INFO ringfort").text;
    const char *at = memmem(text.data, text.size, FIELD, strlen(FIELD));

    ck_assert_ptr_nonnull(at);
    return atoll(at + strlen(FIELD));
}

/* Commands with a token run one after another, and each takes at least a sync of 10 ms. */
static void send_pushes(struct world *world, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        send_command(world, arena_printf(&world->arena, "RF.WITH TOKEN t%llu-%u RPUSH jobs job",
                                         (unsigned long long)world->client, i));
    }
}

enum { BURST_COUNT = 500 };

TEST(a_reset_stops_only_the_commands_that_reach_the_cut_off)
{
    struct world *world = world_new();

    for (unsigned is_silent = 0; is_silent <= 1; is_silent++) {
        connect_to(world, 0);
        int64_t before = count_cut_off(world);
        send_command(world, is_silent ? "CLIENT REPLY OFF" : "PING");
        send_pushes(world, BURST_COUNT);
        report(world, (struct event_client_hung_up){.is_reset = true});
        half_close(world);
        run_ms(world, CUTOFF_MS - 200);
        int64_t early = ask_integer(world, "LLEN jobs");
        ck_assert_int_eq(count_cut_off(world), before);
        run_ms(world, 10000);
        int64_t ran = ask_integer(world, "LLEN jobs");
        ck_assert(early < ran && ran <= CUTOFF_MS / 10);
        ck_assert_int_le(llabs(ran + count_cut_off(world) - before - BURST_COUNT), 1);
        ck_assert_int_eq(ask_integer(world, "DEL jobs"), 1);
    }
    world_free(world);
}
END_TEST

/* The close is known before the first command, or comes after a silence of more than a second. */
TEST(a_client_without_replies_has_no_cut_off_while_its_commands_end)
{
    struct world *world = world_new();

    for (unsigned i = 0; i < NODES_COUNT; i++) {
        bool is_early = i % 2 == 0;
        connect_to(world, i);
        if (is_early) {
            hang_up(world, 0);
        }
        send_command(world, "CLIENT REPLY OFF");
        send_pushes(world, BURST_COUNT);
        send_command(world, "CLIENT REPLY ON");
        send_command(world, "RPUSH jobs last");
        run_ms(world, is_early ? 0 : 1500);
        half_close(world);
        expect_success(world);
        ck_assert_int_eq(await_reply(world).integer, BURST_COUNT + 1);
        ck_assert_int_eq(ask_integer(world, "DEL jobs"), 1);
    }
    world_free(world);
}
END_TEST

/* The last command ends two seconds after the close. Then the next one is held. */
TEST(a_client_without_replies_is_cut_off_three_seconds_after_its_last_command)
{
    struct world *world = world_new();

    for (int64_t is_in_time = 0; is_in_time <= 1; is_in_time++) {
        connect_to(world, 0);
        hang_up(world, 0);
        send_command(world, "CLIENT REPLY OFF");
        run_ms(world, 2000);
        send_command(world, "CLIENT PAUSE 60000 WRITE LOCAL");
        send_command(world, "SET k 1");
        send_command(world, "INCR counter");
        run_ms(world, CUTOFF_MS + 100 - 200 * (uint64_t)is_in_time);
        (void)cluster_call(&world->cluster, 0, 0, "CLIENT UNPAUSE");
        run_ms(world, 1000);
        ck_assert_int_eq(count_keys(world, "k counter"), 2 * is_in_time);
        ck_assert_int_eq(count_cut_off(world), 2);
    }
    world_free(world);
}
END_TEST

/* The write is forwarded 2.5 seconds after the end of the last command, and waits in the link. */
TEST(a_forwarded_write_of_a_client_without_replies_ends_at_the_same_cut_off)
{
    static const char *const COMMANDS[] = {"RF.WITH TIMEOUT 30000 CONSISTENCY quorum SET k 1",
                                           "RF.WITH TIMEOUT 30000 INCR k"};
    struct world *world = world_new();
    unsigned router = host_without_key(world);

    for (unsigned i = 0; i < 2 * ARRAY_COUNT(COMMANDS); i++) {
        bool is_in_time = i % 2 == 1;
        connect_to(world, router);
        send_command(world, "CLIENT REPLY OFF");
        hang_up(world, 0);
        run_ms(world, CUTOFF_MS - 500);
        stall_links(world, is_in_time ? 400 : 600);
        send_command(world, COMMANDS[i / 2]);
        run_ms(world, 10000);
        ck_assert_int_eq(ask_integer(world, "DEL k"), is_in_time);
    }
    world_free(world);
}
END_TEST

/* The node reads the command only after the close, as after a short pause of its process. */
TEST(a_client_that_has_waited_for_a_second_gets_no_write_started)
{
    struct world *world = world_new();

    for (uint64_t silent_ms = 1000; silent_ms >= 900; silent_ms -= 100) {
        connect_to(world, 0);
        report(world, (struct event_client_hung_up){.silent_ns = silent_ms * NS_PER_MS});
        send_command(world, "SET k 1");
        (silent_ms == 1000 ? expect_cut_off : expect_success)(world);
    }
    world_free(world);
}
END_TEST

/* The reads of the attempt are slow, so the close comes before its commit. */
TEST(a_blocking_pop_takes_nothing_once_its_client_has_left)
{
    struct world *world = world_new();

    for (unsigned host = 0; host < NODES_COUNT; host++) {
        ck_assert_int_eq(ask_integer(world, "RPUSH k job"), 1);
        connect_to(world, host);
        hang_up(world, 0);
        send_command(world, "BLPOP k 0");
        run_ms(world, 5000);
        ck_assert(resp_client_next(&world->replies, &world->arena, &(struct resp_value){0}) != OK);

        connect_to(world, host);
        for (unsigned i = 0; i < NODES_COUNT; i++) {
            world->cluster.hosts[i].read_ns = 200 * NS_PER_MS;
        }
        send_command(world, arena_printf(&world->arena, "BLPOP {k}uncached%u k 0", host));
        run_ms(world, 100);
        half_close(world);
        run_ms(world, 5000);
        ck_assert_int_eq(count_cut_off(world), 0);
        /* Only the attempt that another node runs cannot be stopped. */
        ck_assert_int_eq(ask_integer(world, "DEL k"), host != host_without_key(world));
    }
    world_free(world);
}
END_TEST

UNIT_MAIN(a_reset_stops_only_the_commands_that_reach_the_cut_off,
          a_client_without_replies_has_no_cut_off_while_its_commands_end,
          a_client_without_replies_is_cut_off_three_seconds_after_its_last_command,
          a_forwarded_write_of_a_client_without_replies_ends_at_the_same_cut_off,
          a_client_that_has_waited_for_a_second_gets_no_write_started,
          a_blocking_pop_takes_nothing_once_its_client_has_left,
          a_write_that_uploads_past_the_cut_off_fails_with_the_writes_behind_it,
          a_write_is_given_up_if_its_connection_is_lost,
          the_cut_off_counts_from_the_arrival_of_the_close,
          a_forwarded_write_does_not_begin_after_the_cut_off,
          a_client_that_half_closes_gets_the_replies_of_a_long_pipeline,
          a_client_that_half_closes_after_a_silence_gets_its_replies,
          the_cut_off_spares_the_slow_reads_of_a_client_that_half_closes,
          the_retries_of_a_transaction_that_only_reads_end_at_the_cut_off)
