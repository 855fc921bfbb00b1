/* tests/unit/node/test_cut_links.c - a busy job queue keeps answering beside a cut link.
 *
 * Five nodes in three zones have default options and syncs of 10 ms. Each has a producer and a
 * worker of one queue, whose keys are in different partitions. A link between two zones is cut.
 * The other node in the zone of one end fails, so that end lacks some quorums. Or a burst of
 * pipelines fills the window of admission control, while further clients write large values. */
#include "base/prng.h"
#include "base/time_units.h"
#include "storage/storage.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/unit.h"

enum {
    NODES_COUNT = 5,
    CLIENTS_COUNT = 2 * NODES_COUNT,
    WAIT_MAX_MS = 2000,
    BURST_CLIENTS_COUNT = 8 * NODES_COUNT, /* The first one of each node writes large values. */
    BURST_WINDOW = 32,
    BURST_KEYS_COUNT = 1000,
    PIPELINE_LENGTH = 16,
    LARGE_SIZE = 10000,
};

enum role { CUT_END, VICTIM, FAR_END, FAR_NEIGHBOUR, BYSTANDER };

static const char *const ZONES[NODES_COUNT] = {"b", "b", "c", "c", "a"}; /* By role. */

struct queue_client {
    unsigned host;
    uint64_t id;
    uint64_t sent_ns; /* 0 if it awaits no reply. */
    bool has_job;
};

struct burst_client {
    uint64_t id;
    uint64_t sent_ns;
    size_t awaited_size; /* Of the replies, which are all +OK. */
};

struct world {
    struct cluster cluster;
    struct prng prng;
    unsigned hosts[NODES_COUNT]; /* By role. */
    struct queue_client clients[CLIENTS_COUNT];
    struct burst_client burst[BURST_CLIENTS_COUNT];
    bool has_burst, is_cut, has_failed_node;
};

static struct route route(struct cluster *cluster, unsigned from, unsigned to)
{
    const struct world *world = CONTAINER_OF(cluster, struct world, cluster);
    unsigned ends = 1U << world->hosts[CUT_END] | 1U << world->hosts[FAR_END];

    return (struct route){.delay_ns = NS_PER_MS,
                          .is_cut = world->is_cut && (1U << from | 1U << to) == ends};
}

static bool must_be_served(const struct world *world, const struct queue_client *client)
{
    return !world->has_failed_node ||
           (client->host != world->hosts[CUT_END] && client->host != world->hosts[VICTIM]);
}

static bool on_effect(struct cluster *cluster, unsigned index, struct effect *effect)
{
    struct world *world = CONTAINER_OF(cluster, struct world, cluster);

    if (effect->type == EFFECT_CLIENT_SEND && effect->client_send.id > CLIENTS_COUNT) {
        const struct bytes reply = effect->client_send.bytes;
        ck_assert_msg(memchr(reply.data, '-', reply.size) == NULL, "n%u: %.*s", index + 1,
                      (int)reply.size, reply.data);
        world->burst[effect->client_send.id - CLIENTS_COUNT - 1].awaited_size -= reply.size;
    } else if (effect->type == EFFECT_CLIENT_SEND) {
        struct queue_client *client = &world->clients[effect->client_send.id - 1];
        const struct bytes reply = effect->client_send.bytes;
        ck_assert_msg(reply.data[0] != '-' || !must_be_served(world, client), "n%u: %.*s",
                      index + 1, (int)reply.size, reply.data);
        client->has_job = reply.data[0] == '$';
        client->sent_ns = 0;
    }
    return true;
}

static void send_next(struct world *world, struct queue_client *client)
{
    unsigned queue = (unsigned)world->cluster.seed;
    char line[256];

    if (client->id % 2 == 0) {
        (void)snprintf(
            line, sizeof(line),
            "EVAL \"redis.call('INCR', KEYS[1]) return redis.call('LPUSH', KEYS[2], 1)\" "
            "2 count%u waiting%u\r\n",
            queue, queue);
    } else if (client->has_job) {
        (void)snprintf(line, sizeof(line),
                       "EVAL \"redis.call('DECR', KEYS[1]) redis.call('LPOP', KEYS[2]) "
                       "return redis.call('INCR', KEYS[3])\" 3 count%u active%u done%u\r\n",
                       queue, queue, queue);
    } else {
        (void)snprintf(line, sizeof(line), "BLMOVE waiting%u active%u RIGHT LEFT 0.5\r\n", queue,
                       queue);
    }
    client->sent_ns = world->cluster.now_ns;
    cluster_send(&world->cluster, client->host, client->id, bytes_of(line));
}

static void run_burst_client(struct world *world, unsigned index)
{
    struct cluster *cluster = &world->cluster;
    struct burst_client *client = &world->burst[index];
    bool is_large = index < NODES_COUNT;
    unsigned host = index % NODES_COUNT, count = is_large ? 1 : PIPELINE_LENGTH;
    char requests[LARGE_SIZE + 64];
    size_t size = 0;

    if (client->awaited_size > 0) {
        ck_assert_msg(!is_large || cluster->now_ns - client->sent_ns <= WAIT_MAX_MS * NS_PER_MS,
                      "n%u: a large write is late", host + 1);
        return;
    }
    for (unsigned i = 0; i < count; i++) {
        size += (size_t)snprintf(requests + size, sizeof(requests) - size, "SET k%u %0*d\r\n",
                                 (unsigned)prng_below(&world->prng, BURST_KEYS_COUNT),
                                 is_large ? LARGE_SIZE : 1, 0);
    }
    client->sent_ns = cluster->now_ns;
    client->awaited_size = count * strlen("+OK\r\n");
    cluster_send(cluster, host, client->id, bytes_of(requests));
}

static void start_burst(struct world *world)
{
    struct cluster *cluster = &world->cluster;

    for (unsigned i = 0; i < BURST_CLIENTS_COUNT; i++) {
        world->burst[i].id = cluster_connect(cluster, i % NODES_COUNT, LISTENER_STANDALONE);
    }
    /* Virtual nodes are never saturated, so their windows would grow until they held the burst. */
    for (unsigned i = 0; i < NODES_COUNT; i++) {
        char line[64];
        (void)snprintf(line, sizeof(line), "CONFIG SET admitted-requests-max %d\r\n", BURST_WINDOW);
        world->burst[i].awaited_size = strlen("+OK\r\n");
        cluster_send(cluster, i, world->burst[i].id, bytes_of(line));
        ck_assert_uint_eq(world->burst[i].awaited_size, 0);
    }
    world->has_burst = true;
}

static void run_load(struct world *world, unsigned duration_ms)
{
    struct cluster *cluster = &world->cluster;

    for (unsigned ms = 0; ms < duration_ms; ms++) {
        for (unsigned i = 0; i < CLIENTS_COUNT; i++) {
            struct queue_client *client = &world->clients[i];
            if (client->sent_ns != 0 && must_be_served(world, client)) {
                ck_assert_uint_le((cluster->now_ns - client->sent_ns) / NS_PER_MS, WAIT_MAX_MS);
            } else if (client->sent_ns == 0 && prng_chance(&world->prng, 20)) {
                send_next(world, client);
            }
        }
        for (unsigned i = 0; i < BURST_CLIENTS_COUNT && world->has_burst; i++) {
            run_burst_client(world, i);
        }
        cluster_run(cluster, NS_PER_MS);
    }
}

static void world_init(struct world *world, uint64_t seed)
{
    struct cluster *cluster = &world->cluster;

    *world = (struct world){0};
    prng_init(&world->prng, seed);
    for (unsigned i = 0; i < NODES_COUNT; i++) {
        uint64_t other = prng_below(&world->prng, i + 1);
        world->hosts[i] = world->hosts[other];
        world->hosts[other] = i;
    }
    cluster_init(cluster, NODES_COUNT);
    for (unsigned role = 0; role < NODES_COUNT; role++) {
        struct host *host = &cluster->hosts[world->hosts[role]];
        (void)snprintf(host->rack, sizeof(host->rack), "%s", ZONES[role]);
        host->sync_ns = 10 * NS_PER_MS;
    }
    cluster_set_members(cluster, NODES_COUNT);
    cluster->seed = seed;
    cluster->options->partitions = 16;
    cluster->hooks = (struct cluster_hooks){.route = route, .effect = on_effect};
    for (unsigned i = 0; i < NODES_COUNT; i++) {
        cluster_start(cluster, i);
    }
    cluster_run(cluster, 4 * NS_PER_SECOND);
    for (unsigned i = 0; i < CLIENTS_COUNT; i++) {
        world->clients[i].host = i / 2;
        world->clients[i].id = cluster_connect(cluster, i / 2, LISTENER_STANDALONE);
    }
}

TEST(a_busy_queue_answers_beside_a_cut_link_and_a_dead_node)
{
    /* In these, one end of the link is n1, to which the other nodes forward their transactions. */
    static const uint64_t SEEDS[] = {0, 1, 18};

    for (size_t i = 0; i < ARRAY_COUNT(SEEDS); i++) {
        struct world world;

        world_init(&world, SEEDS[i]);
        run_load(&world, 2000);
        world.is_cut = true;
        run_load(&world, 5000);
        cluster_kill(&world.cluster, world.hosts[VICTIM], false /* power */);
        world.has_failed_node = true;
        run_load(&world, 5000);
        cluster_release(&world.cluster);
    }
}

/* The far end misses writes of one key, and the hung disk makes its vote necessary for another. */
TEST(a_busy_queue_answers_beside_a_cut_link_and_a_hung_disk)
{
    static const uint64_t SEEDS[] = {1, 7};

    for (size_t i = 0; i < ARRAY_COUNT(SEEDS); i++) {
        struct world world;

        world_init(&world, SEEDS[i]);
        run_load(&world, 1000);
        cluster_hang_disk(&world.cluster, world.hosts[VICTIM],
                          world.cluster.now_ns + 8 * NS_PER_SECOND);
        world.has_failed_node = true;
        run_load(&world, 4000);
        world.is_cut = true;
        run_load(&world, 4000);
        cluster_release(&world.cluster);
    }
}

/* Restart the victim with an empty store. Its peers' scans are so slow that it stays behind. */
static void begin_rebuild(struct world *world)
{
    struct cluster *cluster = &world->cluster;
    unsigned victim = world->hosts[VICTIM];
    struct directory *directory = &cluster->hosts[victim].directory;

    cluster_kill(cluster, victim, false /* power */);
    struct directory lost = cluster_take_directory(cluster, victim);
    directory->marker = lost.marker;
    directory->has_marker = true;
    storage_close(lost.storage);
    for (unsigned i = 0; i < NODES_COUNT; i++) {
        cluster->hosts[i].scan_ns = i == victim ? 0 : 20 * NS_PER_SECOND;
    }
    cluster_start(cluster, victim);
    world->has_failed_node = true;
}

/* The cut end is no replica of the victim's partitions, so it does not learn that the victim counts
 * toward no quorum there. Its attempts reach two replicas, and yet can never commit. */
TEST(a_busy_queue_answers_beside_a_cut_link_and_a_rebuilding_node)
{
    static const uint64_t SEEDS[] = {0, 8};

    for (size_t i = 0; i < ARRAY_COUNT(SEEDS); i++) {
        struct world world;

        world_init(&world, SEEDS[i]);
        run_load(&world, 1000);
        begin_rebuild(&world);
        run_load(&world, 1000);
        world.is_cut = true;
        run_load(&world, 5000);
        ck_assert(!cluster_serves(&world.cluster, world.hosts[VICTIM]));
        cluster_release(&world.cluster);
    }
}

/* Beside the cut, operations are held up. The reports of progress free their places in the
 * window, and the pipelines are always ready to take them. */
TEST(large_writes_get_their_turn_in_a_burst_beside_a_cut_link)
{
    static const uint64_t SEEDS[] = {3, 10};

    for (size_t i = 0; i < ARRAY_COUNT(SEEDS); i++) {
        struct world world;

        world_init(&world, SEEDS[i]);
        start_burst(&world);
        run_load(&world, 3000);
        world.is_cut = true;
        run_load(&world, 5000);
        cluster_release(&world.cluster);
    }
}

UNIT_MAIN(large_writes_get_their_turn_in_a_burst_beside_a_cut_link,
          a_busy_queue_answers_beside_a_cut_link_and_a_rebuilding_node,
          a_busy_queue_answers_beside_a_cut_link_and_a_hung_disk,
          a_busy_queue_answers_beside_a_cut_link_and_a_dead_node)
