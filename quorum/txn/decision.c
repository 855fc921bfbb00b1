/* quorum/txn/decision.c - the coordinator's side of a decision, from its name to its outcome. */
#include "quorum/txn/decision.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/txn/call.h"
#include "quorum/txn/op.h"
#include "quorum/txn/paxos.h"
#include "quorum/txn/watch.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

enum {
    IDLE_NS = NS_PER_SECOND,
    TICK_NS = 50000000,      /* Between looks at a proposal whose outcome is not known yet. */
    SLOW_MIN_NS = 20000000,  /* Prepared transactions wait this long for the others, */
    SLOW_TIMES = 3,          /* plus this multiple of the time that the first one took. */
    UNSHARED_NS = 250000000, /* Covers the retry of a transaction that was left out. */
    SHARED_SIZE_MAX = 32 * 1024,
    VALUE_KEEP_SIZE = 1024,
};

static const struct pending_kind DECISION;

static struct txn_decision *decision_of(struct pending_request *pending)
{
    return pending != NULL ? CONTAINER_OF(pending, struct txn_decision, pending) : NULL;
}

void txn_decisions_init(struct txn_decisions *decisions, struct txn_ops *ops,
                        struct txn_watches *watches, struct txn_calls *calls)
{
    uint32_t partitions = ops->env->options.partitions_count;

    *decisions =
        (struct txn_decisions){.env = ops->env, .ops = ops, .watches = watches, .calls = calls};
    decisions->pools = mem_alloc_zero(partitions, sizeof(decisions->pools[0]));
    for (uint32_t i = 0; i < partitions; i++) {
        list_init(&decisions->pools[i].idle);
    }
    memset(decisions->homes, 0xff, sizeof(decisions->homes));
}

void txn_decisions_release(struct txn_decisions *decisions)
{
    struct pending_iterator all = pending_iterate(decisions->env, &DECISION);
    struct txn_decision *decision;

    while ((decision = decision_of(pending_next(decisions->env, &all))) != NULL) {
        pending_remove(decisions->env, &decision->pending);
        buf_release(&decision->value);
        mem_free(decision);
    }
    mem_free(decisions->pools);
}

/* -- The choice of a partition. */

static bool is_available(const struct txn_decisions *decisions, uint16_t partition)
{
    return rounds_can_run(decisions->ops->rounds, partition) &&
           vnode_has_quorum(&decisions->ops->layer->vnodes, partition);
}

/* A new epoch or a rebuild would interrupt a decision. */
static bool is_settled(const struct txn_decisions *decisions, uint16_t partition)
{
    return decisions->env->replicas[partition].old == 0 &&
           !health_is_unverified(&decisions->ops->layer->health, partition);
}

int txn_decisions_partition(const struct txn_decisions *decisions, uint16_t preferred)
{
    uint32_t count = decisions->env->options.partitions_count;
    int fallback = -1;

    ASSERT(preferred < count);
    for (uint32_t i = 0; i < count; i++) {
        uint16_t partition = (uint16_t)((preferred + i) % count);
        if (!is_available(decisions, partition)) {
            continue;
        }
        if (is_settled(decisions, partition)) {
            return partition;
        }
        fallback = fallback < 0 ? partition : fallback;
    }
    return fallback;
}

/* Return the partition that holds the decisions of all partitions with the replicas of `partition`.
 * A decision on other replicas could block a key whose own replicas are all available. */
static uint16_t home_of(struct txn_decisions *decisions, uint16_t partition)
{
    const struct env *env = decisions->env;
    const struct replica_list *replicas = &env->replicas[partition];
    uint32_t hash = 0;

    for (unsigned i = 0; i < replicas->count; i++) {
        uint32_t number = replicas->members[i] + 1U;
        hash += number * number * number; /* The order of the replicas does not matter. */
    }
    uint16_t *home = &decisions->homes[hash % TXN_DECISION_SETS];
    bool serves = *home < env->options.partitions_count &&
                  env->replicas[*home].count == replicas->count && is_available(decisions, *home) &&
                  is_settled(decisions, *home);
    for (unsigned i = 0; i < replicas->count && serves; i++) {
        serves = replica_index(env, *home, replicas->members[i]) >= 0;
    }
    *home = serves ? *home : partition;
    return *home;
}

/* -- Records. */

static struct txn_decision *decision_new(struct txn_decisions *decisions, uint16_t partition)
{
    struct env *env = decisions->env;
    struct txn_decision *decision = mem_alloc_zero(1, sizeof(*decision));

    decision->decisions = decisions;
    pending_add(env, &decision->pending, &DECISION, decisions, UINT64_MAX);
    decision->partition = partition;
    decision->name = (struct decision_name){
        .slot = (uint16_t)slot_partition_first(partition, env->options.partitions_count),
        .member = env->options.self,
        .id = decision->pending.id,
    };
    list_init(&decision->link);
    list_init(&decision->waiters);
    buf_init(&decision->value, SIZE_MAX);
    return decision;
}

static void decision_free(struct txn_decision *decision)
{
    ASSERT(decision->users == 0);
    list_remove(&decision->link);
    pending_remove(decision->decisions->env, &decision->pending);
    buf_release(&decision->value);
    mem_free(decision);
}

static void retire(struct txn_decision *decision)
{
    ASSERT(decision->state == TXN_DECISION_IDLE);
    if (decision->written) {
        txn_paxos_delete(decision->decisions->ops, &decision->name);
    }
    decision_free(decision);
}

/* Rule 12: the record is watched before the first intent is issued. */
static struct txn_decision *begin(struct txn_decisions *decisions, uint16_t partition,
                                  uint64_t deadline_ns)
{
    struct env *env = decisions->env;
    struct list *idle = &decisions->pools[partition].idle;
    struct txn_decision *decision = list_empty(idle)
                                        ? decision_new(decisions, partition)
                                        : CONTAINER_OF(idle->next, struct txn_decision, link);

    ASSERT(decision->state == TXN_DECISION_IDLE);
    ASSERT(decision->name.sequence < DECISION_SEQUENCE_MAX);
    list_remove(&decision->link);
    pending_wake_at(env, &decision->pending, UINT64_MAX);
    decision->name.sequence++;
    decision->state = TXN_DECISION_PREPARING;
    decision->began_ns = env->now.ns;
    decision->deadline_ns = deadline_ns;
    decision->sequence = decisions->ops->layer->commit.sequence;
    decision->size = decision->give_up_ns = 0;
    decision->abandoned = false;
    decision->pending.trace.span = 0; /* Each use belongs to the trace of one of its waiters. */
    decision->watch = txn_watch_begin(decisions->watches, decision_key(&decision->name, &env->step),
                                      RANK_BOTTOM, UINT64_MAX);
    return decision;
}

/* Transactions whose intents are in one storage batch are prepared at about the same time. They
 * share the deadline of the first, so theirs must be close to it. */
static bool can_join(const struct txn_decision *decision, uint64_t size, uint64_t deadline_ns)
{
    const struct txn_decisions *decisions = decision->decisions;
    uint64_t now_ns = decisions->env->now.ns;
    uint64_t first_ns = MIN(deadline_ns, decision->deadline_ns);
    uint64_t apart_ns = MAX(deadline_ns, decision->deadline_ns) - first_ns;

    ASSERT(decision->state == TXN_DECISION_PREPARING);
    return decision->sequence == decisions->ops->layer->commit.sequence &&
           decision->size + size <= SHARED_SIZE_MAX && now_ns >= decisions->shared_from_ns &&
           first_ns > now_ns && apart_ns <= (first_ns - now_ns) / 16;
}

struct txn_decision *txn_decision_join(struct txn_decisions *decisions, uint16_t preferred,
                                       uint64_t size, uint64_t deadline_ns)
{
    int available = txn_decisions_partition(decisions, preferred);

    if (available < 0) {
        return NULL;
    }
    uint16_t partition = home_of(decisions, (uint16_t)available);
    struct txn_decision **open = &decisions->pools[partition].open;
    if (*open == NULL || !can_join(*open, size, deadline_ns)) {
        *open = begin(decisions, partition, deadline_ns);
    }
    (*open)->size += size;
    (*open)->users++;
    (*open)->preparing++;
    return *open;
}

const struct txn_decision *txn_decision_find(const struct txn_decisions *decisions,
                                             const struct decision_name *name)
{
    const struct txn_decision *decision =
        decision_of(pending_find(decisions->env, &DECISION, name->id));

    if (decision == NULL || decision->users == 0 || !decision_name_equal(&decision->name, name)) {
        return NULL;
    }
    return decision->state == TXN_DECISION_KNOWN || !decision->abandoned ? decision : NULL;
}

void txn_decision_leave(struct txn_decision *decision, bool resolved)
{
    struct txn_decisions *decisions = decision->decisions;
    struct env *env = decisions->env;

    ASSERT(decision->users > decision->preparing);
    decision->unresolved |= !resolved;
    if (--decision->users > 0) {
        return;
    }
    ASSERT(decision->state >= TXN_DECISION_KNOWN);
    txn_watch_end(decisions->watches, decision->watch);
    if (decision->unresolved || decision->state == TXN_DECISION_UNKNOWN) {
        decision_free(decision);
        return;
    }
    /* A large transaction may have taken so long that recovery is waiting for its record, and would
     * commit every intent once more. */
    bool is_large = decision->value.size > SHARED_SIZE_MAX;
    decision->state = TXN_DECISION_IDLE;
    buf_clear_shrink(&decision->value, VALUE_KEEP_SIZE);
    if (is_large || decision->name.sequence == DECISION_SEQUENCE_MAX) {
        retire(decision);
    } else {
        list_push_front(&decisions->pools[decision->partition].idle, &decision->link);
        pending_wake_at(env, &decision->pending, env->now.ns + IDLE_NS);
    }
}

/* -- The outcome. */

static void decided(struct txn_decision *decision, enum outcome outcome)
{
    ASSERT(decision->state == TXN_DECISION_PROPOSED);
    ASSERT(!decision->agreeing);
    pending_wake_at(decision->decisions->env, &decision->pending, UINT64_MAX);
    decision->abandoned |= outcome == OUTCOME_UNCERTAIN;
    decision->state = outcome == OUTCOME_UNCERTAIN ? TXN_DECISION_UNKNOWN : TXN_DECISION_KNOWN;
    if (outcome != OUTCOME_DONE) {
        buf_clear(&decision->value);
    }
    decision->users++; /* The waiters may leave at once. */
    while (!list_empty(&decision->waiters)) {
        struct txn_decision_waiter *waiter =
            CONTAINER_OF(decision->waiters.next, struct txn_decision_waiter, link);
        list_remove(&waiter->link);
        waiter->on_decided(waiter, outcome);
    }
    txn_decision_leave(decision, true /* resolved */);
}

static uint64_t decide_until_ns(const struct txn_decision *decision)
{
    return decision->deadline_ns + TXN_DECIDE_OVERTIME_MS * NS_PER_MS;
}

/* Return true if no replica can have collected the decision's tombstone since the use began, so
 * that Paxos cannot have chosen a second value. A tombstone is collected only once every replica
 * has stored it, and this node is one of them. */
static bool is_intact(const struct txn_decision *decision)
{
    struct rank highest;

    ASSERT(decision->users > 0);
    return rounds_can_run(decision->decisions->ops->rounds, decision->partition) &&
           txn_watch_highest(decision->decisions->watches, decision->watch, &highest) &&
           highest.timestamp < decision_ballot(&decision->name, DECISION_ROUND_DELETED);
}

/* Rule 13: the empty set is an abort only if the decision cannot have been deleted after a commit.
 * After a failure, the next tick tries again. */
static void on_learned(void *context, uint64_t token, const struct txn_reply *reply)
{
    struct txn_decision *decision = context;

    (void)token;
    ASSERT(decision->agreeing);
    decision->agreeing = false;
    if (reply->outcome != OUTCOME_DONE) {
        return;
    }
    bool ours = bytes_equal(reply->record.value, buf_bytes(&decision->value));
    bool aborted = MUTANT(txn_abort_trusted) ||
                   (reply->record.live && reply->record.value.size == 0 && is_intact(decision));
    decided(decision, ours ? OUTCOME_DONE : aborted ? OUTCOME_CONFLICT : OUTCOME_UNCERTAIN);
}

/* This node runs Paxos itself if it can, because it holds the proposal. */
static void learn(struct txn_decision *decision)
{
    struct txn_decisions *decisions = decision->decisions;
    bool is_ready = rounds_can_run(decisions->ops->rounds, decision->partition);
    const struct txn_call call = {
        .kind = TXN_CALL_DECIDE,
        .access.read.key = decision_key(&decision->name, &decisions->env->step),
        .decision = decision->name,
        .deadline_ns = decide_until_ns(decision),
    };

    ASSERT(!decision->agreeing);
    decision->agreeing = true;
    txn_call_start(decisions->calls, &call,
                   is_ready ? decisions->env->options.self : QUORUM_MEMBER_NONE,
                   (struct txn_call_waiter){on_learned, decision, 0});
}

/* Replicas that are live but slow are no reason to give up. Once the quorum has been missing for a
 * whole timeout, the clients get OUTCOME_UNCERTAIN, and other nodes may recover the transactions.
 */
static void on_tick(struct txn_decision *decision)
{
    struct env *env = decision->decisions->env;
    uint64_t timeout_ns = decision->deadline_ns - MIN(decision->deadline_ns, decision->began_ns);

    ASSERT(decision->state == TXN_DECISION_PROPOSED);
    if (vnode_has_quorum(&decision->decisions->ops->layer->vnodes, decision->partition)) {
        decision->give_up_ns = env->now.ns + timeout_ns;
    }
    uint64_t until_ns =
        MIN(MAX(decision->give_up_ns, decision->deadline_ns), decide_until_ns(decision));
    bool gives_up = decision->abandoned || env->now.ns >= MIN(until_ns, env->drain_ns);
    if (gives_up && !decision->agreeing) {
        decided(decision, OUTCOME_UNCERTAIN);
        return;
    }
    pending_wake_at(env, &decision->pending,
                    MIN(env->now.ns + TICK_NS, gives_up ? UINT64_MAX : env->drain_ns));
    if (gives_up && !decision->abandoned) {
        decision->abandoned = true;
        LIST_FOR (link, &decision->waiters) {
            struct txn_decision_waiter *waiter =
                CONTAINER_OF(link, struct txn_decision_waiter, link);
            waiter->on_abandoned(waiter);
        }
    } else if (!decision->agreeing) {
        learn(decision);
    }
}

static void on_proposed(void *context, uint16_t member, uint64_t token,
                        const struct txn_paxos_result *result)
{
    struct txn_decision *decision = context;
    struct env *env = decision->decisions->env;
    enum outcome outcome = result->outcome;

    (void)member, (void)token;
    ASSERT(decision->agreeing);
    decision->agreeing = false;
    decision->disk_us = result->disk_us;
    if (outcome == OUTCOME_UNCERTAIN) {
        pending_wake_at(env, &decision->pending, env->now.ns);
    } else {
        /* The next attempt may find a better partition for its decision. */
        decided(decision, outcome == OUTCOME_NO_QUORUM || outcome == OUTCOME_UNREADABLE
                              ? OUTCOME_CONFLICT
                              : outcome);
    }
}

static void close_to_newcomers(struct txn_decision *decision)
{
    struct txn_decision **open = &decision->decisions->pools[decision->partition].open;

    *open = *open == decision ? NULL : *open;
}

/* Propose the intents of the prepared transactions, and leave out all others. */
static void propose(struct txn_decision *decision)
{
    struct txn_decisions *decisions = decision->decisions;
    const struct txn_proposal proposal = {
        .name = decision->name,
        .value = buf_bytes(&decision->value),
        .watch = decision->watch,
        .deadline_ns = decide_until_ns(decision),
        .waiter = {.on_done = on_proposed, .context = decision},
    };

    ASSERT(decision->state == TXN_DECISION_PREPARING);
    close_to_newcomers(decision);
    pending_wake_at(decisions->env, &decision->pending, decisions->env->now.ns + TICK_NS);
    decision->state = TXN_DECISION_PROPOSED;
    if (list_empty(&decision->waiters)) {
        decided(decision, OUTCOME_CONFLICT);
    } else {
        decision->written = decision->agreeing = true;
        uint64_t outer = tracer_enter(&decisions->env->tracer, decision->pending.trace.span);
        txn_paxos_propose(decisions->ops, decisions->watches, &proposal);
        tracer_leave(&decisions->env->tracer, outer);
    }
}

static void on_wake(struct pending_request *pending)
{
    struct txn_decision *decision = decision_of(pending);

    if (decision->state == TXN_DECISION_IDLE) {
        retire(decision);
    } else if (decision->state == TXN_DECISION_PREPARING) {
        decision->decisions->shared_from_ns = decision->decisions->env->now.ns + UNSHARED_NS;
        propose(decision);
    } else {
        on_tick(decision);
    }
}

static void on_resume(struct pending_request *pending, uint64_t paused_ns)
{
    struct txn_decision *decision = decision_of(pending);

    decision->began_ns = MIN(decision->began_ns + paused_ns, decision->decisions->env->now.ns);
    decision->deadline_ns += paused_ns;
    decision->give_up_ns += paused_ns;
}

/* A decision outlives its deadline, because a proposal must be seen through. */
static const struct pending_kind DECISION = {.on_wake = on_wake, .on_resume = on_resume};

void txn_decision_extend(struct txn_decision *decision, uint64_t deadline_ns)
{
    ASSERT(decision->users == 1);
    decision->deadline_ns = MAX(decision->deadline_ns, deadline_ns);
}

void txn_decision_add(struct txn_decision *decision, struct bytes key, struct dot dot)
{
    ASSERT(decision->preparing > 0);
    if (decision->state == TXN_DECISION_PREPARING) {
        txn_chosen_encode(&(struct txn_chosen){key, dot}, &decision->value);
    }
}

void txn_decision_withdraw(struct txn_decision *decision)
{
    ASSERT(decision->preparing > 0);
    decision->preparing--;
    if (decision->state != TXN_DECISION_PREPARING) {
        /* The retry gets a decision of its own, so a slow transaction does not starve. */
        decision->decisions->shared_from_ns = decision->decisions->env->now.ns + UNSHARED_NS;
    } else if (decision->preparing == 0) {
        propose(decision);
    }
}

void txn_decision_wait(struct txn_decision *decision, struct txn_decision_waiter *waiter)
{
    struct env *env = decision->decisions->env;

    ASSERT(waiter->on_decided != NULL);
    if (decision->state != TXN_DECISION_PREPARING) {
        txn_decision_withdraw(decision);
        waiter->on_decided(waiter, OUTCOME_CONFLICT);
        return;
    }
    if (list_empty(&decision->waiters) && decision->preparing > 1) {
        uint64_t wait_ns = SLOW_MIN_NS + SLOW_TIMES * (env->now.ns - decision->began_ns);
        close_to_newcomers(decision);
        pending_wake_at(env, &decision->pending, MIN(env->now.ns + wait_ns, decision->deadline_ns));
    }
    list_push_back(&decision->waiters, &waiter->link);
    decision->pending.trace = (struct trace_scope){
        &env->tracer, .span = tracer_prefer(decision->pending.trace.span, env->tracer.current)};
    if (--decision->preparing == 0) {
        propose(decision);
    }
}
