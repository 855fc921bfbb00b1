/* tests/unit/node/test_busy_keys.c - no command starves while other clients keep writing its keys.
 *
 * The clusters have default options and no fault, but slow disks or distant nodes. The writers
 * follow a schedule and wait for nobody. Meanwhile, another client sends its command through each
 * node in turn. No client may get an error, or wait for more than a fixed number of rounds. */
#include "base/time_units.h"
#include "keyspace/stats.h"
#include "node/wiring.h"
#include "ring/membership/change.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum {
    NODES_MAX = 7,
    CONNECTIONS_MAX = 20000,
    WORDS_MAX = 2000,
    LOCAL_DELAY_US = 200,
    WARM_UP_WRITES = 30,
    /* A round is a round trip and two syncs, because one sync may just have begun. */
    PLAIN_ROUNDS = 4,        /* Two queries, the local repair, and the write-back. */
    TRANSACTION_ROUNDS = 20, /* Its own conflicts, and the turn of another coordinator. */
};

struct deployment {
    const char *n;                  /* The option. */
    const char *regions[NODES_MAX]; /* By node. Without regions, all nodes are distant. */
    unsigned nodes_count, one_way_us, sync_ms, writes_per_second;
};

static const struct deployment SLOW_DISKS = {"3", {NULL}, 3, LOCAL_DELAY_US, 10, 600};
static const struct deployment FIVE_REPLICAS = {"5", {NULL}, 5, 30000, 2, 50};
static const struct deployment SIX_NODES = {"3", {NULL}, 6, 1000, 20, 200};
static const struct deployment ONE_FAR_NODE = {"eu=2,us=1", {"us", "eu", "eu"}, 3, 50000, 2, 60};
static const struct deployment TWO_REGIONS = {
    "eu=2,us=2,tie=1", {"eu", "eu", "eu", "us", "us", "us", "tie"}, 7, 50000, 5, 30};

/* In a command, a final # stands for the number of the command, ~N for a value of N bytes, and @N
 * for the keys k0 to kN-1. */
struct scenario {
    const char *writes[2]; /* They take turns. The second may be NULL. */
    const char *command;
    unsigned rounds_max; /* Of the command. 0 stands for TRANSACTION_ROUNDS. */
    unsigned slowdown;   /* Divides the rate of the writes, unless it is 0. */
    const char *setup;   /* Runs `setup_count` times before the writers begin. */
    unsigned setup_count;
    bool is_quorum_database;
};

struct world {
    struct cluster cluster;
    const struct deployment *deployment;
    const struct scenario *scenario;
    /* By connection, each of which has one command: when its reply is due, or 0 once it came. */
    uint64_t due_ns[CONNECTIONS_MAX];
    uint64_t oldest; /* No earlier connection waits. */
    unsigned writes_count;
};

static void fail_scenario(const struct world *world, struct bytes reason)
{
    ck_abort_msg("%s beside %s, on %u nodes with n = %s: %.*s", world->scenario->command,
                 world->scenario->writes[0], world->deployment->nodes_count, world->deployment->n,
                 (int)reason.size, reason.data);
}

static struct route route(struct cluster *cluster, unsigned from, unsigned to)
{
    const struct deployment *deployment = CONTAINER_OF(cluster, struct world, cluster)->deployment;
    const char *const *regions = deployment->regions;
    bool is_local = regions[0] != NULL && strcmp(regions[from], regions[to]) == 0;

    return (struct route){.delay_ns =
                              (is_local ? LOCAL_DELAY_US : deployment->one_way_us) * NS_PER_US};
}

static bool observe(struct cluster *cluster, unsigned index, struct effect *effect)
{
    struct world *world = CONTAINER_OF(cluster, struct world, cluster);

    (void)index;
    if (effect->type == EFFECT_CLIENT_SEND && world->due_ns[effect->client_send.id] != 0) {
        if (effect->client_send.bytes.data[0] == '-') {
            fail_scenario(world, effect->client_send.bytes);
        }
        if (cluster->now_ns > world->due_ns[effect->client_send.id]) {
            fail_scenario(world, BYTES_LITERAL("a reply is late"));
        }
        world->due_ns[effect->client_send.id] = 0;
    }
    return true;
}

static void encode(const char *pattern, unsigned number, struct buf *out)
{
    struct bytes words[WORDS_MAX];
    size_t count = 0;
    struct arena arena;

    arena_init(&arena, 1024);
    char *rest = arena_copy(&arena, pattern, strlen(pattern) + 1);
    for (char *word; (word = strsep(&rest, " ")) != NULL;) {
        int last = (int)strlen(word) - 1;
        if (word[0] == '~') {
            words[count++] = bytes_of(arena_printf(&arena, "%*u", atoi(word + 1), number));
        } else if (word[0] == '@') {
            for (int key = 0; key < atoi(word + 1); key++) {
                words[count++] = bytes_of(arena_printf(&arena, "k%d", key));
            }
        } else if (word[last] == '#') {
            words[count++] = bytes_of(arena_printf(&arena, "%.*s%u", last, word, number));
        } else {
            words[count++] = bytes_of(word);
        }
    }
    resp_client_command(out, words, count);
    arena_release(&arena);
}

/* Send a command on a new connection, and return the id of that connection. */
static uint64_t send_command(struct world *world, unsigned host, const char *pattern,
                             unsigned rounds_max)
{
    struct cluster *cluster = &world->cluster;
    const struct deployment *deployment = world->deployment;
    uint64_t round_ns = 2 * (deployment->one_way_us * NS_PER_US + deployment->sync_ms * NS_PER_MS);
    uint64_t id = cluster_connect(cluster, host, LISTENER_STANDALONE);
    struct buf out;

    ck_assert_uint_lt(id, CONNECTIONS_MAX);
    world->due_ns[id] = cluster->now_ns + rounds_max * round_ns;
    buf_init(&out, SIZE_MAX);
    encode(pattern, (unsigned)id, &out);
    cluster_send(cluster, host, id, buf_bytes(&out));
    buf_release(&out);
    return id;
}

/* Advance the time by `ns`. Return true if a client still waits for its reply. */
static bool run(struct world *world, uint64_t ns)
{
    cluster_run(&world->cluster, ns);
    while (world->oldest < world->cluster.client_last && world->due_ns[world->oldest] == 0) {
        world->oldest++;
    }
    uint64_t due_ns = world->due_ns[world->oldest];
    if (due_ns != 0 && world->cluster.now_ns > due_ns) {
        fail_scenario(world, BYTES_LITERAL("a reply is missing"));
    }
    return due_ns != 0;
}

static void await_replies(struct world *world)
{
    while (run(world, 10 * NS_PER_MS)) {
    }
}

/* Send the next write through one of `hosts_count` nodes, and wait until the one after is due. */
static void write_next(struct world *world, unsigned hosts_count)
{
    const struct scenario *scenario = world->scenario;
    unsigned number = world->writes_count++;
    unsigned host = (1 + number / 2 % hosts_count) % world->deployment->nodes_count;

    (void)send_command(world, host, scenario->writes[scenario->writes[1] != NULL ? number % 2 : 0],
                       TRANSACTION_ROUNDS);
    (void)run(world,
              NS_PER_SECOND * MAX(scenario->slowdown, 1U) / world->deployment->writes_per_second);
}

/* Return a running cluster, which has one more host than it has members. */
static struct world *world_new(const struct scenario *scenario, const struct deployment *deployment)
{
    struct world *world = mem_alloc_zero(1, sizeof(*world));
    struct cluster *cluster = &world->cluster;
    struct buf error;

    world->deployment = deployment;
    world->scenario = scenario;
    cluster_init(cluster, deployment->nodes_count + 1);
    cluster_set_members(cluster, deployment->nodes_count);
    buf_init(&error, 1024);
    ck_assert_int_eq(options_set(cluster->options, "n", deployment->n, &error), OK);
    buf_release(&error);
    cluster->options->r = cluster->options->w = cluster->options->n / 2 + 1;
    cluster->options->partitions = 16;
    if (scenario->is_quorum_database) {
        cluster->options->consistency = CONSISTENCY_QUORUM;
    }
    cluster->now_ns = cluster->stats_ns = NS_PER_SECOND;
    cluster->hooks = (struct cluster_hooks){.route = route, .effect = observe};
    for (unsigned i = 0; i < cluster->hosts_count; i++) {
        cluster->hosts[i].sync_ns = deployment->sync_ms * NS_PER_MS;
        cluster->hosts[i].turn_ns = 100 * NS_PER_US;
        if (i < deployment->nodes_count && deployment->regions[i] != NULL) {
            (void)sprintf(cluster->options->members[i].rack, "%s/%u", deployment->regions[i], i);
        }
    }
    for (unsigned i = 0; i < deployment->nodes_count; i++) {
        cluster_start(cluster, i);
    }
    cluster_run(cluster, 4 * NS_PER_SECOND);
    for (unsigned i = 0; i < scenario->setup_count; i++) {
        (void)send_command(world, 1, scenario->setup, TRANSACTION_ROUNDS);
    }
    await_replies(world);
    return world;
}

static void world_free(struct world *world)
{
    await_replies(world);
    cluster_release(&world->cluster);
    mem_free(world);
}

/* The writes come first through one node, and then through all. */
static void play(struct scenario scenario, const struct deployment *deployment)
{
    struct world *world = world_new(&scenario, deployment);
    const unsigned hosts_counts[] = {1, deployment->nodes_count};
    unsigned rounds_max = scenario.rounds_max != 0 ? scenario.rounds_max : TRANSACTION_ROUNDS;

    for (size_t i = 0; i < ARRAY_COUNT(hosts_counts); i++) {
        for (unsigned j = 0; j < WARM_UP_WRITES; j++) {
            write_next(world, hosts_counts[i]);
        }
        for (unsigned host = 0; host < deployment->nodes_count; host++) {
            uint64_t id = send_command(world, host, scenario.command, rounds_max);
            while (world->due_ns[id] != 0) {
                write_next(world, hosts_counts[i]);
            }
        }
    }
    world_free(world);
}

static void play_everywhere(struct scenario scenario)
{
    play(scenario, &SLOW_DISKS);
    play(scenario, &FIVE_REPLICAS);
    play(scenario, &SIX_NODES);
    play(scenario, &ONE_FAR_NODE);
    play(scenario, &TWO_REGIONS);
}

TEST(a_read_has_at_most_two_queries)
{
    play_everywhere((struct scenario){{"SET k #"}, "GET k", .rounds_max = PLAIN_ROUNDS});
    play_everywhere(
        (struct scenario){{"RF.SET k #", "SET k #"}, "RF.GET k", .rounds_max = PLAIN_ROUNDS});
}

TEST(short_ttls_restart_a_read_at_most_once)
{
    play_everywhere((struct scenario){{"SET k # PX 10"}, "GET k", .rounds_max = PLAIN_ROUNDS + 1});
}

TEST(the_commands_of_a_quorum_database_have_at_most_two_queries)
{
    static const char *const COMMANDS[][3] = {
        {"SET k #", NULL, "EXPIRE k 100"},
        {"SET k #", NULL, "INCR k"},
        {"INCR k", "PEXPIRE k 100", "GET k"},
        {"SADD k #", NULL, "SMEMBERS k"},
    };

    for (size_t i = 0; i < ARRAY_COUNT(COMMANDS); i++) {
        play((struct scenario){{COMMANDS[i][0], COMMANDS[i][1]},
                               COMMANDS[i][2],
                               PLAIN_ROUNDS,
                               .is_quorum_database = true},
             &FIVE_REPLICAS);
    }
}

TEST(a_transaction_gets_its_turn_beside_plain_writes)
{
    play_everywhere((struct scenario){{"SET k #"}, .command = "INCR k"});
    play_everywhere((struct scenario){{"SET k #", "SET j #"}, .command = "MGET k j"});
}

TEST(regions_agree_on_the_coordinator_of_a_hot_key)
{
    play((struct scenario){{"INCR k"}, .command = "SET k 1"}, &TWO_REGIONS);
    play((struct scenario){{"INCR k", "INCR j"}, .command = "MGET k j"}, &TWO_REGIONS);
}

TEST(a_script_yields_the_keys_that_it_has_not_declared)
{
    play((struct scenario){{"EVAL redis.call('INCR','k') 1 j"}, .command = "INCR k"},
         &ONE_FAR_NODE);
    play((struct scenario){{"EVAL redis.call('INCR','k7') 0"}, .command = "DEL @1200"},
         &ONE_FAR_NODE);
}

TEST(separate_payloads_are_read_while_they_are_replaced)
{
    play((struct scenario){{"SET k ~300000", "SET j ~300000"}, "MGET k j", .slowdown = 6},
         &ONE_FAR_NODE);
    play((struct scenario){{"SET k ~300000"}, "GET k", .slowdown = 4}, &SLOW_DISKS);
}

TEST(pages_are_read_while_they_are_replaced)
{
    const struct scenario queue = {
        {"RPUSH k ~500", "LPOP k"}, "LRANGE k 0 -1", .setup = "RPUSH k ~500", .setup_count = 200};

    play(queue, &SIX_NODES);
    play(queue, &TWO_REGIONS);
}

TEST(a_hash_is_read_while_its_fields_expire)
{
    play((struct scenario){{"HSETEX k PX 500 FIELDS 1 f# 1"}, .command = "HGETALL k"},
         &TWO_REGIONS);
}

/* As in a cache, one of the keys expires every 20 ms, which is less than an attempt takes. */
TEST(a_transaction_ends_while_its_keys_expire)
{
    struct scenario cache = {
        {"SET other #"},
        "MGET @300",
        .slowdown = 5,
        .setup_count = 1,
        .setup = "EVAL for\ti=0,299\tdo\tredis.call('PSETEX','k'..i,3000+20*i,1)end 0"};

    play(cache, &FIVE_REPLICAS);
    cache.command = "DEL @300";
    play(cache, &FIVE_REPLICAS);
}

TEST(a_scan_passes_keys_that_come_and_go)
{
    play((struct scenario){{"SET k #", "DEL k"}, .command = "KEYS *"}, &FIVE_REPLICAS);
    play((struct scenario){{"SET k# 1 PX 100"}, .command = "KEYS *"}, &FIVE_REPLICAS);
}

/* The new member's weight gives it a copy of every partition, and so of the busy keys. */
TEST(a_join_ends_while_the_writes_go_on)
{
    enum { WRITES_MAX = 6000 };
    const struct scenario scenario = {{"SET k #", "INCR {k}j"},
                                      "a transfer",
                                      .slowdown = 3,
                                      .setup = "SET {k}# ~5000",
                                      .setup_count = 500};
    struct world *world = world_new(&scenario, &SLOW_DISKS);
    struct cluster *cluster = &world->cluster;
    struct host *host = &cluster->hosts[3];
    const struct configuration *latest = &cluster->hosts[0].core->topology.latest;

    struct resp_value reply = {0};
    for (unsigned i = 0; i < 100 && reply.type != RESP_BULK; i++) {
        write_next(world, 3);
        reply = cluster_call(cluster, 0, 0, "RF.JOIN %s %s \"\" 8 LEVEL %u", host->name,
                             host->address, host->feature_level);
    }
    ck_assert_int_eq(reply.type, RESP_BULK);
    buf_put_bytes(&host->admission, reply.text);
    host->is_initial = false;
    cluster_start(cluster, 3);
    struct quorum_stats stats = {0};
    while (stats.sync_keys < scenario.setup_count || latest->copies + change_moving(latest) > 0) {
        write_next(world, 3);
        ck_assert_uint_lt(world->writes_count, WRITES_MAX);
        if (cluster_serves(cluster, 3)) {
            keyspace_stats(host->core->env.keyspace, &stats);
        }
    }
    world_free(world);
}

UNIT_MAIN(a_read_has_at_most_two_queries, short_ttls_restart_a_read_at_most_once,
          the_commands_of_a_quorum_database_have_at_most_two_queries,
          a_transaction_gets_its_turn_beside_plain_writes,
          regions_agree_on_the_coordinator_of_a_hot_key,
          a_script_yields_the_keys_that_it_has_not_declared,
          separate_payloads_are_read_while_they_are_replaced,
          pages_are_read_while_they_are_replaced, a_hash_is_read_while_its_fields_expire,
          a_transaction_ends_while_its_keys_expire, a_scan_passes_keys_that_come_and_go,
          a_join_ends_while_the_writes_go_on)
