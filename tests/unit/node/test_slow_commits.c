/* tests/unit/node/test_slow_commits.c - a request waits for a commit for as long as that commit
 * makes progress, and no longer.
 *
 * Four nodes have the default timeouts, and one of them is no replica of a given key. A client of
 * n1 runs one large transaction. Once that holds locks, clients of the other nodes keep sending
 * small commands for its keys. */
#include "base/mutant.h"
#include "base/time_units.h"
#include "keyspace/modules.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum {
    NODES = 4,
    CLIENTS_MAX = 64,
    PACKET_SIZE = 16 * 1024,
    PAUSE_MS = 50, /* Between the commands of a client. */
    RUN_MAX_MS = 300000,
};

/* In these commands, each %u is the number of a key of the large transaction. */
static const char *const READS[] = {"GET %u", "MGET %u %u", "KEYS %u", "STRLEN %u", NULL};
static const char *const MIXED[] = {"GET %u",         "SET %u 1",        "INCR %u", "MGET %u %u",
                                    "MSET %u 1 %u 1", "SCAN 0 MATCH %u", NULL};

static const char WRITES_ALL[] = "for key = 1, ARGV[1] do redis.call('SET', key, ARGV[2]) end";
/* This one takes shared locks, which a read does not wait for. */
static const char READS_ALL[] =
    "for key = 1, ARGV[1] do redis.call('GET', key) end redis.call('SET', 'done', ARGV[2])";

enum mutant mutant_on = MUTANT_none;

struct client {
    unsigned host;
    uint64_t id;
    const char *command;
    uint64_t sent_ns, next_ns; /* `sent_ns` is 0 between two commands. */
    struct resp_client parser;
};

static struct {
    struct cluster cluster;
    uint64_t bytes_per_s; /* Of each link; 0: no limit. */
    uint64_t busy_until_ns[NODES][NODES], packet_delay_ns;
    unsigned keys_count, commands_count;
    struct client clients[CLIENTS_MAX]; /* The first one sends the large transaction. */
    unsigned clients_count;
    bool has_failed; /* n1 is dead, paused or cut off. */
    bool is_cut;     /* n1 reaches only n2. */
    bool allows_errors;
    unsigned errors_count, uncertain_count;
    uint64_t longest_ns; /* Of the small commands. */
} world;

/* -- The network and the clients. */

static struct route route(struct cluster *cluster, unsigned from, unsigned to)
{
    return (struct route){.delay_ns = cluster->network_ns + world.packet_delay_ns,
                          .is_cut = world.is_cut && MIN(from, to) == 0 && MAX(from, to) > 1};
}

static void transmit(unsigned from, struct connection_bytes sent)
{
    struct cluster *cluster = &world.cluster;
    unsigned to = cluster_far_host(cluster, sent.id);

    for (size_t at = 0; at < sent.bytes.size && to != HOST_NONE; at += PACKET_SIZE) {
        size_t size = MIN((size_t)PACKET_SIZE, sent.bytes.size - at);
        uint64_t *busy_ns = &world.busy_until_ns[from][to];
        *busy_ns = MAX(*busy_ns, cluster->now_ns) + size * NS_PER_SECOND / world.bytes_per_s;
        world.packet_delay_ns = *busy_ns - cluster->now_ns;
        cluster_transmit(cluster, sent.id, (struct bytes){sent.bytes.data + at, size});
    }
    world.packet_delay_ns = 0;
}

static void on_output(struct client *client, struct bytes bytes)
{
    uint64_t now_ns = world.cluster.now_ns;
    struct resp_value reply;
    struct arena arena;

    arena_init(&arena, 1024);
    ck_assert_int_eq(resp_client_feed(&client->parser, bytes), OK);
    if (resp_client_next(&client->parser, &arena, &reply) == OK) {
        ck_assert_msg(reply.type != RESP_ERROR || world.allows_errors ||
                          (client->host == 0 && world.is_cut),
                      "%s on n%u after %u ms: %.*s", client->command, client->host + 1,
                      (unsigned)((now_ns - client->sent_ns) / NS_PER_MS), (int)reply.text.size,
                      reply.text.data);
        if (client != world.clients) {
            world.errors_count += reply.type == RESP_ERROR;
            world.uncertain_count += resp_is_error(&reply, "UNCERTAIN");
            world.longest_ns = MAX(world.longest_ns, now_ns - client->sent_ns);
        }
        client->sent_ns = 0;
        client->next_ns = now_ns + PAUSE_MS * NS_PER_MS;
    }
    arena_release(&arena);
}

static bool observe(struct cluster *cluster, unsigned index, struct effect *effect)
{
    (void)cluster;
    if (effect->type == EFFECT_PEER_SEND && world.bytes_per_s > 0) {
        transmit(index, effect->peer_send);
        return false;
    }
    for (unsigned i = 0; effect->type == EFFECT_CLIENT_SEND && i < world.clients_count; i++) {
        if (world.clients[i].id == effect->client_send.id) {
            on_output(&world.clients[i], effect->client_send.bytes);
        }
    }
    return true;
}

static struct client *add_client(unsigned host, const char *command)
{
    ck_assert_uint_lt(world.clients_count, CLIENTS_MAX);
    struct client *client = &world.clients[world.clients_count++];

    *client = (struct client){.host = host,
                              .id = cluster_connect(&world.cluster, host, LISTENER_STANDALONE),
                              .command = command};
    resp_client_init(&client->parser, SIZE_MAX);
    return client;
}

static void add_clients(const char *const *commands)
{
    for (; *commands != NULL; commands++) {
        for (unsigned host = 1; host < NODES; host++) {
            (void)add_client(host, *commands);
        }
    }
}

static void send_line(struct client *client, const char *line)
{
    client->sent_ns = world.cluster.now_ns;
    cluster_send(&world.cluster, client->host, client->id, bytes_of(line));
    cluster_send(&world.cluster, client->host, client->id, BYTES_LITERAL("\r\n"));
}

/* The keys are among the first hundred, which the large transaction has locked by now. */
static void send_small(struct client *client)
{
    unsigned key = 1 + world.commands_count++ % 99;
    char line[64];
    size_t size = 0;

    for (const char *at = client->command; *at != '\0'; at++) {
        if (*at == '%') {
            size += (size_t)snprintf(line + size, sizeof(line) - size, "%u", key++);
            at++;
        } else {
            line[size++] = *at;
        }
    }
    line[size] = '\0';
    send_line(client, line);
}

/* Run for one pause. Return true if a small command waits for its reply. */
static bool run_clients(bool sends)
{
    bool waits = false;

    for (struct client *client = world.clients + 1; client < world.clients + world.clients_count;
         client++) {
        if (sends && client->sent_ns == 0 && client->next_ns <= world.cluster.now_ns &&
            world.cluster.hosts[client->host].paused_until_ns <= world.cluster.now_ns) {
            send_small(client);
        }
    }
    cluster_run(&world.cluster, PAUSE_MS * NS_PER_MS);
    ck_assert_uint_lt(world.cluster.now_ns, RUN_MAX_MS * NS_PER_MS);
    for (unsigned i = 1; i < world.clients_count; i++) {
        waits |= world.clients[i].sent_ns != 0;
    }
    return waits;
}

/* -- The large transaction. */

static const struct locks *locks_of(unsigned host)
{
    return &node_keyspace(world.cluster.hosts[host].core)->vnode.locks;
}

/* Return the holder of the large transaction's locks on a host, or NULL. */
static const struct lock_holder *large_holder(unsigned host)
{
    return locks_of(host)->count >= 100 ? locks_oldest(locks_of(host)) : NULL;
}

static void start(void)
{
    struct cluster *cluster = &world.cluster;

    memset(&world, 0, sizeof(world));
    world.allows_errors = mutant_on != MUTANT_none;
    cluster_init(cluster, NODES);
    cluster_set_members(cluster, NODES);
    cluster->hooks = (struct cluster_hooks){.route = route, .effect = observe};
    cluster->options->partitions = 8;
    cluster->options->peer_queue_max_bytes = 8 << 20; /* A part then has about 500 keys. */
    cluster->options->cache_bytes = 1 << 28;
    for (unsigned i = 0; i < NODES; i++) {
        cluster_start(cluster, i);
    }
    cluster_run(cluster, 3000 * NS_PER_MS);
}

static void set_syncs(uint64_t sync_ms)
{
    for (unsigned i = 0; i < NODES; i++) {
        world.cluster.hosts[i].sync_ns = sync_ms * NS_PER_MS;
    }
}

static void set_turns(uint64_t turn_ms)
{
    for (unsigned i = 0; i < NODES; i++) {
        world.cluster.hosts[i].turn_ns = turn_ms * NS_PER_MS;
    }
}

/* Send the transaction, and run until n2 has locked the keys of its first part. */
static void begin_large(const char *script, unsigned keys_count, int value_size)
{
    struct cluster *cluster = &world.cluster;

    world.keys_count = keys_count;
    send_line(add_client(0, script), arena_printf(&cluster->arena, "EVAL \"%s\" 0 %u 1%0*d", script,
                                                  keys_count, value_size, 0));
    while (large_holder(1) == NULL) {
        ck_assert(cluster_step(cluster, RUN_MAX_MS * NS_PER_MS));
    }
}

/* Run until the transaction has ended everywhere but on n1, and all clients have their replies.
 * Some command must have waited for more than `least_ms`, or the run has shown nothing. With a
 * mutant, some command must have failed. */
static void finish(uint64_t least_ms)
{
    struct cluster *cluster = &world.cluster;

    for (unsigned host = 1; host < NODES; host++) {
        while (large_holder(host) != NULL) {
            (void)run_clients(true /* sends */);
        }
    }
    while (run_clients(false /* sends */) || (world.clients[0].sent_ns != 0 && !world.has_failed)) {
    }
    if (mutant_on == MUTANT_none) {
        ck_assert_uint_gt(world.longest_ns / NS_PER_MS, least_ms);
    } else {
        ck_assert_uint_gt(world.errors_count, 0);
    }
    for (unsigned i = 0; i < world.clients_count; i++) {
        resp_client_release(&world.clients[i].parser);
    }
    cluster_release(cluster);
}

static uint64_t timeout_ms(void)
{
    return world.cluster.options->request_timeout_ms;
}

/* -- Whatever makes the commit slow. */

TEST(requests_wait_for_the_syncs_of_a_commit_in_parts)
{
    start();
    set_syncs(200);
    begin_large(WRITES_ALL, 6000, 8);
    add_clients(MIXED);
    finish(2 * timeout_ms());
}

TEST(requests_wait_for_a_commit_of_few_keys_with_many_bytes)
{
    start();
    set_syncs(200);
    begin_large(WRITES_ALL, 600, 4000);
    add_clients(READS);
    finish(timeout_ms());
}

TEST(requests_wait_for_a_commit_that_crosses_slow_links)
{
    start();
    world.bytes_per_s = 1250 * 1000;
    begin_large(WRITES_ALL, 1000, 6000);
    add_clients(READS);
    finish(2 * timeout_ms());
}

/* Only the coordinator and the two slow voters can tell n2 that the commit is alive. */
static void check_keys_slowly(void)
{
    start();
    world.cluster.hosts[2].read_ns = world.cluster.hosts[3].read_ns = 700 * NS_PER_MS;
    begin_large(WRITES_ALL, 2000, 8);
    (void)add_client(1, "GET %u");
    (void)add_client(1, "SET %u 1");
    finish(2 * timeout_ms());
}

TEST(requests_wait_for_voters_that_check_their_keys_slowly)
{
    check_keys_slowly();
    mutant_on = MUTANT_commit_progress_not_relayed;
    check_keys_slowly();
    mutant_on = MUTANT_none;
}

TEST(transactions_wait_beyond_their_own_time_limit)
{
    const char *const scripts[] = {WRITES_ALL, READS_ALL};

    for (size_t i = 0; i < ARRAY_COUNT(scripts); i++) {
        start();
        world.cluster.options->txn_time_max_ms = 1500;
        set_syncs(150);
        begin_large(scripts[i], 12000, 8);
        add_clients(MIXED);
        finish(world.cluster.options->txn_time_max_ms + timeout_ms());
    }
}

TEST(a_flush_waits_for_a_slow_commit)
{
    start();
    set_syncs(200);
    begin_large(WRITES_ALL, 6000, 8);
    add_clients(READS);
    (void)add_client(1, "FLUSHDB");
    finish(2 * timeout_ms());
}

/* -- Failures. */

enum failure { KILL, PAUSE, FAILURES_COUNT };

static void fail_coordinator(enum failure failure)
{
    world.has_failed = true;
    if (failure == KILL) {
        cluster_kill(&world.cluster, 0, false /* power */);
    } else {
        cluster_pause(&world.cluster, 0, RUN_MAX_MS * NS_PER_MS);
    }
}

TEST(requests_wait_while_a_commit_is_applied_without_its_coordinator)
{
    for (enum failure failure = 0; failure < FAILURES_COUNT; failure++) {
        start();
        begin_large(WRITES_ALL, 12000, 8);
        set_turns(20);
        add_clients(MIXED);
        while (!large_holder(1)->is_decided) {
            (void)run_clients(true /* sends */);
        }
        fail_coordinator(failure);
        finish(timeout_ms());
    }
}

/* The more parts the voters have, the longer they wait for a silent coordinator. */
static void fail_between_parts(enum failure failure)
{
    start();
    set_syncs(100);
    begin_large(WRITES_ALL, 12000, 500);
    add_clients(READS);
    while (locks_of(1)->count < world.keys_count / 2) {
        (void)run_clients(true /* sends */);
    }
    fail_coordinator(failure);
    finish(2 * timeout_ms());
}

TEST(requests_wait_for_the_recovery_of_a_commit)
{
    fail_between_parts(KILL);
    fail_between_parts(PAUSE);
    mutant_on = MUTANT_recovery_is_no_progress;
    fail_between_parts(PAUSE);
    mutant_on = MUTANT_none;
}

/* For one timeout, n1 cannot tell the cut from a slow link, and keeps n2 from a recovery. */
TEST(requests_wait_for_a_coordinator_that_is_cut_off)
{
    start();
    set_syncs(50);
    begin_large(WRITES_ALL, 3000, 8);
    (void)add_client(1, "GET %u");
    (void)add_client(1, "MGET %u %u");
    cluster_run(&world.cluster, 10 * NS_PER_MS); /* All replicas have the locks by then. */
    world.is_cut = world.has_failed = true;
    finish(timeout_ms());
}

TEST(a_stuck_commit_fails_requests_after_their_timeout)
{
    static const char *const PLAIN[] = {"GET %u", "SET %u 1", "KEYS %u", NULL};

    start();
    set_syncs(200);
    begin_large(WRITES_ALL, 12000, 8);
    cluster_run(&world.cluster, PAUSE_MS * NS_PER_MS); /* All replicas have the locks by then. */
    add_clients(PLAIN);
    for (unsigned ms = 0; ms < 2 * timeout_ms(); ms += PAUSE_MS) {
        (void)run_clients(true /* sends */);
    }
    for (unsigned i = 0; i < NODES; i++) {
        cluster_hang_disk(&world.cluster, i, world.cluster.now_ns + 20000 * NS_PER_MS);
    }
    uint64_t hung_ns = world.cluster.now_ns;
    world.allows_errors = true;
    while (run_clients(false /* sends */)) {
    }
    ck_assert_uint_lt((world.cluster.now_ns - hung_ns) / NS_PER_MS, 2 * timeout_ms());
    ck_assert_uint_gt(world.errors_count, 0);
    ck_assert_uint_eq(world.uncertain_count, 0);
    finish(2 * timeout_ms());
}

UNIT_MAIN(requests_wait_for_the_syncs_of_a_commit_in_parts,
          requests_wait_for_a_commit_of_few_keys_with_many_bytes,
          requests_wait_for_a_commit_that_crosses_slow_links,
          requests_wait_for_voters_that_check_their_keys_slowly,
          transactions_wait_beyond_their_own_time_limit, a_flush_waits_for_a_slow_commit,
          requests_wait_while_a_commit_is_applied_without_its_coordinator,
          requests_wait_for_the_recovery_of_a_commit,
          requests_wait_for_a_coordinator_that_is_cut_off,
          a_stuck_commit_fails_requests_after_their_timeout)
