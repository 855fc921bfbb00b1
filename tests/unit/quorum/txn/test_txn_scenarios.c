/* tests/unit/quorum/txn/test_txn_scenarios.c - the rare schedules of the commit protocol.
 *
 * Each scenario returns true if the protocol behaved correctly. It must do so as it is, and must
 * not with the mutant whose guard the scenario needs. N = 3 and R = W = 2. */
#include "base/mutant.h"
#include "quorum/dispatch.h"
#include "quorum/env/placement.h"
#include "quorum/membership.h"
#include "quorum/quorum.h"
#include "quorum/record/page.h"
#include "quorum/recovery.h"
#include "quorum/txn/paxos.h"
#include "quorum/vnode/gc_watermark.h"

#include "tests/lib/harnesses/txn_cluster.h"
#include "tests/lib/unit.h"
#include "tests/unit/quorum/txn/steps.h"

enum mutant mutant_on;

#define FILTER(name, condition, then)                                                              \
    static enum fate name(const struct txn_cluster *cluster, const struct envelope *e)             \
    {                                                                                              \
        (void)cluster, (void)e;                                                                    \
        return (condition) ? (then) : FATE_DELIVER;                                                \
    }

static bool is_about(const struct envelope *envelope, const char *name)
{
    struct key_parts parts;

    return key_decode(envelope->message->key, &parts) == OK &&
           bytes_equal(parts.user, bytes_of(name));
}

FILTER(park_all, true, FATE_PARK)
FILTER(park_x, is_about(e, "x"), FATE_PARK)
FILTER(isolate_a, e->from == A || e->to == A, FATE_DROP)
FILTER(deafen_a, e->to == A, FATE_DROP)
FILTER(drop_writes, e->message->type == MESSAGE_WRITE, FATE_DROP)
FILTER(only_a_collects, e->message->type == MESSAGE_REPORT && e->to != A, FATE_DROP)
FILTER(c_never_collects, e->message->type == MESSAGE_REPORT && e->to == C, FATE_DROP)
FILTER(c_misses_resolutions,
       e->to == C && (is_resolution(e) || e->message->type == MESSAGE_PULL_RESPONSE), FATE_DROP)
FILTER(c_misses_the_set, (e->to == C && is_about(e, "x")) || is_about_decision(e),
       is_about_decision(e) ? FATE_PARK : FATE_DROP)
FILTER(a_is_stuck_on_y, is_about(e, "y") || (e->to == A && e->message->type == MESSAGE_TXN_CALL),
       FATE_DROP)

static struct txn_protocol *protocol_of(struct txn_cluster *cluster, uint16_t node)
{
    return &cluster->nodes[node].quorum->txn;
}

static struct rank watermark_of(struct txn_cluster *cluster, uint16_t node, const char *name)
{
    struct quorum *quorum = cluster->nodes[node].quorum;

    return gc_watermark_of(&quorum->vnode.vnodes,
                           partition_of_key(&quorum->env, txn_cluster_key(cluster, name)));
}

/* Keep a node from recovering its intents before `until_ns`. */
static void postpone_intents(struct txn_cluster *cluster, uint16_t node, uint64_t until_ns)
{
    LIST_FOR (link, &cluster->nodes[node].quorum->vnode.intents.intents) {
        intent_index_postpone(CONTAINER_OF(link, struct intent_entry, link), until_ns);
    }
}

/* -- Rules 1 to 3: tombstones and the watermark. */

static bool a_tombstone_stays_beside_an_intent(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, park_decisions);
    (void)update(cluster, A, "x", "1");
    (void)set(cluster, B, "x", "2");
    (void)txn_cluster_start(
        cluster, B,
        (struct op){.kind = OP_DEL, .one_round = true, .key = txn_cluster_key(cluster, "x")});
    for (uint16_t node = A; node <= C; node++) {
        postpone_intents(cluster, node, UINT64_MAX);
    }
    txn_cluster_run(cluster, 4000);
    txn_cluster_filter(cluster, NULL);
    return shows(get(cluster, B, "x"), NULL);
}

static bool a_join_keeps_a_tombstone(struct txn_cluster *cluster)
{
    const struct version tombstone = {.dot = {9, 1}, .timestamp = 9, .kind = VERSION_TOMBSTONE};
    struct vnode *vnode = &cluster->nodes[A].quorum->vnode.vnodes.partitions[0];
    struct object object = {0};

    (void)vnode_apply(vnode, &object, &tombstone, NULL, 0, &cluster->arena);
    vnode_join_key(vnode, &object, &vnode->vector, NULL, 0, NULL, 0, &cluster->arena);
    return object.versions_count == 1;
}

/* Leave a tombstone of `name` on B and C, which A has collected. */
static void collect_on_a(struct txn_cluster *cluster, const char *name)
{
    txn_cluster_filter(cluster, only_a_collects);
    (void)set(cluster, A, name, "old");
    (void)set(cluster, A, name, NULL);
    txn_cluster_run(cluster, 2000);
    ck_assert_uint_eq(cluster->nodes[A].records_count, 0);
    ck_assert_uint_eq(cluster->nodes[B].records_count, 1);
}

static bool a_key_is_created_above_collected_tombstones(struct txn_cluster *cluster)
{
    collect_on_a(cluster, "x");
    return update(cluster, A, "x", "new")->ok && shows(peek(cluster, B, "x"), "new");
}

static bool a_rebuild_brings_the_watermark(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, c_never_collects);
    (void)set(cluster, A, "x", "old");
    (void)set(cluster, A, "x", NULL);
    txn_cluster_run(cluster, 2000);
    quorum_on_data_loss(cluster->nodes[C].quorum, txn_cluster_now(cluster), 1);
    txn_cluster_run(cluster, 5000);
    ck_assert(!quorum_has_lost_data(cluster->nodes[C].quorum));
    return rank_compare(watermark_of(cluster, C, "x"), watermark_of(cluster, A, "x")) == 0;
}

/* -- Rules 4 to 6: plain reads and writes. */

static bool a_set_waits_for_the_intents_below_it(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, park_decisions);
    const struct outcome_of *txn =
        commit_two(cluster, A, writes(cluster, A, "x", "1"), writes(cluster, A, "y", "1"));
    const struct outcome_of *later = set(cluster, B, "x", "2");
    bool waited = !later->done;

    txn_cluster_filter(cluster, NULL);
    return waited && txn->ok && later->ok && shows(get(cluster, C, "x"), "2");
}

static bool a_commit_survives_its_coordinator(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, drop_resolutions);
    ck_assert(update(cluster, A, "x", "1")->ok);
    txn_cluster_kill(cluster, A, false);
    txn_cluster_filter(cluster, NULL);
    const struct outcome_of *read = get(cluster, B, "x");
    txn_cluster_set_reach(cluster, A, REACH_SUSPECT);
    txn_cluster_run(cluster, 1000);
    return shows(read, "1");
}

/* -- Rules 7 to 10: preparation and validation. */

static bool two_intents_do_not_both_commit(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, park_all);
    const struct outcome_of *first = update(cluster, A, "x", "a");
    const struct outcome_of *second = update(cluster, B, "x", "b");
    txn_cluster_filter(cluster, NULL);
    return first->done && second->done && !(first->ok && second->ok);
}

static bool a_stale_read_conflicts(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, isolate_a);
    const struct outcome_of *write = set(cluster, B, "x", "1");
    txn_cluster_run(cluster, 100);
    ck_assert(write->ok);
    txn_cluster_filter(cluster, NULL);
    return update(cluster, A, "x", "2")->outcome == OUTCOME_CONFLICT &&
           update(cluster, A, "x", "2")->ok;
}

static bool a_value_below_the_watermark_conflicts(struct txn_cluster *cluster)
{
    collect_on_a(cluster, "{x}y");
    txn_cluster_filter(cluster, isolate_a);
    ck_assert(update(cluster, B, "x", "b")->ok);
    txn_cluster_filter(cluster, only_a_collects);
    return update(cluster, A, "x", "a")->outcome == OUTCOME_CONFLICT;
}

static bool a_read_is_written_back(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, drop_writes);
    (void)set(cluster, A, "x", "1");
    const struct txn_access access = reads(cluster, A, "x");
    ck_assert(access.read.live && txn_cluster_commit(cluster, A, &access, 1)->ok);
    txn_cluster_kill(cluster, A, true);
    return shows(get(cluster, B, "x"), "1");
}

static bool a_key_that_came_and_went_conflicts(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, park_x);
    const struct outcome_of *txn =
        commit_two(cluster, A, writes(cluster, A, "x", "1"), reads(cluster, A, "y"));
    ck_assert(set(cluster, B, "y", "1")->ok && set(cluster, B, "y", NULL)->ok);
    txn_cluster_run(cluster, 2000);
    txn_cluster_filter(cluster, NULL);
    return txn->outcome == OUTCOME_CONFLICT;
}

/* -- Rules 11 to 13: the decision. */

static bool a_higher_promise_defeats_ballot_0(struct txn_cluster *cluster)
{
    txn_cluster_kill(cluster, B, true);
    txn_cluster_filter(cluster, park_decisions);
    const struct outcome_of *txn = update(cluster, A, "x", "1");
    const struct message *proposal = cluster->parked[0].message;
    const struct version promise = {.dot = {2ULL << 44 | 7, 1000},
                                    .timestamp = proposal->write.versions[0].timestamp + 1,
                                    .kind = VERSION_PROMISE};
    const struct message repair = {.type = MESSAGE_REPAIR,
                                   .partition = proposal->partition,
                                   .epoch = proposal->epoch,
                                   .key = proposal->key,
                                   .repair = {.versions = &promise, .versions_count = 1}};
    cluster->parked[cluster->parked_count++] = cluster->parked[1];
    cluster->parked[1] = cluster->parked[0];
    cluster->parked[0] = (struct envelope){B, C, &repair};
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 200);

    /* The coordinator must have adopted its own value under a higher ballot. */
    struct object record;
    uint64_t sequence;
    ck_assert(
        store_peek(&cluster->nodes[A].quorum->vnode.store, proposal->key, &record, &sequence));
    return txn->ok && object_top(&record)->timestamp > promise.timestamp;
}

static bool a_recovered_transaction_cannot_commit_later(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, a_is_stuck_on_y);
    const struct outcome_of *txn =
        commit_two(cluster, A, writes(cluster, A, "x", "1"), reads(cluster, A, "y"));
    txn_cluster_set_reach(cluster, A, REACH_SUSPECT);
    txn_cluster_run(cluster, 6000);
    txn_cluster_set_reach(cluster, A, REACH_LIVE);
    txn_cluster_run(cluster, 4000);
    ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 2000);
    return txn->outcome == OUTCOME_CONFLICT && shows(get(cluster, B, "x"), NULL);
}

static bool a_deleted_decision_is_uncertain(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, park_decisions);
    const struct outcome_of *txn = update(cluster, A, "x", "1");
    txn_cluster_filter(cluster, deafen_a);
    txn_cluster_set_reach(cluster, A, REACH_SUSPECT);
    txn_cluster_run(cluster, 10000);
    ck_assert(shows(peek(cluster, B, "x"), "1"));
    txn_cluster_set_reach(cluster, A, REACH_LIVE);
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 2000);
    return txn->outcome == OUTCOME_UNCERTAIN;
}

/* -- Rules 14 to 16: resolution and cleanup. */

static bool a_resolution_carries_the_highest_version(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, park_decisions);
    const struct outcome_of *txn = update(cluster, A, "x", "1");
    txn_cluster_filter(cluster, c_misses_the_set);
    const struct outcome_of *later = set(cluster, B, "x", "2");
    txn_cluster_run(cluster, 100);
    txn_cluster_filter(cluster, NULL);
    return txn->ok && later->ok && shows(peek(cluster, C, "x"), "2");
}

static bool a_deleted_decision_does_not_abort(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, c_misses_resolutions);
    ck_assert(update(cluster, A, "x", "1")->ok);
    postpone_intents(cluster, C, cluster->now_ns + 1500000000);
    txn_cluster_run(cluster, 2000);
    ck_assert_uint_eq(protocol_of(cluster, C)->recovery.index->intents_count, 0);
    return shows(peek(cluster, C, "x"), "1");
}

static bool a_decision_outlives_its_intents(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, drop_resolutions);
    ck_assert(update(cluster, A, "x", "1")->ok);
    txn_cluster_kill(cluster, A, true);
    postpone_intents(cluster, B, cluster->now_ns + 8000000000);
    postpone_intents(cluster, C, cluster->now_ns + 8000000000);
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 9000);
    return shows(get(cluster, B, "x"), "1");
}

/* -- Rules 20 and 21: gaps. */

/* C can query the others, but nothing that it stores reaches them. */
static bool spreads_from_c(const struct envelope *e)
{
    enum message_type type = e->message->type;

    return e->from == C &&
           (type == MESSAGE_WRITE || type == MESSAGE_REPAIR || type == MESSAGE_REPORT ||
            type == MESSAGE_READ_RESPONSE || type == MESSAGE_PULL_RESPONSE);
}

FILTER(hold_c, spreads_from_c(e) || (e->from == C && e->message->type == MESSAGE_TXN_CALL),
       spreads_from_c(e) ? FATE_PARK : FATE_DROP)
FILTER(mute_c, spreads_from_c(e), FATE_DROP)
FILTER(hold_c_and_decisions, spreads_from_c(e) || is_about_decision(e), FATE_PARK)
FILTER(hold_writes_of_c, e->from == C && e->message->type == MESSAGE_WRITE, FATE_PARK)
FILTER(hold_resolutions_for_b, e->to == B && is_resolution(e), FATE_PARK)
FILTER(hold_those_and_decisions, (e->to == B && is_resolution(e)) || is_about_decision(e),
       FATE_PARK)

/* Let the writes of C grow old, and then start a transaction on A that writes x. */
static const struct outcome_of *skip(struct txn_cluster *cluster)
{
    txn_cluster_run(cluster, RANK_GAP_MS + 100);
    return update(cluster, A, "x", "new");
}

static bool a_skipped_set_is_not_acknowledged(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, hold_c);
    const struct outcome_of *late = set(cluster, C, "x", "old");
    ck_assert(skip(cluster)->ok);
    txn_cluster_filter(cluster, NULL);
    return late->done && !late->ok && shows(get(cluster, C, "x"), "new");
}

static bool a_set_below_an_intent_is_not_acknowledged(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, hold_c_and_decisions);
    const struct outcome_of *late = set(cluster, C, "x", "old");
    const struct outcome_of *txn = skip(cluster);
    txn_cluster_filter(cluster, park_decisions);
    txn_cluster_filter(cluster, NULL);
    return txn->ok && late->done && !late->ok;
}

static bool a_skipped_set_is_refused_after_tombstone_gc(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, hold_c);
    const struct outcome_of *late = set(cluster, C, "x", "old");
    ck_assert(skip(cluster)->ok && update(cluster, A, "x", NULL)->ok);
    txn_cluster_filter(cluster, hold_writes_of_c);
    txn_cluster_run(cluster, 8000);
    ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
    txn_cluster_filter(cluster, NULL);
    return late->done && !late->ok;
}

static bool a_skipped_flush_is_not_acknowledged(struct txn_cluster *cluster)
{
    const struct env *env = &cluster->nodes[C].quorum->env;
    uint32_t slot, end;

    partition_slots(env, partition_of_key(env, txn_cluster_key(cluster, "x")), &slot, &end);
    ck_assert(set(cluster, A, "x", "old")->ok);
    txn_cluster_filter(cluster, hold_c);
    struct bytes all = key_encode_range_tombstone(&cluster->arena, 0, (uint16_t)slot);
    const struct outcome_of *flush =
        txn_cluster_start(cluster, C, (struct op){.kind = OP_DEL, .key = all});
    ck_assert(skip(cluster)->ok);
    txn_cluster_filter(cluster, NULL);
    return flush->done && !flush->ok && shows(get(cluster, C, "x"), "new");
}

/* Leave a value of x on C alone, and hold back whatever C sends of it later. */
static void strand_on_c(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, mute_c);
    (void)set(cluster, C, "x", "old");
    txn_cluster_filter(cluster, hold_c);
}

static bool a_skipped_value_is_not_read(struct txn_cluster *cluster)
{
    strand_on_c(cluster);
    const struct outcome_of *read = get(cluster, C, "x");
    ck_assert(skip(cluster)->ok);
    txn_cluster_filter(cluster, NULL);
    return shows(read, "new");
}

static bool a_skipped_value_is_not_confirmed(struct txn_cluster *cluster)
{
    strand_on_c(cluster);
    const struct txn_access access = reads(cluster, C, "x");
    const struct outcome_of *txn = txn_cluster_commit(cluster, C, &access, 1);
    ck_assert(skip(cluster)->ok && !txn->done);
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 100);
    return txn->done && txn->outcome == OUTCOME_CONFLICT;
}

/* The read has waited for one intent, and then finds a SET above the intent of an undecided
 * transaction with two keys. */
static bool a_set_above_an_intent_is_not_read(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, park_decisions);
    const struct outcome_of *first = update(cluster, A, "x", "1");
    const struct outcome_of *read = get(cluster, B, "x");
    txn_cluster_filter(cluster, hold_resolutions_for_b);
    ck_assert(first->ok && !read->done);
    txn_cluster_filter(cluster, hold_those_and_decisions);
    (void)commit_two(cluster, A, writes(cluster, A, "x", "2"), writes(cluster, A, "y", "2"));
    (void)set(cluster, C, "x", "3");
    txn_cluster_filter(cluster, park_decisions);
    txn_cluster_run(cluster, 10);
    bool waited = !read->done;

    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 10);
    return waited && shows(read, "3");
}

/* -- Rule 14: a commit without its value. */

FILTER(intents_do_not_pass_c,
       (e->from == C || e->to == C) && e->message->type == MESSAGE_WRITE &&
           e->message->write.versions->kind == VERSION_INTENT,
       FATE_DROP)

/* C holds only the intent of the loser, which has the rank and the size of the winner's. */
static bool a_commit_does_not_take_the_value_of_a_rival(struct txn_cluster *cluster)
{
    const char *winner = "the first value, which the commit leaves out";
    const char *loser = "the other value, which the commit leaves out";

    ck_assert(set(cluster, A, "x", "0")->ok);
    txn_cluster_filter(cluster, intents_do_not_pass_c);
    ck_assert(!update(cluster, C, "x", loser)->done);
    ck_assert(update(cluster, A, "x", winner)->ok);
    return shows(peek(cluster, C, "x"), winner);
}

/* -- Rule 23: followers. */

FILTER(park_decisions_and_drop_x,
       is_about_decision(e) || (is_about(e, "x") && e->message->type == MESSAGE_WRITE),
       is_about_decision(e) ? FATE_PARK : FATE_DROP)

/* Prepare a write of x on A, whose decision does not leave A, and follow it from now on. */
static const struct outcome_of *begin_predecessor(struct txn_cluster *cluster, const char *value)
{
    txn_cluster_filter(cluster, park_decisions);
    const struct outcome_of *first = update(cluster, A, "x", value);
    ck_assert_uint_ne(first->prepared, 0);
    cluster->predecessor = first->prepared;
    return first;
}

static void abort_predecessor(struct txn_cluster *cluster, const struct outcome_of *first)
{
    txn_cluster_filter(cluster, isolate_a);
    txn_cluster_set_reach(cluster, A, REACH_SUSPECT);
    txn_cluster_run(cluster, 1000);
    txn_cluster_set_reach(cluster, A, REACH_LIVE);
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 2000);
    ck_assert_int_eq(first->outcome, OUTCOME_CONFLICT);
}

static bool a_follower_fails_with_its_predecessor(struct txn_cluster *cluster)
{
    const struct outcome_of *first = begin_predecessor(cluster, "1");
    const struct txn_access access = reads(cluster, A, "x");
    const struct outcome_of *second = txn_cluster_commit(cluster, A, &access, 1);

    ck_assert(access.read.live && !second->done);
    abort_predecessor(cluster, first);
    return second->outcome == OUTCOME_CONFLICT;
}

/* The read of x is not validated, like that of a page. */
static bool a_follower_fails_after_its_predecessor(struct txn_cluster *cluster)
{
    const struct outcome_of *first = begin_predecessor(cluster, "1");

    ck_assert(shows(peek(cluster, A, "x"), "1"));
    abort_predecessor(cluster, first);
    return update(cluster, A, "y", "1")->outcome == OUTCOME_CONFLICT;
}

static bool a_follower_does_not_confirm_a_lone_set(struct txn_cluster *cluster)
{
    (void)begin_predecessor(cluster, "1");
    txn_cluster_filter(cluster, park_decisions_and_drop_x);
    (void)set(cluster, A, "x", "2");
    const struct txn_access access = reads(cluster, A, "x");
    const struct outcome_of *second = txn_cluster_commit(cluster, A, &access, 1);

    ck_assert(bytes_equal(access.read.value, bytes_of("2")));
    txn_cluster_deliver_parked(cluster);
    txn_cluster_run(cluster, 0);
    txn_cluster_deliver_parked(cluster);
    txn_cluster_run(cluster, 0);
    ck_assert(second->done);
    return !second->ok;
}

static const struct {
    enum mutant mutant;
    bool (*run)(struct txn_cluster *cluster);
    const char *name;
} SCENARIOS[] = {
#define ROW(mutant, scenario)                                                                      \
    {                                                                                              \
        MUTANT_##mutant, scenario, #scenario " / " #mutant                                         \
    }
    ROW(txn_no_pin, a_tombstone_stays_beside_an_intent),
    ROW(txn_join_drops_tombstone, a_join_keeps_a_tombstone),
    ROW(txn_no_watermark, a_key_is_created_above_collected_tombstones),
    ROW(txn_watermark_not_sent, a_rebuild_brings_the_watermark),
    ROW(txn_set_replaces_intent, a_set_waits_for_the_intents_below_it),
    ROW(txn_write_no_wait, a_set_waits_for_the_intents_below_it),
    ROW(txn_read_no_wait, a_commit_survives_its_coordinator),
    ROW(txn_accepted_ignored, a_commit_survives_its_coordinator),
    ROW(txn_rivals_ignored, two_intents_do_not_both_commit),
    ROW(txn_versions_ignored, a_stale_read_conflicts),
    ROW(txn_intent_min_quorum, a_stale_read_conflicts),
    ROW(txn_value_below_watermark, a_value_below_the_watermark_conflicts),
    ROW(txn_no_write_back, a_read_is_written_back),
    ROW(txn_no_validation, a_key_that_came_and_went_conflicts),
    ROW(txn_watch_ignored, a_key_that_came_and_went_conflicts),
    ROW(txn_promise_ignored, a_higher_promise_defeats_ballot_0),
    ROW(txn_late_commit, a_recovered_transaction_cannot_commit_later),
    ROW(txn_abort_trusted, a_deleted_decision_is_uncertain),
    ROW(txn_resolve_dominated, a_resolution_carries_the_highest_version),
    ROW(txn_no_reread, a_deleted_decision_does_not_abort),
    ROW(txn_delete_early, a_decision_outlives_its_intents),
    ROW(txn_set_in_gap, a_skipped_set_is_not_acknowledged),
    ROW(txn_gap_ignores_intent, a_set_below_an_intent_is_not_acknowledged),
    ROW(txn_gap_ignores_gc, a_skipped_set_is_refused_after_tombstone_gc),
    ROW(txn_flush_in_gap, a_skipped_flush_is_not_acknowledged),
    ROW(txn_repair_in_gap, a_skipped_value_is_not_read),
    ROW(txn_write_back_in_gap, a_skipped_value_is_not_confirmed),
    ROW(txn_holder_has_intent, a_set_above_an_intent_is_not_read),
    ROW(txn_value_of_rival, a_commit_does_not_take_the_value_of_a_rival),
    ROW(txn_predecessor_ignored, a_follower_fails_with_its_predecessor),
    ROW(txn_failure_forgotten, a_follower_fails_after_its_predecessor),
    ROW(txn_outranked_followed, a_follower_does_not_confirm_a_lone_set),
#undef ROW
};

#define X(name, guarantee, guard) +1
_Static_assert(ARRAY_COUNT(SCENARIOS) == 0 MUTANT_TXN_LIST(X), "every mutant needs a scenario");
#undef X

/* Return the number of scenarios whose result is not `expected`. */
static unsigned run_all(bool with_mutants, bool expected)
{
    unsigned wrong = 0;

    for (size_t i = 0; i < ARRAY_COUNT(SCENARIOS); i++) {
        struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
        mutant_on = with_mutants ? SCENARIOS[i].mutant : MUTANT_none;
        if (SCENARIOS[i].run(cluster) != expected) {
            (void)fprintf(stderr, "%s: %s\n", expected ? "failed" : "survived", SCENARIOS[i].name);
            wrong++;
        }
        mutant_on = MUTANT_none;
        txn_cluster_free(cluster);
    }
    return wrong;
}

FILTER(nobody_collects, e->message->type == MESSAGE_REPORT, FATE_DROP)
FILTER(c_misses_x, e->message->type == MESSAGE_REPORT || (e->to == C && is_about(e, "x")),
       FATE_DROP)

TEST(a_key_is_created_above_the_watermark_while_a_flush_is_held)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct quorum *quorum = cluster->nodes[A].quorum;
    uint16_t partition = partition_of_key(&quorum->env, txn_cluster_key(cluster, "x"));
    uint32_t slot, end;

    partition_slots(&quorum->env, partition, &slot, &end);
    txn_cluster_filter(cluster, nobody_collects);
    ck_assert(set(cluster, A, "x", "old")->ok);
    struct bytes all = key_encode_range_tombstone(&cluster->arena, 0, (uint16_t)slot);
    ck_assert(txn_cluster_start(cluster, A, (struct op){.kind = OP_DEL, .key = all})->ok);
    ck_assert(update(cluster, A, "x", "1")->ok);
    struct txn_stamp first = peek(cluster, A, "x")->record.stamp;
    /* Stands for a tombstone of {x}y that A has collected, and that B may still hold. */
    gc_watermark_raise(&quorum->vnode.vnodes, partition,
                       (struct rank){first.timestamp, first.origin, 7});

    ck_assert(update(cluster, A, "{x}y", "2")->ok);
    ck_assert_uint_eq(peek(cluster, A, "{x}y")->record.stamp.revision, 8);
    txn_cluster_free(cluster);
}

TEST(a_transfer_stores_a_tombstone_that_is_already_covered)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct quorum *a = cluster->nodes[A].quorum, *c = cluster->nodes[C].quorum;
    uint16_t partition = partition_of_key(&a->env, txn_cluster_key(cluster, "x"));

    txn_cluster_filter(cluster, c_misses_x);
    ck_assert(set(cluster, A, "x", "old")->ok && set(cluster, A, "x", NULL)->ok);
    quorum_on_data_loss(c, txn_cluster_now(cluster), 1);
    /* C learns of the tombstone from a replica that has collected it. */
    vnode_claim(&c->vnode.vnodes.partitions[partition],
                &a->vnode.vnodes.partitions[partition].vector);
    txn_cluster_run(cluster, 5000);

    ck_assert(!quorum_has_lost_data(c));
    ck_assert(cluster->nodes[C].records_count == 1 ||
              rank_compare(watermark_of(cluster, C, "x"), RANK_BOTTOM) > 0);
    txn_cluster_free(cluster);
}

FILTER(c_misses_writes, e->to == C && e->message->type == MESSAGE_WRITE, FATE_DROP)

TEST(a_transfer_stores_a_range_tombstone_that_is_already_covered)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct quorum *a = cluster->nodes[A].quorum, *c = cluster->nodes[C].quorum;
    uint16_t partition = partition_of_key(&a->env, txn_cluster_key(cluster, "x"));
    uint32_t slot, end;

    partition_slots(&a->env, partition, &slot, &end);
    txn_cluster_filter(cluster, c_misses_writes);
    ck_assert(set(cluster, A, "x", "old")->ok);
    struct bytes all = key_encode_range_tombstone(&cluster->arena, 0, (uint16_t)slot);
    ck_assert(txn_cluster_start(cluster, A, (struct op){.kind = OP_DEL, .key = all})->ok);
    quorum_on_data_loss(c, txn_cluster_now(cluster), 1);
    /* C learns of the range tombstone from a replica that has collected it. */
    vnode_claim(&c->vnode.vnodes.partitions[partition],
                &a->vnode.vnodes.partitions[partition].vector);
    txn_cluster_run(cluster, 5000);

    ck_assert(!quorum_has_lost_data(c));
    ck_assert_int_gt(rank_compare(watermark_of(cluster, A, "x"), RANK_BOTTOM), 0);
    ck_assert_int_eq(rank_compare(watermark_of(cluster, C, "x"), watermark_of(cluster, A, "x")), 0);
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
    txn_cluster_run(cluster, 5000);
    ck_assert(set(cluster, A, "y", "1")->ok);
    ck_assert_uint_eq(cluster->nodes[A].records_count + 1, cluster->nodes[C].records_count);

    ck_assert(shows(get(cluster, C, "x"), NULL));
    txn_cluster_free(cluster);
}

TEST(a_value_that_has_expired_only_for_the_coordinator_does_not_conflict)
{
    struct txn_cluster *cluster = txn_cluster_new(4, 3, 2, 2);
    const struct env *env = &cluster->nodes[A].quorum->env;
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
    cluster->wall_offset_ms = 3600000;
    const struct outcome_of *txn = txn_cluster_begin_commit(cluster, ahead, &access, 1);
    cluster->wall_offset_ms = 0;
    txn_cluster_run(cluster, 10);

    ck_assert(txn->ok);
    txn_cluster_free(cluster);
}

/* -- Slow nodes. */

FILTER(park_a, e->from == A || e->to == A, FATE_PARK)
FILTER(park_decisions_of_a, is_about_decision(e) && (e->from == A || e->to == A), FATE_PARK)

/* Return a transaction of A, with a timeout of a second, whose proposal has not arrived. */
static const struct outcome_of *propose_slowly(struct txn_cluster *cluster)
{
    cluster->timeout_ms = 1000;
    txn_cluster_filter(cluster, park_decisions_of_a);
    return update(cluster, A, "x", "1");
}

TEST(a_slow_coordinator_commits_after_its_deadline)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    const struct outcome_of *txn = propose_slowly(cluster);

    txn_cluster_run(cluster, 5000);
    ck_assert(!txn->done);
    txn_cluster_filter(cluster, NULL);

    ck_assert(txn->ok);
    ck_assert_uint_eq(protocol_of(cluster, B)->env->stats.txn_recoveries, 0);
    txn_cluster_free(cluster);
}

TEST(a_coordinator_that_was_suspected_learns_of_its_abort)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    const struct outcome_of *txn = propose_slowly(cluster);

    txn_cluster_set_reach(cluster, A, REACH_SUSPECT);
    txn_cluster_run(cluster, 200);
    ck_assert(shows(get(cluster, B, "x"), NULL));
    txn_cluster_set_reach(cluster, A, REACH_LIVE);
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 200);

    ck_assert(txn->done);
    ck_assert_int_eq(txn->outcome, OUTCOME_CONFLICT);
    txn_cluster_free(cluster);
}

TEST(a_coordinator_without_a_quorum_gives_up_and_frees_its_keys)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    const struct outcome_of *txn = propose_slowly(cluster);

    for (uint16_t node = B; node <= C; node++) {
        quorum_on_member(cluster->nodes[A].quorum, txn_cluster_now(cluster), node, REACH_SUSPECT,
                         false);
    }
    txn_cluster_run(cluster, 1100);
    ck_assert_int_eq(txn->outcome, OUTCOME_UNCERTAIN);
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 500);

    ck_assert(get(cluster, B, "x")->ok);
    txn_cluster_free(cluster);
}

/* Return the outcome of a commit with a timeout of a second whose coordinator is paused. */
static enum outcome commit_across_a_pause(uint32_t pause_ms)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    cluster->timeout_ms = 1000;
    txn_cluster_filter(cluster, park_a);
    const struct outcome_of *txn =
        commit_two(cluster, A, writes(cluster, A, "x", "1"), reads(cluster, A, "y"));
    cluster->nodes[A].paused = true;
    txn_cluster_run(cluster, pause_ms);
    cluster->nodes[A].paused = false;
    quorum_on_resume(cluster->nodes[A].quorum, txn_cluster_now(cluster), pause_ms * 1000000ULL);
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

TEST(recovery_ends_although_every_round_is_slow)
{
    struct txn_cluster *cluster = txn_cluster_new(5, 5, 3, 3);

    txn_cluster_filter(cluster, drop_resolutions);
    ck_assert(update(cluster, A, "x", "1")->ok);
    txn_cluster_kill(cluster, A, true);
    txn_cluster_filter(cluster, park_decisions);
    for (unsigned round = 0; round < 20; round++) {
        txn_cluster_run(cluster, 150);
        txn_cluster_deliver_parked(cluster);
    }

    ck_assert(shows(peek(cluster, B, "x"), "1"));
    txn_cluster_free(cluster);
}

/* -- Cleanup. */

/* Deliver a replicated write of a decision's record to all nodes. */
static void write_decision(struct txn_cluster *cluster, const struct decision_name *name,
                           const struct version *version)
{
    struct env *env = &cluster->nodes[A].quorum->env;
    struct bytes key = decision_key(name, &cluster->arena);
    uint16_t partition = partition_of_key(env, key);
    const struct message write = {.type = MESSAGE_WRITE,
                                  .partition = partition,
                                  .epoch = env->replicas[partition].epoch,
                                  .key = key,
                                  .write = {.versions = version, .versions_count = 1}};

    for (uint16_t node = A; node <= C; node++) {
        quorum_on_message(cluster->nodes[node].quorum, txn_cluster_now(cluster), node == A ? B : A,
                          &write);
    }
}

TEST(a_decision_is_deleted_although_no_replica_knows_its_intent)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    const struct decision_name name = {.member = A, .sequence = 1, .id = 1};
    struct version proposal = {.dot = {1ULL << 44 | 9, 1}, .kind = VERSION_VALUE};
    struct buf value;

    ck_assert(set(cluster, A, "x", "1")->ok);
    buf_init(&value, SIZE_MAX);
    txn_chosen_encode(&(struct txn_chosen){txn_cluster_key(cluster, "x"), {1ULL << 44 | 8, 5}},
                      &value);
    proposal.payload = buf_bytes(&value);
    proposal.payload_size = value.size;
    rank_assign(&proposal, (struct rank){decision_ballot(&name, 0), RANK_BOTTOM.origin, 1});
    write_decision(cluster, &name, &proposal);
    txn_cluster_run(cluster, 100);
    ck_assert_uint_eq(txn_cluster_leftovers(cluster), 3);
    txn_cluster_run(cluster, 10000);

    ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
    ck_assert(shows(get(cluster, B, "x"), "1"));
    buf_release(&value);
    txn_cluster_free(cluster);
}

/* -- WATCH of an absent key. */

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
    txn_cluster_run(cluster, 5000);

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
    txn_cluster_run(cluster, 5000);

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
    txn_cluster_run(cluster, 2000);
    quorum_on_data_loss(cluster->nodes[C].quorum, txn_cluster_now(cluster), 1);
    txn_cluster_run(cluster, 5000);

    ck_assert(!is_unchanged(cluster, C, stamp));
    ck_assert(is_unchanged(cluster, C, peek(cluster, A, "x")->record.stamp));
    txn_cluster_free(cluster);
}

TEST(a_read_of_an_absent_key_conflicts_with_a_delete_that_its_replica_missed)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    const struct txn_access access = reads(cluster, C, "x");

    txn_cluster_filter(cluster, c_misses_x);
    ck_assert(set(cluster, A, "x", "1")->ok && set(cluster, A, "x", NULL)->ok);
    txn_cluster_filter(cluster, NULL);

    ck_assert_int_eq(txn_cluster_commit(cluster, C, &access, 1)->outcome, OUTCOME_CONFLICT);
    ck_assert(!is_unchanged(cluster, C, access.read.stamp));
    txn_cluster_free(cluster);
}

/* Each message takes 50 ms, so the commit takes many times its timeout. After the first window,
 * another member reports slow clients. */
TEST(a_bulk_commit_is_paced_and_outlasts_its_deadline_while_it_advances)
{
    enum { PAGES = 40, SIZE = 64 * 1024, WINDOW_PAGES = 16 };
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct txn_access *accesses = ARENA_ARRAY(&cluster->arena, struct txn_access, PAGES);
    const struct bytes value = {arena_alloc_zero(&cluster->arena, SIZE), SIZE};
    size_t sent_size = 0;

    for (unsigned i = 0; i < PAGES; i++) {
        accesses[i] = (struct txn_access){
            .read.key = txn_cluster_key(cluster, arena_printf(&cluster->arena, "%u", i)),
            .blind = true,
            .writes = true,
            .write = {.live = true, .value = value}};
    }
    txn_cluster_filter(cluster, park_all);
    cluster->timeout_ms = 500;
    cluster->config.peer_queue_max_bytes = 64 << 20;
    const struct outcome_of *outcome = txn_cluster_begin_commit(cluster, A, accesses, PAGES);
    for (unsigned round = 0; round < 100; round++) {
        size_t size = 0;
        txn_cluster_run(cluster, 50);
        for (size_t i = 0; i < cluster->parked_count; i++) {
            const struct envelope *e = &cluster->parked[i];
            size += e->to == B && e->message->type == MESSAGE_WRITE
                        ? e->message->write.versions[0].payload.size
                        : 0;
        }
        if (round == 0) {
            ck_assert_uint_eq(size / SIZE, WINDOW_PAGES);
            throttle_on_message(
                &cluster->nodes[A].quorum->env, B,
                &(struct message){.type = MESSAGE_THROTTLE, .throttle.is_slow = true});
        } else {
            ck_assert_uint_le(size, 3 * SIZE);
        }
        sent_size += size;
        txn_cluster_deliver_parked(cluster);
    }
    ck_assert(outcome->ok);
    ck_assert_uint_le(sent_size, (2 * PAGES + 2) * SIZE); /* Recovery has repeated nothing. */
    txn_cluster_free(cluster);
}

/* The predecessor writes x, or deletes it. */
TEST(a_follower_is_prepared_early_and_proposed_after_its_predecessor)
{
    for (int deletes = 0; deletes < 2; deletes++) {
        struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
        ck_assert(set(cluster, A, "x", "0")->ok);
        const struct outcome_of *first = begin_predecessor(cluster, deletes ? NULL : "1");
        size_t parked_count = cluster->parked_count;

        ck_assert(shows(peek(cluster, A, "x"), deletes ? NULL : "1"));
        const struct outcome_of *second = update(cluster, A, "x", "2");
        ck_assert_uint_eq(protocol_of(cluster, B)->recovery.index->intents_count, 2);
        ck_assert_uint_eq(cluster->parked_count, parked_count);
        txn_cluster_filter(cluster, NULL);
        ck_assert(first->ok && second->ok && shows(get(cluster, C, "x"), "2"));
        txn_cluster_free(cluster);
    }
}

TEST(a_follower_makes_no_direct_write_before_its_predecessor_commits)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    const struct outcome_of *first = begin_predecessor(cluster, "1");
    struct txn_access guard = reads(cluster, A, "x"), direct = writes(cluster, A, "y", "1");

    guard.role = TXN_ROLE_GUARD;
    direct.role = TXN_ROLE_DIRECT;
    direct.blind = true;
    const struct outcome_of *second = commit_two(cluster, A, guard, direct);
    abort_predecessor(cluster, first);
    ck_assert_int_eq(second->outcome, OUTCOME_CONFLICT);
    ck_assert(shows(get(cluster, B, "y"), NULL));
    txn_cluster_free(cluster);
}

/* Return true if a follower reads a hash from its predecessor's intent. The hash, or one of its
 * fields, expires after `ttl_ms`. */
static bool is_followed(bool of_field, int64_t ttl_ms)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 1, 3);
    int64_t expiry_ms = txn_cluster_now(cluster).wall_ms + ttl_ms;
    struct txn_access access = writes(cluster, A, "x", "");
    struct buf head = arena_buf(&cluster->arena, 64);

    page_head_begin(&head, NULL);
    page_head_put_ttls(&head, &(struct field_ttls){.count = of_field, .first_ms = expiry_ms});
    access.write.type = VALUE_HASH;
    access.write.value = buf_bytes(&head);
    access.write.expiry_ms = of_field ? 0 : expiry_ms;
    txn_cluster_filter(cluster, park_decisions);
    cluster->predecessor = txn_cluster_commit(cluster, A, &access, 1)->prepared;
    ck_assert_uint_ne(cluster->predecessor, 0);
    bool is_live = peek(cluster, A, "x")->record.live;
    txn_cluster_free(cluster);
    return is_live;
}

/* With R = 1, a read must tell its time to a majority if what it finds is about to expire. The
 * round that confirms a follower's read has only R replicas. */
TEST(a_follower_does_not_read_a_value_or_a_field_that_is_about_to_expire)
{
    for (int of_field = 0; of_field < 2; of_field++) {
        ck_assert(is_followed(of_field, 60000));
        ck_assert(!is_followed(of_field, 50));
    }
}

TEST(the_protocol_passes_every_scenario)
{
    ck_assert_uint_eq(run_all(false, true), 0);
}

TEST(every_mutant_fails_its_scenario)
{
    ck_assert_uint_eq(run_all(true, false), 0);
}

UNIT_MAIN(a_bulk_commit_is_paced_and_outlasts_its_deadline_while_it_advances,
          a_follower_is_prepared_early_and_proposed_after_its_predecessor,
          a_follower_makes_no_direct_write_before_its_predecessor_commits,
          a_follower_does_not_read_a_value_or_a_field_that_is_about_to_expire,
          the_protocol_passes_every_scenario, every_mutant_fails_its_scenario,
          a_key_is_created_above_the_watermark_while_a_flush_is_held,
          a_transfer_stores_a_tombstone_that_is_already_covered,
          a_transfer_stores_a_range_tombstone_that_is_already_covered,
          a_read_of_an_expired_value_is_not_refused,
          a_value_that_has_expired_only_for_the_coordinator_does_not_conflict,
          a_slow_coordinator_commits_after_its_deadline,
          a_coordinator_that_was_suspected_learns_of_its_abort,
          a_coordinator_without_a_quorum_gives_up_and_frees_its_keys,
          a_pause_extends_the_deadline_of_a_commit,
          a_long_pause_aborts_a_commit_that_is_not_proposed,
          recovery_ends_although_every_round_is_slow,
          a_decision_is_deleted_although_no_replica_knows_its_intent,
          a_watch_sees_a_key_that_came_and_went_also_after_tombstone_gc,
          a_watch_ignores_tombstone_gc_and_deletes_of_other_keys,
          a_watch_fails_at_a_replica_that_has_forgotten_its_tombstones,
          a_read_of_an_absent_key_conflicts_with_a_delete_that_its_replica_missed)
