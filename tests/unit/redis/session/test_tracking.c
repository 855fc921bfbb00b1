/* tests/unit/redis/session/test_tracking.c - invalidations for many clients and keys at once. */
#include "base/time_units.h"
#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { CLIENTS_MAX = 400, KEYS_COUNT = 400 };

/* What a client has received since its last reply. */
struct inbox {
    struct resp_client parser;
    unsigned messages_count, keys_count, drops_count;
};

struct world {
    struct cluster cluster;
    struct arena arena;
    unsigned errors_allowed;           /* Each error reply takes one. */
    struct inbox inboxes[CLIENTS_MAX]; /* By the id of the connection, less 1. */
};

static bool on_effect(struct cluster *cluster, unsigned index, struct effect *effect)
{
    struct world *world = CONTAINER_OF(cluster, struct world, cluster);
    struct resp_value value;

    (void)index;
    if (effect->type != EFFECT_CLIENT_SEND || effect->client_send.id > CLIENTS_MAX) {
        return true;
    }
    struct inbox *inbox = &world->inboxes[effect->client_send.id - 1];
    ASSERT(resp_client_feed(&inbox->parser, effect->client_send.bytes) == OK);
    while (resp_client_next(&inbox->parser, &world->arena, &value) == OK) {
        if (value.type == RESP_ERROR) {
            ASSERT(world->errors_allowed > 0);
            world->errors_allowed--;
        }
        if (value.type == RESP_PUSH) {
            inbox->messages_count++;
            inbox->keys_count += value.items[1].items_count;
            inbox->drops_count += value.items[1].type == RESP_NIL;
        } else {
            *inbox = (struct inbox){.parser = inbox->parser};
        }
    }
    arena_reset(&world->arena);
    return true;
}

static struct world *world_new(unsigned nodes_count)
{
    struct world *world = mem_alloc_zero(1, sizeof(*world));
    struct cluster *cluster = &world->cluster;

    arena_init(&world->arena, 64 * 1024);
    cluster_init(cluster, nodes_count);
    cluster_set_members(cluster, nodes_count);
    cluster->options->partitions = 16;
    if (nodes_count == 1) {
        cluster->options->partitions = 1;
        cluster->options->n = cluster->options->r = cluster->options->w = 1;
    }
    cluster->hooks.effect = on_effect;
    for (unsigned i = 0; i < nodes_count; i++) {
        cluster_start(cluster, i);
    }
    cluster_run(cluster, 3 * NS_PER_SECOND);
    for (unsigned i = 0; i < CLIENTS_MAX; i++) {
        resp_client_init(&world->inboxes[i].parser, 1 << 20);
        ASSERT(cluster_connect(cluster, 0, LISTENER_STANDALONE) == i + 1);
    }
    return world;
}

static void world_free(struct world *world)
{
    cluster_release(&world->cluster);
    for (unsigned i = 0; i < CLIENTS_MAX; i++) {
        resp_client_release(&world->inboxes[i].parser);
    }
    arena_release(&world->arena);
    mem_free(world);
}

static void send_text(struct world *world, unsigned client, const char *text)
{
    cluster_send(&world->cluster, 0, client + 1, bytes_of(text));
}

/* Send a command with all keys, each followed by `value`. */
static void send_keys(struct world *world, unsigned client, const char *name, const char *value)
{
    struct buf line;

    buf_init(&line, 1 << 20);
    buf_printf(&line, "%s", name);
    for (unsigned i = 0; i < KEYS_COUNT; i++) {
        buf_printf(&line, " key:%u %s", i, value);
    }
    buf_printf(&line, "\r\n");
    cluster_send(&world->cluster, 0, client + 1, buf_bytes(&line));
    buf_release(&line);
}

TEST(a_prefix_announces_the_keys_of_one_write_in_one_message)
{
    struct world *world = world_new(1);

    for (unsigned i = 0; i < CLIENTS_MAX; i++) {
        send_text(world, i, "HELLO 3\r\nCLIENT TRACKING ON BCAST NOLOOP PREFIX key:\r\n");
    }
    cluster_run(&world->cluster, 100 * NS_PER_MS);
    send_keys(world, 0, "MSET", "v");
    cluster_run(&world->cluster, NS_PER_SECOND);
    ck_assert_uint_eq(world->inboxes[0].messages_count, 0);
    for (unsigned i = 1; i < CLIENTS_MAX; i++) {
        ck_assert_uint_eq(world->inboxes[i].messages_count, 1);
        ck_assert_uint_eq(world->inboxes[i].keys_count, KEYS_COUNT);
    }
    world_free(world);
}

/* The sizes are those of a commit in slices, of too many held invalidations, and of several parts.
 */
TEST(noloop_omits_the_writes_of_a_large_transaction)
{
    static const unsigned COUNTS[] = {1500, 3000, 9000};
    struct world *world = world_new(5); /* The coordinator is no replica of some keys. */
    char text[128];

    for (unsigned i = 0; i < 2; i++) {
        send_text(world, i, "HELLO 3\r\nCLIENT TRACKING ON BCAST NOLOOP\r\n");
    }
    cluster_run(&world->cluster, 100 * NS_PER_MS);
    for (unsigned i = 0; i < ARRAY_COUNT(COUNTS); i++) {
        (void)snprintf(text, sizeof(text),
                       "EVAL \"for i = 1, %u do redis.call('SET', i, 'v') end\" 0\r\n", COUNTS[i]);
        world->inboxes[1].keys_count = 0;
        send_text(world, 0, text);
        cluster_run(&world->cluster, 3 * NS_PER_SECOND);
        ck_assert_uint_eq(world->inboxes[0].messages_count, 0);
        ck_assert_uint_eq(world->inboxes[1].keys_count, COUNTS[i]);
    }
    send_text(world, 0, "MULTI\r\n");
    send_text(world, 0, text);
    send_text(world, 0, "EXEC\r\n");
    cluster_run(&world->cluster, 3 * NS_PER_SECOND);
    ck_assert_uint_eq(world->inboxes[0].messages_count, 0);
    world_free(world);
}

TEST(a_long_prefix_announces_only_its_own_keys)
{
    struct world *world = world_new(1);
    const char *common = arena_printf(&world->cluster.arena, "%070d", 0);
    char text[256];

    (void)snprintf(text, sizeof(text), "HELLO 3\r\nCLIENT TRACKING ON BCAST PREFIX %sa\r\n",
                   common);
    send_text(world, 1, text);
    cluster_run(&world->cluster, 100 * NS_PER_MS);
    (void)snprintf(text, sizeof(text), "MSET %sa1 v %sb1 v\r\n", common, common);
    send_text(world, 0, text);
    cluster_run(&world->cluster, NS_PER_SECOND);
    ck_assert_uint_eq(world->inboxes[1].keys_count, 1);
    world_free(world);
}

TEST(too_many_invalidations_at_once_become_one_per_client)
{
    struct world *world = world_new(1);

    for (unsigned i = 0; i < CLIENTS_MAX; i++) {
        send_text(world, i, "HELLO 3\r\nCLIENT TRACKING ON\r\n");
        send_keys(world, i, "EXISTS", "");
        cluster_run(&world->cluster, 10 * NS_PER_MS);
    }
    send_keys(world, 0, "MSET", "v");
    cluster_run(&world->cluster, NS_PER_SECOND);
    for (unsigned i = 0; i < CLIENTS_MAX; i++) {
        ck_assert_uint_eq(world->inboxes[i].drops_count, 1);
        ck_assert_uint_lt(world->inboxes[i].messages_count, KEYS_COUNT);
    }
    world_free(world);
}

TEST(a_user_cannot_use_up_the_prefixes)
{
    struct world *world = world_new(1);
    struct buf line;

    send_text(world, 0, "ACL SETUSER a on nopass +client\r\nACL SETUSER b on nopass +client\r\n");
    cluster_run(&world->cluster, NS_PER_SECOND);
    world->errors_allowed = 16; /* The node has room for 32 such clients. */
    buf_init(&line, SIZE_MAX);
    for (unsigned i = 1; i <= 32; i++) {
        buf_clear(&line);
        buf_printf(&line, "AUTH a x\r\nCLIENT TRACKING ON BCAST");
        for (unsigned j = 0; j < 500; j++) {
            buf_printf(&line, " PREFIX %u:%u:", i, j);
        }
        buf_printf(&line, "\r\n");
        cluster_send(&world->cluster, 0, i + 1, buf_bytes(&line));
        cluster_run(&world->cluster, NS_PER_SECOND);
    }
    ck_assert_uint_eq(world->errors_allowed, 0);
    send_text(world, 0, "AUTH b x\r\nCLIENT TRACKING ON BCAST PREFIX b:\r\n");
    cluster_run(&world->cluster, NS_PER_SECOND);
    buf_release(&line);
    world_free(world);
}
END_TEST

UNIT_MAIN(a_user_cannot_use_up_the_prefixes,
          a_prefix_announces_the_keys_of_one_write_in_one_message,
          noloop_omits_the_writes_of_a_large_transaction, a_long_prefix_announces_only_its_own_keys,
          too_many_invalidations_at_once_become_one_per_client)
