/* tests/unit/quorum/gc/test_sweep.c - what expiry, tombstone GC and flushes read and write. All
 * keys share one hash tag. */
#include "base/time_units.h"
#include "keyspace/keyspace.h"
#include "keyspace/modules.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/placement.h"
#include "quorum/gc/tombstone_gc.h"
#include "quorum/record/key.h"
#include "ring/slot.h"

#include <stdio.h>

#include "tests/lib/harnesses/txn_cluster.h"
#include "tests/lib/unit.h"
#include "tests/unit/txn/commit/steps.h"

enum { SETTLE_MS = 3000 };

static const struct object NOTHING;

static struct txn_cluster *cluster_of(uint8_t count)
{
    struct txn_cluster *cluster = txn_cluster_new(count, count, count / 2 + 1, count / 2 + 1);
    struct now now = txn_cluster_now(cluster);

    for (uint16_t i = 0; i < count; i++) {
        keyspace_observe_wall_clock(cluster->nodes[i].keyspace, now, now.wall_ms);
    }
    return cluster;
}

static struct bytes key_of(struct txn_cluster *cluster, uint8_t database, unsigned number)
{
    char name[64];

    (void)snprintf(name, sizeof(name), "{tag}a name that soon fills a queue %u", number);
    return key_encode(&cluster->arena, database, bytes_of(name));
}

static void run_op(struct txn_cluster *cluster, struct op op)
{
    ck_assert(txn_cluster_start(cluster, A, op)->ok);
}

/* Set the keys [first, end) of database 0. A `ttl_ms` of 0 means no TTL. */
static void set_keys(struct txn_cluster *cluster, unsigned first, unsigned end, int64_t ttl_ms)
{
    int64_t expiry_ms = ttl_ms == 0 ? 0 : txn_cluster_now(cluster).wall_ms + ttl_ms;

    for (unsigned i = first; i < end; i++) {
        run_op(cluster,
               (struct op){.kind = OP_SET, .key = key_of(cluster, 0, i), .expiry_ms = expiry_ms});
    }
}

static void delete_keys(struct txn_cluster *cluster, unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i++) {
        run_op(cluster, (struct op){.kind = OP_DEL, .key = key_of(cluster, 0, i)});
    }
}

static const struct env *env_of(const struct txn_cluster *cluster)
{
    return &cluster->nodes[A].keyspace->env;
}

/* Return how many records and index entries the first node has read. */
static uint64_t reads_of(const struct txn_cluster *cluster)
{
    return env_of(cluster)->stats.records_scanned + env_of(cluster)->stats.records_read;
}

TEST(an_expired_key_costs_a_bounded_number_of_reads)
{
    enum { LASTING = 1000, EXPIRING = 20 };
    struct txn_cluster *cluster = cluster_of(1);

    set_keys(cluster, 0, LASTING / 2, 0);
    set_keys(cluster, LASTING / 2, LASTING, MS_PER_HOUR);
    for (unsigned i = 0; i < EXPIRING; i++) {
        set_keys(cluster, LASTING + i, LASTING + i + 1, 500 * (i + 1));
    }
    uint64_t reads = reads_of(cluster);
    txn_cluster_run(cluster, 500 * EXPIRING + SETTLE_MS + TOMBSTONE_MS);

    ck_assert_uint_eq(cluster->expired_count, EXPIRING);
    ck_assert_uint_eq(cluster->nodes[A].records_count, LASTING);
    ck_assert_uint_le(reads_of(cluster) - reads, 3 * EXPIRING);
    txn_cluster_free(cluster);
}

TEST(the_index_has_one_entry_for_each_key_with_a_ttl)
{
    struct txn_cluster *cluster = cluster_of(1);

    set_keys(cluster, 0, 40, 0);
    ck_assert_uint_eq(cluster->nodes[A].due_count, 0);
    for (unsigned refresh = 1; refresh <= 3; refresh++) {
        set_keys(cluster, 0, 40, refresh * MS_PER_HOUR);
        ck_assert_uint_eq(cluster->nodes[A].due_count, 40);
    }
    set_keys(cluster, 0, 10, 0);
    delete_keys(cluster, 10, 20);
    run_op(cluster,
           (struct op){.kind = OP_EXPIRE, .ttl_flags = TTL_PERSIST, .key = key_of(cluster, 0, 20)});
    ck_assert_uint_eq(cluster->nodes[A].due_count, 19);

    uint64_t scans = env_of(cluster)->scan_last;
    txn_cluster_run(cluster, 60000);
    ck_assert_uint_eq(env_of(cluster)->scan_last, scans);
    txn_cluster_free(cluster);
}

TEST(a_key_expires_although_the_cursor_had_passed_its_time)
{
    struct txn_cluster *cluster = cluster_of(1);

    set_keys(cluster, 0, 1, 100);
    set_keys(cluster, 1, 2, MS_PER_HOUR);
    txn_cluster_run(cluster, 20000);
    cluster->wall_offset_ms = -15000;
    set_keys(cluster, 2, 3, 100);
    txn_cluster_run(cluster, SETTLE_MS);

    ck_assert_uint_eq(cluster->expired_count, 2);
    txn_cluster_free(cluster);
}

/* Run until more keys have expired, while a client is active. Return the size of the last batch. */
static unsigned next_batch(struct txn_cluster *cluster)
{
    unsigned before = cluster->expired_count;

    while (cluster->expired_count == before) {
        ck_assert(get(cluster, A, "other")->ok);
        txn_cluster_run(cluster, 1);
    }
    return cluster->nodes[A].keyspace->sweep.batch.visits;
}

TEST(a_batch_grows_by_the_entries_that_writes_have_added)
{
    struct txn_cluster *cluster = cluster_of(1);

    set_keys(cluster, 0, 2000, 500);
    ck_assert_uint_eq(next_batch(cluster), 64);
    ck_assert_uint_eq(next_batch(cluster), 64);
    set_keys(cluster, 2000, 2500, MS_PER_HOUR);
    ck_assert_uint_eq(next_batch(cluster), 64 + 500);
    ck_assert_uint_eq(next_batch(cluster), 64);
    txn_cluster_run(cluster, SETTLE_MS);

    ck_assert_uint_eq(cluster->expired_count, 2000);
    ck_assert_uint_eq(sweep_schedule_lag_ms(&cluster->nodes[A].keyspace->vnode.schedule), 0);
    txn_cluster_free(cluster);
}

/* Let time pass with clients, which set `writes_per_ms` keys with a short TTL. Return the
 * number of keys that have expired meanwhile. */
static unsigned run_clients(struct txn_cluster *cluster, unsigned ms, unsigned writes_per_ms)
{
    struct keyspace *keyspace = cluster->nodes[A].keyspace;
    unsigned before = cluster->expired_count;

    for (unsigned i = 0; i < ms; i++) {
        env_note_request(&keyspace->env);
        keyspace_note_small_request(keyspace);
        set_keys(cluster, i * writes_per_ms, (i + 1) * writes_per_ms, 10);
        txn_cluster_run(cluster, 1);
    }
    return cluster->expired_count - before;
}

static struct txn_cluster *cluster_with_small_share(uint8_t count)
{
    struct txn_cluster *cluster = cluster_of(count);

    cluster->config.background_share_percent = 1;
    return cluster;
}

/* The time from the end of a TTL until the sweep begins: the clock drift and the polling interval.
 */
enum { BEGIN_MS = 100 + 250 };

TEST(mass_expiry_does_not_wait_for_clients)
{
    enum { KEYS = 4000, KEYS_PER_MS = 100 };
    struct txn_cluster *cluster = cluster_with_small_share(1);

    set_keys(cluster, 0, KEYS, 500);
    ck_assert_uint_eq(run_clients(cluster, 500 + BEGIN_MS + KEYS / KEYS_PER_MS, 0), KEYS);
    txn_cluster_free(cluster);
}

TEST(small_batches_beside_clients_share_one_pause)
{
    enum { KEYS = 4000, RUN_MS = 10, KEYS_PER_PAUSE = 256 };
    struct txn_cluster *cluster = cluster_of(1);

    set_keys(cluster, 0, KEYS, 500);
    (void)next_batch(cluster);
    unsigned expired_count = run_clients(cluster, RUN_MS, 0);
    ck_assert_uint_ge(expired_count, RUN_MS * KEYS_PER_PAUSE / 2);
    ck_assert_uint_le(expired_count, RUN_MS * KEYS_PER_PAUSE);
    txn_cluster_free(cluster);
}

TEST(mass_expiry_yields_while_the_store_stalls_writes)
{
    enum { KEYS = 4000 };
    struct txn_cluster *cluster = cluster_with_small_share(1);
    struct env *env = &cluster->nodes[A].keyspace->env;

    set_keys(cluster, 0, KEYS, 500);
    write_stall_set(env, WRITE_STALL_DELAYED);
    ck_assert_uint_lt(run_clients(cluster, 2000, 0), KEYS / 4);
    ck_assert_uint_ge(run_clients(cluster, 2000, 0), 100);
    write_stall_set(env, WRITE_STALL_NONE);
    (void)run_clients(cluster, BEGIN_MS, 0);
    ck_assert_uint_eq(cluster->expired_count, KEYS);
    txn_cluster_free(cluster);
}

TEST(a_backlog_of_tombstones_yields_to_clients_and_does_not_delay_expiry)
{
    enum { KEYS = 2000 };
    struct txn_cluster *cluster = cluster_with_small_share(1);
    struct keyspace *keyspace = cluster->nodes[A].keyspace;
    uint16_t index = partition_of_key(&keyspace->env, key_of(cluster, 1, 0));

    for (unsigned i = 0; i < KEYS; i++) {
        vnode_note_tombstone(&keyspace->vnode.vnodes.partitions[index], key_of(cluster, 1, i),
                             &NOTHING, true);
    }
    ck_assert_uint_eq(tombstone_gc(&keyspace->sweep, index, KEYS), KEYS);
    set_keys(cluster, 0, 500, 1000);
    ck_assert_uint_eq(run_clients(cluster, 1000 + BEGIN_MS + 50, 0), 500);
    ck_assert_uint_gt(cluster->nodes[A].due_count, KEYS / 4);
    txn_cluster_run(cluster, 15000);
    ck_assert_uint_eq(cluster->nodes[A].due_count, 0);
    txn_cluster_free(cluster);
}

static void set_counters(struct txn_cluster *cluster, unsigned count, int64_t ttl_ms)
{
    int64_t expiry_ms = txn_cluster_now(cluster).wall_ms + ttl_ms;

    for (unsigned i = 0; i < count; i++) {
        const struct bytes key = key_of(cluster, 0, i);
        run_op(cluster, (struct op){.kind = OP_INCREMENT, .key = key, .value = bytes_of("1")});
        run_op(cluster, (struct op){.kind = OP_EXPIRE, .key = key, .expiry_ms = expiry_ms});
    }
}

TEST(counters_expire_as_fast_as_their_deletes_end_with_a_replica_down)
{
    enum { KEYS = 1500, KEYS_PER_MS = 50 };
    struct txn_cluster *cluster = cluster_with_small_share(3);

    cluster->config.requests_max = 100000; /* The default. */
    txn_cluster_kill(cluster, C, true /* noticed */);
    set_counters(cluster, KEYS, 1000);
    ck_assert_uint_eq(run_clients(cluster, 1000 + BEGIN_MS + KEYS / KEYS_PER_MS, 0), KEYS);
    txn_cluster_free(cluster);
}

TEST(expiry_keeps_up_with_the_writes_of_clients)
{
    struct txn_cluster *cluster = cluster_with_small_share(1);

    ck_assert_uint_gt(run_clients(cluster, 4000, 1), 2500);
    ck_assert_uint_lt(sweep_schedule_lag_ms(&cluster->nodes[A].keyspace->vnode.schedule), 300);
    txn_cluster_free(cluster);
}

TEST(a_write_that_keeps_the_ttl_does_not_write_the_index)
{
    struct txn_cluster *cluster = cluster_of(1);
    const struct op set = {.kind = OP_SET,
                           .key = key_of(cluster, 0, 0),
                           .expiry_ms = txn_cluster_now(cluster).wall_ms + (int64_t)MS_PER_HOUR};

    run_op(cluster, set);
    cluster->nodes[A].due_count = 0;
    run_op(cluster, set);
    ck_assert_uint_eq(cluster->nodes[A].due_count, 0);
    txn_cluster_free(cluster);
}

TEST(the_scrub_restores_a_lost_entry)
{
    struct txn_cluster *cluster = cluster_of(1);

    set_keys(cluster, 0, 1, 100);
    cluster->nodes[A].due_count = 0;
    txn_cluster_run(cluster, SETTLE_MS);
    ck_assert_uint_eq(cluster->expired_count, 0);

    cluster->config.scrub_period_s = 1;
    txn_cluster_run(cluster, SETTLE_MS);
    ck_assert_uint_eq(cluster->expired_count, 1);
    txn_cluster_free(cluster);
}

static enum fate cut_off_c(const struct txn_cluster *cluster, const struct envelope *e)
{
    (void)cluster;
    return e->from == C || e->to == C ? FATE_DROP : FATE_DELIVER;
}

static enum fate drop_writes(const struct txn_cluster *cluster, const struct envelope *e)
{
    (void)cluster;
    return e->message->type == MESSAGE_WRITE || e->message->type == MESSAGE_READ ? FATE_DROP
                                                                                 : FATE_DELIVER;
}

TEST(deletes_that_do_not_end_leave_room_for_clients)
{
    struct txn_cluster *cluster = cluster_of(3);

    set_counters(cluster, 400, 500);
    txn_cluster_filter(cluster, drop_writes);
    txn_cluster_run(cluster, 500 + BEGIN_MS + 500);
    uint64_t in_flight = 0;
    for (uint16_t i = 0; i < 3; i++) {
        in_flight += cluster->nodes[i].keyspace->env.requests_in_flight;
    }
    ck_assert_uint_gt(in_flight, 0);
    ck_assert_uint_le(in_flight, cluster->config.requests_max / 4);
    txn_cluster_free(cluster);
}

TEST(a_command_on_an_expired_key_is_repeated_until_it_succeeds)
{
    struct txn_cluster *cluster = cluster_of(3);
    const struct bytes key = key_of(cluster, 0, 0);

    run_op(cluster, (struct op){.kind = OP_INCREMENT, .key = key, .value = bytes_of("1")});
    run_op(cluster, (struct op){.kind = OP_EXPIRE,
                                .key = key,
                                .expiry_ms = txn_cluster_now(cluster).wall_ms + 100});
    txn_cluster_filter(cluster, drop_writes);
    txn_cluster_run(cluster, 30000);
    for (uint16_t i = 0; i < 3; i++) {
        ck_assert_uint_eq(cluster->nodes[i].records_count, 1);
        ck_assert_uint_eq(cluster->nodes[i].due_count, 1);
    }
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 15000);

    for (uint16_t i = 0; i < 3; i++) {
        ck_assert_uint_eq(cluster->nodes[i].records_count, 0);
        ck_assert_uint_eq(cluster->nodes[i].due_count, 0);
    }
    txn_cluster_free(cluster);
}

TEST(a_backlog_of_tombstones_is_read_once_when_all_replicas_have_them)
{
    enum { KEYS = 2500 };
    struct txn_cluster *cluster = cluster_of(3);

    set_keys(cluster, 0, KEYS, 0);
    txn_cluster_run(cluster, SETTLE_MS);
    txn_cluster_filter(cluster, cut_off_c);
    txn_cluster_set_reach(cluster, C, REACH_DOWN);
    delete_keys(cluster, 0, KEYS);
    txn_cluster_run(cluster, 10000);
    size_t deferred = cluster->nodes[A].due_count;
    ck_assert_uint_gt(deferred, KEYS / 4);
    ck_assert_uint_eq(env_of(cluster)->stats.due_entries_read, 0);

    txn_cluster_filter(cluster, NULL);
    txn_cluster_set_reach(cluster, C, REACH_LIVE);
    txn_cluster_run(cluster, 15000);
    ck_assert_uint_eq(cluster->nodes[A].records_count, 0);
    ck_assert_uint_eq(cluster->nodes[A].due_count, 0);
    ck_assert_uint_eq(env_of(cluster)->stats.due_entries_read, deferred);
    txn_cluster_free(cluster);
}

TEST(a_flush_reads_its_own_database_once)
{
    enum { FLUSHED = 100, OTHERS = 1000, DATABASE = 5 };
    struct txn_cluster *cluster = cluster_of(1);
    uint16_t partition = partition_of_key(env_of(cluster), key_of(cluster, 0, 0));
    uint16_t slot = (uint16_t)slot_partition_first(partition, TXN_CLUSTER_PARTITIONS);

    for (unsigned i = 0; i < OTHERS + FLUSHED; i++) {
        uint8_t database = i < FLUSHED ? DATABASE : i % 2 == 0 ? DATABASE - 1 : DATABASE + 1;
        run_op(cluster, (struct op){.kind = OP_SET, .key = key_of(cluster, database, i)});
    }
    uint64_t reads = reads_of(cluster);
    run_op(cluster,
           (struct op){.kind = OP_DEL,
                       .key = key_encode_range_tombstone(&cluster->arena, DATABASE, slot)});
    txn_cluster_run(cluster, SETTLE_MS + TOMBSTONE_MS);

    ck_assert_uint_eq(cluster->nodes[A].records_count, OTHERS);
    ck_assert_uint_lt(reads_of(cluster) - reads, 2 * FLUSHED);
    txn_cluster_free(cluster);
}

enum { FLUSHED_KEYS = 4000, POLL_MS = 250 };

/* Return a node that has just flushed FLUSHED_KEYS keys, and has not begun to sweep them. */
static struct txn_cluster *cluster_after_flush(void)
{
    struct txn_cluster *cluster = cluster_of(1);
    uint16_t partition = partition_of_key(env_of(cluster), key_of(cluster, 0, 0));
    uint16_t slot = (uint16_t)slot_partition_first(partition, TXN_CLUSTER_PARTITIONS);

    set_keys(cluster, 0, FLUSHED_KEYS, 0);
    run_op(cluster, (struct op){.kind = OP_DEL,
                                .key = key_encode_range_tombstone(&cluster->arena, 0, slot)});
    ck_assert_uint_gt(cluster->nodes[A].records_count, FLUSHED_KEYS);
    return cluster;
}

/* Let time pass with clients, and return how many flushed keys are still stored. */
static size_t unswept_after(struct txn_cluster *cluster, unsigned ms)
{
    const struct txn_cluster_node *node = &cluster->nodes[A];
    size_t count = 0;

    (void)run_clients(cluster, ms, 0);
    for (size_t i = 0; i < node->records_count; i++) {
        count += !key_is_range_tombstone(node->records[i].key);
    }
    return count;
}

TEST(the_sweep_of_a_flush_has_no_fixed_rate)
{
    struct txn_cluster *cluster = cluster_after_flush();

    ck_assert_uint_eq(unswept_after(cluster, POLL_MS + 10), 0);
    txn_cluster_free(cluster);
}

/* Work takes no time in this cluster, so only a write stall makes the throttle pause. */
static struct txn_cluster *cluster_with_throttled_sweep(void)
{
    struct txn_cluster *cluster = cluster_after_flush();

    write_stall_set(&cluster->nodes[A].keyspace->env, WRITE_STALL_DELAYED);
    size_t unswept = unswept_after(cluster, POLL_MS + 500);
    ck_assert_uint_lt(unswept, FLUSHED_KEYS);
    ck_assert_uint_gt(unswept, FLUSHED_KEYS / 2);
    return cluster;
}

TEST(the_sweep_of_a_flush_is_throttled_until_the_clients_leave)
{
    struct txn_cluster *cluster = cluster_with_throttled_sweep();

    txn_cluster_run(cluster, SETTLE_MS);
    ck_assert_uint_eq(unswept_after(cluster, 0), 0);
    txn_cluster_free(cluster);
}

TEST(the_sweep_of_a_flush_is_urgent_on_a_full_disk)
{
    struct txn_cluster *cluster = cluster_with_throttled_sweep();

    cluster->nodes[A].keyspace->env.members[A].disk_space = DISK_SPACE_FULL;
    ck_assert_uint_eq(unswept_after(cluster, 110), 0);
    txn_cluster_free(cluster);
}

static bool is_always_running(const struct kept_flushes *kept)
{
    (void)kept;
    return true;
}

TEST(the_sweep_of_a_flush_is_urgent_during_an_undo)
{
    struct txn_cluster *cluster = cluster_with_throttled_sweep();

    cluster->nodes[A].keyspace->vnode.store.undo.is_running = is_always_running;
    ck_assert_uint_eq(unswept_after(cluster, 110), 0);
    txn_cluster_free(cluster);
}

TEST(tombstones_that_wait_for_a_replica_are_not_examined_in_every_round)
{
    enum { KEYS = 300 }; /* They need several turns of a pass. */
    struct txn_cluster *cluster = cluster_of(3);
    struct keyspace *keyspace = cluster->nodes[A].keyspace;
    uint16_t index = partition_of_key(&keyspace->env, key_of(cluster, 0, 0));
    const struct vnode *partition = &keyspace->vnode.vnodes.partitions[index];

    set_keys(cluster, 0, KEYS, 0);
    txn_cluster_run(cluster, SETTLE_MS);
    txn_cluster_filter(cluster, cut_off_c);
    txn_cluster_set_reach(cluster, C, REACH_DOWN);
    delete_keys(cluster, 0, KEYS);
    txn_cluster_run(cluster, 5 * SETTLE_MS);
    ck_assert_uint_eq(partition->tombstones_count, KEYS);
    ck_assert(!partition->tombstones_due);

    txn_cluster_filter(cluster, NULL);
    txn_cluster_set_reach(cluster, C, REACH_LIVE);
    txn_cluster_run(cluster, 10 * SETTLE_MS);
    ck_assert_uint_eq(env_of(cluster)->stats.tombstones_collected, KEYS);
    txn_cluster_free(cluster);
}

TEST(the_tombstone_queue_shrinks_once_it_is_empty)
{
    struct txn_cluster *cluster = cluster_of(1);
    struct keyspace *keyspace = cluster->nodes[A].keyspace;
    const struct bytes key = key_of(cluster, 0, 0);
    uint16_t index = partition_of_key(&keyspace->env, key);
    struct vnode *partition = &keyspace->vnode.vnodes.partitions[index];

    for (unsigned i = 0; i < 1000; i++) {
        vnode_note_tombstone(partition, key, &NOTHING, true);
    }
    ck_assert_uint_eq(tombstone_gc(&keyspace->sweep, index, 999), 999);
    ck_assert_uint_eq(partition->tombstones_count, 1);
    ck_assert_uint_eq(tombstone_gc(&keyspace->sweep, index, 999), 1);
    ck_assert_uint_le(partition->tombstones.capacity, 256);
    txn_cluster_free(cluster);
}

TEST(queued_tombstones_that_have_left_the_cache_are_not_all_loaded_at_once)
{
    enum { KEYS = 1000 };
    struct txn_cluster *cluster = cluster_of(1);
    struct keyspace *keyspace = cluster->nodes[A].keyspace;
    uint16_t index = partition_of_key(&keyspace->env, key_of(cluster, 0, 0));

    for (unsigned i = 0; i < KEYS; i++) {
        vnode_note_tombstone(&keyspace->vnode.vnodes.partitions[index], key_of(cluster, 0, i),
                             &NOTHING, true);
    }
    ck_assert_uint_eq(tombstone_gc(&keyspace->sweep, index, KEYS), KEYS);
    ck_assert_uint_ge(cluster->nodes[A].due_count, KEYS - 32);
    txn_cluster_run(cluster, 2 * SETTLE_MS);
    ck_assert_uint_eq(cluster->nodes[A].due_count, 0);
    ck_assert_uint_ge(env_of(cluster)->stats.due_entries_read, KEYS - 32);
    txn_cluster_free(cluster);
}

enum { QUEUED_KEYS = 600, PASS_KEYS = 256, PASS_MS = 20 };

/* Return a cluster whose first node has QUEUED_KEYS old tombstones, and runs no further round. With
 * three nodes, the last one has missed the deletes. */
static struct txn_cluster *cluster_with_queued_tombstones(uint8_t count)
{
    struct txn_cluster *cluster = cluster_of(count);

    set_keys(cluster, 0, QUEUED_KEYS, 0);
    txn_cluster_run(cluster, SETTLE_MS);
    cluster->config.anti_entropy_interval_ms = MS_PER_HOUR;
    txn_cluster_run(cluster, SETTLE_MS);
    if (count > C) {
        txn_cluster_filter(cluster, cut_off_c);
        txn_cluster_set_reach(cluster, C, REACH_DOWN);
    }
    delete_keys(cluster, 0, QUEUED_KEYS);
    txn_cluster_run(cluster, SETTLE_MS + TOMBSTONE_MS);
    set_keys(cluster, QUEUED_KEYS, QUEUED_KEYS + 1, 0); /* This advances the hybrid clock. */
    ck_assert_uint_eq(env_of(cluster)->stats.tombstones_collected, 0);
    return cluster;
}

/* Run a pass that is limited to PASS_KEYS, and return how many keys it has not examined. */
static uint32_t run_pass(struct txn_cluster *cluster)
{
    struct tombstone_pass *pass = &cluster->nodes[A].keyspace->anti_entropy.tombstones;

    tombstone_pass_begin(pass, PASS_KEYS);
    txn_cluster_run(cluster, PASS_MS);
    return pass->partition_keys_left;
}

TEST(collected_tombstones_do_not_count_toward_the_limit_of_a_pass)
{
    struct txn_cluster *cluster = cluster_with_queued_tombstones(1);

    ck_assert_uint_eq(run_pass(cluster), 0);
    ck_assert_uint_eq(env_of(cluster)->stats.tombstones_collected, QUEUED_KEYS);
    txn_cluster_free(cluster);
}

TEST(tombstones_that_must_stay_count_toward_the_limit_of_a_pass)
{
    struct txn_cluster *cluster = cluster_with_queued_tombstones(3);

    ck_assert_uint_eq(run_pass(cluster), QUEUED_KEYS - PASS_KEYS);
    ck_assert_uint_eq(env_of(cluster)->stats.tombstones_collected, 0);
    txn_cluster_free(cluster);
}

TEST(all_tombstones_count_toward_the_limit_while_the_store_stalls_writes)
{
    struct txn_cluster *cluster = cluster_with_queued_tombstones(1);

    write_stall_set(&cluster->nodes[A].keyspace->env, WRITE_STALL_DELAYED);
    ck_assert_uint_eq(run_pass(cluster), QUEUED_KEYS - PASS_KEYS);
    ck_assert_uint_eq(env_of(cluster)->stats.tombstones_collected, PASS_KEYS);
    txn_cluster_free(cluster);
}

/* Set the keys [0, count) of a cluster whose journal has a limit of 1 KB, or delete them. Return
 * the number of checkpoints that this causes. */
static unsigned count_checkpoints(struct txn_cluster *cluster, unsigned count, uint8_t kind)
{
    const struct journal *journal = &cluster->nodes[A].keyspace->vnode.vnodes.journal;
    uint8_t generation = journal->generation;

    cluster->config.write_buffer_bytes = 8 * 1024;
    for (unsigned i = 0; i < count; i++) {
        run_op(cluster, (struct op){.kind = kind, .key = key_of(cluster, 0, i)});
    }
    return (uint8_t)(journal->generation - generation);
}

TEST(checkpoints_become_rarer_as_the_queue_of_tombstones_grows)
{
    struct txn_cluster *cluster = cluster_of(1);

    ck_assert_uint_gt(count_checkpoints(cluster, QUEUED_KEYS, OP_SET), 100);
    unsigned count = count_checkpoints(cluster, QUEUED_KEYS, OP_DEL);
    ck_assert_uint_gt(count, 5);
    ck_assert_uint_lt(count, 20);

    txn_cluster_restart(cluster, A);
    txn_cluster_run(cluster, 2 * SETTLE_MS + TOMBSTONE_MS);
    ck_assert_uint_eq(cluster->nodes[A].records_count, 0);
    txn_cluster_free(cluster);
}

UNIT_MAIN(tombstones_that_wait_for_a_replica_are_not_examined_in_every_round,
          an_expired_key_costs_a_bounded_number_of_reads,
          queued_tombstones_that_have_left_the_cache_are_not_all_loaded_at_once,
          the_index_has_one_entry_for_each_key_with_a_ttl,
          a_key_expires_although_the_cursor_had_passed_its_time,
          a_batch_grows_by_the_entries_that_writes_have_added,
          mass_expiry_does_not_wait_for_clients, small_batches_beside_clients_share_one_pause,
          mass_expiry_yields_while_the_store_stalls_writes,
          a_backlog_of_tombstones_yields_to_clients_and_does_not_delay_expiry,
          counters_expire_as_fast_as_their_deletes_end_with_a_replica_down,
          deletes_that_do_not_end_leave_room_for_clients,
          expiry_keeps_up_with_the_writes_of_clients,
          a_write_that_keeps_the_ttl_does_not_write_the_index, the_scrub_restores_a_lost_entry,
          a_command_on_an_expired_key_is_repeated_until_it_succeeds,
          a_backlog_of_tombstones_is_read_once_when_all_replicas_have_them,
          the_sweep_of_a_flush_has_no_fixed_rate,
          the_sweep_of_a_flush_is_throttled_until_the_clients_leave,
          the_sweep_of_a_flush_is_urgent_on_a_full_disk,
          the_sweep_of_a_flush_is_urgent_during_an_undo, a_flush_reads_its_own_database_once,
          the_tombstone_queue_shrinks_once_it_is_empty,
          collected_tombstones_do_not_count_toward_the_limit_of_a_pass,
          tombstones_that_must_stay_count_toward_the_limit_of_a_pass,
          all_tombstones_count_toward_the_limit_while_the_store_stalls_writes,
          checkpoints_become_rarer_as_the_queue_of_tombstones_grows)
