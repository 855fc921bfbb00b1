/* tests/unit/quorum/txn/test_txn_commit.c - what txn_commit promises, for all quorum sizes. */
#include "quorum/env/placement.h"
#include "quorum/txn/call_codec.h"

#include "tests/lib/harnesses/txn_cluster.h"
#include "tests/lib/unit.h"
#include "tests/unit/quorum/txn/steps.h"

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
        txn_cluster_run(cluster, 4000);
        ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
        txn_cluster_free(cluster);
    }
}

TEST(the_keys_of_a_dead_coordinator_are_usable_within_a_second)
{
    for (enum reach reach = REACH_DOWN; reach <= REACH_SUSPECT; reach++) {
        struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
        txn_cluster_filter(cluster, drop_decisions_of_a);
        (void)commit_two(cluster, A, writes(cluster, A, "x", "1"), writes(cluster, A, "y", "1"));
        txn_cluster_kill(cluster, A, false);
        txn_cluster_set_reach(cluster, A, reach);
        ck_assert_uint_eq(update(cluster, B, "x", "2")->blocker, A);

        txn_cluster_run(cluster, 1000);

        ck_assert_uint_eq(cluster->nodes[C].quorum->txn.recovery.index->intents_count, 0);
        ck_assert(update(cluster, B, "x", "2")->ok);
        ck_assert(shows(peek(cluster, C, "y"), NULL));
        txn_cluster_free(cluster);
    }
}

TEST(a_slow_coordinator_is_not_aborted)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    txn_cluster_filter(cluster, drop_decisions_of_a);
    const struct outcome_of *txn = update(cluster, A, "x", "1");

    cluster->filter = NULL;
    txn_cluster_run(cluster, 1500);
    ck_assert(txn->ok);
    txn_cluster_free(cluster);
}

TEST(a_decision_that_does_not_fit_in_a_frame_is_refused)
{
    enum { KEYS = 20 };
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    uint8_t *name = arena_alloc_zero(&cluster->arena, KEY_USER_MAX);
    struct txn_access all[KEYS];

    for (unsigned i = 0; i < KEYS; i++) {
        name[0] = (uint8_t)i;
        all[i] = (struct txn_access){
            .read.key = key_encode(&cluster->arena, 0, (struct bytes){name, KEY_USER_MAX}),
            .blind = true,
            .writes = true};
    }
    ck_assert_int_eq(txn_cluster_commit(cluster, A, all, KEYS)->outcome, OUTCOME_DECISION_LIMIT);
    ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
    ck_assert(txn_cluster_commit(cluster, A, all, KEYS / 2)->ok);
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

TEST(flushall_waits_for_intents_and_spares_internal_keys)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct quorum *quorum = cluster->nodes[A].quorum;
    struct bytes internal = key_encode(&cluster->arena, KEY_DATABASE_ALL + 1, bytes_of("x"));
    uint16_t partition = partition_of_key(&quorum->env, internal);
    uint32_t slot, end;
    struct key_counts counts;

    partition_slots(&quorum->env, partition, &slot, &end);
    struct txn_access blind = writes(cluster, A, "x", "kept");
    blind.read.key = internal;
    blind.blind = true;
    txn_cluster_filter(cluster, park_decisions);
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
    txn_cluster_run(cluster, 4000);
    ck_assert(shows(txn_cluster_read(cluster, C, internal), "kept"));
    summary_counts(&quorum->vnode.summary, partition, &counts);
    ck_assert_mem_eq(&counts, &(struct key_counts){0}, sizeof(counts));
    ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
    ck_assert(update(cluster, A, "x", "2")->ok && shows(get(cluster, C, "x"), "2"));
    txn_cluster_free(cluster);
}

/* Begin a transaction on each of x, y and z at A, in one storage batch. */
static void begin_three(struct txn_cluster *cluster, const struct txn_access accesses[3],
                        const struct outcome_of *outcomes[3])
{
    for (unsigned i = 0; i < 3; i++) {
        outcomes[i] = txn_cluster_begin_commit(cluster, A, &accesses[i], 1);
    }
    txn_cluster_run(cluster, 0);
    const struct quorum *quorum = cluster->nodes[A].quorum;
    unsigned decisions = 0;
    LIST_FOR (link, &quorum->env.pending.others) {
        decisions +=
            CONTAINER_OF(link, struct pending_request, link)->context == &quorum->txn.decisions;
    }
    ck_assert_uint_eq(decisions, 1);
}

TEST(transactions_that_share_a_decision_fail_separately)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    const struct txn_access accesses[] = {
        writes(cluster, A, "x", "1"), writes(cluster, A, "y", "1"), writes(cluster, A, "z", "1")};
    const struct outcome_of *outcomes[3];

    ck_assert(set(cluster, B, "y", "plain")->ok);
    txn_cluster_filter(cluster, drop_resolutions);
    begin_three(cluster, accesses, outcomes);
    ck_assert(outcomes[0]->ok && outcomes[2]->ok);
    ck_assert_int_eq(outcomes[1]->outcome, OUTCOME_CONFLICT);

    txn_cluster_kill(cluster, A, true /* noticed */);
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 1000);
    ck_assert(shows(get(cluster, B, "x"), "1") && shows(get(cluster, C, "z"), "1"));
    ck_assert(shows(get(cluster, B, "y"), "plain"));
    txn_cluster_free(cluster);
}

static enum fate park_responses_about_y(const struct txn_cluster *cluster,
                                        const struct envelope *envelope)
{
    struct key_parts parts;
    const struct message *message = envelope->message;

    (void)cluster;
    return message->type == MESSAGE_READ && key_decode(message->key, &parts) == OK &&
                   bytes_equal(parts.user, bytes_of("y"))
               ? FATE_PARK
               : FATE_DELIVER;
}

TEST(a_slow_transaction_is_left_out_of_a_shared_decision)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    const struct txn_access accesses[] = {
        writes(cluster, A, "x", "1"), writes(cluster, A, "y", "1"), writes(cluster, A, "z", "1")};
    const struct outcome_of *outcomes[3];

    txn_cluster_filter(cluster, park_responses_about_y);
    begin_three(cluster, accesses, outcomes);
    txn_cluster_run(cluster, 30);
    ck_assert(outcomes[0]->ok && !outcomes[1]->done && outcomes[2]->ok);

    txn_cluster_filter(cluster, NULL);
    ck_assert_int_eq(outcomes[1]->outcome, OUTCOME_CONFLICT);
    ck_assert(shows(get(cluster, B, "x"), "1") && shows(get(cluster, B, "y"), NULL));
    ck_assert(update(cluster, A, "y", "2")->ok);
    txn_cluster_run(cluster, 60000);
    ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
    txn_cluster_free(cluster);
}

static enum fate park_calls(const struct txn_cluster *cluster, const struct envelope *envelope)
{
    (void)cluster;
    return envelope->message->type == MESSAGE_TXN_CALL ? FATE_PARK : FATE_DELIVER;
}

TEST(a_call_about_the_wrong_kind_of_key_is_rejected)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct env *env = &cluster->nodes[A].quorum->env;
    struct txn_call call = {.access = writes(cluster, A, "x", "1"),
                            .decision = {.sequence = 1},
                            .dot = {1, 1}},
                    decoded;

    for (unsigned kind = 0; kind < TXN_CALL_KINDS; kind++) {
        call.kind = (enum txn_call_kind)kind;
        call.access.read.key = kind == TXN_CALL_INQUIRE || kind == TXN_CALL_DECIDE
                                   ? decision_key(&call.decision, &cluster->arena)
                                   : txn_cluster_key(cluster, "x");
        txn_call_send(env, B, 1, &call);
        cluster->filter = park_calls;
        txn_cluster_run(cluster, 0);
        struct message message = *cluster->parked[--cluster->parked_count].message;
        ck_assert(txn_call_decode(&message, 0, &decoded));
        ck_assert_int_eq(decoded.kind, call.kind);
        message.key = key_is_decision(message.key) ? txn_cluster_key(cluster, "x")
                                                   : decision_key(&call.decision, &cluster->arena);
        ck_assert(!txn_call_decode(&message, 0, &decoded));
    }
    txn_cluster_free(cluster);
}

/* -- Random transfers between accounts, while links stall. */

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
};

/* Start a transfer, or an audit of all accounts. An account with a zero balance is deleted. */
static struct audit start_random(struct txn_cluster *cluster, struct prng *prng)
{
    uint16_t node = (uint16_t)prng_below(prng, cluster->count);
    uint32_t first = (uint32_t)prng_below(prng, ACCOUNTS),
             count = prng_chance(prng, 3) ? ACCOUNTS : 2;
    struct txn_access accesses[ACCOUNTS];
    struct audit audit = {0};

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

UNIT_MAIN(transactions_that_share_a_decision_fail_separately,
          a_slow_transaction_is_left_out_of_a_shared_decision,
          a_transaction_commits_through_any_node_and_leaves_nothing_behind,
          the_keys_of_a_dead_coordinator_are_usable_within_a_second,
          a_slow_coordinator_is_not_aborted, a_decision_that_does_not_fit_in_a_frame_is_refused,
          counters_are_read_as_their_sum_and_replaced, a_write_replaces_siblings,
          a_value_that_expires_after_it_was_read_conflicts,
          flushall_waits_for_intents_and_spares_internal_keys,
          a_call_about_the_wrong_kind_of_key_is_rejected, random_transfers_keep_the_sum)
