/* quorum/txn/paxos.c - agrees on a decision: the set of intents that commit. */
#include "quorum/txn/paxos.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/record/key.h"
#include "quorum/txn/op.h"
#include "quorum/txn/watch.h"

#include <stdlib.h>

enum {
    BACKOFF_MIN_NS = 20000000,
    BACKOFF_ROUNDS = 4, /* The first backoff spans this many rounds; a rival needs two. */
    BACKOFF_DOUBLINGS_MAX = 3,
    DELETE_TIMEOUT_MS = 5000,
};

/* A further caller of txn_paxos_learn that waits for a proposer. */
struct caller {
    struct caller *next;
    struct txn_paxos_waiter waiter;
};

struct proposer {
    struct txn_op op;
    struct txn_watches *watches;
    struct txn_proposal proposal;
    bool is_coordinator; /* The ballot is 0, and the watch belongs to the caller. */
    bool proposed;
    struct caller *other_callers;
    unsigned attempts;
    uint64_t round_began_ns;
    struct rank ballot;
    struct rank highest; /* Of all votes. */
};

static void attempt(struct txn_op *op, const struct object *object);

void txn_chosen_encode(const struct txn_chosen *chosen, struct buf *out)
{
    ASSERT(chosen->dot.counter != 0);
    buf_put_be64(out, chosen->dot.actor);
    buf_put_varint(out, chosen->dot.counter);
    buf_put_varint(out, chosen->key.size);
    buf_put_bytes(out, chosen->key);
}

/* Read the next intent of a decision. Return false at the end, or with `in->failed` set if the
 * value is malformed. The key is borrowed. */
static bool txn_chosen_next(struct reader *in, struct txn_chosen *out)
{
    struct key_parts parts;

    if (reader_left(in) == 0) {
        return false;
    }
    out->dot.actor = reader_be64(in);
    out->dot.counter = reader_varint(in);
    out->key = reader_bytes(in, (size_t)reader_varint(in));
    in->failed = in->failed || out->dot.counter == 0 || out->dot.counter > DOT_COUNTER_MAX ||
                 key_decode(out->key, &parts) != OK;
    return !in->failed;
}

static int compare_chosen(const void *left, const void *right)
{
    const struct txn_chosen *a = left, *b = right;

    return dot_equal(a->dot, b->dot) ? bytes_compare(a->key, b->key) : dot_compare(a->dot, b->dot);
}

bool txn_chosen_set_decode(struct bytes value, struct arena *arena, struct txn_chosen_set *out)
{
    struct reader in = reader_of(value);
    struct txn_chosen chosen;
    uint32_t count = 0;

    while (txn_chosen_next(&in, &chosen)) {
        count++;
    }
    if (in.failed) {
        return false;
    }
    in = reader_of(arena_copy_bytes(arena, value));
    *out = (struct txn_chosen_set){.items = ARENA_ARRAY(arena, struct txn_chosen, count)};
    while (txn_chosen_next(&in, &chosen)) {
        out->items[out->count++] = chosen;
    }
    ASSERT(out->count == count);
    qsort(out->items, count, sizeof(chosen), compare_chosen);
    return true;
}

bool txn_chosen_set_has(const struct txn_chosen_set *set, struct txn_chosen intent)
{
    return set->count > 0 &&
           bsearch(&intent, set->items, set->count, sizeof(intent), compare_chosen) != NULL;
}

static void finish(struct proposer *proposer, struct txn_paxos_result result)
{
    const struct caller first = {proposer->other_callers, proposer->proposal.waiter};

    ASSERT(!result.deleted || result.value.size == 0);
    result.disk_us = txn_op_charge_wait(&proposer->op);
    if (!proposer->is_coordinator) {
        struct map *learners = &proposer->op.ops->learners;
        uint64_t hash = decision_name_hash(&proposer->proposal.name);
        if (map_get(learners, hash) == proposer) {
            (void)map_remove(learners, hash);
        }
        txn_watch_end(proposer->watches, proposer->proposal.watch);
    }
    for (const struct caller *at = &first; at != NULL; at = at->next) {
        at->waiter.on_done(at->waiter.context, at->waiter.member, at->waiter.token, &result);
    }
    txn_op_free(&proposer->op);
}

static void fail(struct txn_op *op, enum outcome outcome)
{
    struct proposer *proposer = CONTAINER_OF(op, struct proposer, op);
    bool uncertain = proposer->is_coordinator && proposer->proposed;

    ASSERT(outcome != OUTCOME_DONE);
    finish(proposer, (struct txn_paxos_result){.outcome = uncertain ? OUTCOME_UNCERTAIN : outcome});
}

/* A proposal ranks directly above the promise of its ballot. */
static bool exceeds_ballot(const struct proposer *proposer, struct rank rank)
{
    rank.revision = proposer->ballot.revision;
    return rank_compare(rank, proposer->ballot) > 0;
}

/* Rule 11: return true if every replica of the round holds our version and no higher one. */
static bool count_votes(struct proposer *proposer)
{
    const struct txn_op *op = &proposer->op;
    struct dot dot = op->write->write.versions[0].dot;
    bool granted = true;

    ASSERT(op->kind == TXN_ROUND_VOTE);
    for (unsigned i = 0; i < op->round.responses_count; i++) {
        const struct response *vote = &op->round.responses[i];
        bool spoken;
        if (!vote->answered || vote->left_out) {
            continue;
        }
        struct rank highest = rank_highest(vote->versions, vote->versions_count);
        proposer->highest = rank_max(proposer->highest, highest);
        granted = granted && response_status(vote, dot, &spoken) == DOT_HELD &&
                  (!exceeds_ballot(proposer, highest) || MUTANT(txn_promise_ignored));
    }
    return granted;
}

/* Rule 12: return true if our replica has stored no higher ballot since the watch began. */
static bool is_unchallenged(struct proposer *proposer, const struct object *object)
{
    struct rank highest;

    if (!txn_watch_highest(proposer->watches, proposer->proposal.watch, &highest)) {
        return false;
    }
    highest = rank_max(highest, rank_highest(object->versions, object->versions_count));
    proposer->highest = rank_max(proposer->highest, highest);
    return !exceeds_ballot(proposer, highest);
}

static bool is_deleted(const struct proposer *proposer)
{
    return proposer->highest.timestamp >=
           decision_ballot(&proposer->proposal.name, DECISION_ROUND_DELETED);
}

/* The backoff grows with the duration of a round. With slow disks, a fixed one would let proposers
 * preempt each other for ever. */
static void retry(struct proposer *proposer)
{
    uint64_t round_ns = proposer->op.ops->env->now.ns - proposer->round_began_ns;
    uint64_t span_ns = MAX((uint64_t)BACKOFF_MIN_NS, BACKOFF_ROUNDS * round_ns)
                       << MIN(proposer->attempts, (unsigned)BACKOFF_DOUBLINGS_MAX);

    proposer->attempts++;
    if (proposer->is_coordinator) {
        fail(&proposer->op, OUTCOME_CONFLICT);
    } else if (is_deleted(proposer)) {
        finish(proposer, (struct txn_paxos_result){.outcome = OUTCOME_DONE, .deleted = true});
    } else {
        txn_op_load_later(&proposer->op, prng_below(&proposer->op.ops->env->prng, span_ns),
                          attempt);
    }
}

static void on_accepted(struct txn_op *op, const struct object *object)
{
    struct proposer *proposer = CONTAINER_OF(op, struct proposer, op);

    /* Our own vote was cast when the proposal was issued. */
    (void)object;
    ASSERT(proposer->proposed);
    if (count_votes(proposer)) {
        finish(proposer, (struct txn_paxos_result){.outcome = OUTCOME_DONE,
                                                   .value = proposer->proposal.value});
    } else {
        retry(proposer);
    }
}

static void send_proposal(struct proposer *proposer, const struct object *object)
{
    struct version version = {.kind = VERSION_VALUE, .payload = proposer->proposal.value};
    struct rank rank = proposer->ballot;

    ASSERT(rank.revision == 0);
    rank.revision = 1;
    rank_assign(&version, rank);
    proposer->proposed = true;
    proposer->round_began_ns = proposer->op.ops->env->now.ns;
    txn_op_round(&proposer->op, TXN_ROUND_VOTE,
                 txn_op_issue(&proposer->op, object, version, NULL, 0), on_accepted);
}

static const struct version *later_proposal(const struct version *latest,
                                            const struct version *versions, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (versions[i].kind == VERSION_VALUE &&
            (latest == NULL || version_compare_rank(&versions[i], latest) > 0)) {
            latest = &versions[i];
        }
    }
    return latest;
}

static void on_promised(struct txn_op *op, const struct object *object)
{
    struct proposer *proposer = CONTAINER_OF(op, struct proposer, op);
    bool granted = count_votes(proposer);

    if (!is_unchallenged(proposer, object) || !granted) {
        retry(proposer);
        return;
    }
    const struct version *latest = later_proposal(NULL, object->versions, object->versions_count);
    for (unsigned i = 0; i < op->round.responses_count; i++) {
        latest = later_proposal(latest, op->round.responses[i].versions,
                                op->round.responses[i].versions_count);
    }
    bool adopts = latest != NULL && !MUTANT(txn_accepted_ignored) &&
                  latest->timestamp >= decision_ballot(&proposer->proposal.name, 0);
    proposer->proposal.value =
        adopts ? arena_copy_bytes(&op->arena, latest->payload) : (struct bytes){NULL, 0};
    send_proposal(proposer, object);
}

static void attempt(struct txn_op *op, const struct object *object)
{
    struct proposer *proposer = CONTAINER_OF(op, struct proposer, op);
    struct txn_proposal *proposal = &proposer->proposal;
    struct rank own = rank_highest(object->versions, object->versions_count);

    ASSERT(!proposer->is_coordinator);
    proposer->highest = rank_max(proposer->highest, own);
    if (is_deleted(proposer)) {
        finish(proposer, (struct txn_paxos_result){.outcome = OUTCOME_DONE, .deleted = true});
        return;
    }
    uint64_t ballot = MAX(proposer->highest.timestamp, decision_ballot(&proposal->name, 0)) + 1;
    enum outcome admitted = txn_op_admit(op, false /* has_value */);
    if (ballot == decision_ballot(&proposal->name, DECISION_ROUND_DELETED) ||
        admitted != OUTCOME_DONE) {
        fail(op, OUTCOME_NO_QUORUM);
        return;
    }
    txn_watch_end(proposer->watches, proposal->watch);
    proposal->watch =
        txn_watch_begin(proposer->watches, op->key, own, op->round.pending.deadline_ns);
    const struct version promise = {.kind = VERSION_PROMISE, .timestamp = ballot};
    struct message *write = txn_op_issue(op, object, promise, NULL, 0);
    proposer->ballot = rank_of(write->write.versions);
    proposer->round_began_ns = op->ops->env->now.ns;
    txn_op_round(op, TXN_ROUND_VOTE, write, on_promised);
}

static void propose_first(struct txn_op *op, const struct object *object)
{
    struct proposer *proposer = CONTAINER_OF(op, struct proposer, op);
    enum outcome admitted = txn_op_admit(op, false /* has_value */);

    ASSERT(proposer->is_coordinator);
    ASSERT(!proposer->proposed);
    if (!is_unchallenged(proposer, object) && !MUTANT(txn_late_commit)) {
        fail(op, OUTCOME_CONFLICT);
    } else if (admitted != OUTCOME_DONE) {
        fail(op, admitted);
    } else {
        send_proposal(proposer, object);
    }
}

static struct proposer *proposer_new(struct txn_ops *ops, struct txn_watches *watches,
                                     const struct txn_proposal *proposal)
{
    struct bytes key = decision_key(&proposal->name, &ops->env->step);
    struct proposer *proposer =
        txn_op_new(ops, sizeof(*proposer), key, proposal->deadline_ns, fail);

    ASSERT(proposal->waiter.on_done != NULL);
    proposer->watches = watches;
    proposer->proposal = *proposal;
    return proposer;
}

void txn_paxos_propose(struct txn_ops *ops, struct txn_watches *watches,
                       const struct txn_proposal *proposal)
{
    struct proposer *proposer = proposer_new(ops, watches, proposal);

    ASSERT(proposal->value.size > 0);
    proposer->is_coordinator = true;
    proposer->proposal.value = arena_copy_bytes(&proposer->op.arena, proposal->value);
    proposer->ballot = (struct rank){decision_ballot(&proposal->name, 0), RANK_BOTTOM.origin, 0};
    txn_op_load(&proposer->op, propose_first);
}

void txn_paxos_learn(struct txn_ops *ops, struct txn_watches *watches,
                     const struct txn_proposal *proposal)
{
    uint64_t hash = decision_name_hash(&proposal->name);
    struct proposer *learner = map_get(&ops->learners, hash);

    ASSERT(proposal->watch == 0);
    if (learner == NULL || !decision_name_equal(&learner->proposal.name, &proposal->name)) {
        learner = proposer_new(ops, watches, proposal);
        (void)map_set(&ops->learners, hash, learner); /* A collision only costs a second learner. */
        txn_op_load(&learner->op, attempt);
        return;
    }
    const struct caller caller = {learner->other_callers, proposal->waiter};
    learner->other_callers = arena_copy(&learner->op.arena, &caller, sizeof(caller));
}

struct deleter {
    struct txn_op op;
    uint64_t ballot;
};

static void delete_failed(struct txn_op *op, enum outcome outcome)
{
    (void)outcome;
    txn_op_free(op);
}

static void delete_loaded(struct txn_op *op, const struct object *object)
{
    const struct version tombstone = {.kind = VERSION_TOMBSTONE,
                                      .timestamp = CONTAINER_OF(op, struct deleter, op)->ballot};

    if (rank_highest(object->versions, object->versions_count).timestamp < tombstone.timestamp) {
        round_broadcast(&op->round, txn_op_issue(op, object, tombstone, NULL, 0));
    }
    txn_op_free(op);
}

void txn_paxos_delete(struct txn_ops *ops, const struct decision_name *name)
{
    uint64_t deadline_ns = ops->env->now.ns + DELETE_TIMEOUT_MS * NS_PER_MS;
    struct deleter *deleter = txn_op_new(ops, sizeof(*deleter), decision_key(name, &ops->env->step),
                                         deadline_ns, delete_failed);

    deleter->op.defers = true;
    deleter->ballot = decision_ballot(name, DECISION_ROUND_DELETED);
    txn_op_load(&deleter->op, delete_loaded);
}
