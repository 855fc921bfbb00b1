/* tests/unit/node/test_users.c - changes of users under random faults, and the bound on stale ones.
 *
 * Each node has one client, which creates users with distinct names. */
#include "base/prng.h"
#include "base/time_units.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { NODES_COUNT = 5, USERS_MAX = 400, BOUND_MS = 10000 };

struct world {
    struct cluster cluster;
    struct prng prng;
    bool is_cut[NODES_COUNT][NODES_COUNT];
    uint64_t delays_ns[NODES_COUNT][NODES_COUNT];
    unsigned minority_count; /* These first hosts are cut off from the others. */
    struct {
        uint64_t id;
        int user; /* The one that it is creating, or -1. */
    } clients[NODES_COUNT];
    char replies[USERS_MAX]; /* '+', or the first letter of the error; 0 if there is no reply. */
    int users_count;
};

static struct route route(struct cluster *cluster, unsigned from, unsigned to)
{
    const struct world *world = CONTAINER_OF(cluster, struct world, cluster);
    unsigned low = MIN(from, to), high = MAX(from, to);

    if (cluster->hosts_count != NODES_COUNT) {
        return (struct route){.delay_ns = NS_PER_MS,
                              .is_cut =
                                  low < world->minority_count && high >= world->minority_count};
    }
    return (struct route){.delay_ns = world->delays_ns[low][high],
                          .is_cut = world->is_cut[low][high]};
}

static bool on_effect(struct cluster *cluster, unsigned index, struct effect *effect)
{
    struct world *world = CONTAINER_OF(cluster, struct world, cluster);

    if (effect->type == EFFECT_CLIENT_SEND && index < NODES_COUNT &&
        effect->client_send.id == world->clients[index].id) {
        const uint8_t *reply = effect->client_send.bytes.data;
        world->replies[world->clients[index].user] = (char)reply[reply[0] == '-'];
        world->clients[index].user = -1;
    }
    return true;
}

static void world_init(struct world *world, unsigned nodes_count, uint64_t seed)
{
    struct cluster *cluster = &world->cluster;

    *world = (struct world){0};
    prng_init(&world->prng, seed);
    cluster_init(cluster, nodes_count);
    for (unsigned i = 0; i < NODES_COUNT; i++) {
        cluster->hosts[i].sync_ns = (1 + prng_below(&world->prng, 20)) * NS_PER_MS;
        for (unsigned j = 0; j < NODES_COUNT; j++) {
            world->delays_ns[i][j] = (1 + prng_below(&world->prng, 30)) * NS_PER_MS;
        }
    }
    cluster_set_members(cluster, nodes_count);
    cluster->seed = seed;
    cluster->options->partitions = 16;
    cluster->hooks = (struct cluster_hooks){.route = route, .effect = on_effect};
    for (unsigned i = 0; i < nodes_count; i++) {
        cluster_start(cluster, i);
    }
    cluster_run(cluster, 4 * NS_PER_SECOND);
}

static void create_users(struct world *world, unsigned duration_ms, unsigned interval_ms)
{
    for (unsigned ms = 0; ms < duration_ms; ms++) {
        unsigned i = (unsigned)prng_below(&world->prng, NODES_COUNT);
        char line[64];
        if (world->clients[i].id == 0 && world->cluster.hosts[i].core != NULL &&
            cluster_serves(&world->cluster, i)) {
            world->clients[i].id = cluster_connect(&world->cluster, i, LISTENER_STANDALONE);
            world->clients[i].user = -1;
        }
        if (world->clients[i].id != 0 && world->clients[i].user < 0 &&
            world->users_count < USERS_MAX && prng_chance(&world->prng, interval_ms)) {
            world->clients[i].user = world->users_count++;
            (void)snprintf(line, sizeof(line), "ACL SETUSER u%d\r\n", world->clients[i].user);
            cluster_send(&world->cluster, i, world->clients[i].id, bytes_of(line));
        }
        cluster_run(&world->cluster, NS_PER_MS);
    }
}

static void inject_fault(struct world *world)
{
    unsigned a = (unsigned)prng_below(&world->prng, NODES_COUNT);
    unsigned b = (unsigned)prng_below(&world->prng, NODES_COUNT);

    if (a == b) {
        cluster_kill(&world->cluster, a, true /* power */);
        world->clients[a].id = 0;
        cluster_start(&world->cluster, a);
    } else if (world->is_cut[MIN(a, b)][MAX(a, b)]) {
        world->is_cut[MIN(a, b)][MAX(a, b)] = false;
        cluster_heal(&world->cluster, a, b);
    } else if (prng_chance(&world->prng, 2)) {
        world->is_cut[MIN(a, b)][MAX(a, b)] = true;
    } else {
        cluster_reset(&world->cluster, a, b);
    }
}

/* Every node must have each acknowledged user, and none that was refused. Return the number of the
 * former. */
static int check_users(struct world *world)
{
    int acknowledged_count = 0;

    for (unsigned i = 0; i < NODES_COUNT; i++) {
        for (unsigned j = i + 1; j < NODES_COUNT; j++) {
            world->is_cut[i][j] = false;
            cluster_heal(&world->cluster, i, j);
        }
    }
    cluster_run(&world->cluster, 8 * NS_PER_SECOND);
    for (unsigned i = 0; i < NODES_COUNT; i++) {
        struct resp_value names = cluster_call(&world->cluster, i, 0, "ACL USERS");
        bool exists[USERS_MAX] = {0};
        int64_t number;
        for (size_t k = 0; k < names.items_count; k++) {
            struct bytes name = names.items[k].text;
            if (bytes_to_i64((struct bytes){name.data + 1, name.size - 1}, &number)) {
                exists[number] = true;
            }
        }
        for (int user = 0; user < world->users_count; user++) {
            char reply = world->replies[user];
            ck_assert_msg(reply == 0 || reply == 'U' || exists[user] == (reply == '+'),
                          "seed %u, n%u: u%d after the reply %c", (unsigned)world->cluster.seed,
                          i + 1, user, reply);
            acknowledged_count += i == 0 && reply == '+';
        }
    }
    return acknowledged_count;
}

TEST(concurrent_changes_all_succeed_without_faults)
{
    for (uint64_t seed = 0; seed < 5; seed++) {
        struct world world;

        world_init(&world, NODES_COUNT, seed);
        create_users(&world, 10000, 1);
        ck_assert_int_gt(world.users_count, 2LL * NODES_COUNT);
        ck_assert_int_eq(check_users(&world), world.users_count);
        cluster_release(&world.cluster);
    }
}

TEST(no_acknowledged_change_is_lost_under_cuts_and_power_failures)
{
    int acknowledged_count = 0;

    for (uint64_t seed = 0; seed < 15; seed++) {
        struct world world;

        world_init(&world, NODES_COUNT, seed);
        for (unsigned i = 0; i < 30; i++) {
            create_users(&world, (unsigned)prng_below(&world.prng, 1200), 20);
            inject_fault(&world);
        }
        acknowledged_count += check_users(&world);
        cluster_release(&world.cluster);
    }
    ck_assert_int_gt(acknowledged_count, 200);
}

static bool starts_with(struct resp_value reply, const char *word)
{
    return reply.text.size >= strlen(word) && memcmp(reply.text.data, word, strlen(word)) == 0;
}

/* Most links of this cluster are quiet, so no PING tests them for a long time. */
TEST(only_the_minority_of_a_large_idle_cluster_stops)
{
    enum { LARGE_COUNT = 40, MINORITY_COUNT = 19 };
    struct world world;
    struct cluster *cluster = &world.cluster;

    world_init(&world, LARGE_COUNT, 1);
    ck_assert(starts_with(cluster_call(cluster, 0, 0, "ACL SETUSER app on >a"), "OK"));
    cluster_run(cluster, 2ULL * BOUND_MS * NS_PER_MS);
    world.minority_count = MINORITY_COUNT;
    cluster_run(cluster, BOUND_MS / 2 * NS_PER_MS);
    for (unsigned i = 0; i < LARGE_COUNT; i++) {
        ck_assert(starts_with(cluster_call(cluster, i, 0, "AUTH app a"), "OK"));
    }
    cluster_run(cluster, BOUND_MS / 2 * NS_PER_MS);
    for (unsigned i = 0; i < LARGE_COUNT; i++) {
        ck_assert(starts_with(cluster_call(cluster, i, 0, "AUTH app a"),
                              i < MINORITY_COUNT ? "LOADING" : "OK"));
    }
    cluster_release(cluster);
}

UNIT_MAIN(concurrent_changes_all_succeed_without_faults,
          no_acknowledged_change_is_lost_under_cuts_and_power_failures,
          only_the_minority_of_a_large_idle_cluster_stops)
