/* tests/unit/node/test_slices.c - large work is spread over many iterations of the event loop. */
#include "base/time_units.h"
#include "keyspace/modules.h"
#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

#include <inttypes.h>

enum { NODES = 3, KEYS = 3000, TICK_NS = 100000 };

static struct cluster cluster;

/* The records that each node has read or changed in its current iteration, and the most in any. */
static unsigned records_counts[NODES], records_max;
static uint64_t iteration_ns[NODES];

static bool count_records(struct cluster *unused, unsigned index, struct effect *effect)
{
    (void)unused;
    if (iteration_ns[index] != cluster.now_ns) {
        iteration_ns[index] = cluster.now_ns;
        records_counts[index] = 0;
    }
    records_counts[index] +=
        effect->type == EFFECT_DISK_READ ||
        (effect->type == EFFECT_DISK_PUT && effect->disk_put.family == STORAGE_DATA) ||
        (effect->type == EFFECT_DISK_DELETE && effect->disk_delete.family == STORAGE_DATA);
    records_max = MAX(records_max, records_counts[index]);
    return true;
}

static void start(uint32_t partitions_count)
{
    cluster_init(&cluster, NODES);
    cluster_set_members(&cluster, NODES);
    cluster.hooks.effect = count_records;
    cluster.options->partitions = partitions_count;
    cluster.options->cache_bytes = 1 << 28;
    for (unsigned i = 0; i < NODES; i++) {
        struct host *host = &cluster.hosts[i];
        host->turn_ns = host->sync_ns = host->read_ns = host->scan_ns = TICK_NS;
        cluster_start(&cluster, i);
    }
    cluster_run(&cluster, 3000 * NS_PER_MS);
    records_max = 0;
}

static const struct quorum_stats *stats_of(unsigned index)
{
    return &node_keyspace(cluster.hosts[index].core)->env.stats;
}

/* Run a Lua statement for each `key`, in one transaction. */
static void for_all_keys(const char *statement)
{
    struct resp_value reply = cluster_call(
        &cluster, 0, 0, "EVAL \"for key = 1, %d do %s end return 1\" 0", KEYS, statement);

    ck_assert_int_eq(reply.integer, 1);
    cluster_run(&cluster, 100 * NS_PER_MS);
}

static void set_all_keys(void)
{
    struct buf request;

    buf_init(&request, SIZE_MAX);
    buf_printf(&request, "MSET");
    for (int key = 1; key <= KEYS; key++) {
        buf_printf(&request, " %d v", key);
    }
    buf_printf(&request, "\r\n");
    cluster_send(&cluster, 0, cluster_connect(&cluster, 0, LISTENER_STANDALONE),
                 buf_bytes(&request));
    buf_release(&request);
    cluster_run(&cluster, 100 * NS_PER_MS);
    for (unsigned i = 0; i < NODES; i++) {
        ck_assert_int_eq(cluster_call(&cluster, i, 0, "DBSIZE").integer, KEYS);
    }
}

TEST(a_large_transaction_is_checked_and_applied_in_slices)
{
    start(16);
    set_all_keys();
    ck_assert_uint_le(records_max, 512);
    cluster_release(&cluster);
}

/* Return how long a large transaction takes while each node's store lacks so many bytes. */
static uint64_t transaction_ns(uint64_t unwritten_bytes)
{
    start(16);
    for (unsigned i = 0; i < NODES; i++) {
        cluster.hosts[i].unwritten_bytes = unwritten_bytes;
    }
    uint64_t began_ns = cluster.now_ns;
    struct resp_value reply =
        cluster_call(&cluster, 0, 0,
                     "EVAL \"for key = 1, %d do redis.call('SET', key, 1) end return 1\" 0", KEYS);
    ck_assert_int_eq(reply.integer, 1);
    for (unsigned i = 0; i < NODES; i++) {
        /* This command waits until the keys are applied. */
        ck_assert_int_eq(cluster_call(&cluster, i, 0, "DBSIZE").integer, KEYS);
    }
    uint64_t took_ns = cluster.now_ns - began_ns;
    cluster_release(&cluster);
    return took_ns;
}

TEST(a_large_transaction_slows_down_while_the_store_is_behind_but_does_not_wait_for_it)
{
    enum { LIMIT_BYTES = 128 * 1024 };
    uint64_t usual_ns = transaction_ns(0), slow_ns = transaction_ns(LIMIT_BYTES + 1);

    ck_assert_uint_eq(transaction_ns(LIMIT_BYTES), usual_ns);
    ck_assert_uint_gt(slow_ns, usual_ns + 50 * NS_PER_MS);
    ck_assert_uint_lt(slow_ns, usual_ns + 250 * NS_PER_MS);
}

TEST(the_tombstones_of_one_partition_are_collected_in_slices)
{
    start(1);
    set_all_keys();
    for_all_keys("redis.call('DEL', key)");
    records_max = 0;
    cluster_run(&cluster, 20000 * NS_PER_MS);
    for (unsigned i = 0; i < NODES; i++) {
        ck_assert_uint_eq(stats_of(i)->tombstones_collected, KEYS);
    }
    ck_assert_uint_le(records_max, 512);
    cluster_release(&cluster);
}

TEST(tiny_keys_make_room_in_few_transactions_and_with_small_samples)
{
    uint64_t evicted_count = 0, read_count = 0, commits_count = 0;

    start(16);
    set_all_keys();
    (void)cluster_call(&cluster, 0, 0, "CONFIG SET maxmemory 20000 maxmemory-policy allkeys-lru");
    cluster_run(&cluster, 1000 * NS_PER_MS);
    for (unsigned i = 0; i < NODES; i++) {
        evicted_count += stats_of(i)->keys_evicted;
        read_count += stats_of(i)->eviction_records_read;
        commits_count += stats_of(i)->txn_batches;
    }
    ck_assert_uint_gt(evicted_count, KEYS * 3 / 4);
    ck_assert_int_eq(cluster_call(&cluster, 0, 0, "DBSIZE").integer, KEYS - (int64_t)evicted_count);
    ck_assert_uint_lt(commits_count, evicted_count / 4);
    ck_assert_uint_lt(read_count, evicted_count * 8);
    cluster_release(&cluster);
}

/* The limit of keys would end the loop much later than the limits of time. */
TEST(a_reader_cannot_keep_a_writer_waiting_with_a_loop_over_new_keys)
{
    start(4);
    for (unsigned node = 0; node < NODES; node++) {
        cluster.hosts[node].read_ns = 10 * NS_PER_MS;
    }
    (void)cluster_call(&cluster, 0, 0, "ACL SETUSER reader on nopass ~* +@read +@scripting");
    cluster_run(&cluster, 1000 * NS_PER_MS);
    for (unsigned node = 0; node < NODES; node++) {
        cluster_send(&cluster, node, cluster_connect(&cluster, node, LISTENER_STANDALONE),
                     BYTES_LITERAL("AUTH reader x\r\nEVAL \"for i = 1, 1e9 do "
                                   "redis.call('GET', i) end\" 1 queue\r\n"));
    }
    cluster_run(&cluster, 1000 * NS_PER_MS);
    uint64_t asked_ns = cluster.now_ns;
    ck_assert_int_eq(cluster_call(&cluster, 0, 0, "RPUSH queue job").integer, 1);
    ck_assert_uint_le(cluster.now_ns - asked_ns, cluster.options->txn_time_max_ms * NS_PER_MS);
    cluster_release(&cluster);
}

/* Send `request` as a user with `rules`, while each read of a record takes 10 ms. */
static void send_as(const char *rules, const char *request)
{
    start(4);
    for (unsigned node = 0; node < NODES; node++) {
        cluster.hosts[node].read_ns = 10 * NS_PER_MS;
    }
    (void)cluster_call(&cluster, 0, 0, "ACL SETUSER app on nopass %s", rules);
    cluster_run(&cluster, 1000 * NS_PER_MS);
    cluster_send(&cluster, 0, cluster_connect(&cluster, 0, LISTENER_STANDALONE),
                 bytes_of(arena_printf(&cluster.arena, "AUTH app x\r\n%s\r\n", request)));
}

/* The script waits for its records for longer than txn-max-time-ms. */
TEST(a_script_gains_time_unless_its_transaction_has_a_read_only_key)
{
#define LOOP "for i = 1, 1500 do redis.call('GET', 'app:' .. i) end "
#define FINISH "redis.call('SET', 'app:done', 1)\" 1 app:done"
    static const struct {
        const char *rules, *request;
        int64_t finishes;
    } ROWS[] = {
        {"+@all -@dangerous ~app:*", "EVAL \"" LOOP FINISH, 1},
        {"+@all ~app:* %R~config:*", "EVAL \"" LOOP FINISH, 1},
        {"+@all ~app:* (~* +get)", "EVAL \"" LOOP FINISH, 1},
        {"+@all ~app:* %R~config:*", "EVAL \"" LOOP "redis.call('GET', 'config:1') " FINISH, 1},
        {"+@all ~app:* %R~config:*", "EVAL \"redis.call('GET', 'config:1') " LOOP FINISH, 0},
        {"+@all ~app:* (~* +get)", "EVAL \"redis.call('GET', 'config:1') " LOOP FINISH, 0},
        {"+@all ~app:* %R~config:*",
         "EVAL \"" LOOP "redis.call('GET', 'config:1') for i = 1501, 3000 do "
         "redis.call('GET', 'app:' .. i) end " FINISH,
         0},
        {"+@all ~app:* %R~config:*", "MULTI\r\nEVAL \"" LOOP FINISH "\r\nGET config:1\r\nEXEC", 0},
    };

    for (unsigned i = 0; i < ARRAY_COUNT(ROWS); i++) {
        send_as(ROWS[i].rules, ROWS[i].request);
        cluster_run(&cluster, 40 * NS_PER_SECOND);
        ck_assert_msg(cluster_call(&cluster, 0, 0, "EXISTS app:done").integer == ROWS[i].finishes,
                      "row %u", i);
        cluster_release(&cluster);
    }
}

TEST(declared_keys_give_a_reader_no_time)
{
    struct buf request;

    buf_init(&request, 1 << 20);
    buf_printf(&request, "EVAL \"for i = 1, 1e9 do redis.call('GET', -i) end\" 8001 queue");
    for (unsigned i = 0; i < 8000; i++) {
        buf_printf(&request, " %u", i);
    }
    buf_put_u8(&request, 0);
    send_as("~* +@read +@scripting", (const char *)request.data);
    buf_release(&request);
    cluster_run(&cluster, 1000 * NS_PER_MS);
    ck_assert_int_eq(cluster_call(&cluster, 0, 0, "RPUSH queue job").integer, 1);
    cluster_release(&cluster);
}

TEST(the_scripts_of_readers_give_each_other_no_time)
{
    static const char SCRIPT[] = "EVAL \"for i = 1, 1e9 do redis.call('GET', i) end\" 1 queue";

    send_as("~* +@read +@scripting", SCRIPT);
    for (unsigned node = 0; node < NODES; node++) {
        cluster.hosts[node].read_ns = 2 * NS_PER_MS;
    }
    for (unsigned i = 0; i < 5; i++) {
        cluster_run(&cluster, 300 * NS_PER_MS);
        cluster_send(&cluster, 0, cluster_connect(&cluster, 0, LISTENER_STANDALONE),
                     bytes_of(arena_printf(&cluster.arena, "AUTH app x\r\n%s\r\n", SCRIPT)));
    }
    cluster_run(&cluster, 1000 * NS_PER_MS);
    uint64_t asked_ns = cluster.now_ns;
    ck_assert_int_eq(cluster_call(&cluster, 0, 0, "RPUSH queue job").integer, 1);
    ck_assert_uint_le(cluster.now_ns - asked_ns, cluster.options->txn_time_max_ms * NS_PER_MS);
    cluster_release(&cluster);
}

enum { BOUND_MS = 1000 }; /* The value of txn-max-time-ms in the next test. */

/* Return `head`, followed by `count` numbers that are each between `before` and `after`. A MULTI
 * also gets its EXEC. */
static const char *repeated(struct arena *arena, const char *head, const char *before,
                            const char *after, unsigned count)
{
    struct buf text = arena_buf(arena, 1 << 20);

    buf_printf(&text, "%s", head);
    for (unsigned i = 0; i < count; i++) {
        buf_printf(&text, "%s%u%s", before, i, after);
    }
    buf_printf(&text, "%s%c", strncmp(head, "MULTI", 5) == 0 ? "EXEC" : "", 0);
    return (const char *)text.data;
}

/* Write `victim` through `node` every 50 ms for eight seconds, and return the longest wait. */
static uint64_t longest_write_ms(unsigned node, const char *command)
{
    uint64_t end_ns = cluster.now_ns + 8 * NS_PER_SECOND, longest_ns = 0;

    while (cluster.now_ns < end_ns) {
        cluster_run(&cluster, 50 * NS_PER_MS);
        uint64_t asked_ns = cluster.now_ns;
        (void)cluster_call(&cluster, node, 0, "%s", command);
        longest_ns = MAX(longest_ns, cluster.now_ns - asked_ns);
    }
    return longest_ns / NS_PER_MS;
}

/* Each request is slow by its own keys. A writer waits for it at a reservation or in the queue. */
TEST(no_transaction_holds_a_read_only_key_beyond_the_limit)
{
    struct arena arena;

    arena_init(&arena, 4096);
    const struct {
        const char *request;
        unsigned read_ms, sync_ms;
    } rows[] = {
        /* The second attempt, after a first one that has rightly gained time. */
        {"EVAL \"local now = redis.call('TIME')[1] for i = 1, 300 do redis.call('GET', 'own:' .. "
         "now .. ':' .. i) end redis.call('GET', 'victim') redis.call('GET', 'own:' .. now) "
         "redis.call('SET', 'own:done', 1)\" 0",
         10, 1},
        {repeated(&arena, "MULTI\r\nEXISTS victim\r\n", "GET own:", "\r\n", 4000), 200, 1},
        {repeated(&arena, "SUNIONSTORE own:all victim", " own:", "", 4000), 200, 1},
        /* The commit has many parts. */
        {repeated(&arena, "MULTI\r\nEXISTS victim\r\n", "SET own:", " v\r\n", 17000), 0, 300},
    };
    for (unsigned i = 0; i < 2 * ARRAY_COUNT(rows); i++) {
        start(4);
        (void)cluster_call(&cluster, 0, 0, "ACL SETUSER app on nopass +@all ~own:* %%R~victim");
        (void)cluster_call(&cluster, 0, 0, "CONFIG SET txn-max-time-ms %d", BOUND_MS);
        (void)cluster_call(&cluster, 0, 0, "SADD victim a");
        cluster_run(&cluster, 1000 * NS_PER_MS);
        for (unsigned node = 0; node < NODES; node++) {
            cluster.hosts[node].read_ns = TICK_NS + rows[i / 2].read_ms * NS_PER_MS;
            cluster.hosts[node].sync_ns = rows[i / 2].sync_ms * NS_PER_MS;
        }
        cluster_send(&cluster, 0, cluster_connect(&cluster, 0, LISTENER_STANDALONE),
                     bytes_of(arena_printf(&arena, "AUTH app x\r\n%s\r\n", rows[i / 2].request)));
        uint64_t waited_ms = i % 2 == 0 ? longest_write_ms(0, "EXPIRE victim 1000")
                                        : longest_write_ms(1, "SET victim v");
        ck_assert_msg(waited_ms <=
                          BOUND_MS + 100 + 2 * rows[i / 2].read_ms + 4 * rows[i / 2].sync_ms,
                      "row %u: %" PRIu64 " ms", i, waited_ms);
        cluster_release(&cluster);
    }
    arena_release(&arena);
}

/* The user's own MULTI keeps its keys locked for many seconds. Its SUNIONSTORE waits for those
 * locks. It is large and has `victim`, so an INCR would wait behind it in the queue. */
TEST(the_wait_for_a_commit_gives_no_time_to_the_holder_of_a_read_only_key)
{
    enum { SYNC_MS = 150 };
    const struct locks *locks;

    start(4);
    locks = &node_keyspace(cluster.hosts[0].core)->vnode.locks;
    (void)cluster_call(&cluster, 0, 0, "ACL SETUSER app on nopass +@all ~own:* %%R~victim");
    (void)cluster_call(&cluster, 0, 0, "CONFIG SET txn-max-time-ms %d", BOUND_MS);
    cluster_run(&cluster, 1000 * NS_PER_MS);
    for (unsigned node = 0; node < NODES; node++) {
        cluster.hosts[node].sync_ns = SYNC_MS * NS_PER_MS;
    }
    cluster_send(
        &cluster, 1, cluster_connect(&cluster, 1, LISTENER_STANDALONE),
        bytes_of(arena_printf(&cluster.arena, "AUTH app x\r\n%s\r\n",
                              repeated(&cluster.arena, "MULTI\r\n", "SET own:", " v\r\n", 55000))));
    while (locks->count < 100) {
        ck_assert(cluster_step(&cluster, 60 * NS_PER_SECOND));
    }
    cluster_send(&cluster, 0, cluster_connect(&cluster, 0, LISTENER_STANDALONE),
                 bytes_of(arena_printf(
                     &cluster.arena, "AUTH app x\r\n%s\r\n",
                     repeated(&cluster.arena, "SUNIONSTORE own:all victim", " own:", "", 2000))));
    cluster_run(&cluster, (BOUND_MS - SYNC_MS) * NS_PER_MS);
    uint64_t asked_ns = cluster.now_ns;
    ck_assert_int_eq(cluster_call(&cluster, 0, 0, "INCR victim").integer, 1);
    ck_assert_uint_le((cluster.now_ns - asked_ns) / NS_PER_MS, BOUND_MS);
    ck_assert_uint_ge(locks->count, 100);
    cluster_release(&cluster);
}

/* The script may take long, because its user may write its keys. The MULTI waits for it, and so
 * connects it to `victim`. A writer of `own:queue` must still wait for the script. */
TEST(a_reader_that_waits_for_a_large_transaction_lets_other_writers_pass)
{
    send_as("+@all ~own:* %R~victim",
            "EVAL \"for i = 1, 3000 do redis.call('GET', 'own:' .. i) end "
            "redis.call('SET', 'own:queue', 1)\" 1 own:queue");
    for (unsigned node = 0; node < NODES; node++) {
        cluster.hosts[node].read_ns = TICK_NS;
    }
    cluster_run(&cluster, 200 * NS_PER_MS);
    for (unsigned node = 0; node < NODES; node++) {
        cluster.hosts[node].read_ns = 20 * NS_PER_MS;
    }
    cluster_send(&cluster, 0, cluster_connect(&cluster, 0, LISTENER_STANDALONE),
                 BYTES_LITERAL("AUTH app x\r\nMULTI\r\nGET victim\r\nINCR own:queue\r\nEXEC\r\n"));
    ck_assert_uint_le(longest_write_ms(0, "INCR victim"), cluster.options->txn_time_max_ms / 4);
    ck_assert_int_eq(cluster_call(&cluster, 0, 0, "INCR own:queue").integer, 3);
    cluster_release(&cluster);
}

enum { SUBSCRIBERS = 150, MESSAGES = 1500 };

/* By the id of a subscriber: the number of its last message. */
static unsigned last_numbers[2 * SUBSCRIBERS + 8];

static bool count_messages(struct cluster *unused, unsigned index, struct effect *effect)
{
    const struct effect_client_send *send = &effect->client_send;

    (void)unused;
    if (effect->type != EFFECT_CLIENT_SEND || send->message_size == 0) {
        return true;
    }
    if (iteration_ns[index] != cluster.now_ns) {
        iteration_ns[index] = cluster.now_ns;
        records_counts[index] = 0;
    }
    records_counts[index]++;
    records_max = MAX(records_max, records_counts[index]);
    int64_t number = 0;
    if (send->id >= ARRAY_COUNT(last_numbers) ||
        !bytes_to_i64((struct bytes){send->bytes.data + send->bytes.size - 7, 5}, &number) ||
        number != 10000 + ++last_numbers[send->id]) {
        ck_abort_msg("client %" PRIu64 " got message %" PRId64 " out of order", send->id, number);
    }
    return true;
}

TEST(the_messages_of_two_writers_are_delivered_in_slices_and_in_the_order_of_their_commits)
{
    const struct bytes script =
        BYTES_LITERAL("EVAL \"local first = 10000 + 1500 * (redis.call('INCR', KEYS[1]) - 1) "
                      "for i = 1, 1500 do redis.call('PUBLISH', 'c', first + i) end\" 1 k\r\n");
    unsigned complete_count = 0;

    start(16);
    for (unsigned i = 0; i < 2 * SUBSCRIBERS; i++) {
        cluster_send(&cluster, i % 2, cluster_connect(&cluster, i % 2, LISTENER_STANDALONE),
                     BYTES_LITERAL("SUBSCRIBE c\r\n"));
    }
    cluster_run(&cluster, 500 * NS_PER_MS);
    cluster.hooks.effect = count_messages;
    records_max = 0;
    cluster_send(&cluster, 0, cluster_connect(&cluster, 0, LISTENER_STANDALONE), script);
    cluster_send(&cluster, 2, cluster_connect(&cluster, 2, LISTENER_STANDALONE), script);
    cluster_run(&cluster, 500 * NS_PER_MS);
    for (size_t id = 0; id < ARRAY_COUNT(last_numbers); id++) {
        complete_count += last_numbers[id] == 2 * MESSAGES;
    }
    ck_assert_uint_eq(complete_count, (uint64_t)2 * SUBSCRIBERS);
    ck_assert_uint_le(records_max, SUBSCRIBERS * MESSAGES / 3);
    cluster_release(&cluster);
}

TEST(a_command_whose_keys_are_declared_in_several_runs_uses_them_all)
{
    enum { COUNT = 10000 };
    struct buf request;

    start(16);
    buf_init(&request, SIZE_MAX);
    buf_printf(&request, "*%d\r\n$4\r\nMSET\r\n", 1 + 2 * COUNT);
    for (int key = 0; key < COUNT; key++) {
        buf_printf(&request, "$4\r\n%04d\r\n$20\r\n%020d\r\n", key, key);
    }
    cluster_send(&cluster, 0, cluster_connect(&cluster, 0, LISTENER_STANDALONE),
                 buf_bytes(&request));
    buf_release(&request);
    cluster_run(&cluster, 500 * NS_PER_MS);
    ck_assert_int_eq(cluster_call(&cluster, 1, 0, "DBSIZE").integer, COUNT);
    ck_assert_uint_le(records_max, 512);
    cluster_release(&cluster);
}

UNIT_MAIN(the_messages_of_two_writers_are_delivered_in_slices_and_in_the_order_of_their_commits,
          a_command_whose_keys_are_declared_in_several_runs_uses_them_all,
          a_reader_that_waits_for_a_large_transaction_lets_other_writers_pass,
          no_transaction_holds_a_read_only_key_beyond_the_limit,
          the_wait_for_a_commit_gives_no_time_to_the_holder_of_a_read_only_key,
          the_scripts_of_readers_give_each_other_no_time,
          a_script_gains_time_unless_its_transaction_has_a_read_only_key,
          declared_keys_give_a_reader_no_time, a_large_transaction_is_checked_and_applied_in_slices,
          a_large_transaction_slows_down_while_the_store_is_behind_but_does_not_wait_for_it,
          a_reader_cannot_keep_a_writer_waiting_with_a_loop_over_new_keys,
          the_tombstones_of_one_partition_are_collected_in_slices,
          tiny_keys_make_room_in_few_transactions_and_with_small_samples)
