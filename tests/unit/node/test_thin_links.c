/* tests/unit/node/test_thin_links.c - large values take as long as their links need, and small
 * requests pass them.
 *
 * Four nodes with default options have links of 10 Mbit/s, the least that is supported.
 * While large commands run, each node gets small writes and transactions. No client may get an
 * error, and no small request may be late. */
#include "base/time_units.h"
#include "keyspace/stats.h"
#include "node/wiring.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

#include <stdio.h>

enum {
    NODES_COUNT = 4,               /* One of them is no replica of a given key. */
    HOSTS_COUNT = NODES_COUNT + 1, /* The last one can join. */
    CONNECTIONS_MAX = 20000,
    WORDS_MAX = 1024,
    PACKET_SIZE = 16 * 1024,
    THIN_BYTES_PER_S = 1250 * 1000,
    FAST_BYTES_PER_S = 1000 * 1000 * 1000,
    SMALL_INTERVAL_MS = 100,
    SMALL_MAX_MS = 1500, /* A forwarded request crosses four links twice. */
    LARGE_MAX_MS = 60000,
};

struct sent_command {
    const char *pattern; /* NULL once it has its reply. */
    uint64_t due_ns;
    size_t value_size; /* If not 0: the reply must contain the value of this size. */
    int64_t integer;   /* Of the reply. */
    struct resp_client parser;
};

struct world {
    struct cluster cluster;
    uint64_t bytes_per_s, one_way_ns;
    unsigned thin_host; /* Only its links are thin, unless it is HOST_NONE. */
    uint64_t busy_until_ns[HOSTS_COUNT][HOSTS_COUNT];
    uint64_t packet_delay_ns;  /* Of the packet that is being sent. */
    uint64_t longest_delay_ns; /* Of any packet. */
    uint64_t sent_size;        /* On all links. */
    uint64_t thin_size;        /* Toward `thin_host`. */
    unsigned waiting_count, small_count;
    struct sent_command commands[CONNECTIONS_MAX]; /* By connection. */
};

static struct bytes make_value(struct arena *arena, size_t size)
{
    enum { PERIOD = 251 };
    uint8_t *value = arena_alloc(arena, size);

    for (size_t at = 0; at < size; at += PERIOD) {
        memset(value + at, 'a' + (int)(at % 23), MIN((size_t)PERIOD, size - at));
    }
    return (struct bytes){value, size};
}

static bool contains(const struct resp_value *reply, struct bytes value)
{
    for (uint32_t i = 0; i < reply->items_count; i++) {
        if (contains(&reply->items[i], value)) {
            return true;
        }
    }
    return reply->type == RESP_BULK && bytes_equal(reply->text, value);
}

static void on_output(struct world *world, unsigned host, struct effect_client_send output)
{
    struct sent_command *command = &world->commands[output.id];
    struct resp_value reply;
    struct arena arena;

    arena_init(&arena, 1024);
    ck_assert_int_eq(resp_client_feed(&command->parser, output.bytes), OK);
    if (resp_client_next(&command->parser, &arena, &reply) == OK) {
        ck_assert_msg(reply.type != RESP_ERROR, "%s on n%u: %.*s", command->pattern, host + 1,
                      (int)reply.text.size, reply.text.data);
        ck_assert_msg(world->cluster.now_ns <= command->due_ns, "%s is late", command->pattern);
        ck_assert(command->value_size == 0 ||
                  contains(&reply, make_value(&arena, command->value_size)));
        command->pattern = NULL;
        command->integer = reply.integer;
        resp_client_release(&command->parser);
        world->waiting_count--;
    }
    arena_release(&arena);
}

static struct route route(struct cluster *cluster, unsigned from, unsigned to)
{
    const struct world *world = CONTAINER_OF(cluster, struct world, cluster);

    (void)from;
    (void)to;
    return (struct route){.delay_ns = world->one_way_ns + world->packet_delay_ns};
}

static void transmit(struct world *world, unsigned from, struct connection_bytes sent)
{
    struct cluster *cluster = &world->cluster;
    unsigned to = cluster_far_host(cluster, sent.id), thin = world->thin_host;
    bool is_thin = thin == HOST_NONE || thin == from || thin == to;
    uint64_t bytes_per_s = is_thin ? world->bytes_per_s : FAST_BYTES_PER_S;

    for (size_t at = 0; at < sent.bytes.size && to != HOST_NONE; at += PACKET_SIZE) {
        size_t size = MIN((size_t)PACKET_SIZE, sent.bytes.size - at);
        uint64_t *busy_ns = &world->busy_until_ns[from][to];
        *busy_ns = MAX(*busy_ns, cluster->now_ns) + size * NS_PER_SECOND / bytes_per_s;
        world->packet_delay_ns = *busy_ns - cluster->now_ns;
        world->longest_delay_ns = MAX(world->longest_delay_ns, world->packet_delay_ns);
        world->sent_size += size;
        world->thin_size += to == thin ? size : 0;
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
    if (effect->type == EFFECT_CLIENT_SEND &&
        world->commands[effect->client_send.id].pattern != NULL) {
        on_output(world, index, effect->client_send);
    }
    return true;
}

/* Send a command on a new connection. In `pattern`, a final # stands for the number of the
 * connection, and ~N for a value of N bytes. The word =N expects that value in the reply. */
static struct sent_command *send_command(struct world *world, unsigned host, const char *pattern)
{
    struct cluster *cluster = &world->cluster;
    uint64_t id = cluster_connect(cluster, host, LISTENER_STANDALONE);
    struct bytes words[WORDS_MAX];
    size_t count = 0;
    struct arena arena;
    struct buf out;

    ck_assert_uint_lt(id, CONNECTIONS_MAX);
    struct sent_command *command = &world->commands[id];
    command->pattern = pattern;
    command->due_ns = cluster->now_ns + LARGE_MAX_MS * NS_PER_MS;
    resp_client_init(&command->parser, SIZE_MAX);
    arena_init(&arena, 1024);
    char *rest = arena_copy(&arena, pattern, strlen(pattern) + 1);
    for (char *word; (word = strsep(&rest, " ")) != NULL;) {
        if (word[0] == '~') {
            words[count++] = make_value(&arena, (size_t)atoi(word + 1));
        } else if (word[0] == '=') {
            command->value_size = (size_t)atoi(word + 1);
        } else if (word[strlen(word) - 1] == '#') {
            words[count++] = bytes_of(arena_printf(&arena, "%s%u", word, (unsigned)id));
        } else {
            words[count++] = bytes_of(word);
        }
    }
    buf_init(&out, SIZE_MAX);
    resp_client_command(&out, words, count);
    world->waiting_count++;
    for (size_t at = 0; at < out.size; at += PACKET_SIZE) {
        cluster_send(cluster, host, id,
                     (struct bytes){out.data + at, MIN((size_t)PACKET_SIZE, out.size - at)});
    }
    buf_release(&out);
    arena_release(&arena);
    return command;
}

/* Send a small request through the next node, and wait for its reply. */
static void run_small(struct world *world)
{
    struct cluster *cluster = &world->cluster;
    unsigned number = world->small_count++, host = number % NODES_COUNT;

    if (!cluster_serves(cluster, host)) {
        cluster_run(cluster, NS_PER_MS);
        return;
    }
    struct sent_command *command =
        send_command(world, host, number % 3 == 0 ? "INCR small#" : "SET small# 1");
    command->due_ns = cluster->now_ns + SMALL_MAX_MS * NS_PER_MS;
    do {
        ck_assert_msg(cluster->now_ns <= command->due_ns, "%s is late", command->pattern);
        cluster_run(cluster, SMALL_INTERVAL_MS * NS_PER_MS);
    } while (command->pattern != NULL);
}

static void await_replies(struct world *world)
{
    uint64_t due_ns = world->cluster.now_ns + LARGE_MAX_MS * NS_PER_MS;

    while (world->waiting_count > 0) {
        ck_assert_msg(world->cluster.now_ns <= due_ns, "a reply is missing");
        run_small(world);
    }
}

static void run_seconds(struct world *world, unsigned seconds)
{
    uint64_t until_ns = world->cluster.now_ns + seconds * NS_PER_SECOND;

    while (world->cluster.now_ns < until_ns) {
        run_small(world);
    }
}

static void run_command(struct world *world, unsigned host, const char *pattern)
{
    (void)send_command(world, host, pattern);
    await_replies(world);
}

static void run_on_each(struct world *world, const char *pattern)
{
    for (unsigned host = 0; host < NODES_COUNT; host++) {
        run_command(world, host, pattern);
    }
}

static void run_together(struct world *world, unsigned count, const char *pattern)
{
    for (unsigned i = 0; i < count; i++) {
        (void)send_command(world, i % NODES_COUNT, pattern);
    }
    await_replies(world);
}

/* Return the host that is no replica of the key k, which must have a value of 100 KB. */
static unsigned host_without_key(struct world *world)
{
    for (unsigned host = 0; host < NODES_COUNT; host++) {
        uint64_t before = world->sent_size;
        run_command(world, host, "GET k =100000");
        if (world->sent_size - before >= 100000) {
            return host;
        }
    }
    ck_abort_msg("every node has the key");
    return HOST_NONE;
}

static void run_on_one(struct world *world, unsigned host, unsigned count, const char *pattern)
{
    for (unsigned i = 0; i < count; i++) {
        (void)send_command(world, host, pattern);
    }
    await_replies(world);
}

enum variant {
    LINEARIZABLE,
    QUORUM_DATABASE,
    SLOPPY_QUORUM,
    SMALL_QUEUES,
    LARGE_WINDOWS,
    READ_ONE_WRITE_ALL,
};

static struct world *world_new(enum variant variant)
{
    struct world *world = mem_alloc_zero(1, sizeof(*world));
    struct cluster *cluster = &world->cluster;

    world->bytes_per_s = THIN_BYTES_PER_S;
    world->one_way_ns = NS_PER_MS;
    world->thin_host = HOST_NONE;
    cluster_init(cluster, HOSTS_COUNT);
    cluster_set_members(cluster, NODES_COUNT);
    cluster->options->partitions = 16;
    if (variant == QUORUM_DATABASE || variant == SLOPPY_QUORUM) {
        cluster->options->consistency = CONSISTENCY_QUORUM;
        cluster->options->sloppy_quorum = variant == SLOPPY_QUORUM;
    }
    if (variant == READ_ONE_WRITE_ALL) {
        cluster->options->r = 1;
        cluster->options->w = 3;
    }
    if (variant == SMALL_QUEUES) {
        cluster->options->peer_queue_max_bytes = 2 * 1024 * 1024;
    }
    if (variant == LARGE_WINDOWS) {
        cluster->options->large_value_bytes = 1024 * 1024;
    }
    cluster->now_ns = cluster->stats_ns = NS_PER_SECOND;
    cluster->hooks = (struct cluster_hooks){.route = route, .effect = observe};
    for (unsigned i = 0; i < NODES_COUNT; i++) {
        cluster->hosts[i].sync_ns = NS_PER_MS;
        cluster_start(cluster, i);
    }
    cluster_run(cluster, 4 * NS_PER_SECOND);
    return world;
}

static void world_free(struct world *world)
{
    cluster_release(&world->cluster);
    mem_free(world);
}

TEST(a_value_crosses_each_link_once)
{
    struct world *world = world_new(LINEARIZABLE);

    run_on_each(world, "SET k ~3000000");
    run_seconds(world, 5);
    ck_assert_uint_lt(world->sent_size, (2 + 2 + 2 + 3 + 1) * 3000000);
    run_on_each(world, "GET k =3000000");
    world_free(world);
}

TEST(concurrent_writes_of_one_key_succeed)
{
    struct world *world = world_new(LINEARIZABLE);

    run_together(world, 8, "SET k ~2500000");
    run_together(world, 12, "GET k =2500000");
    world_free(world);
}

TEST(a_large_value_is_read_while_it_is_replaced)
{
    struct world *world = world_new(LINEARIZABLE);

    run_command(world, 0, "SET k ~1500000");
    for (unsigned i = 0; i < 10; i++) {
        (void)send_command(world, i % 2, "SET k ~1500000");
    }
    run_together(world, NODES_COUNT, "GET k =1500000");
    world_free(world);
}

TEST(many_medium_values_share_the_window)
{
    struct world *world = world_new(LINEARIZABLE);

    run_together(world, 160, "SET k# ~100000");
    run_together(world, 160, "SET k# ~100000 NX");
    run_command(world, 0, "SET k ~100000");
    run_together(world, 160, "GET k =100000");
    world_free(world);
}

TEST(pages_take_as_long_as_they_need)
{
    struct world *world = world_new(LINEARIZABLE);

    run_on_each(world, "SET k ~8000000");
    run_on_each(world, "GET k =8000000");
    world_free(world);
}

TEST(transactions_send_their_values_ahead)
{
    struct world *world = world_new(LINEARIZABLE);

    run_on_each(world, "MSET a ~2500000 b 1 c ~300000 d ~20000 e ~300001");
    run_on_each(world, "MGET a b c e =300001");
    run_on_each(world,
                "EVAL return\tredis.call('SET',KEYS[1],ARGV[1],'GET') 1 a ~2500000 =2500000");
    run_on_each(world, "RPUSH list ~2500000");
    run_on_each(world, "LPOP list =2500000");
    world_free(world);
}

TEST(concurrent_transactions_of_one_key_succeed)
{
    struct world *world = world_new(LINEARIZABLE);

    run_together(world, 8, "RPUSH list ~1500000");
    run_together(world, 8, "LPOP list =1500000");
    world_free(world);
}

/* A small write spoils the first attempt, whose value needs most of a second. */
static uint64_t bytes_sent_for_conflict(struct world *world, unsigned host, const char *command,
                                        const char *rival)
{
    run_command(world, host, "SET k 1");
    uint64_t before = world->sent_size;
    (void)send_command(world, host, command);
    cluster_run(&world->cluster, 100 * NS_PER_MS);
    run_command(world, (host + 1) % NODES_COUNT, rival);
    return world->sent_size - before;
}

TEST(a_conflict_does_not_repeat_an_upload)
{
    struct world *world = world_new(LINEARIZABLE);

    for (unsigned host = 0; host < NODES_COUNT; host++) {
        uint64_t size = bytes_sent_for_conflict(world, host, "SET k ~900000 GET =2", "SET k ~2");
        ck_assert_uint_lt(size, 4 * 900000);
        run_on_each(world, "GET k =900000");
    }
    world_free(world);
}

/* The values of the two attempts differ only in their first byte. */
TEST(a_value_that_a_conflict_has_changed_is_uploaded_again)
{
    struct world *world = world_new(LINEARIZABLE);

    for (unsigned host = 0; host < NODES_COUNT; host++) {
        (void)bytes_sent_for_conflict(
            world, host,
            "EVAL redis.call('SET',KEYS[1],redis.call('GET',KEYS[1])..ARGV[1]:sub(2)) 1 k ~900000",
            "SET k ~1");
        run_on_each(world, "GET k =900000");
    }
    world_free(world);
}

TEST(siblings_and_quorum_databases_have_large_records)
{
    struct world *world = world_new(QUORUM_DATABASE);

    run_on_each(world, "SET k ~2500000");
    run_on_each(world, "GET k =2500000");
    run_together(world, NODES_COUNT, "RF.SET siblings ~1500000");
    run_on_each(world, "RF.GET siblings =1500000");
    world_free(world);
}

/* Kill a node, write a key without it, and start it again. */
static void miss_write(struct world *world, unsigned host, const char *pattern)
{
    cluster_kill(&world->cluster, host, false /* power */);
    cluster_run(&world->cluster, NS_PER_SECOND);
    run_command(world, (host + 1) % NODES_COUNT, pattern);
    cluster_start(&world->cluster, host);
    while (!cluster_serves(&world->cluster, host)) {
        run_small(world);
    }
}

TEST(a_read_waits_for_its_repair)
{
    struct world *world = world_new(LINEARIZABLE);

    for (unsigned host = 0; host < NODES_COUNT; host++) {
        miss_write(world, host, "SET k ~2500000");
        run_together(world, NODES_COUNT, "GET k =2500000");
    }
    world_free(world);
}

/* The value takes longer than the timeouts of a hint and of a pull. It goes to two replicas and the
 * fallback, and then once as a hint and once in a pull. */
TEST(hints_and_pulls_are_not_repeated)
{
    struct world *world = world_new(SLOPPY_QUORUM);

    for (unsigned host = 0; host < 2; host++) {
        world->sent_size = 0;
        miss_write(world, host, "SET k ~7000000");
        run_seconds(world, 20);
        ck_assert_uint_lt(world->sent_size, 6 * 7000000);
    }
    world_free(world);
}

TEST(one_thin_node_does_not_delay_the_writes_of_others)
{
    struct world *world = world_new(LINEARIZABLE);

    world->thin_host = 0;
    for (unsigned i = 0; i < 6; i++) {
        const char *pattern = i % 2 == 0 ? "SET k ~2000000" : "MSET k ~2000000 j 1";
        send_command(world, 1 + i % 3, pattern)->due_ns = world->cluster.now_ns + 300 * NS_PER_MS;
        await_replies(world);
    }
    run_on_each(world, "GET k =2000000");
    world_free(world);
}

TEST(a_new_link_is_not_assumed_to_be_fast)
{
    struct world *world = world_new(LARGE_WINDOWS);

    run_together(world, 16, "SET k# ~2000000");
    world_free(world);
}

/* Return the host that is no replica of the key k in a new world, whose links stay unmeasured. */
static unsigned find_outsider(void)
{
    struct world *world = world_new(LINEARIZABLE);

    run_command(world, 0, "SET k ~100000");
    unsigned outsider = host_without_key(world);
    world_free(world);
    return outsider;
}

/* Each size lies just below or above a threshold: that of a large message, of a separate value, of
 * the room on a link before and after it is measured, of the first window, and of pages. All the
 * writes of a burst find the links idle when they begin. */
TEST(forwarded_writes_of_every_size_succeed)
{
    static const unsigned SIZES[] = {16383,  16384,  65535,  65536,  131072,  131073, 150000,
                                     170000, 250000, 262144, 262145, 4194304, 4194305};
    unsigned outsider = find_outsider();
    char pattern[32];

    for (size_t i = 0; i < ARRAY_COUNT(SIZES); i++) {
        struct world *world = world_new(LINEARIZABLE);
        unsigned count = SIZES[i] < 1000000 ? 12 : 1;
        (void)snprintf(pattern, sizeof(pattern), "SET k ~%u", SIZES[i]);
        run_on_one(world, outsider, 300, "SET {k}# 1"); /* Admission control now allows a burst. */
        run_on_one(world, outsider, count, pattern);
        run_on_one(world, outsider, count, pattern);
        world_free(world);
    }
}

/* Four round trips take more than half of the timeout. */
TEST(forwarded_writes_succeed_on_a_long_link)
{
    unsigned outsider = find_outsider();
    struct world *world = world_new(LINEARIZABLE);

    world->one_way_ns = 70 * NS_PER_MS;
    cluster_run(&world->cluster, 2 * NS_PER_SECOND);
    for (unsigned i = 0; i < 3; i++) { /* Admission control then allows a burst. */
        run_on_one(world, outsider, 150, "SET {k}# 1");
    }
    for (unsigned i = 0; i < 4; i++) {
        for (unsigned k = 0; k < 4; k++) {
            (void)send_command(world, outsider, "SET {k}# ~155000");
        }
        cluster_run(&world->cluster, 4 * NS_PER_SECOND);
    }
    await_replies(world);
    world_free(world);
}

/* Each job is small enough to be forwarded, but together they need seconds. */
TEST(forwarded_transactions_do_not_fill_a_link)
{
    unsigned outsider = find_outsider();
    struct world *world = world_new(LINEARIZABLE);

    for (unsigned i = 0; i < 3; i++) { /* Admission control then allows a burst. */
        run_on_one(world, outsider, 1000, "SET {k}# 1");
    }
    run_on_one(world, outsider, 40, "RPUSH {k}# ~240000");
    ck_assert_uint_lt(world->longest_delay_ns, NS_PER_SECOND);
    world_free(world);
}

/* No value is large, but the node that runs the MSET reads hundreds of them at once. Most of its
 * keys have short values, so that it does not move to a replica of the others. */
TEST(the_reads_of_a_transaction_share_the_window)
{
    enum { KEYS_COUNT = 250 };
    static const unsigned VALUE_SIZES[] = {800, 1100, 15000};
    unsigned outsider = find_outsider();
    struct world *world = world_new(LINEARIZABLE);
    struct arena arena;

    arena_init(&arena, 1024);
    for (size_t i = 0; i < ARRAY_COUNT(VALUE_SIZES); i++) {
        const char *pattern = "MSET";
        for (unsigned key = 0; key < KEYS_COUNT; key++) {
            run_command(world, (outsider + 1) % NODES_COUNT,
                        arena_printf(&arena, "SET {k}%u ~%u", key, VALUE_SIZES[i]));
            pattern = arena_printf(&arena, "%s %u 1 {k}%u 1", pattern, key, key);
        }
        world->longest_delay_ns = 0;
        run_command(world, outsider, pattern);
        ck_assert_uint_lt(world->longest_delay_ns, NS_PER_SECOND / 2);
    }
    arena_release(&arena);
    world_free(world);
}

TEST(a_single_read_of_a_transaction_passes_large_values)
{
    unsigned outsider = find_outsider();
    struct world *world = world_new(LINEARIZABLE);

    run_command(world, outsider, "SET {k}medium ~15000");
    run_command(world, outsider, "RF.SET {k}large ~200000");
    for (unsigned i = 0; i < 200; i++) {
        (void)send_command(world, outsider, "RF.GET {k}large");
    }
    run_seconds(world, 1);
    for (unsigned i = 0; i < 8; i++) { /* Its first key decides where a command runs. */
        struct sent_command *command =
            send_command(world, outsider, "MGET first# {k}medium =15000");
        command->due_ns = world->cluster.now_ns + SMALL_MAX_MS * NS_PER_MS;
        run_seconds(world, 1);
    }
    await_replies(world);
    world_free(world);
}

/* The commands are small, but the commit of a forwarded one includes its reply. */
TEST(receipts_do_not_fill_a_link)
{
    enum { LISTS_COUNT = 30 };
    unsigned outsider = find_outsider();
    struct world *world = world_new(LINEARIZABLE);
    char pushes[LISTS_COUNT][32], pops[LISTS_COUNT][32];

    for (unsigned i = 0; i < LISTS_COUNT; i++) {
        (void)snprintf(pushes[i], sizeof(pushes[i]), "RPUSH {k}%u ~200000", i);
        run_command(world, (outsider + 1) % NODES_COUNT, pushes[i]);
    }
    for (unsigned i = 0; i < LISTS_COUNT; i++) {
        (void)snprintf(pops[i], sizeof(pops[i]), "LPOP {k}%u =200000", i);
        (void)send_command(world, outsider, pops[i]);
    }
    await_replies(world);
    world_free(world);
}

/* A key that only some replicas list is read, and that read repairs the others. */
TEST(a_page_of_keys_waits_for_its_reads)
{
    struct world *world = world_new(LINEARIZABLE);

    for (unsigned host = 0; host < NODES_COUNT; host++) {
        miss_write(world, host, "RF.SET {k}# ~4000000");
        run_command(world, host, "KEYS {k}*");
    }
    world_free(world);
}

TEST(reads_that_wait_for_a_link_do_not_fill_admission)
{
    struct world *world = world_new(LINEARIZABLE);

    run_command(world, 0, "SET k ~100000");
    unsigned host = host_without_key(world);
    run_on_one(world, host, 400, "GET k =100000");
    run_command(world, 0, "SET k ~250000");
    run_on_one(world, host, 200, "GET k =250000");
    run_command(world, 0, "SET k ~1000000");
    run_on_one(world, host, 200, "GET k =1000000");
    world_free(world);
}

TEST(reads_of_large_siblings_are_not_shed)
{
    struct world *world = world_new(LINEARIZABLE);

    run_command(world, 0, "SET k ~100000");
    unsigned host = host_without_key(world);
    run_together(world, 2, "RF.SET k ~50000");
    run_on_one(world, host, 400, "RF.GET k =50000");
    world_free(world);
}

/* The responses are several times as large as the queue. */
TEST(reads_take_turns_if_the_queue_of_a_link_is_full)
{
    struct world *world = world_new(SMALL_QUEUES);

    run_command(world, 0, "SET k ~100000");
    unsigned host = host_without_key(world);
    run_on_one(world, host, 200, "GET k =100000");
    run_on_one(world, host, 200, "EVAL_RO return\tredis.call('GET',KEYS[1]) 1 k =100000");
    world_free(world);
}

/* The upload takes longer than the term of a forwarded job. */
TEST(a_forwarded_transaction_outlasts_its_term)
{
    struct world *world = world_new(LINEARIZABLE);

    run_command(world, 0, "SET k ~100000");
    unsigned host = host_without_key(world);
    run_command(world, 0, "SET k ~4000000");
    run_command(world, host, "COPY k j#");
    run_command(world, host, "RENAME k j");
    run_command(world, host, "GET j =4000000");
    run_command(world, 0, "SET k ~4000000");
    run_on_one(world, host, 6, "COPY k j#");
    run_command(world, 0, "SET k ~25000000");
    send_command(world, host, "COPY k j#")->due_ns += LARGE_MAX_MS * NS_PER_MS;
    run_seconds(world, LARGE_MAX_MS / 1000);
    await_replies(world);
    world_free(world);
}

/* SYNC reads the snapshots of all members through one node. */
TEST(pages_of_snapshots_share_the_window)
{
    struct world *world = world_new(LINEARIZABLE);

    run_together(world, 16, "SET k# ~3000000");
    run_seconds(world, 10);
    world->sent_size = 0;
    world->longest_delay_ns = 0;
    cluster_send(&world->cluster, 0, cluster_connect(&world->cluster, 0, LISTENER_STANDALONE),
                 BYTES_LITERAL("REPLCONF capa eof\r\nSYNC\r\n"));
    run_seconds(world, 30);
    ck_assert_uint_gt(world->sent_size, 3000000);
    ck_assert_uint_lt(world->longest_delay_ns, 300 * NS_PER_MS);
    world_free(world);
}

TEST(pages_of_keys_share_the_window)
{
    struct world *world = world_new(LINEARIZABLE);

    for (unsigned i = 0; i < 300; i++) {
        run_command(world, i % NODES_COUNT,
                    "EVAL for\ti=1,10\tdo\tredis.call('SET',ARGV[1]..ARGV[2]..i,1)\tend 0 ~1000 #");
    }
    run_together(world, NODES_COUNT, "KEYS *");
    run_together(world, 16, "SCAN 0 COUNT 3000");
    world_free(world);
}

TEST(pages_of_changes_share_the_window)
{
    struct world *world = world_new(LINEARIZABLE);

    run_command(world, 0, "RF.CHANGES CREATE consumer NOW");
    run_together(world, 200, "SET k# ~30000");
    run_seconds(world, 3);
    run_together(world, 24, "RF.CHANGES READ consumer");
    world_free(world);
}

/* The first write of k is due, and its read meets a large sibling that only one replica has. */
TEST(a_page_of_changes_waits_for_its_reads)
{
    struct world *world = world_new(LINEARIZABLE);

    run_command(world, 0, "RF.SETN 4 4 1 FORCE");
    run_seconds(world, 10);
    /* No small requests run, because a reply with their changes would hide the failure. */
    (void)send_command(world, 0, "RF.CHANGES CREATE consumer NOW");
    cluster_run(&world->cluster, 3 * NS_PER_SECOND);
    (void)send_command(world, 0, "RF.SET k small");
    cluster_run(&world->cluster, 3 * NS_PER_SECOND);
    (void)send_command(world, 0, "RF.SET k ~4000000");
    cluster_run(&world->cluster, 100 * NS_PER_MS);
    (void)send_command(world, 1, "RF.CHANGES READ consumer");
    cluster_run(&world->cluster, 30 * NS_PER_SECOND);
    ck_assert_uint_eq(world->waiting_count, 0);
    world_free(world);
}

/* Await one more reply on the connection of `command`, which must contain a value of `size`. */
static void expect_message(struct world *world, struct sent_command *command, size_t size)
{
    *command = (struct sent_command){.pattern = "a message",
                                     .due_ns = world->cluster.now_ns + LARGE_MAX_MS * NS_PER_MS,
                                     .value_size = size};
    resp_client_init(&command->parser, SIZE_MAX);
    world->waiting_count++;
}

/* The second message waits behind values that need longer than a stalled member is awaited. */
TEST(published_messages_share_the_window)
{
    struct world *world = world_new(LINEARIZABLE);
    struct sent_command *subscriber = send_command(world, 1, "SUBSCRIBE channel");

    await_replies(world);
    expect_message(world, subscriber, 8000000);
    run_command(world, 0, "PUBLISH channel ~8000000");

    for (unsigned i = 0; i < 8; i++) {
        (void)send_command(world, 0, "SET k# ~2000000");
    }
    expect_message(world, subscriber, 12000000);
    run_command(world, 0, "PUBLISH channel ~12000000");
    world_free(world);
}

/* While a disk hangs, some quorums need the thin node, and others do not. */
TEST(a_transaction_waits_for_a_thin_node_that_it_needs)
{
    struct world *world = world_new(LINEARIZABLE);

    world->thin_host = 0;
    cluster_hang_disk(&world->cluster, 1, world->cluster.now_ns + 600 * NS_PER_SECOND);
    for (unsigned i = 0; i < 8; i++) { /* The node notices the hang only when it writes. */
        (void)send_command(world, 2, "SET small# 1");
    }
    cluster_run(&world->cluster, 10 * NS_PER_SECOND);
    run_on_each(world, "MSET k# ~2500000 j 1");
    world_free(world);
}

enum change { JOIN, LEAVE, REPLACEMENT, HIGHER_N };

static void admit(struct world *world, unsigned via, const char *replaced)
{
    struct host *host = &world->cluster.hosts[NODES_COUNT];
    /* With this weight, a node that replaces none becomes a replica of every key. */
    unsigned weight = replaced == NULL ? 8 : 1;
    struct resp_value reply;

    do { /* The reply is null until the members have agreed. */
        cluster_run(&world->cluster, 10 * NS_PER_MS);
        reply = cluster_call(&world->cluster, via, 0, "RF.JOIN %s %s \"\" %u %s %s LEVEL %u",
                             host->name, host->address, weight, replaced != NULL ? "REPLACE" : "",
                             replaced != NULL ? replaced : "", host->feature_level);
        ck_assert_int_ne(reply.type, RESP_ERROR);
    } while (reply.type != RESP_BULK);
    buf_put_bytes(&host->admission, reply.text);
    host->is_initial = false;
    cluster_start(&world->cluster, NODES_COUNT);
}

/* Return a world that is ready for `change`. Except in a replacement, the writes of k will need the
 * replica that it adds. */
static struct world *world_before(enum change change, unsigned replica)
{
    struct world *world =
        world_new(change == JOIN || change == LEAVE ? READ_ONE_WRITE_ALL : LINEARIZABLE);

    world->one_way_ns = 20 * NS_PER_MS;
    if (change == REPLACEMENT) {
        cluster_kill(&world->cluster, replica, false /* power */);
        cluster_run(&world->cluster, 15 * NS_PER_SECOND);
    }
    cluster_run(&world->cluster, 2 * NS_PER_SECOND);
    return world;
}

/* Begin `change`. If it takes a node away, that is `replica`. */
static void begin_change(struct world *world, enum change change, unsigned replica)
{
    struct cluster *cluster = &world->cluster;
    const char *name = cluster->hosts[replica].name;
    unsigned via = (replica + 1) % NODES_COUNT;

    if (change == LEAVE) {
        ck_assert_int_ne(cluster_call(cluster, via, 0, "RF.LEAVE %s", name).type, RESP_ERROR);
    } else if (change == HIGHER_N) {
        ck_assert_int_ne(cluster_call(cluster, via, 0, "RF.SETN 4 1 4").type, RESP_ERROR);
    } else {
        admit(world, via, change == REPLACEMENT ? name : NULL);
    }
}

/* Send `pattern` to `host`, and begin `change` after `delay_ms`. Small writes of k follow, because
 * a replica refuses a write that arrives seconds after a newer one. */
static void write_during(enum change change, unsigned outsider, unsigned host, const char *pattern,
                         unsigned delay_ms)
{
    unsigned replica = (outsider + 3) % NODES_COUNT;
    struct world *world = world_before(change, replica);
    const struct sent_command *write = send_command(world, host, pattern);

    cluster_run(&world->cluster, delay_ms * NS_PER_MS);
    begin_change(world, change, replica);
    while (world->waiting_count > 0) {
        ck_assert_msg(world->cluster.now_ns <= write->due_ns, "a reply is missing");
        cluster_run(&world->cluster, 500 * NS_PER_MS);
        if (write->pattern != NULL) {
            (void)send_command(world, (outsider + 2) % NODES_COUNT, "SET k 1");
        }
    }
    world_free(world);
}

TEST(large_writes_succeed_while_their_replicas_change)
{
    static const char *const PATTERNS[] = {"SET k ~250000", "SET k ~3000000", "SET k ~5000000",
                                           "MSET k ~3000000 {k}2 1"};
    unsigned outsider = find_outsider();

    for (enum change change = JOIN; change <= HIGHER_N; change++) {
        for (unsigned i = 0; i < ARRAY_COUNT(PATTERNS); i++) {
            unsigned host = (outsider + (i + change) % 2) % NODES_COUNT;
            write_during(change, outsider, host, PATTERNS[i], 0 /* delay_ms */);
        }
    }
}

/* The change takes effect at the end of the upload, during the query, or during the write phase. */
static void raise_n_at_each_phase(unsigned outsider, unsigned host)
{
    struct world *world = world_before(HIGHER_N, HOST_NONE);
    const struct sent_command *write = send_command(world, host, "SET k ~3000000");
    unsigned duration_ms = 0;

    for (; write->pattern != NULL; duration_ms++) {
        cluster_run(&world->cluster, NS_PER_MS);
    }
    world_free(world);
    for (unsigned before_ms = 120; before_ms <= 440; before_ms += 40) {
        write_during(HIGHER_N, outsider, host, "SET k ~3000000", duration_ms - before_ms);
    }
}

TEST(a_write_may_need_a_new_replica_in_any_phase)
{
    unsigned outsider = find_outsider();

    raise_n_at_each_phase(outsider, (outsider + 1) % NODES_COUNT);
}

TEST(a_forwarded_write_may_need_a_new_replica_in_any_phase)
{
    unsigned outsider = find_outsider();

    raise_n_at_each_phase(outsider, outsider);
}

/* The small requests would wait behind a value that travelled in the part. */
TEST(a_new_replica_gets_the_upload_of_a_transaction)
{
    struct world *world = world_new(LINEARIZABLE);

    (void)send_command(world, (find_outsider() + 1) % NODES_COUNT, "MSET k ~4000000 {k}2 1");
    run_command(world, 0, "RF.SETN 4 1 4");
    world_free(world);
}

TEST(a_returning_replica_gets_the_upload_of_a_transaction)
{
    struct world *world = world_new(LINEARIZABLE);

    run_command(world, 0, "SET k ~100000");
    unsigned outsider = host_without_key(world), returning = (outsider + 2) % NODES_COUNT;
    (void)send_command(world, (outsider + 1) % NODES_COUNT, "MSET k ~4000000 {k}2 1");
    cluster_kill(&world->cluster, returning, false /* power */);
    cluster_run(&world->cluster, NS_PER_SECOND);
    cluster_start(&world->cluster, returning);
    await_replies(world);
    ck_assert_uint_lt(world->longest_delay_ns, NS_PER_SECOND);
    world_free(world);
}

/* While a value crosses the thin link to one replica, each read that asks this replica finds it
 * outdated. The other replicas complete the repair. */
static void read_beside_a_thin_replica(enum variant variant)
{
    enum { VALUE_SIZE = 3000000 };
    unsigned outsider = find_outsider(), host = (outsider + 1) % NODES_COUNT;

    for (unsigned thin = 2; thin < NODES_COUNT; thin++) {
        struct world *world = world_new(variant);
        world->thin_host = (outsider + thin) % NODES_COUNT;
        run_command(world, host, "SET k ~1000000");
        run_command(world, host, "SET k 1"); /* The link has now been measured. */
        run_seconds(world, 3);
        world->thin_size = 0;
        (void)send_command(world, host, "SET k ~3000000");
        cluster_run(&world->cluster, 500 * NS_PER_MS); /* The other replicas have the value. */
        for (unsigned i = 0; i < 30; i++) {
            cluster_run(&world->cluster, 60 * NS_PER_MS);
            (void)send_command(world, host, "RF.WITH R 3 GET k =3000000");
        }
        await_replies(world);
        run_seconds(world, 10);
        ck_assert_uint_lt(world->thin_size, 4 * VALUE_SIZE);
        world_free(world);
    }
}

TEST(read_repairs_do_not_pile_up)
{
    read_beside_a_thin_replica(LINEARIZABLE);
}

TEST(unacknowledged_read_repairs_do_not_pile_up)
{
    read_beside_a_thin_replica(QUORUM_DATABASE);
}

/* The other nodes tell each other the new store epoch of that node. */
TEST(a_lost_disk_does_not_block_the_links_of_other_nodes)
{
    struct world *world = world_new(LINEARIZABLE);

    run_command(world, 0, "SET k ~100000");
    unsigned outsider = host_without_key(world);
    (void)send_command(world, (outsider + 1) % NODES_COUNT, "SET k ~4000000");
    cluster_kill(&world->cluster, outsider, true /* power */);
    storage_close(cluster_take_directory(&world->cluster, outsider).storage);
    cluster_run(&world->cluster, NS_PER_SECOND / 2);
    cluster_start(&world->cluster, outsider);
    await_replies(world);
    ck_assert_uint_lt(world->longest_delay_ns, NS_PER_SECOND);
    world_free(world);
}

/* The links of the outsider are idle, but each replica has seconds of uploads for the others. A
 * write that waited behind them would arrive late, after a newer write of its key. */
TEST(a_forwarded_write_does_not_wait_behind_uploads)
{
    struct world *world = world_new(LINEARIZABLE);

    run_command(world, 0, "SET k ~100000");
    unsigned outsider = host_without_key(world);
    for (unsigned i = 1; i < NODES_COUNT; i++) {
        (void)send_command(world, (outsider + i) % NODES_COUNT, "SET {k}# ~4000000");
    }
    (void)send_command(world, outsider, "SET k ~100000");
    run_seconds(world, 1);
    run_command(world, outsider, "SET k 1");
    world_free(world);
}

/* The links are idle when the first write arrives, and full when its query has ended. */
TEST(a_write_does_not_wait_behind_an_upload_that_began_during_its_query)
{
    struct world *world = world_new(LINEARIZABLE);

    run_command(world, 0, "SET k ~100000");
    unsigned outsider = host_without_key(world), host = (outsider + 1) % NODES_COUNT;
    run_command(world, host, "SET k ~100000");
    world->one_way_ns = 20 * NS_PER_MS;
    (void)send_command(world, host, "SET k ~100000");
    for (unsigned i = 0; i < 5; i++) {
        (void)send_command(world, host, "SET {k}# ~900000");
    }
    run_seconds(world, 1);
    run_command(world, outsider, "SET k 1");
    world_free(world);
}

/* With R = 1, a read knows of no other copy, and must make sure that W replicas have the value. */
TEST(a_repair_on_a_slow_link_omits_a_value_that_the_replica_has)
{
    struct world *world = world_new(READ_ONE_WRITE_ALL);

    run_on_one(world, 0, 3, "SET k ~900000"); /* The links have now been measured. */
    uint64_t before = world->sent_size;
    run_on_one(world, 0, 10, "GET k =900000");
    ck_assert_uint_lt(world->sent_size - before, 900000);
    world_free(world);
}

/* The coordinator has missed the write. Its own links are idle while it fetches the value. */
TEST(a_repair_does_not_return_a_value_to_its_source)
{
    enum { VALUE_SIZE = 3000000 };
    unsigned host = (find_outsider() + 1) % NODES_COUNT;
    struct world *world = world_new(LINEARIZABLE);

    miss_write(world, host, "SET k ~3000000");
    world->thin_host = host;
    uint64_t before = world->sent_size;
    run_command(world, host, "GET k =3000000");
    run_seconds(world, 10);
    ck_assert_uint_ge(world->thin_size, VALUE_SIZE);
    ck_assert_uint_lt(world->sent_size - before - world->thin_size, VALUE_SIZE);
    world_free(world);
}

TEST(the_window_follows_the_link)
{
    struct world *world = world_new(LINEARIZABLE);

    world->bytes_per_s = FAST_BYTES_PER_S;
    run_together(world, 8, "SET k ~4000000");
    world->bytes_per_s = 3 * THIN_BYTES_PER_S;
    run_on_each(world, "SET k ~4000000");
    world->bytes_per_s = FAST_BYTES_PER_S;
    world->one_way_ns = 50 * NS_PER_MS;
    run_on_each(world, "SET k ~4000000");
    send_command(world, 0, "SET k ~4000000")->due_ns = world->cluster.now_ns + 700 * NS_PER_MS;
    await_replies(world);
    world_free(world);
}

TEST(a_write_is_invisible_until_its_value_has_arrived)
{
    struct world *world = world_new(LINEARIZABLE);

    run_command(world, 0, "SET k ~10");
    for (unsigned host = 0; host < NODES_COUNT; host++) {
        struct sent_command *lost = send_command(world, host, "SET k ~4000000");
        world->waiting_count--;
        run_seconds(world, 2);
        cluster_kill(&world->cluster, host, false /* power */);
        ck_assert_ptr_nonnull(lost->pattern);
        cluster_start(&world->cluster, host);
        cluster_run(&world->cluster, 5 * NS_PER_SECOND);
        run_on_each(world, "GET k =10");
    }
    world_free(world);
}

/* Run a command without small requests beside it, which would make the parts of a commit small.
 * Return its reply, if that is an integer. */
static int64_t run_alone(struct world *world, unsigned host, const char *pattern)
{
    const struct sent_command *command = send_command(world, host, pattern);

    while (command->pattern != NULL) {
        ck_assert_msg(world->cluster.now_ns <= command->due_ns, "a reply is missing");
        cluster_run(&world->cluster, SMALL_INTERVAL_MS * NS_PER_MS);
    }
    return command->integer;
}

/* Each large part occupies its links for 0.7 s, and delays the questions and probes behind it. */
TEST(a_part_that_fills_a_link_does_not_abort_its_commit)
{
    struct world *world = world_new(LARGE_WINDOWS);

    for (unsigned host = 0; host < NODES_COUNT; host++) {
        run_alone(world, host, "MSET a 1 b 1 c ~900000 d ~900000");
        run_alone(world, host, "MSET a 1 b 1 c ~900000"); /* This one has only one part. */
    }
    world_free(world);
}

TEST(a_part_of_small_values_does_not_abort_its_commit)
{
    struct world *world = world_new(LINEARIZABLE);

    for (unsigned host = 0; host < NODES_COUNT; host++) {
        run_alone(world, host,
                  "EVAL for\ti=1,300\tdo\tredis.call('SET','{k}'..i,ARGV[1])end 0 ~12000");
    }
    world_free(world);
}

/* The subscription waits behind the part for longer than a slow node is awaited. */
TEST(a_subscriber_is_counted_although_a_part_has_filled_its_links)
{
    struct world *world = world_new(LINEARIZABLE);
    uint64_t idle_size = world->sent_size;

    (void)send_command(world, 0,
                       "EVAL for\ti=1,60\tdo\tredis.call('SET','{k}'..i,ARGV[1])end 0 ~12000");
    while (world->sent_size - idle_size < 60 * 12000) {
        cluster_run(&world->cluster, NS_PER_MS);
    }
    (void)run_alone(world, 0, "SUBSCRIBE channel");
    struct sent_command *publishers[NODES_COUNT];
    for (unsigned host = 0; host < NODES_COUNT; host++) {
        publishers[host] = send_command(world, host, "PUBLISH channel message");
    }
    await_replies(world);
    for (unsigned host = 0; host < NODES_COUNT; host++) {
        ck_assert_int_eq(publishers[host]->integer, 1);
    }
    world_free(world);
}

UNIT_MAIN(a_subscriber_is_counted_although_a_part_has_filled_its_links,
          a_part_that_fills_a_link_does_not_abort_its_commit,
          a_part_of_small_values_does_not_abort_its_commit,
          a_single_read_of_a_transaction_passes_large_values,
          the_reads_of_a_transaction_share_the_window, receipts_do_not_fill_a_link,
          a_page_of_keys_waits_for_its_reads,
          a_write_does_not_wait_behind_an_upload_that_began_during_its_query,
          a_repair_on_a_slow_link_omits_a_value_that_the_replica_has,
          a_repair_does_not_return_a_value_to_its_source, a_conflict_does_not_repeat_an_upload,
          a_value_that_a_conflict_has_changed_is_uploaded_again,
          a_forwarded_write_does_not_wait_behind_uploads, read_repairs_do_not_pile_up,
          unacknowledged_read_repairs_do_not_pile_up,
          a_lost_disk_does_not_block_the_links_of_other_nodes, a_value_crosses_each_link_once,
          concurrent_writes_of_one_key_succeed, a_large_value_is_read_while_it_is_replaced,
          many_medium_values_share_the_window, pages_take_as_long_as_they_need,
          transactions_send_their_values_ahead, concurrent_transactions_of_one_key_succeed,
          siblings_and_quorum_databases_have_large_records, a_read_waits_for_its_repair,
          hints_and_pulls_are_not_repeated, one_thin_node_does_not_delay_the_writes_of_others,
          a_new_link_is_not_assumed_to_be_fast, forwarded_transactions_do_not_fill_a_link,
          reads_that_wait_for_a_link_do_not_fill_admission, reads_of_large_siblings_are_not_shed,
          reads_take_turns_if_the_queue_of_a_link_is_full,
          a_forwarded_transaction_outlasts_its_term, pages_of_keys_share_the_window,
          pages_of_changes_share_the_window, a_page_of_changes_waits_for_its_reads,
          pages_of_snapshots_share_the_window, published_messages_share_the_window,
          a_transaction_waits_for_a_thin_node_that_it_needs,
          a_new_replica_gets_the_upload_of_a_transaction, forwarded_writes_of_every_size_succeed,
          forwarded_writes_succeed_on_a_long_link, large_writes_succeed_while_their_replicas_change,
          a_write_may_need_a_new_replica_in_any_phase,
          a_forwarded_write_may_need_a_new_replica_in_any_phase,
          a_returning_replica_gets_the_upload_of_a_transaction, the_window_follows_the_link,
          a_write_is_invisible_until_its_value_has_arrived)
