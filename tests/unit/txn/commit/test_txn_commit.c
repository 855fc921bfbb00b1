/* tests/unit/txn/commit/test_txn_commit.c - what txn_commit promises, for all quorum sizes. */
#include "keyspace/keyspace.h"
#include "keyspace/membership.h"
#include "keyspace/recovery.h"
#include "quorum/env/placement.h"
#include "quorum/env/throttle.h"

#include "tests/lib/harnesses/txn_cluster.h"
#include "tests/lib/unit.h"
#include "tests/unit/txn/commit/steps.h"

#define FILTER(name, condition, then)                                                              \
    static enum fate name(const struct txn_cluster *cluster, const struct envelope *e)             \
    {                                                                                              \
        (void)cluster, (void)e;                                                                    \
        return (condition) ? (then) : FATE_DELIVER;                                                \
    }

enum { COLLECTED_MS = TOMBSTONE_MS + 2000 };

static const struct shape {
    uint8_t nodes, n, r, w;
} SHAPES[] = {{1, 1, 1, 1}, {3, 1, 1, 1}, {3, 3, 2, 2}, {3, 3, 1, 3}, {3, 3, 3, 1},
              {5, 3, 2, 2}, {5, 4, 2, 3}, {5, 4, 3, 2}, {6, 5, 3, 3}};

static struct txn_cluster *cluster_of(struct shape shape)
{
    return txn_cluster_new(shape.nodes, shape.n, shape.r, shape.w);
}

TEST(a_transaction_commits_through_any_node_and_leaves_nothing_behind)
{
    for (size_t i = 0; i < ARRAY_COUNT(SHAPES); i++) {
        struct txn_cluster *cluster = cluster_of(SHAPES[i]);
        for (uint16_t node = 0; node < cluster->count; node++) {
            const char value[2] = {(char)('a' + node), 0};
            const struct txn_access all[] = {writes(cluster, node, "x", value),
                                             writes(cluster, node, "y", NULL),
                                             reads(cluster, node, "z")};
            ck_assert(txn_cluster_commit(cluster, node, all, 3)->ok);
            ck_assert(shows(get(cluster, 0, "x"), value));
            ck_assert_int_eq(txn_cluster_commit(cluster, node, all, 3)->outcome, OUTCOME_CONFLICT);
        }
        txn_cluster_run(cluster, COLLECTED_MS);
        ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
        txn_cluster_free(cluster);
    }
}

static const struct quorum_stats *stats_of(const struct txn_cluster *cluster, uint16_t node)
{
    return &cluster->nodes[node].keyspace->env.stats;
}

/* -- What a commit costs. */

static unsigned messages_count;

static enum fate count_messages(const struct txn_cluster *cluster, const struct envelope *e)
{
    (void)cluster;
    messages_count += e->message->type != MESSAGE_REPORT;
    return FATE_DELIVER;
}

/* Read `count` keys of all partitions at A, in order to write them. */
static struct txn_access *write_many(struct txn_cluster *cluster, uint32_t count)
{
    struct txn_access *accesses = ARENA_ARRAY(&cluster->arena, struct txn_access, count);

    for (uint32_t i = 0; i < count; i++) {
        accesses[i] = writes(cluster, A, arena_printf(&cluster->arena, "%u", i), "value");
    }
    return accesses;
}

static size_t count_records_written(const struct txn_cluster_node *node)
{
    const struct txn_cluster_write *all = (const void *)node->writes.data;
    size_t count = 0;

    for (size_t i = 0; i < node->writes.size / sizeof(*all); i++) {
        count += all[i].family == QUORUM_FAMILY_DATA || all[i].family == QUORUM_FAMILY_DUE;
    }
    return count;
}

TEST(a_commit_takes_one_sync_one_record_per_key_and_a_fixed_number_of_messages)
{
    enum { PER_PEER = 5 }; /* PREPARE, the yes, LEARN, its confirmation, and DONE. */

    for (uint32_t count = 1; count <= 100; count *= 10) {
        struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
        const struct txn_access *accesses = write_many(cluster, count);
        for (uint16_t node = A; node <= C; node++) {
            cluster->nodes[node].stalled = true;
        }
        messages_count = 0;
        txn_cluster_filter(cluster, count_messages);
        const struct outcome_of *txn = txn_cluster_commit(cluster, A, accesses, count);
        txn_cluster_run(cluster, 2);
        ck_assert(!txn->done);
        for (uint16_t node = A; node <= C; node++) {
            txn_cluster_sync(cluster, node);
        }
        txn_cluster_run(cluster, 0);
        ck_assert(txn->ok);
        for (uint16_t node = A; node <= C; node++) { /* No read waits for the next sync. */
            ck_assert(shows(peek(cluster, node, "0"), "value"));
            cluster->nodes[node].stalled = false;
        }

        txn_cluster_run(cluster, 1000);
        ck_assert_uint_eq(messages_count, 2 * PER_PEER);
        for (uint16_t node = A; node <= C; node++) {
            ck_assert_uint_eq(count_records_written(&cluster->nodes[node]), count);
        }
        ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
        txn_cluster_free(cluster);
    }
}

TEST(a_transaction_that_only_reads_writes_nothing)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    ck_assert(update(cluster, A, "x", "1")->ok);
    txn_cluster_run(cluster, 1000);
    for (uint16_t node = A; node <= C; node++) {
        cluster->nodes[node].stalled = true;
    }
    ck_assert(commit_two(cluster, B, reads(cluster, B, "x"), reads(cluster, B, "y"))->ok);
    ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
    txn_cluster_free(cluster);
}

FILTER(park_c, e->from == C || e->to == C, FATE_PARK)

TEST(a_slow_or_dead_replica_costs_a_second_round_and_no_timeout)
{
    enum { SLOW_DISK, SLOW_LINK, DEAD, DEAD_UNNOTICED, WAYS, COMMITS = 3 };

    for (unsigned way = 0; way < WAYS; way++) {
        struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
        cluster->nodes[C].stalled = way == SLOW_DISK;
        cluster->filter = way == SLOW_LINK ? park_c : NULL;
        if (way >= DEAD) {
            txn_cluster_kill(cluster, C, way == DEAD /* noticed */);
        }
        for (unsigned i = 0; i < COMMITS; i++) {
            const struct outcome_of *txn = update(cluster, i % 2, "x", "1");
            txn_cluster_run(cluster, way == DEAD ? 0 : 1);
            ck_assert_msg(txn->ok, "way %u, commit %u", way, i);
        }
        ck_assert_uint_eq(stats_of(cluster, A)->txn_second_rounds +
                              stats_of(cluster, B)->txn_second_rounds,
                          COMMITS);

        txn_cluster_run(cluster, 1000);
        ck_assert_uint_eq(stats_of(cluster, B)->txn_recoveries, 0);
        if (way == DEAD) {
            ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
        }
        cluster->nodes[C].stalled = false;
        if (way >= DEAD) {
            txn_cluster_restart(cluster, C);
        }
        txn_cluster_filter(cluster, NULL);
        txn_cluster_run(cluster, 3000);
        ck_assert(shows(peek(cluster, C, "x"), "1"));
        ck_assert_msg(txn_cluster_leftovers(cluster) == 0, "way %u", way);
        txn_cluster_free(cluster);
    }
}

/* Commit more keys than a voter handles in one turn. */
static const struct outcome_of *commit_in_turns(struct txn_cluster *cluster, uint16_t node,
                                                const struct txn_access *accesses, uint32_t count)
{
    const struct outcome_of *outcome = txn_cluster_commit(cluster, node, accesses, count);

    txn_cluster_run(cluster, 5);
    return outcome;
}

TEST(a_replica_that_missed_many_keys_needs_one_more_attempt)
{
    enum { KEYS = 300 };
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct txn_access *accesses = write_many(cluster, KEYS);

    txn_cluster_kill(cluster, A, true /* noticed */);
    ck_assert(commit_in_turns(cluster, B, accesses, KEYS)->ok);
    txn_cluster_restart(cluster, A);
    ck_assert_uint_eq(commit_in_turns(cluster, A, accesses, KEYS)->stale_count, KEYS);
    for (unsigned i = 0; i < KEYS; i++) {
        accesses[i].read = txn_cluster_read_latest(cluster, A, accesses[i].read.key)->record;
    }
    ck_assert(commit_in_turns(cluster, A, accesses, KEYS)->ok);
    txn_cluster_free(cluster);
}

FILTER(hide_outcomes,
       e->message->type == MESSAGE_TXN_LEARN || e->message->type == MESSAGE_TXN_INQUIRE, FATE_PARK)

TEST(a_long_commit_ends_when_it_is_applied_or_its_voters_are_overdue)
{
    enum { KEYS = 2 * TXN_PART_ITEMS_MAX };

    for (unsigned is_applied = 0; is_applied < 2; is_applied++) {
        struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
        struct txn_access *accesses = write_many(cluster, KEYS);
        for (uint32_t i = 1; i < KEYS; i++) {
            accesses[i].writes = false;
        }
        txn_cluster_filter(cluster, hide_outcomes);
        const struct outcome_of *txn = txn_cluster_commit(cluster, A, accesses, KEYS);
        txn_cluster_run(cluster, 500);
        ck_assert(shows(peek(cluster, A, "0"), "value"));
        ck_assert(!txn->done);
        if (is_applied) {
            txn_cluster_filter(cluster, NULL);
        }
        txn_cluster_run(cluster, is_applied ? 500 : 5000);
        ck_assert(txn->ok);
        txn_cluster_filter(cluster, NULL);
        txn_cluster_run(cluster, 5000);
        ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
        txn_cluster_free(cluster);
    }
}

/* -- Slow and dead coordinators. */

FILTER(park_a, e->from == A || e->to == A, FATE_PARK)
FILTER(park_votes, e->message->type == MESSAGE_ACKS && e->to == A, FATE_PARK)
FILTER(park_paxos, e->message->type >= MESSAGE_TXN_INQUIRE, FATE_PARK)

TEST(the_keys_of_a_dead_coordinator_are_usable_within_a_second)
{
    for (enum reach reach = REACH_DOWN; reach <= REACH_SUSPECT; reach++) {
        struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
        txn_cluster_filter(cluster, park_votes);
        (void)commit_two(cluster, A, writes(cluster, A, "x", "1"), writes(cluster, A, "y", "1"));
        txn_cluster_kill(cluster, A, false);
        txn_cluster_set_reach(cluster, A, reach);
        ck_assert_uint_eq(update(cluster, B, "x", "2")->blocker, A);

        txn_cluster_run(cluster, 1000);

        ck_assert(update(cluster, B, "x", "2")->ok);
        ck_assert(shows(peek(cluster, C, "y"), "1"));
        txn_cluster_free(cluster);
    }
}

TEST(a_slow_coordinator_is_not_aborted)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    txn_cluster_kill(cluster, C, true /* noticed */); /* A recovery would abort. */
    txn_cluster_filter(cluster, park_votes);
    const struct outcome_of *txn = update(cluster, A, "x", "1");
    txn_cluster_run(cluster, 5000);
    txn_cluster_filter(cluster, NULL);

    ck_assert(txn->ok);
    ck_assert_uint_eq(stats_of(cluster, B)->txn_recoveries, 0);
    txn_cluster_free(cluster);
}

TEST(a_second_round_may_end_after_the_deadline)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    cluster->timeout_ms = 1000;
    txn_cluster_kill(cluster, C, true /* noticed */);
    txn_cluster_filter(cluster, park_paxos);
    const struct outcome_of *txn = update(cluster, A, "x", "1");
    txn_cluster_run(cluster, 5000);
    ck_assert(!txn->done);
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 100);

    ck_assert(txn->ok);
    txn_cluster_free(cluster);
}

TEST(a_coordinator_that_was_suspected_learns_the_outcome)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    keyspace_on_member(cluster->nodes[A].keyspace, txn_cluster_now(cluster), C, REACH_DOWN, false);
    txn_cluster_filter(cluster, park_votes);
    const struct outcome_of *txn = update(cluster, A, "x", "1");
    txn_cluster_set_reach(cluster, A, REACH_SUSPECT);
    txn_cluster_run(cluster, 200);
    ck_assert(shows(get(cluster, B, "x"), NULL));
    txn_cluster_set_reach(cluster, A, REACH_LIVE);

    txn_cluster_run(cluster, 0);
    ck_assert_int_eq(txn->outcome, OUTCOME_CONFLICT);
    txn_cluster_free(cluster);
}

TEST(a_coordinator_without_a_quorum_gives_up_and_frees_its_keys)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    cluster->timeout_ms = 1000;
    txn_cluster_filter(cluster, park_votes);
    const struct outcome_of *txn = update(cluster, A, "x", "1");
    for (uint16_t node = B; node <= C; node++) {
        keyspace_on_member(cluster->nodes[A].keyspace, txn_cluster_now(cluster), node,
                           REACH_SUSPECT, false);
    }
    txn_cluster_run(cluster, 1100);
    ck_assert_int_eq(txn->outcome, OUTCOME_UNCERTAIN);
    txn_cluster_run(cluster, 500);

    ck_assert(get(cluster, B, "x")->ok);
    txn_cluster_free(cluster);
}

/* Return the outcome of a commit with a timeout of a second, whose coordinator is paused between
 * its two rounds. */
static enum outcome commit_across_a_pause(uint32_t pause_ms)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    cluster->timeout_ms = 1000;
    txn_cluster_kill(cluster, C, true /* noticed */);
    txn_cluster_filter(cluster, park_votes);
    const struct outcome_of *txn = update(cluster, A, "x", "1");
    txn_cluster_filter(cluster, park_a);
    cluster->nodes[A].paused = true;
    txn_cluster_run(cluster, pause_ms);
    cluster->nodes[A].paused = false;
    keyspace_on_resume(cluster->nodes[A].keyspace, txn_cluster_now(cluster), pause_ms * 1000000ULL);
    txn_cluster_run(cluster, 100);
    txn_cluster_filter(cluster, NULL);
    enum outcome outcome = txn->outcome;

    ck_assert(txn->done);
    txn_cluster_free(cluster);
    return outcome;
}

TEST(a_pause_extends_the_deadline_of_a_commit)
{
    ck_assert_int_eq(commit_across_a_pause(1900), OUTCOME_DONE);
}

TEST(a_long_pause_aborts_a_commit_that_is_not_proposed)
{
    ck_assert_int_eq(commit_across_a_pause(20000), OUTCOME_CONFLICT);
}

FILTER(park_recovery, e->from == A || e->message->type != MESSAGE_REPORT,
       e->from == A ? FATE_DROP : FATE_PARK)

TEST(recovery_ends_although_every_round_is_slow)
{
    struct txn_cluster *cluster = txn_cluster_new(5, 5, 3, 3);

    txn_cluster_filter(cluster, park_outcomes);
    ck_assert(update(cluster, A, "x", "1")->ok);
    txn_cluster_kill(cluster, A, true);
    txn_cluster_filter(cluster, park_recovery);
    for (unsigned round = 0; round < 15; round++) {
        txn_cluster_run(cluster, 150);
        txn_cluster_deliver_parked(cluster);
    }

    ck_assert(shows(peek(cluster, B, "x"), "1"));
    txn_cluster_free(cluster);
}

/* -- Large commits. */

/* Each message takes 50 ms, so the commit takes many times its timeout. After the first part,
 * another member reports clients. Later, a member is distant for one part. */
TEST(a_bulk_commit_is_paced_and_outlasts_its_deadline_while_it_advances)
{
    enum { PAGES = 40, SIZE = 64 * 1024, WINDOW_PAGES = 15 };
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct txn_access *accesses = ARENA_ARRAY(&cluster->arena, struct txn_access, PAGES);
    const struct bytes value = {arena_alloc_zero(&cluster->arena, SIZE), SIZE};
    unsigned large_count = 0;
    size_t sent_size = 0;

    for (unsigned i = 0; i < PAGES; i++) {
        accesses[i] = (struct txn_access){
            .read.key = txn_cluster_key(cluster, arena_printf(&cluster->arena, "%u", i)),
            .blind = true,
            .writes = true,
            .write = {.live = true, .value = value}};
    }
    txn_cluster_filter(cluster, park_a);
    cluster->timeout_ms = 500;
    cluster->config.peer_queue_max_bytes = 64 << 20;
    const struct outcome_of *outcome = txn_cluster_begin_commit(cluster, A, accesses, PAGES);
    for (unsigned round = 0; round < 100; round++) {
        size_t size = 0;
        txn_cluster_run(cluster, 50);
        for (size_t i = 0; i < cluster->parked_count; i++) {
            const struct envelope *e = &cluster->parked[i];
            size += e->to == B && e->message->type == MESSAGE_TXN_PREPARE
                        ? e->message->txn_prepare.items.size
                        : 0;
        }
        if (round == 0) {
            ck_assert_uint_eq(size / SIZE, WINDOW_PAGES);
            throttle_on_message(
                &cluster->nodes[A].keyspace->env, B,
                &(struct message){.type = MESSAGE_THROTTLE, .throttle.is_slow = true});
        } else {
            large_count += size > 3 * SIZE;
        }
        uint64_t *ping_us = cluster->nodes[A].keyspace->env.members[C].best_ping_us;
        ping_us[0] = ping_us[1] = round == 2 || round == 3 ? 50000 : 100;
        sent_size += size;
        txn_cluster_deliver_parked(cluster);
    }
    ck_assert(outcome->ok);
    ck_assert_uint_eq(large_count, 1);
    ck_assert_uint_eq(sent_size / SIZE, PAGES); /* Each value is sent once. */
    txn_cluster_free(cluster);
}

/* -- WATCH of an absent key. */

FILTER(only_a_collects, e->message->type == MESSAGE_REPORT && e->to != A, FATE_DROP)
FILTER(c_never_collects, e->message->type == MESSAGE_REPORT && e->to == C, FATE_DROP)
FILTER(c_misses_writes, e->to == C && e->message->type == MESSAGE_WRITE, FATE_DROP)

/* Leave a tombstone of `name` on B and C, which A has collected. */
static void collect_on_a(struct txn_cluster *cluster, const char *name)
{
    txn_cluster_filter(cluster, only_a_collects);
    (void)set(cluster, A, name, "old");
    (void)set(cluster, A, name, NULL);
    txn_cluster_run(cluster, COLLECTED_MS);
    ck_assert_uint_eq(cluster->nodes[A].records_count, 0);
    ck_assert_uint_eq(cluster->nodes[B].records_count, 1);
}

static bool is_unchanged(struct txn_cluster *cluster, uint16_t node, struct txn_stamp stamp)
{
    return txn_record_is_unchanged(&peek(cluster, node, "x")->record, &stamp);
}

TEST(a_watch_sees_a_key_that_came_and_went_also_after_tombstone_gc)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct txn_stamp stamp = peek(cluster, A, "x")->record.stamp;

    ck_assert(update(cluster, B, "x", "1")->ok && update(cluster, B, "x", NULL)->ok);
    ck_assert(!is_unchanged(cluster, C, stamp));
    txn_cluster_run(cluster, COLLECTED_MS);

    ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
    ck_assert(!is_unchanged(cluster, A, stamp) && !is_unchanged(cluster, C, stamp));
    txn_cluster_free(cluster);
}

TEST(a_watch_ignores_tombstone_gc_and_deletes_of_other_keys)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    collect_on_a(cluster, "x");
    struct txn_stamp at_a = peek(cluster, A, "x")->record.stamp;
    struct txn_stamp at_b = peek(cluster, B, "x")->record.stamp;
    ck_assert(is_unchanged(cluster, B, at_a) && is_unchanged(cluster, A, at_b));
    txn_cluster_filter(cluster, NULL);
    ck_assert(set(cluster, A, "{x}y", "1")->ok && set(cluster, A, "{x}y", NULL)->ok);
    txn_cluster_run(cluster, COLLECTED_MS);

    ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
    ck_assert(is_unchanged(cluster, B, at_a) && is_unchanged(cluster, A, at_b));
    txn_cluster_free(cluster);
}

TEST(a_watch_fails_at_a_replica_that_has_forgotten_its_tombstones)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct txn_stamp stamp = peek(cluster, A, "x")->record.stamp;

    txn_cluster_filter(cluster, c_never_collects);
    ck_assert(set(cluster, A, "x", "1")->ok && set(cluster, A, "x", NULL)->ok);
    txn_cluster_run(cluster, COLLECTED_MS);
    keyspace_on_data_loss(cluster->nodes[C].keyspace, txn_cluster_now(cluster), 1);
    txn_cluster_run(cluster, COLLECTED_MS);

    ck_assert(!is_unchanged(cluster, C, stamp));
    ck_assert(is_unchanged(cluster, C, peek(cluster, A, "x")->record.stamp));
    txn_cluster_free(cluster);
}

TEST(a_read_of_an_absent_key_conflicts_with_a_delete_that_its_replica_missed)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    const struct txn_access access = reads(cluster, C, "x");

    txn_cluster_filter(cluster, c_misses_writes);
    ck_assert(set(cluster, A, "x", "1")->ok && set(cluster, A, "x", NULL)->ok);
    txn_cluster_filter(cluster, NULL);

    ck_assert_int_eq(txn_cluster_commit(cluster, C, &access, 1)->outcome, OUTCOME_CONFLICT);
    ck_assert(txn_cluster_read_latest(cluster, C, access.read.key)->ok);
    ck_assert(!is_unchanged(cluster, C, access.read.stamp));
    txn_cluster_free(cluster);
}

/* -- Kinds of values. */

TEST(a_key_is_created_above_tombstones_that_its_coordinator_has_collected)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    collect_on_a(cluster, "x");
    ck_assert(update(cluster, A, "x", "new")->ok);
    ck_assert(shows(peek(cluster, B, "x"), "new"));
    txn_cluster_free(cluster);
}

/* C still stores a value that has expired, and that the other replicas have collected. */
TEST(a_read_of_an_expired_value_is_not_refused)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    txn_cluster_run(cluster, 61000); /* A node that does not know the time expires nothing. */
    const struct op op = {.kind = OP_SET,
                          .key = txn_cluster_key(cluster, "x"),
                          .expiry_ms = txn_cluster_now(cluster).wall_ms + 3000};
    ck_assert(txn_cluster_start(cluster, A, op)->ok);
    txn_cluster_run(cluster, 2500);
    cluster->nodes[C].paused = true;
    txn_cluster_run(cluster, COLLECTED_MS);
    ck_assert(set(cluster, A, "y", "1")->ok);
    ck_assert_uint_eq(cluster->nodes[A].records_count + 1, cluster->nodes[C].records_count);

    ck_assert(shows(get(cluster, C, "x"), NULL));
    txn_cluster_free(cluster);
}

TEST(a_value_that_has_expired_only_for_the_coordinator_does_not_conflict)
{
    struct txn_cluster *cluster = txn_cluster_new(4, 3, 2, 2);
    const struct env *env = &cluster->nodes[A].keyspace->env;
    const struct op op = {.kind = OP_SET,
                          .key = txn_cluster_key(cluster, "x"),
                          .expiry_ms = txn_cluster_now(cluster).wall_ms + 60000};
    uint16_t ahead = A;

    while (replica_index(env, partition_of_key(env, op.key), ahead) >= 0) {
        ahead++;
    }
    ck_assert(txn_cluster_start(cluster, A, op)->ok);
    struct txn_access access = writes(cluster, ahead, "x", "new");
    access.read.live = false;
    cluster->nodes[ahead].wall_offset_ms = 3600000;
    const struct outcome_of *txn = txn_cluster_begin_commit(cluster, ahead, &access, 1);
    txn_cluster_run(cluster, 10);

    ck_assert(txn->ok);
    txn_cluster_free(cluster);
}

TEST(counters_are_read_as_their_sum_and_replaced)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    ck_assert(set(cluster, A, "x", "10")->ok);
    for (uint16_t node = A; node <= C; node++) {
        const struct op increment = {
            .kind = OP_INCREMENT, .key = txn_cluster_key(cluster, "x"), .value = bytes_of("2")};
        ck_assert(txn_cluster_start(cluster, node, increment)->ok);
    }
    ck_assert(shows(peek(cluster, B, "x"), "16"));
    ck_assert(update(cluster, B, "x", "17")->ok);
    ck_assert(shows(get(cluster, C, "x"), "17"));
    txn_cluster_free(cluster);
}

TEST(a_write_replaces_siblings)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    for (uint16_t node = A; node <= B; node++) {
        const struct op write = {
            .kind = OP_CAUSAL_SET, .key = txn_cluster_key(cluster, "x"), .value = bytes_of("s")};
        ck_assert(txn_cluster_start(cluster, node, write)->ok);
    }
    ck_assert(peek(cluster, C, "x")->record.has_siblings);
    ck_assert(update(cluster, C, "x", NULL)->ok);
    ck_assert(shows(get(cluster, A, "x"), NULL));
    txn_cluster_free(cluster);
}

TEST(a_value_that_expires_after_it_was_read_conflicts)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct txn_access expiring = writes(cluster, A, "x", "1");

    expiring.write.expiry_ms = txn_cluster_now(cluster).wall_ms + 100;
    ck_assert(txn_cluster_commit(cluster, A, &expiring, 1)->ok);
    const struct txn_access persist = writes(cluster, A, "x", "1");
    txn_cluster_run(cluster, 100);
    ck_assert_int_eq(txn_cluster_commit(cluster, A, &persist, 1)->outcome, OUTCOME_CONFLICT);
    ck_assert(update(cluster, A, "x", "2")->ok);
    txn_cluster_free(cluster);
}

TEST(flushall_waits_for_locks_and_spares_internal_keys)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct keyspace *keyspace = cluster->nodes[A].keyspace;
    struct bytes internal = key_encode(&cluster->arena, KEY_DATABASE_ALL + 1, bytes_of("x"));
    uint16_t partition = partition_of_key(&keyspace->env, internal);
    uint32_t slot, end;
    struct key_counts counts;

    partition_slots(&keyspace->env, partition, &slot, &end);
    struct txn_access blind = writes(cluster, A, "x", "kept");
    blind.read.key = internal;
    blind.blind = true;
    txn_cluster_filter(cluster, park_outcomes);
    const struct outcome_of *txn = commit_two(cluster, A, writes(cluster, A, "x", "1"), blind);
    const struct outcome_of *flush =
        txn_cluster_start(cluster, B,
                          (struct op){.kind = OP_DEL,
                                      .key = key_encode_range_tombstone(
                                          &cluster->arena, KEY_DATABASE_ALL, (uint16_t)slot)});
    ck_assert(!flush->done);
    txn_cluster_filter(cluster, NULL);
    ck_assert(txn->ok && flush->ok);

    ck_assert(shows(get(cluster, C, "x"), NULL));
    txn_cluster_run(cluster, COLLECTED_MS);
    ck_assert(shows(txn_cluster_read(cluster, C, internal), "kept"));
    summary_counts(&keyspace->vnode.summary, partition, &counts);
    ck_assert_mem_eq(&counts, &(struct key_counts){0}, sizeof(counts));
    ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
    ck_assert(update(cluster, A, "x", "2")->ok && shows(get(cluster, C, "x"), "2"));
    txn_cluster_free(cluster);
}

/* -- Random transfers between accounts, while links stall and nodes restart. */

enum { ACCOUNTS = 4, TURNS = 150, SEEDS = 4 };

static bool stalled[TXN_CLUSTER_MAX][TXN_CLUSTER_MAX];

static enum fate stall_links(const struct txn_cluster *cluster, const struct envelope *envelope)
{
    (void)cluster;
    return stalled[envelope->from][envelope->to] ? FATE_PARK : FATE_DELIVER;
}

static const char *const NAMES[ACCOUNTS] = {"a", "b", "c", "d"};

static int64_t balance_of(const struct txn_record *record)
{
    int64_t balance = 0;

    ck_assert(!record->live || bytes_to_i64(record->value, &balance));
    return balance;
}

struct audit {
    const struct outcome_of *outcome;
    int64_t sum;
    uint16_t node;
};

/* Start a transfer, or an audit of all accounts. An account with a zero balance is deleted. */
static struct audit start_random(struct txn_cluster *cluster, struct prng *prng)
{
    uint16_t node = (uint16_t)prng_below(prng, cluster->count);
    uint32_t first = (uint32_t)prng_below(prng, ACCOUNTS),
             count = prng_chance(prng, 3) ? ACCOUNTS : 2;
    struct txn_access accesses[ACCOUNTS];
    struct audit audit = {.node = node};

    for (uint32_t i = 0; i < count; i++) {
        const struct outcome_of *read = peek(cluster, node, NAMES[(first + i) % ACCOUNTS]);
        if (!read->ok) {
            return (struct audit){0};
        }
        int64_t balance = balance_of(&read->record), next = balance + (i == 0 ? -1 : 1);
        const char *text = arena_printf(&cluster->arena, "%lld", (long long)next);
        accesses[i] = (struct txn_access){.read = read->record,
                                          .writes = count == 2,
                                          .write = {.live = next != 0, .value = bytes_of(text)}};
        audit.sum += count == 2 ? 0 : balance;
    }
    audit.outcome = txn_cluster_commit(cluster, node, accesses, count);
    return audit;
}

/* Restart a node, and forget the transactions that it has left unanswered. */
static void restart_random(struct txn_cluster *cluster, struct prng *prng, struct audit *audits,
                           unsigned count)
{
    uint16_t node = (uint16_t)prng_below(prng, cluster->count);

    for (struct audit *audit = audits; audit < audits + count; audit++) {
        if (audit->node == node && audit->outcome != NULL && !audit->outcome->done) {
            audit->outcome = NULL;
        }
    }
    txn_cluster_restart(cluster, node);
}

static unsigned run_bank(struct shape shape, uint64_t seed)
{
    struct txn_cluster *cluster = cluster_of(shape);
    struct audit audits[TURNS];
    struct prng prng;
    unsigned commits = 0;
    int64_t sum = 0;

    prng_init(&prng, seed);
    for (unsigned turn = 0; turn < TURNS; turn++) {
        for (unsigned i = 0; i < TXN_CLUSTER_MAX * TXN_CLUSTER_MAX; i++) {
            bool *link = &stalled[i / TXN_CLUSTER_MAX][i % TXN_CLUSTER_MAX];
            *link = *link ? prng_chance(&prng, 2) : prng_chance(&prng, 8);
        }
        txn_cluster_filter(cluster, stall_links);
        audits[turn] = start_random(cluster, &prng);
        if (prng_chance(&prng, 20)) {
            restart_random(cluster, &prng, audits, turn + 1);
        }
        txn_cluster_run(cluster, prng_chance(&prng, 8) ? 700 : 5);
    }
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 15000);
    for (unsigned turn = 0; turn < TURNS; turn++) {
        const struct outcome_of *outcome = audits[turn].outcome;
        ck_assert(outcome == NULL || outcome->done);
        ck_assert_msg(outcome == NULL || !outcome->ok || audits[turn].sum == 0, "seed %d",
                      (int)seed);
        commits += outcome != NULL && outcome->ok;
    }
    for (unsigned i = 0; i < ACCOUNTS; i++) {
        const struct outcome_of *read = get(cluster, 0, NAMES[i]);
        ck_assert(read->ok);
        sum += balance_of(&read->record);
    }
    ck_assert_msg(sum == 0, "seed %d: the sum is %d", (int)seed, (int)sum);
    /* The watches of an audit whose coordinator has restarted last until its deadline. */
    txn_cluster_run(cluster, 60000);
    ck_assert_msg(txn_cluster_leftovers(cluster) == 0, "seed %d: leftovers", (int)seed);
    txn_cluster_free(cluster);
    return commits;
}

TEST(random_transfers_keep_the_sum)
{
    for (size_t i = 0; i < ARRAY_COUNT(SHAPES); i++) {
        unsigned commits = 0;
        for (uint64_t seed = 0; seed < SEEDS; seed++) {
            commits += run_bank(SHAPES[i], i * 1000 + seed);
        }
        ck_assert_uint_gt(commits, SEEDS * 5);
    }
}

FILTER(drop_reports, e->message->type == MESSAGE_REPORT, FATE_DROP)

/* Return a cluster in which A is no replica, and the replicas B, C and D have the key k. */
static struct txn_cluster *cluster_with_outsider(void)
{
    struct replica_sets initial[TXN_CLUSTER_PARTITIONS];

    for (unsigned i = 0; i < TXN_CLUSTER_PARTITIONS; i++) {
        initial[i] = (struct replica_sets){.epoch = 1, .new = {3, 2, 2, {B, C, D}}};
    }
    struct txn_cluster *cluster = txn_cluster_new_placed(7, initial);
    txn_cluster_filter(cluster, drop_reports);
    ck_assert(set(cluster, B, "k", "1")->ok);
    return cluster;
}

/* Give the partition of k the replicas `moved`, on all nodes but A. */
static void move_unknown_to_outsider(struct txn_cluster *cluster, struct replica_set moved)
{
    uint16_t partition =
        partition_of_key(&cluster->nodes[A].keyspace->env, txn_cluster_key(cluster, "k"));

    ck_assert_uint_gt(partition, 0); /* A message names partition 0 by default. */
    for (uint16_t node = B; node < cluster->count; node++) {
        keyspace_set_replicas(cluster->nodes[node].keyspace, txn_cluster_now(cluster), partition,
                              &(struct replica_sets){.epoch = 3, .new = moved});
    }
}

TEST(a_coordinator_that_has_missed_a_move_learns_of_it_from_the_votes)
{
    struct txn_cluster *cluster = cluster_with_outsider();
    const struct txn_access access = writes(cluster, A, "k", "2");

    move_unknown_to_outsider(cluster, (struct replica_set){3, 2, 2, {B, C, E}});
    ck_assert_uint_eq(cluster->nodes[A].keyspace->env.stats.newer_epoch_messages, 0);
    ck_assert_int_eq(txn_cluster_commit(cluster, A, &access, 1)->outcome, OUTCOME_CONFLICT);
    ck_assert_uint_gt(cluster->nodes[A].keyspace->env.stats.newer_epoch_messages, 0);
    txn_cluster_free(cluster);
}

TEST(a_coordinator_that_has_missed_a_move_learns_of_it_from_a_refused_read)
{
    struct txn_cluster *cluster = cluster_with_outsider();

    move_unknown_to_outsider(cluster, (struct replica_set){3, 2, 2, {E, F, G}});
    ck_assert_uint_eq(cluster->nodes[A].keyspace->env.stats.newer_epoch_messages, 0);
    ck_assert(!peek(cluster, A, "k")->ok);
    ck_assert_uint_gt(cluster->nodes[A].keyspace->env.stats.newer_epoch_messages, 0);
    txn_cluster_free(cluster);
}

UNIT_MAIN(a_coordinator_that_has_missed_a_move_learns_of_it_from_the_votes,
          a_coordinator_that_has_missed_a_move_learns_of_it_from_a_refused_read,
          a_transaction_commits_through_any_node_and_leaves_nothing_behind,
          a_commit_takes_one_sync_one_record_per_key_and_a_fixed_number_of_messages,
          a_transaction_that_only_reads_writes_nothing,
          a_slow_or_dead_replica_costs_a_second_round_and_no_timeout,
          a_replica_that_missed_many_keys_needs_one_more_attempt,
          a_long_commit_ends_when_it_is_applied_or_its_voters_are_overdue,
          the_keys_of_a_dead_coordinator_are_usable_within_a_second,
          a_slow_coordinator_is_not_aborted, a_second_round_may_end_after_the_deadline,
          a_coordinator_that_was_suspected_learns_the_outcome,
          a_coordinator_without_a_quorum_gives_up_and_frees_its_keys,
          a_pause_extends_the_deadline_of_a_commit,
          a_long_pause_aborts_a_commit_that_is_not_proposed,
          recovery_ends_although_every_round_is_slow,
          a_bulk_commit_is_paced_and_outlasts_its_deadline_while_it_advances,
          a_watch_sees_a_key_that_came_and_went_also_after_tombstone_gc,
          a_watch_ignores_tombstone_gc_and_deletes_of_other_keys,
          a_watch_fails_at_a_replica_that_has_forgotten_its_tombstones,
          a_read_of_an_absent_key_conflicts_with_a_delete_that_its_replica_missed,
          a_key_is_created_above_tombstones_that_its_coordinator_has_collected,
          a_read_of_an_expired_value_is_not_refused,
          a_value_that_has_expired_only_for_the_coordinator_does_not_conflict,
          counters_are_read_as_their_sum_and_replaced, a_write_replaces_siblings,
          a_value_that_expires_after_it_was_read_conflicts,
          flushall_waits_for_locks_and_spares_internal_keys, random_transfers_keep_the_sum)
