/* tests/unit/node/test_scan_work.c - the work and the memory of scans on whole nodes. */
#include "base/time_units.h"
#include "keyspace/modules.h"
#include "keyspace/stats.h"
#include "node/peer/wire.h"
#include "ring/slot.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

#include <inttypes.h>

enum { NODES = 3, KEYS_COUNT = 1000, BATCH = 50 };

static void start(struct cluster *cluster, uint32_t partitions_count, unsigned keys_count)
{
    struct buf lines;

    cluster_init(cluster, NODES);
    cluster_set_members(cluster, NODES);
    cluster->options->partitions = partitions_count;
    cluster->now_ns = cluster->stats_ns = NS_PER_SECOND;
    for (unsigned i = 0; i < NODES; i++) {
        cluster_start(cluster, i);
    }
    cluster_run(cluster, 2 * NS_PER_SECOND);
    uint64_t id = cluster_connect(cluster, 0, LISTENER_STANDALONE);
    buf_init(&lines, SIZE_MAX);
    for (unsigned i = 1; i <= keys_count; i++) {
        buf_printf(&lines, "SET key:%u v\r\n", i);
        if (i % BATCH == 0) {
            cluster_send(cluster, 0, id, buf_bytes(&lines));
            cluster_run(cluster, 20 * NS_PER_MS);
            buf_clear(&lines);
        }
    }
    buf_release(&lines);
    ck_assert_int_eq(cluster_call(cluster, 0, 0, "DBSIZE").integer, keys_count);
}

static const struct keyspace *keyspace_of(const struct cluster *cluster, unsigned index)
{
    return node_keyspace(cluster->hosts[index].core);
}

static struct quorum_stats stats_of(const struct cluster *cluster, unsigned index)
{
    struct quorum_stats stats;

    keyspace_stats(keyspace_of(cluster, index), &stats);
    return stats;
}

TEST(a_scan_that_deletes_its_keys_reads_each_record_once)
{
    struct cluster cluster;
    int64_t cursor = 0;
    unsigned calls_count = 0, keys_count = 0;
    char last[32];

    start(&cluster, 4, KEYS_COUNT);
    uint64_t scanned = stats_of(&cluster, 0).records_scanned;
    do {
        struct resp_value reply = cluster_call(&cluster, 0, 0, "SCAN %" PRId64, cursor);
        ck_assert(bytes_to_i64(reply.items[0].text, &cursor));
        ck_assert_uint_gt(reply.items[1].items_count, 0);
        struct bytes key = reply.items[1].items[reply.items[1].items_count - 1].text;
        (void)snprintf(last, sizeof(last), "%.*s", (int)key.size, (const char *)key.data);
        keys_count += reply.items[1].items_count;
        calls_count++;
        ck_assert_int_eq(cluster_call(&cluster, 1, 0, "DEL %s", last).integer, 1);
    } while (cursor != 0);
    ck_assert_uint_eq(keys_count, KEYS_COUNT);
    ck_assert_uint_le(stats_of(&cluster, 0).records_scanned - scanned, KEYS_COUNT * 11 / 10);
    ck_assert_uint_ge(stats_of(&cluster, 0).scan_pages_read_ahead + 2, calls_count);
    ck_assert_uint_ge(stats_of(&cluster, 2).scan_pages_read_ahead + 2, calls_count);
    cluster_release(&cluster);
}
END_TEST

TEST(abandoned_scans_keep_few_listings_and_not_for_long)
{
    struct cluster cluster;

    start(&cluster, 4, 200);
    for (unsigned i = 0; i < 100; i++) {
        ck_assert_uint_eq(cluster_call(&cluster, 0, 0, "SCAN 1 MATCH *%u", i).items_count, 2);
    }
    ck_assert_uint_eq(keyspace_of(&cluster, 0)->key_scans.kept_count, 32);
    cluster_run(&cluster, 3 * NS_PER_SECOND);
    ck_assert_uint_eq(keyspace_of(&cluster, 0)->key_scans.kept_count, 0);
    cluster_release(&cluster);
}
END_TEST

TEST(a_pattern_that_is_too_costly_for_the_replicas_still_filters)
{
    struct cluster cluster;

    start(&cluster, 4, 100);
    for (int size = 900; size <= 1100; size += 200) {
        struct resp_value keys = cluster_call(
            &cluster, 0, 0, "EVAL \"return redis.call('keys', '*[' .. ('0'):rep(%d) .. ']')\" 0",
            size);
        ck_assert_uint_eq(keys.items_count, 10);
    }
    cluster_release(&cluster);
}
END_TEST

TEST(a_sparse_database_is_soon_read_in_one_round)
{
    struct cluster cluster;

    start(&cluster, 256, BATCH);
    cluster.hosts[0].scan_ns = cluster.hosts[2].scan_ns = NS_PER_MS / 2;
    for (unsigned i = 0; i < 2; i++) {
        uint64_t begin_ns = cluster.now_ns;
        ck_assert_uint_eq(cluster_call(&cluster, 0, 0, "KEYS *").items_count, BATCH);
        ck_assert(i == 0 || cluster.now_ns - begin_ns < 4 * cluster.network_ns + NS_PER_MS);
    }
    cluster_release(&cluster);
}
END_TEST

/* Return the integer reply to a command on the cluster port of a node. */
static int64_t count_in_cluster_mode(struct cluster *cluster, unsigned index, const char *line)
{
    struct resp_value reply;

    cluster->caller = cluster_connect(cluster, index, LISTENER_CLUSTER);
    cluster_send(cluster, index, cluster->caller, bytes_of(line));
    cluster_run(cluster, 20 * NS_PER_MS);
    ck_assert(resp_client_next(cluster->replies, &cluster->arena, &reply) == OK);
    ck_assert(reply.type == RESP_INTEGER);
    return reply.integer;
}

TEST(keys_that_were_read_ahead_for_another_scan_are_not_counted)
{
    struct cluster cluster;
    unsigned slots[SLOTS_COUNT] = {0}, slot = 0;
    int64_t count = 0;
    char text[64];

    start(&cluster, 4, 200);
    for (unsigned i = 1; i <= 200; i++) {
        (void)snprintf(text, sizeof(text), "key:%u", i);
        slots[slot_of(bytes_of(text))]++;
    }
    for (unsigned before = 0; before < 150 || slots[slot] == 0;) {
        before += slots[slot++];
    }
    (void)snprintf(text, sizeof(text), "CLUSTER COUNTKEYSINSLOT %u\r\n", slot);
    for (unsigned i = 0; i < NODES; i++) { /* Only the owner of the slot counts it. */
        ck_assert_uint_eq(cluster_call(&cluster, i, 0, "SCAN 1").items_count, 2);
        cluster_run(&cluster, 20 * NS_PER_MS);
        count += count_in_cluster_mode(&cluster, i, text);
        cluster_run(&cluster, 3 * NS_PER_SECOND);
    }
    ck_assert_int_eq(count, slots[slot]);
    cluster_release(&cluster);
}
END_TEST

static uint64_t records_requested;

static bool count_records(struct cluster *cluster, unsigned index, struct effect *effect)
{
    (void)cluster;
    if (index == 0 && effect->type == EFFECT_DISK_SCAN) {
        records_requested += effect->disk_scan.range->entries_max;
    }
    return true;
}

TEST(many_scans_at_once_request_smaller_pages)
{
    struct cluster cluster;

    start(&cluster, 4, 100);
    ck_assert_uint_eq(cluster_call(&cluster, 0, 0, "KEYS *").items_count, 100);
    cluster.hooks.effect = count_records;
    cluster.hosts[0].scan_ns = 100 * NS_PER_MS;
    for (unsigned i = 0; i < 120; i++) {
        cluster_send(&cluster, 0, cluster_connect(&cluster, 0, LISTENER_STANDALONE),
                     BYTES_LITERAL("KEYS *\r\n"));
    }
    cluster_run(&cluster, 50 * NS_PER_MS);
    ck_assert_uint_gt(records_requested, 120 * 64);
    ck_assert_uint_lt(records_requested, 80000);
    ck_assert_uint_eq(cluster_call(&cluster, 0, 0, "KEYS *").items_count, 100);
    cluster_release(&cluster);
}
END_TEST

TEST(earlier_scans_do_not_shrink_the_pages_of_a_later_one)
{
    struct cluster cluster;
    uint64_t first = 0;

    start(&cluster, 4, 100);
    cluster.hooks.effect = count_records;
    for (unsigned i = 0; i < 20; i++) {
        records_requested = 0;
        ck_assert_uint_eq(cluster_call(&cluster, 0, 0, "KEYS *").items_count, 100);
        if (i == 0) {
            first = records_requested;
        }
    }
    ck_assert_uint_gt(first, 0);
    ck_assert_uint_eq(records_requested, first);
    cluster_release(&cluster);
}
END_TEST

static struct buf forged;

/* Replace the first page with one that ends at a key that is longer than that of any client. */
static bool forge_page(struct cluster *cluster, unsigned index, struct effect *effect)
{
    enum { SIZE = 200 * 1024, TAG_UNKNOWN = 9 };
    struct message page;
    struct frame frame;
    size_t size;

    (void)index;
    if (effect->type == EFFECT_PEER_SEND && forged.size == 0 &&
        wire_next(effect->peer_send.bytes, SIZE_MAX, &frame, &size) == OK &&
        frame.type == MESSAGE_SCAN_PAGE) {
        struct bytes key = key_encode(&cluster->arena, 0, BYTES_LITERAL("k"));
        uint8_t *last = memcpy(arena_alloc_zero(&cluster->arena, SIZE), key.data, key.size);
        last[key.size - 1] = TAG_UNKNOWN;
        ck_assert(wire_get_message(&frame, &cluster->arena, &page) == OK);
        page.scan_page.last = (struct bytes){last, SIZE};
        wire_put_message(&forged, &page);
        buf_put(&forged, effect->peer_send.bytes.data + size, effect->peer_send.bytes.size - size);
        effect->peer_send.bytes = buf_bytes(&forged);
    }
    return true;
}

TEST(a_page_that_ends_at_a_huge_key_does_no_harm)
{
    struct cluster cluster;

    start(&cluster, 4, BATCH);
    buf_init(&forged, SIZE_MAX);
    cluster.hooks.effect = forge_page;
    ck_assert_uint_eq(cluster_call(&cluster, 0, 0, "KEYS *").items_count, BATCH);
    ck_assert_uint_gt(forged.size, 0);
    buf_release(&forged);
    cluster_release(&cluster);
}
END_TEST

UNIT_MAIN(earlier_scans_do_not_shrink_the_pages_of_a_later_one,
          keys_that_were_read_ahead_for_another_scan_are_not_counted,
          many_scans_at_once_request_smaller_pages, a_page_that_ends_at_a_huge_key_does_no_harm,
          a_scan_that_deletes_its_keys_reads_each_record_once,
          abandoned_scans_keep_few_listings_and_not_for_long,
          a_pattern_that_is_too_costly_for_the_replicas_still_filters,
          a_sparse_database_is_soon_read_in_one_round)
