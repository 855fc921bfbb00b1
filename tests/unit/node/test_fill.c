/* tests/unit/node/test_fill.c - fills (quorum/transfer/fill.h) among whole nodes.
 *
 * Three nodes have all keys. Either a fourth one joins, or the third one loses its disk. The rate
 * limit is so low that the fill of a partition takes about five seconds. */
#include "base/time_units.h"
#include "keyspace/modules.h"

#include "tests/lib/fakes/memory.h"
#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { N1, N2, N3, N4, HOSTS };
enum {
    KEYS_PER_PARTITION = 100,
    VALUE_SIZE = 3000,
    DIGITS = 8,
    JOIN_PARTITIONS = 4,
    JOINED_PARTITIONS = 3, /* Those of which n4 becomes a replica. */
    MOVING_PARTITIONS = 2, /* Those of them that move first. */
    WAIT_MAX_S = 300,
};

static struct cluster cluster;
static unsigned keys_count;
static unsigned receiver; /* The host that is filled. */

#define RUN_UNTIL(condition)                                                                       \
    for (uint64_t end_ns = cluster.now_ns + WAIT_MAX_S * NS_PER_SECOND; !(condition);) {           \
        ck_assert_msg(cluster.now_ns < end_ns, "never true: %s", #condition);                      \
        cluster_run(&cluster, 10 * NS_PER_MS);                                                     \
    }

/* Send a command that must succeed, and return its reply. */
#define CALL(host, ...) succeeded(cluster_call(&cluster, host, 0, __VA_ARGS__), __LINE__)

static struct resp_value succeeded(struct resp_value reply, int line)
{
    ck_assert_msg(reply.type != RESP_ERROR, "line %d: %.*s", line, (int)reply.text.size,
                  (const char *)reply.text.data);
    return reply;
}

static bool is_text(struct resp_value reply, const char *text)
{
    return reply.type != RESP_NIL && bytes_equal(reply.text, bytes_of(text));
}

static const struct keyspace *keyspace_of(unsigned host)
{
    return node_keyspace(cluster.hosts[host].core);
}

static struct storage *storage_of(unsigned host)
{
    return cluster.hosts[host].directory.storage;
}

static const struct quorum_stats *stats_of(unsigned host)
{
    static const struct quorum_stats NONE;

    return keyspace_of(host) != NULL ? &keyspace_of(host)->env.stats : &NONE;
}

/* The value of a key consists of zero bytes, and ends with the number of the key. */
static bool is_value_of(struct resp_value reply, unsigned key)
{
    char digits[16];

    (void)snprintf(digits, sizeof(digits), "%0*u", DIGITS, key);
    return reply.text.size == VALUE_SIZE &&
           memcmp(reply.text.data + VALUE_SIZE - DIGITS, digits, DIGITS) == 0;
}

static struct bytes stored_key(uint8_t database, const char *name, unsigned number)
{
    return key_encode(&cluster.arena, database,
                      bytes_of(arena_printf(&cluster.arena, "%s%u", name, number)));
}

static bool stores(unsigned host, struct bytes key)
{
    struct buf record;

    buf_init(&record, SIZE_MAX);
    enum err err = storage_get(storage_of(host), STORAGE_DATA, key, STORAGE_TIER_ALL, &record);
    buf_release(&record);
    return err == OK;
}

/* ---- The steps of a test ---- */

/* Create the cluster. The caller may change its options before `start`. */
static void prepare(uint32_t partitions)
{
    cluster_init(&cluster, HOSTS);
    cluster_set_members(&cluster, 3);
    cluster.options->partitions = partitions;
    cluster.options->transfer_bytes_per_second = 64 * 1024;
    cluster.now_ns = cluster.stats_ns = NS_PER_SECOND;
    keys_count = partitions * KEYS_PER_PARTITION;
}

static void start(void)
{
    for (unsigned host = N1; host <= N3; host++) {
        cluster_start(&cluster, host);
    }
    cluster_run(&cluster, 3 * NS_PER_SECOND);
    for (unsigned key = 0; key < keys_count; key++) {
        CALL(key % 3, "SETRANGE k%u %d %0*u", key, VALUE_SIZE - DIGITS, DIGITS, key);
    }
    cluster_run(&cluster, 2 * NS_PER_SECOND);
}

static void join(void)
{
    struct host *host = &cluster.hosts[N4];
    struct resp_value reply = {0};

    while (reply.type != RESP_BULK) {
        cluster_run(&cluster, 10 * NS_PER_MS);
        reply = CALL(N1, "RF.JOIN %s %s \"\" 1 LEVEL %u", host->name, host->address,
                     host->feature_level);
    }
    buf_put_bytes(&host->admission, reply.text);
    receiver = N4;
    cluster_start(&cluster, N4);
}

static void lose_disk(void)
{
    cluster_kill(&cluster, N3, true /* power */);
    memory_wipe(storage_of(N3));
    receiver = N3;
    cluster_start(&cluster, N3);
}

/* Run until the receiver's store has records of a fill. */
static void await_records(void)
{
    RUN_UNTIL(stats_of(receiver)->sync_keys >= 10);
    ck_assert_uint_gt(memory_keys(storage_of(receiver), STORAGE_DATA), 0);
    ck_assert_uint_eq(stats_of(receiver)->fills_completed, 0);
}

/* Return a host from which a fill is reading. */
static unsigned a_sender(void)
{
    for (unsigned host = N1; host <= N3; host++) {
        if (keyspace_of(host)->transfers.fill_sender.streams[0].state == STREAM_OPEN) {
            return host;
        }
    }
    ck_abort_msg("no fill is being sent");
    return HOST_NONE;
}

static bool is_at_rest(unsigned host)
{
    if (cluster.hosts[host].core == NULL) {
        return true;
    }
    if (!cluster_serves(&cluster, host)) {
        return false;
    }
    const struct keyspace *keyspace = keyspace_of(host);
    unsigned partitions_count = 0;
    for (uint16_t p = 0; p < cluster.options->partitions; p++) {
        partitions_count += keyspace->env.replicas[p].self >= 0;
        if (keyspace->transfers.by_partition[p] != NULL ||
            keyspace->env.replica_sets[p].old.count > 0) {
            return false;
        }
    }
    for (unsigned i = 0; i < FILLS_MAX; i++) {
        if (keyspace->transfers.fill_sender.streams[i].state != STREAM_FREE) {
            return false;
        }
    }
    return keyspace->transfers.fills.count == 0 &&
           (host != N4 || partitions_count == JOINED_PARTITIONS);
}

/* Run until no node has a transfer, a fill or a snapshot, and then let anti-entropy finish. */
static void settle(void)
{
    for (unsigned pass = 0; pass < 2; pass++) {
        RUN_UNTIL(is_at_rest(N1) && is_at_rest(N2) && is_at_rest(N3) && is_at_rest(N4));
        cluster_run(&cluster, 3 * NS_PER_SECOND);
    }
}

static unsigned copies_of(struct bytes key)
{
    unsigned count = 0;

    for (unsigned host = 0; host < HOSTS; host++) {
        count += cluster.hosts[host].core != NULL && stores(host, key);
    }
    return count;
}

/* Check that three disks have each of the first keys, and that the receiver serves them. */
static void check_keys(void)
{
    unsigned host = cluster.hosts[receiver].core != NULL ? receiver : N1;

    for (unsigned key = 0; key < keys_count; key++) {
        RUN_UNTIL(copies_of(stored_key(0, "k", key)) == 3);
        ck_assert(is_value_of(CALL(host, "RF.WITH R 3 GET k%u", key), key));
    }
}

static void check_fills(uint64_t completed, uint64_t failed)
{
    ck_assert_uint_eq(stats_of(receiver)->fills_completed, completed);
    ck_assert_uint_eq(stats_of(receiver)->fills_failed, failed);
}

static void finish(void)
{
    for (unsigned host = 0; host < HOSTS; host++) {
        ck_assert(host == N4 || cluster.hosts[host].core != NULL);
    }
    cluster_release(&cluster);
}

/* ---- When a partition is filled ---- */

/* Return the fills of a rebuild whose threshold is `excess` above the size of the partition. */
static uint64_t fills_with_threshold(int64_t excess)
{
    prepare(1);
    keys_count = 10;
    cluster.options->transfer_fill_min_bytes =
        (uint64_t)(keys_count * (VALUE_SIZE + 1024) + excess);
    start();
    lose_disk();
    settle();
    uint64_t count = stats_of(N3)->fills_completed;
    check_keys();
    finish();
    return count;
}

TEST(a_partition_below_the_threshold_is_merged)
{
    ck_assert_uint_eq(fills_with_threshold(0), 1);
    ck_assert_uint_eq(fills_with_threshold(1), 0);
    ck_assert_uint_eq(fills_with_threshold(-10 * (VALUE_SIZE + 1024)), 0); /* 0 turns fills off. */
}

/* ---- Requests during a fill ---- */

enum { REQUEST_KEYS = 8 }; /* They are in all partitions. */

/* Send plain writes, reads, transactions and scans through `host`. */
static void send_requests(unsigned host)
{
    for (unsigned i = 0; i < REQUEST_KEYS; i++) {
        unsigned key = host * REQUEST_KEYS + i;
        ck_assert(is_value_of(CALL(host, "GET k%u", key), key));
        CALL(host, "SET new%u %u", key, key);
        CALL(host, "RF.SET causal%u v", key);
        ck_assert_int_eq(CALL(host, "INCR counter%u", key).integer, 1);
        ck_assert_int_eq(CALL(host, "RPUSH list%u a b", key).integer, 2);
        ck_assert_int_eq(CALL(host, "MSETNX k%u other absent%u other", key, key).integer, 0);
        ck_assert_int_eq(CALL(host, "COPY k%u copy%u", key, key).integer, 1);
        ck_assert_int_eq(CALL(host, "EXPIRE k%u 100000", key).integer, 1);
        CALL(host, "SET gone%u v", key);
        ck_assert_int_eq(CALL(host, "DEL gone%u", key).integer, 1);
    }
    ck_assert_uint_eq(CALL(host, "KEYS k*").items_count, keys_count);
    ck_assert_int_ge(CALL(host, "DBSIZE").integer, keys_count);
}

static void check_requests(unsigned host)
{
    for (unsigned key = host * REQUEST_KEYS; key < (host + 1) * REQUEST_KEYS; key++) {
        ck_assert_uint_eq(copies_of(stored_key(0, "new", key)), 3);
        ck_assert_uint_eq(copies_of(stored_key(0, "causal", key)), 3);
        ck_assert_uint_eq(copies_of(stored_key(0, "copy", key)), 3);
        ck_assert(is_text(CALL(N4, "GET counter%u", key), "1"));
        ck_assert_int_eq(CALL(N4, "LLEN list%u", key).integer, 2);
        ck_assert_int_gt(CALL(N4, "TTL k%u", key).integer, 0);
        ck_assert_int_eq(CALL(N4, "EXISTS gone%u absent%u", key, key).integer, 0);
    }
}

/* A pause keeps the fills from ending, however long the requests take. */
static void join_and_pause(void)
{
    join();
    await_records();
    RUN_UNTIL(keyspace_of(N4)->transfers.fills.count == MOVING_PARTITIONS);
    RUN_UNTIL(is_text(cluster_call(&cluster, N1, 0, "RF.PAUSE"), "OK"));
    cluster_run(&cluster, NS_PER_SECOND);
}

static void resume(void)
{
    ck_assert_uint_eq(keyspace_of(N4)->transfers.fills.count, MOVING_PARTITIONS);
    RUN_UNTIL(is_text(cluster_call(&cluster, N1, 0, "RF.RESUME"), "OK"));
}

TEST(requests_succeed_during_a_fill_while_an_old_replica_is_down)
{
    prepare(JOIN_PARTITIONS);
    start();
    join_and_pause();
    cluster_kill(&cluster, N3, false /* power */);
    cluster_run(&cluster, NS_PER_SECOND);
    send_requests(N1);
    send_requests(N4);
    cluster_start(&cluster, N3);
    resume();
    settle();
    ck_assert_uint_eq(stats_of(N4)->fills_completed, JOINED_PARTITIONS);
    check_keys();
    check_requests(N1);
    check_requests(N4);
    finish();
}

TEST(requests_succeed_during_a_fill_if_every_write_needs_the_new_replica)
{
    prepare(JOIN_PARTITIONS);
    cluster.options->w = 3;
    start();
    join_and_pause();
    send_requests(N1);
    send_requests(N4);
    resume();
    settle();
    check_fills(JOINED_PARTITIONS, 0);
    check_keys();
    check_requests(N1);
    check_requests(N4);
    finish();
}

TEST(a_flush_during_a_fill_removes_the_loaded_keys)
{
    prepare(JOIN_PARTITIONS);
    cluster.options->w = 3;
    start();
    join_and_pause();
    CALL(N4, "FLUSHALL");
    CALL(N1, "SET after v");
    resume();
    settle();
    check_fills(MOVING_PARTITIONS, 0); /* Nothing is left of the third partition. */
    ck_assert_uint_eq(CALL(N4, "KEYS *").items_count, 1);
    for (unsigned key = 0; key < keys_count; key++) {
        RUN_UNTIL(copies_of(stored_key(0, "k", key)) == 0);
    }
    ck_assert_int_eq(CALL(N4, "DBSIZE").integer, 1);
    finish();
}

/* ---- A store that is behind ---- */

static bool status_has(unsigned host, const char *text)
{
    struct bytes status = CALL(host, "RF.STATUS JSON").text;

    return memmem(status.data, status.size, text, strlen(text)) != NULL;
}

static void check_join_waits_and_is_cancelled(uint64_t fill_min_bytes)
{
    prepare(JOIN_PARTITIONS);
    cluster.options->transfer_fill_min_bytes = fill_min_bytes;
    start();
    join();
    RUN_UNTIL(stats_of(N4)->sync_keys >= 10);
    ck_assert(!status_has(N1, "compaction"));
    cluster.hosts[N4].store_is_behind = true;
    cluster_run(&cluster, 10 * NS_PER_SECOND);
    uint64_t keys = stats_of(N4)->sync_keys;
    cluster_run(&cluster, 60 * NS_PER_SECOND);
    ck_assert_uint_le(stats_of(N4)->sync_keys, keys + 4 * MOVING_PARTITIONS);
    for (unsigned host = 0; host < HOSTS; host++) {
        ck_assert(status_has(host, "n4 takes no more data until its compaction has caught up"));
    }
    CALL(N4, "SET other v");
    CALL(N1, "RF.CANCEL");
    RUN_UNTIL(is_at_rest(N1) && is_at_rest(N2) && is_at_rest(N3));
    cluster_kill(&cluster, N4, false /* power */);
    settle();
    check_keys();
    finish();
}

TEST(a_move_waits_for_a_store_that_is_behind_and_can_be_cancelled)
{
    check_join_waits_and_is_cancelled(1);
    check_join_waits_and_is_cancelled(0); /* The partitions are merged. */
}

/* Without statistics, only the report of a load can tell. */
TEST(one_report_holds_up_all_fills_and_none_loses_its_progress)
{
    prepare(2 * FILLS_MAX);
    start();
    lose_disk();
    await_records();
    cluster.stats_ns = 0;
    cluster_run(&cluster, NS_PER_SECOND);
    cluster.hosts[N3].store_is_behind = true;
    cluster_run(&cluster, 10 * NS_PER_SECOND);
    uint64_t keys = stats_of(N3)->sync_keys;
    cluster_run(&cluster, 90 * NS_PER_SECOND);
    ck_assert_uint_le(stats_of(N3)->sync_keys, keys + 6 * FILLS_MAX);
    cluster.hosts[N3].store_is_behind = false;
    cluster_watch_disk(&cluster, N3, 1 /* seconds */);
    settle();
    check_fills(2 * FILLS_MAX, 0);
    check_keys();
    finish();
}

TEST(only_a_joining_node_that_stays_away_is_called_down)
{
    prepare(JOIN_PARTITIONS);
    start();
    join();
    for (unsigned i = 0; i < 100; i++) {
        for (unsigned host = N1; host <= N3; host++) {
            ck_assert(!status_has(host, "member_down"));
        }
        cluster_run(&cluster, 10 * NS_PER_MS);
    }
    finish();

    prepare(JOIN_PARTITIONS);
    start();
    join();
    cluster_kill(&cluster, N4, false /* power */);
    cluster_run(&cluster, 8 * NS_PER_SECOND);
    ck_assert(!status_has(N1, "member_down"));
    cluster_run(&cluster, 4 * NS_PER_SECOND);
    ck_assert(status_has(N1, "member_down"));
    cluster_release(&cluster);
}

/* ---- Pause and cancel ---- */

TEST(a_paused_fill_continues_where_it_was)
{
    prepare(JOIN_PARTITIONS);
    start();
    join_and_pause();
    uint64_t bytes = stats_of(N4)->transfer_bytes_received;
    cluster_run(&cluster, 20 * NS_PER_SECOND);
    ck_assert_uint_eq(stats_of(N4)->transfer_bytes_received, bytes);
    resume();
    settle();
    check_fills(JOINED_PARTITIONS, 0);
    check_keys();
    finish();
}

/* No source is at fault, so any number of pauses must not make the join fall back to a merge. */
TEST(long_pauses_release_the_snapshots_and_the_fill_begins_again)
{
    prepare(JOIN_PARTITIONS);
    start();
    join_and_pause();
    for (unsigned pause = 0; pause < 4; pause++) {
        cluster_run(&cluster, 40 * NS_PER_SECOND);
        for (unsigned i = 0; i < 3 * FILLS_MAX; i++) {
            ck_assert_int_eq(keyspace_of(i % 3)->transfers.fill_sender.streams[i / 3].state,
                             STREAM_FREE);
        }
        uint64_t keys = stats_of(N4)->sync_keys;
        resume();
        RUN_UNTIL(stats_of(N4)->sync_keys >= keys + 30);
        RUN_UNTIL(is_text(cluster_call(&cluster, N1, 0, "RF.PAUSE"), "OK"));
    }
    resume();
    settle();
    ck_assert_uint_eq(stats_of(N4)->fills_completed, JOINED_PARTITIONS);
    check_keys();
    finish();
}

TEST(a_cancelled_join_drops_what_its_fills_have_loaded)
{
    prepare(JOIN_PARTITIONS);
    start();
    join();
    await_records();
    CALL(N1, "RF.CANCEL");
    RUN_UNTIL(memory_keys(storage_of(N4), STORAGE_DATA) == 0 || cluster.hosts[N4].core == NULL);
    RUN_UNTIL(is_at_rest(N1) && is_at_rest(N2) && is_at_rest(N3));
    cluster_kill(&cluster, N4, false /* power */);
    settle();
    check_keys();
    finish();
}

/* ---- Faults of the sender ---- */

/* Damage a record of the host that fills n3, let n3 begin again, and return that host. */
static unsigned rebuild_from_damaged_source(enum memory_corruption how)
{
    prepare(1);
    start();
    lose_disk();
    await_records();
    unsigned sender = a_sender();
    cluster_kill(&cluster, N3, true /* power */);
    ck_assert(
        memory_corrupt(storage_of(sender), STORAGE_DATA, stored_key(0, "k", 7), how, 8 * 100));
    lose_disk();
    RUN_UNTIL(cluster_serves(&cluster, N3));
    check_fills(1, 1);
    for (unsigned key = 0; key < keys_count; key++) {
        ck_assert(stores(N3, stored_key(0, "k", key)));
    }
    return sender;
}

static void rebuild_beside_damage(enum memory_corruption how)
{
    unsigned sender = rebuild_from_damaged_source(how);

    RUN_UNTIL(stats_of(sender)->sync_keys > 0); /* It repairs its own copy. */
    settle();
    check_keys();
    finish();
}

TEST(a_flipped_bit_of_the_source_is_not_copied)
{
    rebuild_beside_damage(MEMORY_CORRUPT_BIT);
}

TEST(a_record_that_the_source_has_silently_lost_comes_from_another)
{
    rebuild_beside_damage(MEMORY_CORRUPT_LOST);
}

TEST(an_unreadable_block_of_the_source_ends_its_fill)
{
    (void)rebuild_from_damaged_source(MEMORY_CORRUPT_UNREADABLE);
    finish();
}

TEST(a_fill_begins_again_after_a_restart_of_its_sender)
{
    prepare(1);
    start();
    lose_disk();
    await_records();
    unsigned sender = a_sender();
    cluster_kill(&cluster, sender, true /* power */);
    cluster_start(&cluster, sender);
    settle();
    check_fills(1, 1);
    check_keys();
    finish();
}

TEST(a_fill_continues_on_a_new_connection)
{
    prepare(1);
    start();
    lose_disk();
    await_records();
    cluster_reset(&cluster, a_sender(), N3);
    settle();
    check_fills(1, 0);
    ck_assert_uint_eq(stats_of(N3)->sync_keys, keys_count);
    check_keys();
    finish();
}

/* ---- Records that need attention ---- */

/* No client reads the keys, so only their entries in the due index can remove them. */
TEST(keys_that_expire_during_a_fill_are_removed)
{
    enum { EXPIRING = 50 };

    prepare(1);
    start();
    for (unsigned key = 0; key < EXPIRING; key++) {
        CALL(N1, "SET ttl%u v PX 3000", key);
    }
    lose_disk();
    await_records();
    ck_assert_int_gt(CALL(N1, "PTTL ttl0").integer, 0);
    cluster_run(&cluster, 3 * NS_PER_SECOND);
    ck_assert_uint_eq(stats_of(N3)->fills_completed, 0);
    settle();
    check_fills(1, 0);
    for (unsigned key = 0; key < EXPIRING; key++) {
        RUN_UNTIL(copies_of(stored_key(0, "ttl", key)) == 0);
    }
    ck_assert_int_eq(CALL(N3, "DBSIZE").integer, keys_count);
    finish();
}

static void rebuild_after_flush(bool is_swept)
{
    enum { FLUSHED = 50 };

    prepare(1);
    start();
    for (unsigned key = 0; key < FLUSHED; key++) {
        succeeded(cluster_call(&cluster, N1, 1, "SET flushed%u v", key), __LINE__);
    }
    if (!is_swept) {
        cluster.hosts[N1].scan_ns = cluster.hosts[N2].scan_ns = 3 * NS_PER_SECOND;
    }
    succeeded(cluster_call(&cluster, N1, 1, "FLUSHDB"), __LINE__);
    if (is_swept) {
        RUN_UNTIL(sweep_schedule_is_swept(&keyspace_of(N1)->vnode.schedule, 0) &&
                  sweep_schedule_is_swept(&keyspace_of(N2)->vnode.schedule, 0));
    }
    lose_disk();
    cluster_run(&cluster, 2 * NS_PER_SECOND);
    cluster.hosts[N1].scan_ns = cluster.hosts[N2].scan_ns = cluster.hosts[N3].scan_ns;
    settle();
    check_fills(is_swept, 0);
    ck_assert_int_eq(cluster_call(&cluster, N3, 1, "DBSIZE").integer, 0);
    for (unsigned key = 0; key < FLUSHED; key++) {
        ck_assert_int_eq(cluster_call(&cluster, N3, 1, "GET flushed%u", key).type, RESP_NIL);
        RUN_UNTIL(copies_of(stored_key(1, "flushed", key)) == 0);
    }
    check_keys();
    finish();
}

TEST(a_source_that_has_swept_its_flush_fills)
{
    rebuild_after_flush(true /* is_swept */);
}

TEST(a_source_that_still_has_flushed_records_is_merged)
{
    rebuild_after_flush(false /* is_swept */);
}

/* ---- The writes that a fill has missed ---- */

/* Overwrite and delete keys during the fill of a rebuild. Return the keys that were copied. */
static uint64_t rebuild_beside_writes(void)
{
    enum { CHANGED = 20 };

    start();
    for (unsigned key = 0; key < CHANGED; key++) {
        CALL(N1, "SET changed%u old", key);
        CALL(N1, "SET deleted%u old", key);
    }
    lose_disk();
    await_records();
    for (unsigned key = 0; key < CHANGED; key++) {
        CALL(N1, "SET changed%u new", key);
        CALL(N2, "DEL deleted%u", key);
    }
    ck_assert_uint_eq(stats_of(N3)->fills_completed, 0);
    settle();
    check_fills(1, 0);
    ck_assert_uint_eq(summary_partition_checksum(&keyspace_of(N3)->vnode.summary, 0),
                      summary_partition_checksum(&keyspace_of(N1)->vnode.summary, 0));
    for (unsigned key = 0; key < CHANGED; key++) {
        RUN_UNTIL(copies_of(stored_key(0, "deleted", key)) == 0);
    }
    check_keys();
    return stats_of(N3)->sync_keys - (keys_count + 2 * CHANGED);
}

TEST(pulls_supply_the_writes_that_a_fill_has_missed)
{
    prepare(1);
    ck_assert_uint_eq(rebuild_beside_writes(), 0);
    finish();
}

TEST(a_merge_supplies_them_if_the_logs_are_truncated)
{
    prepare(1);
    cluster.options->log_max_bytes = 0;
    cluster.options->log_tail_bytes = 64;
    ck_assert_uint_gt(rebuild_beside_writes(), 0);
    finish();
}

UNIT_MAIN(a_partition_below_the_threshold_is_merged,
          requests_succeed_during_a_fill_while_an_old_replica_is_down,
          requests_succeed_during_a_fill_if_every_write_needs_the_new_replica,
          a_flush_during_a_fill_removes_the_loaded_keys, a_paused_fill_continues_where_it_was,
          long_pauses_release_the_snapshots_and_the_fill_begins_again,
          a_move_waits_for_a_store_that_is_behind_and_can_be_cancelled,
          one_report_holds_up_all_fills_and_none_loses_its_progress,
          only_a_joining_node_that_stays_away_is_called_down,
          a_cancelled_join_drops_what_its_fills_have_loaded,
          a_flipped_bit_of_the_source_is_not_copied,
          a_record_that_the_source_has_silently_lost_comes_from_another,
          an_unreadable_block_of_the_source_ends_its_fill,
          a_fill_begins_again_after_a_restart_of_its_sender, a_fill_continues_on_a_new_connection,
          keys_that_expire_during_a_fill_are_removed, a_source_that_has_swept_its_flush_fills,
          a_source_that_still_has_flushed_records_is_merged,
          pulls_supply_the_writes_that_a_fill_has_missed,
          a_merge_supplies_them_if_the_logs_are_truncated)
