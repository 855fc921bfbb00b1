/* tests/unit/txn/commit/test_txn_read_quorum.c - whom an attempt that only reads asks, and how
 * often. */
#include "keyspace/keyspace.h"
#include "keyspace/membership.h"
#include "quorum/env/placement.h"

#include "tests/lib/harnesses/txn_cluster.h"
#include "tests/lib/unit.h"
#include "tests/unit/txn/commit/steps.h"

enum {
    HEDGE_MS = 10, /* The hedge-ms of the harness, which applies until a member has been timed. */
    TURN_KEYS = 256,
};

/* The PREPAREs that have been sent to each node, and what happens to them. */
static struct {
    unsigned counts[TXN_CLUSTER_MAX];
    unsigned total;
    uint16_t first;      /* The receiver of the first one. */
    uint32_t hangs_from; /* That node gets no PREPARE from this part on. */
    uint16_t hung;       /* This node gets none at all. */
} prepares;

static enum fate count_prepares(const struct txn_cluster *cluster, const struct envelope *e)
{
    (void)cluster;
    if (e->message->type != MESSAGE_TXN_PREPARE) {
        return e->message->type == MESSAGE_REPORT ? FATE_DROP : FATE_DELIVER;
    }
    if (prepares.total++ == 0) {
        prepares.first = e->to;
    }
    prepares.counts[e->to]++;
    bool is_held =
        e->to == prepares.hung ||
        (e->to == prepares.first && e->message->txn_prepare.number >= prepares.hangs_from);
    return is_held ? FATE_PARK : FATE_DELIVER;
}

static void begin_counting(struct txn_cluster *cluster)
{
    memset(&prepares, 0, sizeof(prepares));
    prepares.hangs_from = UINT32_MAX;
    prepares.hung = QUORUM_MEMBER_NONE;
    cluster->filter = count_prepares;
}

static struct env *env_of(const struct txn_cluster *cluster, uint16_t node)
{
    return &cluster->nodes[node].keyspace->env;
}

/* Return a cluster in which the first two partitions have the replicas `first`. */
static struct txn_cluster *cluster_of(uint16_t count, struct replica_set first,
                                      struct replica_set others)
{
    struct replica_sets sets[TXN_CLUSTER_PARTITIONS];

    for (unsigned i = 0; i < TXN_CLUSTER_PARTITIONS; i++) {
        sets[i] = (struct replica_sets){.epoch = 1, .new = i < 2 ? first : others};
    }
    return txn_cluster_new_placed(count, sets);
}

/* Read absent keys of all partitions at A. Several of them need two checks. */
static struct txn_access *read_many(struct txn_cluster *cluster, uint32_t count)
{
    struct txn_access *accesses = ARENA_ARRAY(&cluster->arena, struct txn_access, count);

    for (uint32_t i = 0; i < count; i++) {
        accesses[i] = reads(cluster, A, arena_printf(&cluster->arena, "%u", i));
    }
    return accesses;
}

/* Commit at A, and give the voters time for their turns, but none for a hedge. */
static const struct outcome_of *check(struct txn_cluster *cluster,
                                      const struct txn_access *accesses, uint32_t count)
{
    const struct outcome_of *outcome = txn_cluster_commit(cluster, A, accesses, count);

    if (!outcome->done) {
        txn_cluster_run(cluster, 1);
    }
    return outcome;
}

static void assert_nothing_is_left(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 200);
    ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
    txn_cluster_free(cluster);
}

/* -- Healthy voters. */

TEST(one_other_voter_gets_one_message_for_each_part)
{
    static const struct {
        uint32_t keys_count, parts_count;
    } CASES[] = {
        {1, 1}, {2, 1}, {TURN_KEYS, 1}, {TURN_KEYS + 1, 1}, {2000, 1}, {TXN_PART_ITEMS_MAX + 1, 2}};

    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
        cluster->config.peer_queue_max_bytes = 64 << 20;
        const struct txn_access *accesses = read_many(cluster, CASES[i].keys_count);
        begin_counting(cluster);
        ck_assert(check(cluster, accesses, CASES[i].keys_count)->ok);
        ck_assert_uint_eq(prepares.total, CASES[i].parts_count);
        ck_assert_uint_eq(prepares.counts[prepares.first], prepares.total);
        assert_nothing_is_left(cluster);
    }
}

TEST(a_quorum_of_every_size_is_asked_and_no_more)
{
    static const struct {
        struct replica_set set;
        unsigned others_count;
    } CASES[] = {{{3, 2, 2, {B, C, D}}, 2},
                 {{3, 1, 3, {A, B, C}}, 2},
                 {{5, 3, 3, {A, B, C, D, E}}, 2},
                 {{5, 2, 4, {A, B, C, D, E}}, 3}};

    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        for (uint32_t keys_count = 1; keys_count <= 2; keys_count++) {
            struct txn_cluster *cluster = cluster_of(5, CASES[i].set, CASES[i].set);
            const struct txn_access *accesses = read_many(cluster, keys_count);
            begin_counting(cluster);
            ck_assert(check(cluster, accesses, keys_count)->ok);
            uint64_t rounds_count = keys_count; /* Several absent keys are checked twice. */
            ck_assert_uint_eq(prepares.total, rounds_count * CASES[i].others_count);
            assert_nothing_is_left(cluster);
        }
    }
}

TEST(each_replica_set_is_asked_for_its_own_quorum)
{
    enum { KEYS = 40 };
    struct txn_cluster *cluster = cluster_of(6, (struct replica_set){3, 2, 2, {A, B, C}},
                                             (struct replica_set){3, 2, 2, {D, E, F}});
    const struct txn_access *accesses = read_many(cluster, KEYS);

    begin_counting(cluster);
    ck_assert(check(cluster, accesses, KEYS)->ok);
    ck_assert_uint_eq(prepares.counts[B] + prepares.counts[C], 2); /* One voter, twice. */
    ck_assert_uint_eq(prepares.counts[D] + prepares.counts[E] + prepares.counts[F], 4);
    assert_nothing_is_left(cluster);
}

static enum fate count_during_move(const struct txn_cluster *cluster, const struct envelope *e)
{
    bool is_check = e->message->type == MESSAGE_TXN_PREPARE || e->message->type == MESSAGE_ACKS ||
                    e->message->type == MESSAGE_TXN_VOTE;

    return is_check ? count_prepares(cluster, e) : FATE_DROP;
}

TEST(a_moving_partition_needs_a_quorum_of_both_sets)
{
    const struct replica_set old = {3, 2, 2, {A, B, C}}, new = {3, 2, 2, {C, D, E}};
    struct txn_cluster *cluster = cluster_of(5, old, old);
    const struct txn_access *access = read_many(cluster, 1);
    uint16_t partition = partition_of_key(env_of(cluster, A), access->read.key);

    begin_counting(cluster);
    cluster->filter = count_during_move;
    for (uint16_t node = A; node < cluster->count; node++) {
        keyspace_set_replicas(cluster->nodes[node].keyspace, txn_cluster_now(cluster), partition,
                              &(struct replica_sets){.epoch = 2, .new = new, .old = old});
    }
    ck_assert(check(cluster, access, 1)->ok);
    ck_assert_uint_eq(prepares.counts[B], 0); /* C counts in both sets. */
    ck_assert_uint_eq(prepares.counts[C], 1);
    ck_assert_uint_eq(prepares.counts[D] + prepares.counts[E], 1);
    txn_cluster_free(cluster);
}

/* -- Voters that fail. */

static enum fate c_misses_writes(const struct txn_cluster *cluster, const struct envelope *e)
{
    return e->to == C && e->message->type == MESSAGE_WRITE ? FATE_DROP : count_prepares(cluster, e);
}

TEST(a_no_brings_in_a_standby_at_once)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    begin_counting(cluster);
    cluster->filter = c_misses_writes;
    ck_assert(set(cluster, A, "x", "1")->ok);
    const struct txn_access access = reads(cluster, A, "x");
    for (unsigned i = 0; i < 20; i++) { /* The choice changes with the time. */
        ck_assert(txn_cluster_commit(cluster, A, &access, 1)->ok);
        txn_cluster_run(cluster, 20);
    }
    ck_assert_uint_eq(prepares.counts[B], 20);
    ck_assert_uint_gt(prepares.counts[C], 0);
    ck_assert_uint_lt(prepares.counts[C], 20);
    ck_assert_uint_eq(env_of(cluster, A)->stats.hedges_sent, 0);
    txn_cluster_free(cluster);
}

static enum fate park_prepares(const struct txn_cluster *cluster, const struct envelope *e)
{
    enum fate fate = count_prepares(cluster, e);

    return e->message->type == MESSAGE_TXN_PREPARE ? FATE_PARK : fate;
}

/* C is behind, and says no after 4 ms. B is asked then, and may take twice as long. */
TEST(the_time_of_a_standby_begins_when_it_is_asked)
{
    for (unsigned standby_ms = 8; standby_ms <= 10; standby_ms += 2) {
        struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
        begin_counting(cluster);
        cluster->filter = c_misses_writes;
        ck_assert(set(cluster, A, "x", "1")->ok);
        const struct txn_access access = reads(cluster, A, "x");
        env_of(cluster, A)->members[B].is_withdrawn = true; /* It is chosen last. */
        cluster->filter = park_prepares;
        const struct outcome_of *txn = txn_cluster_commit(cluster, A, &access, 1);
        txn_cluster_run(cluster, 4);
        ck_assert_uint_eq(prepares.counts[B], 0);
        txn_cluster_deliver_parked(cluster);
        ck_assert_uint_eq(prepares.counts[B], 1);
        txn_cluster_run(cluster, standby_ms);
        txn_cluster_deliver_parked(cluster);
        ck_assert(txn->done);
        ck_assert(txn->ok == (standby_ms == 8));
        txn_cluster_free(cluster);
    }
}

TEST(a_voter_that_is_lost_or_overdue_is_replaced)
{
    for (unsigned is_lost = 0; is_lost < 2; is_lost++) {
        struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
        const struct txn_access *accesses = read_many(cluster, 2);
        begin_counting(cluster);
        prepares.hangs_from = 0;
        const struct outcome_of *txn = txn_cluster_commit(cluster, A, accesses, 2);
        txn_cluster_run(cluster, HEDGE_MS - 1);
        ck_assert_uint_eq(prepares.total, 1);
        if (is_lost) {
            txn_cluster_set_reach(cluster, prepares.first, REACH_SUSPECT);
        }
        txn_cluster_run(cluster, is_lost ? 0 : 1);
        ck_assert(txn->ok);
        ck_assert_uint_eq(prepares.total, 2); /* The second voter too is asked only once. */
        ck_assert_uint_eq(env_of(cluster, A)->stats.hedges_sent, !is_lost);
        assert_nothing_is_left(cluster);
    }
}

TEST(a_voter_that_hangs_after_the_first_round_makes_the_attempt_start_over)
{
    static const struct {
        struct replica_set set;
        uint32_t keys_count;
    } CASES[] = {{{3, 2, 2, {B, C, D}}, 2}, {{3, 2, 2, {A, B, C}}, TXN_PART_ITEMS_MAX + 1}};

    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct txn_cluster *cluster = cluster_of(4, CASES[i].set, CASES[i].set);
        const struct txn_access *accesses = read_many(cluster, CASES[i].keys_count);
        begin_counting(cluster);
        prepares.hangs_from = 1;
        const struct outcome_of *txn = check(cluster, accesses, CASES[i].keys_count);
        ck_assert(!txn->done);
        prepares.hung = prepares.first;
        txn_cluster_run(cluster, HEDGE_MS + 1);
        ck_assert(txn->ok);
        ck_assert_uint_eq(env_of(cluster, A)->stats.hedges_sent, 1);
        txn_cluster_filter(cluster, NULL);
        txn_cluster_run(cluster, cluster->timeout_ms); /* Its parts have arrived after DONE. */
        assert_nothing_is_left(cluster);
    }
}

TEST(a_hung_voter_is_avoided_until_a_probe_finds_it_again)
{
    enum { READS = 200 };
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    const struct txn_access *access = read_many(cluster, 1);
    unsigned delayed_count = 0;

    begin_counting(cluster);
    prepares.hung = B;
    /* Messages take no time here, and a member whose mean is 0 is no measure for the others. */
    env_of(cluster, A)->members[C].latencies[LATENCY_READ].mean_ns = 1000;
    for (unsigned i = 0; i < READS; i++) {
        delayed_count += !txn_cluster_commit(cluster, A, access, 1)->ok;
        txn_cluster_run(cluster, 2);
    }
    ck_assert_uint_eq(delayed_count, 1);
    ck_assert_uint_eq(prepares.counts[B], 1);

    prepares.hung = QUORUM_MEMBER_NONE;
    txn_cluster_deliver_parked(cluster);
    for (unsigned i = 0; i < READS; i++) {
        if (i == READS - 20) {
            prepares.counts[C] = 0;
        }
        ck_assert(txn_cluster_commit(cluster, A, access, 1)->ok);
        txn_cluster_run(cluster, 20);
    }
    ck_assert_uint_lt(prepares.counts[C], 20);
    txn_cluster_free(cluster);
}

TEST(the_others_are_a_quorum_while_the_own_voter_waits_for_its_disk)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    const struct txn_access access = reads(cluster, B, "x");

    cluster->nodes[A].slow_key = access.read.key;
    begin_counting(cluster);
    ck_assert(txn_cluster_commit(cluster, A, &access, 1)->ok);
    ck_assert_uint_eq(prepares.total, 2);
    txn_cluster_end_slow_read(cluster, A);
    assert_nothing_is_left(cluster);
}

/* -- The size of a commit. */

TEST(only_the_values_of_written_keys_make_a_commit_large)
{
    enum { KEYS = 100, SIZE = 60 * 1024 };

    for (unsigned writes_all = 0; writes_all < 2; writes_all++) {
        struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
        struct txn_access *accesses = read_many(cluster, KEYS);
        for (uint32_t i = 0; i < KEYS; i++) {
            accesses[i].stored_size = SIZE;
            accesses[i].writes = writes_all || i == 0;
        }
        begin_counting(cluster);
        ck_assert(check(cluster, accesses, KEYS)->ok);
        ck_assert(writes_all ? prepares.counts[B] > 1 : prepares.counts[B] == 1);
        ck_assert_uint_eq(env_of(cluster, A)->stats.txn_second_rounds, writes_all);
        txn_cluster_free(cluster);
    }
}

UNIT_MAIN(one_other_voter_gets_one_message_for_each_part,
          a_quorum_of_every_size_is_asked_and_no_more, each_replica_set_is_asked_for_its_own_quorum,
          a_moving_partition_needs_a_quorum_of_both_sets, a_no_brings_in_a_standby_at_once,
          the_time_of_a_standby_begins_when_it_is_asked,
          a_voter_that_is_lost_or_overdue_is_replaced,
          a_voter_that_hangs_after_the_first_round_makes_the_attempt_start_over,
          a_hung_voter_is_avoided_until_a_probe_finds_it_again,
          the_others_are_a_quorum_while_the_own_voter_waits_for_its_disk,
          only_the_values_of_written_keys_make_a_commit_large)
