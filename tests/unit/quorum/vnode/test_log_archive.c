/* tests/unit/quorum/vnode/test_log_archive.c - a node that was down catches up from the dot logs on
 * disk, at a cost that follows the writes that it has missed. */
#include "base/hash.h"
#include "base/time_units.h"
#include "keyspace/keyspace.h"
#include "keyspace/stats.h"
#include "quorum/vnode/log_archive.h"
#include "tests/lib/fakes/memory.h"
#include "tests/lib/harnesses/resp_client.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/unit.h"

enum { TAIL_BYTES = 4096, RESERVE_BYTES = 128 * 1024, PIPELINE = 100, ABSENT = 2 };

static struct quorum_stats stats_of(struct cluster *cluster, unsigned index)
{
    struct quorum_stats stats;

    keyspace_stats(node_keyspace(cluster->hosts[index].core), &stats);
    return stats;
}

static void start(struct cluster *cluster, unsigned nodes, uint32_t partitions, uint64_t log_bytes)
{
    cluster_init(cluster, nodes);
    cluster_set_members(cluster, nodes);
    cluster->options->partitions = partitions;
    cluster->options->n = nodes;
    cluster->options->r = cluster->options->w = nodes / 2 + 1;
    cluster->options->anti_entropy_interval_ms = 100;
    cluster->options->log_tail_bytes = TAIL_BYTES;
    cluster->options->disk_reserve_bytes = RESERVE_BYTES;
    cluster->options->log_max_bytes = log_bytes;
    for (unsigned i = 0; i < nodes; i++) {
        cluster_start(cluster, i);
    }
    cluster_run(cluster, 3 * NS_PER_SECOND);
}

/* Send `count` SETs through the first node, in turn to `keys` keys, with values of `size` bytes. */
static void write_keys(struct cluster *cluster, const char *prefix, unsigned count, unsigned keys,
                       int size)
{
    uint64_t client = cluster_connect(cluster, 0, LISTENER_STANDALONE);
    struct buf commands;

    buf_init(&commands, SIZE_MAX);
    for (unsigned i = 0; i < count; i++) {
        buf_printf(&commands, "SET %s%u %0*u\r\n", prefix, i % keys, size, i);
        if ((i + 1) % PIPELINE == 0 || i + 1 == count) {
            cluster_send(cluster, 0, client, buf_bytes(&commands));
            cluster_run(cluster, (keys < PIPELINE ? 500 : 50) * NS_PER_MS);
            buf_clear(&commands);
        }
    }
    cluster_run(cluster, 2 * NS_PER_SECOND);
    cluster_disconnect(cluster, 0, client);
    buf_release(&commands);
}

static void stop(struct cluster *cluster, unsigned index)
{
    cluster_kill(cluster, index, true /* power */);
    cluster_run(cluster, 2 * NS_PER_SECOND);
}

static void add_record(void *context, struct bytes key, struct bytes value)
{
    *(uint64_t *)context += hash_xxh3_2(key, value);
}

static uint64_t content_of(struct cluster *cluster, unsigned index)
{
    uint64_t sum = 0;

    memory_for_each(cluster->hosts[index].directory.storage, STORAGE_DATA, add_record, &sum);
    return sum;
}

/* Start a node, and check that it gets the records of the first one. Return the highest number of
 * intervals that one of its dot sets had meanwhile. */
static uint64_t catch_up(struct cluster *cluster, unsigned index)
{
    uint64_t intervals = 0;

    ck_assert_uint_ne(content_of(cluster, index), content_of(cluster, 0));
    cluster_start(cluster, index);
    for (unsigned ms = 0; ms < 8000; ms++) {
        cluster_run(cluster, NS_PER_MS);
        intervals = MAX(intervals, stats_of(cluster, index).version_vector_entries_max);
    }
    ck_assert_uint_eq(content_of(cluster, index), content_of(cluster, 0));
    return intervals;
}

/* What the first two nodes have done for anti-entropy. */
struct cost {
    uint64_t log_bytes, records, sent_bytes;
};

static struct cost cost_of(struct cluster *cluster, unsigned senders)
{
    struct cost cost = {0};

    for (unsigned i = 0; i < senders; i++) {
        struct quorum_stats stats = stats_of(cluster, i);
        cost.log_bytes += stats.log_archive_bytes_read;
        cost.records += stats.records_read;
        cost.sent_bytes += stats.anti_entropy_bytes_sent;
    }
    return cost;
}

/* The node misses `missed` writes, and both other nodes lose power before it returns. */
static struct cost miss_writes(unsigned stored, unsigned missed)
{
    struct cluster cluster;

    start(&cluster, 3, 4, OPTIONS_AUTO);
    write_keys(&cluster, "old", stored, stored, 10);
    stop(&cluster, ABSENT);
    write_keys(&cluster, "new", missed, missed, 10);
    for (unsigned i = 0; i < ABSENT; i++) {
        ck_assert_uint_le(stats_of(&cluster, i).log_bytes, TAIL_BYTES);
        stop(&cluster, i);
        cluster_start(&cluster, i);
        cluster_run(&cluster, 50 * NS_PER_MS);
        /* The start has counted the archive without loading it. */
        ck_assert_uint_eq(stats_of(&cluster, i).log_entries, 0);
        ck_assert_uint_eq(stats_of(&cluster, i).log_archive_entries, missed);
        cluster_run(&cluster, 3 * NS_PER_SECOND);
    }
    (void)catch_up(&cluster, ABSENT);
    ck_assert_uint_eq(stats_of(&cluster, ABSENT).transfers_started, 0);
    for (unsigned i = 0; i <= ABSENT; i++) {
        ck_assert_uint_eq(stats_of(&cluster, i).log_archive_bytes, 0);
        ck_assert_uint_eq(memory_keys(cluster.hosts[i].directory.storage, STORAGE_LOG), 0);
    }
    struct cost cost = cost_of(&cluster, ABSENT);
    cluster_release(&cluster);
    return cost;
}

TEST(a_catch_up_reads_the_same_at_any_data_size)
{
    struct cost small = miss_writes(100, 1000), large = miss_writes(4000, 1000);

    ck_assert_uint_eq(small.records, 1000);
    ck_assert_uint_eq(large.records, 1000);
    ck_assert_uint_gt(small.log_bytes, 0);
    ck_assert_uint_le(large.log_bytes, small.log_bytes * 11 / 10);
}

TEST(the_value_of_an_overwritten_key_is_sent_once_per_response)
{
    enum { VALUE_SIZE = 4000 };
    struct cluster cluster;

    start(&cluster, 3, 1, OPTIONS_AUTO);
    stop(&cluster, ABSENT);
    write_keys(&cluster, "hot", 2000, 1, 1);
    write_keys(&cluster, "hot", 1, 1, VALUE_SIZE);
    (void)catch_up(&cluster, ABSENT);
    uint64_t responses = stats_of(&cluster, ABSENT).anti_entropy_responses_applied;
    ck_assert_uint_gt(responses, 3);
    ck_assert_uint_lt(responses, 20);
    ck_assert_uint_lt(cost_of(&cluster, ABSENT).sent_bytes, (responses + 1) * VALUE_SIZE);
    cluster_release(&cluster);
}

TEST(versions_ahead_of_the_log_leave_no_gaps)
{
    struct cluster cluster;

    start(&cluster, 3, 1, OPTIONS_AUTO);
    stop(&cluster, ABSENT);
    write_keys(&cluster, "k", 1000, 1000, 1);
    /* The last versions of these keys alternate with those of others. */
    for (unsigned i = 0; i < 1000; i++) {
        (void)cluster_call(&cluster, 0, 0, "SET k%u last", i);
        (void)cluster_call(&cluster, 0, 0, "SET other %u", i);
    }
    ck_assert_uint_le(catch_up(&cluster, ABSENT), 2);
    ck_assert_uint_eq(stats_of(&cluster, ABSENT).transfers_started, 0);
    cluster_release(&cluster);
}

TEST(a_short_absence_does_not_read_the_log_of_a_long_one)
{
    struct cluster cluster;

    start(&cluster, 5, 1, OPTIONS_AUTO);
    stop(&cluster, 4);
    write_keys(&cluster, "long", 4000, 4000, 1);
    stop(&cluster, 3);
    write_keys(&cluster, "short", 200, 200, 1);
    (void)catch_up(&cluster, 3);
    ck_assert_uint_gt(cost_of(&cluster, 3).log_bytes, 0);
    ck_assert_uint_lt(cost_of(&cluster, 3).log_bytes, stats_of(&cluster, 0).log_archive_bytes / 5);
    (void)catch_up(&cluster, 4);
    ck_assert_uint_eq(stats_of(&cluster, 4).transfers_started, 0);
    cluster_release(&cluster);
}

TEST(at_the_limit_only_the_largest_log_is_given_up)
{
    enum { LIMIT = 32 * 1024 };
    struct cluster cluster;

    start(&cluster, 3, 8, LIMIT);
    stop(&cluster, ABSENT);
    write_keys(&cluster, "spread", 400, 400, 1);
    write_keys(&cluster, "{tag}", 2000, 2000, 1);
    ck_assert_uint_gt(stats_of(&cluster, 0).log_truncated, 0);
    ck_assert_uint_le(stats_of(&cluster, 0).log_archive_bytes, LIMIT);
    (void)catch_up(&cluster, ABSENT);
    ck_assert_uint_eq(stats_of(&cluster, ABSENT).transfers_started, 1);
    cluster_release(&cluster);
}

/* A later write may have replaced one of those that the log lacks. */
TEST(a_log_that_lacks_transferred_writes_supplies_none)
{
    enum { LIMIT = 32 * 1024 };
    struct cluster cluster;

    start(&cluster, 5, 1, LIMIT);
    stop(&cluster, 3);
    stop(&cluster, 4);
    write_keys(&cluster, "early", 2000, 2000, 1);
    (void)catch_up(&cluster, 3);
    ck_assert_uint_eq(stats_of(&cluster, 3).transfers_started, 1);
    write_keys(&cluster, "late", 600, 600, 1);
    (void)catch_up(&cluster, 4);
    ck_assert_uint_gt(stats_of(&cluster, 3).anti_entropy_responses_sent, 0);
    ck_assert_uint_eq(stats_of(&cluster, 3).anti_entropy_keys_sent, 0);
    cluster_release(&cluster);
}

static void find_first_block(void *context, struct bytes key, struct bytes value)
{
    struct buf *first = context;

    (void)value;
    if (first->size == 0 && key.data[0] == LOG_ARCHIVE_PREFIX) {
        buf_put_bytes(first, key);
    }
}

TEST(a_log_supplies_no_write_after_a_damaged_block)
{
    struct cluster cluster;

    start(&cluster, 3, 1, OPTIONS_AUTO);
    stop(&cluster, ABSENT);
    write_keys(&cluster, "k", 1000, 1000, 1);
    for (unsigned i = 0; i < ABSENT; i++) {
        struct storage *storage = cluster.hosts[i].directory.storage;
        struct buf key;
        buf_init(&key, SIZE_MAX);
        memory_for_each(storage, STORAGE_LOG, find_first_block, &key);
        ck_assert(memory_corrupt(storage, STORAGE_LOG, buf_bytes(&key), MEMORY_CORRUPT_BIT, 0));
        buf_release(&key);
    }
    (void)catch_up(&cluster, ABSENT);
    ck_assert_uint_eq(stats_of(&cluster, ABSENT).transfers_started, 1);
    ck_assert_uint_eq(stats_of(&cluster, 0).anti_entropy_keys_sent, 0);
    ck_assert_uint_eq(stats_of(&cluster, 1).anti_entropy_keys_sent, 0);
    cluster_release(&cluster);
}

TEST(a_nearly_full_disk_gives_up_the_archive)
{
    static const struct shell_stats LOW = {.disk_free_bytes = RESERVE_BYTES / 2};
    struct cluster cluster;

    start(&cluster, 3, 1, OPTIONS_AUTO);
    cluster.stats_ns = 0;
    stop(&cluster, ABSENT);
    write_keys(&cluster, "k", 500, 500, 1);
    ck_assert_uint_gt(memory_bytes(cluster.hosts[0].directory.storage, STORAGE_LOG), 10000);
    cluster_deliver(&cluster, 0, &(struct event){.type = EVENT_STATS, .stats = &LOW});
    cluster_run(&cluster, NS_PER_SECOND);
    ck_assert_uint_le(memory_bytes(cluster.hosts[0].directory.storage, STORAGE_LOG), 1024);
    /* The other replica's log is enough. */
    (void)catch_up(&cluster, ABSENT);
    ck_assert_uint_eq(stats_of(&cluster, ABSENT).transfers_started, 0);
    cluster_release(&cluster);
}

TEST(a_long_catch_up_yields_to_clients)
{
    enum { MISSED = 8000, RATE = 1000 };
    struct cluster cluster;

    start(&cluster, 3, 1, OPTIONS_AUTO);
    stop(&cluster, ABSENT);
    write_keys(&cluster, "k", MISSED, MISSED, 1);
    cluster.options->background_share_percent = 2;
    cluster.hosts[ABSENT].read_ns = NS_PER_MS;
    cluster_start(&cluster, ABSENT);
    cluster_run(&cluster, 500 * NS_PER_MS);
    for (unsigned ms = 0; ms < 3500; ms += 5) {
        (void)cluster_call(&cluster, ABSENT, 0, "GET other");
        cluster_run(&cluster, 3 * NS_PER_MS);
    }
    uint64_t fetched = memory_keys(cluster.hosts[ABSENT].directory.storage, STORAGE_DATA);
    ck_assert_uint_gt(fetched, RATE);
    ck_assert_uint_lt(fetched, MISSED);
    cluster_run(&cluster, 5 * NS_PER_SECOND);
    ck_assert_uint_eq(content_of(&cluster, ABSENT), content_of(&cluster, 0));
    cluster_release(&cluster);
}

UNIT_MAIN(a_long_catch_up_yields_to_clients, a_catch_up_reads_the_same_at_any_data_size,
          the_value_of_an_overwritten_key_is_sent_once_per_response,
          versions_ahead_of_the_log_leave_no_gaps,
          a_short_absence_does_not_read_the_log_of_a_long_one,
          a_log_that_lacks_transferred_writes_supplies_none,
          a_log_supplies_no_write_after_a_damaged_block,
          at_the_limit_only_the_largest_log_is_given_up, a_nearly_full_disk_gives_up_the_archive)
