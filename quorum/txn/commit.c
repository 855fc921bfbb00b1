/* quorum/txn/commit.c - the coordinator of one attempt at a transaction.
 *
 *     PREPARING ---> VALIDATING ---> FOLLOWING ---> DECIDING ---> RESOLVING
 *     rules 7 to 9   rule 10         rule 23        rules 11-13   rules 14 and 16, after the reply
 *         |              |               |                            ^
 *         +--------------+---------------+------- any failure --------+
 *
 * FOLLOWING and DECIDING make no calls, and the other phases at most one per key. Direct writes are
 * part of PREPARING.
 *
 * A commit with a `time_ms` has the phase RECHECKING after PREPARING. It proves that all intents
 * and watches were in place before any `stale_ms`. VALIDATING then begins at `time_ms`, tells that
 * time to the replicas, and ignores `stale_ms` (model/field_expiry_model.py). */
#include "quorum/txn/commit.h"

#include "base/coverage.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/throttle.h"
#include "quorum/txn/protocol.h"
#include "quorum/vnode/layer.h"

enum {
    DECISION_SIZE_MIN = 1024 * 1024, /* A frame holds this much, or a value of the maximum size. */
    CALLS_MAX = 1024,                /* In flight for one transaction. */
    /* The transactions with more keys share this many calls, so that they do not fill the links. */
    LARGE_CALLS_MAX = 2048,
    WINDOW_SIZE_MIN = 128 * 1024, /* Bulk transactions advance however little the queues allow. */
    WINDOW_QUEUE_DIVISOR = 64,
    WINDOW_YIELD_DIVISOR = 8,
    SMALL_ITEM_DIVISOR = 32,
    EARLY_SIZE = 16 * 1024,     /* A larger item is mostly a page, which is sent before its head. */
    ITEMS_PER_RUN = 1024,       /* Calls that end at once must not hold up the event loop. */
    RESOLVE_TIMEOUT_MS = 2000,  /* Of each call after the decision, and at least of a bulk call. */
    PREDECESSOR_KEYS_MAX = 256, /* A follower searches them linearly. */
    STALE_MANY = 4, /* With this many stale keys, the keys that were not reached are refreshed. */
};

enum phase { PREPARING, RECHECKING, VALIDATING, FOLLOWING, DECIDING, RESOLVING };

struct item {
    struct txn_access access;
    uint16_t member;  /* The replica that has issued the intent or holds the watch. */
    struct dot dot;   /* The intent; zero if none was issued. */
    struct dot after; /* The predecessor's intent on the key; zero if it has none. */
    uint64_t watch;
    bool called; /* A call was made for the key. */
};

/* The head of a read or a commit in flight. Its arena holds the struct itself. */
struct txn_attempt {
    struct pending_request pending;
    struct arena arena;
    uint64_t deadline_ns; /* Of a commit: the end of the preparation. */
    bool is_overdue;      /* The attempt has met a long pause, and must not propose. */
};

struct transaction {
    struct txn_attempt attempt;
    struct txn_protocol *protocol;
    struct txn_commit_waiter waiter;
    struct item *items;
    uint32_t count;
    uint32_t guards_count, direct_count;
    uint32_t *order, early_count;  /* See order_items. `order` is NULL if there is no need. */
    struct txn_decision *decision; /* NULL if the transaction writes nothing. */
    struct txn_decision_waiter prepared;
    uint16_t first_partition; /* Of the first written key. */
    struct list followers;    /* Those that wait for the outcome of this transaction. */
    struct list following;    /* In the predecessor's `followers`, or in no list. */

    enum phase phase;
    uint32_t next;           /* The first item that the phase has not reached. */
    uint32_t in_flight;      /* Calls. */
    uint64_t in_flight_size; /* The sum of their size_of. */
    bool is_bulk;            /* The items have more than TXN_BULK_SIZE bytes. */
    uint32_t disk_us;        /* The longest disk wait in this phase, whose calls run in parallel. */
    bool advancing;          /* A reply arrived while a call was being started. */
    bool is_predecessor;     /* Others may follow this transaction. */
    bool replied;
    bool unresolved; /* W replicas may not know that some committed intent is gone. */
    uint32_t *stale;
    struct txn_commit_result result;
};

static void advance(struct transaction *txn);

static void on_wake(struct pending_request *pending)
{
    advance(CONTAINER_OF(pending, struct transaction, attempt.pending));
}

static void on_resume(struct pending_request *pending, uint64_t paused_ns)
{
    struct txn_attempt *attempt = CONTAINER_OF(pending, struct txn_attempt, pending);

    attempt->deadline_ns += paused_ns;
    attempt->is_overdue |= env_pause_is_long(paused_ns);
}

/* The calls of an attempt time out, and the attempt then ends. */
static const struct pending_kind ATTEMPT = {.on_wake = on_wake, .on_resume = on_resume};

/* Return a zeroed struct of `size` bytes that begins with a struct txn_attempt. */
static void *attempt_new(struct txn_protocol *protocol, size_t size)
{
    struct arena arena;

    ASSERT(size >= sizeof(struct txn_attempt));
    arena_init(&arena, 960);
    struct txn_attempt *attempt = arena_alloc_zero(&arena, size);
    attempt->arena = arena;
    pending_add(protocol->env, &attempt->pending, &ATTEMPT, protocol, UINT64_MAX);
    protocol->attempts_count++;
    return attempt;
}

static void attempt_free(struct txn_attempt *attempt)
{
    struct arena arena = attempt->arena;
    struct txn_protocol *protocol = attempt->pending.context;

    protocol->attempts_count--;
    pending_remove(protocol->env, &attempt->pending);
    arena_release(&arena);
}

void txn_commit_release(struct txn_protocol *protocol)
{
    struct pending_iterator all = pending_iterate(protocol->env, &ATTEMPT);

    for (struct pending_request *pending; (pending = pending_next(protocol->env, &all)) != NULL;) {
        attempt_free(CONTAINER_OF(pending, struct txn_attempt, pending));
    }
}

/* -- Predecessors (rule 23). */

/* Return the predecessor `id`, or NULL if there is none or it has been freed. */
static struct transaction *predecessor_of(const struct txn_protocol *protocol, uint64_t id)
{
    struct pending_request *pending = id != 0 ? pending_find(protocol->env, &ATTEMPT, id) : NULL;

    return pending != NULL ? CONTAINER_OF(pending, struct transaction, attempt.pending) : NULL;
}

/* Return the item with the intent that `predecessor`, which may be NULL, has on `key`. Without one,
 * return an item that has no intent and no replica. */
static const struct item *intent_of(const struct transaction *predecessor, struct bytes key)
{
    static const struct item NONE = {.member = QUORUM_MEMBER_NONE};

    for (uint32_t i = 0; predecessor != NULL && i < predecessor->count; i++) {
        const struct item *item = &predecessor->items[i];
        if (item->dot.counter != 0 && bytes_equal(item->access.read.key, key)) {
            return item;
        }
    }
    return &NONE;
}

static void fail_follower(struct transaction *txn)
{
    if (txn->result.outcome == OUTCOME_DONE && !MUTANT(txn_predecessor_ignored)) {
        txn->result.outcome = OUTCOME_CONFLICT;
    }
}

/* The outcome of a predecessor that has replied is not kept. Failures are rare, so it is enough to
 * know that no later commit has failed either. */
static void follow(struct transaction *txn, uint64_t id)
{
    struct transaction *predecessor = predecessor_of(txn->protocol, id);

    for (uint32_t i = 0; predecessor != NULL && i < txn->count; i++) {
        const struct item *intent = intent_of(predecessor, txn->items[i].access.read.key);
        txn->items[i].after = intent->dot;
        txn->items[i].member = intent->member;
    }
    if (predecessor != NULL && !predecessor->replied) {
        list_push_back(&predecessor->followers, &txn->following);
    } else if (id != 0 && id <= txn->protocol->failed_id && !MUTANT(txn_failure_forgotten)) {
        fail_follower(txn);
    }
}

/* A follower proposes and replies only after its predecessor. A direct write cannot be undone and a
 * bulk commit is expensive, so these do not even begin earlier. */
static bool awaits_predecessor(const struct transaction *txn)
{
    if (list_empty(&txn->following) || txn->result.outcome != OUTCOME_DONE) {
        return false;
    }
    return txn->is_bulk || txn->direct_count > 0 || txn->phase == FOLLOWING;
}

/* Pass the result to the caller, and then to the followers. */
static void report(struct transaction *txn, const struct txn_commit_result *result)
{
    struct txn_protocol *protocol = txn->protocol;
    bool committed = result->outcome == OUTCOME_DONE;

    ASSERT(!txn->replied);
    txn->replied = true;
    list_remove(&txn->following);
    if (txn->is_predecessor && !committed) {
        protocol->failed_id = MAX(protocol->failed_id, txn->attempt.pending.id);
    }
    txn->waiter.on_done(txn->waiter.context, txn->waiter.token, result);
    while (!list_empty(&txn->followers)) {
        struct transaction *next = CONTAINER_OF(txn->followers.next, struct transaction, following);
        list_remove(&next->following);
        COVERAGE_MARK(predecessor_failed, !committed);
        /* A late proposal would have too little time left to learn its outcome. */
        if (!committed || protocol->env->now.ns >= next->attempt.deadline_ns) {
            fail_follower(next);
        }
        advance(next);
    }
}

/* -- Reads. */

struct read {
    struct txn_attempt attempt;
    struct bytes key;
    struct txn_read_waiter waiter;
};

static void on_read(void *context, uint64_t token, const struct txn_reply *reply)
{
    struct read *read = context;
    struct txn_read_result result = {
        .outcome = reply->outcome == OUTCOME_CONFLICT || reply->outcome == OUTCOME_DISK_FULL
                       ? OUTCOME_NO_QUORUM
                       : reply->outcome,
        .record = reply->record,
        .blocker = reply->blocker,
        .is_blocked_for_long = reply->stale,
        .disk_us = reply->disk_us,
    };

    (void)token;
    result.record.key = read->key;
    read->waiter.on_read(read->waiter.context, read->waiter.token, &result);
    attempt_free(&read->attempt);
}

static void start_read(struct txn_protocol *protocol, enum txn_call_kind kind, struct bytes key,
                       uint64_t deadline_ns, struct txn_read_waiter waiter)
{
    struct read *read = attempt_new(protocol, sizeof(*read));
    const struct item *intent = intent_of(predecessor_of(protocol, waiter.predecessor), key);
    const struct txn_call call = {
        .kind = kind, .access.read.key = key, .after = intent->dot, .deadline_ns = deadline_ns};

    ASSERT(waiter.on_read != NULL);
    read->key = arena_copy_bytes(&read->attempt.arena, key);
    read->waiter = waiter;
    txn_call_start(&protocol->calls, &call, intent->member,
                   (struct txn_call_waiter){on_read, read, 0});
}

void txn_read(struct txn_protocol *protocol, struct bytes key, uint64_t deadline_ns,
              struct txn_read_waiter waiter)
{
    start_read(protocol, TXN_CALL_READ, key, deadline_ns, waiter);
}

void txn_read_latest(struct txn_protocol *protocol, struct bytes key, uint64_t deadline_ns,
                     struct txn_read_waiter waiter)
{
    start_read(protocol, TXN_CALL_REFRESH, key, deadline_ns, waiter);
}

/* -- The calls of a phase. */

static void note_failure(struct transaction *txn, uint32_t index, const struct txn_reply *reply)
{
    struct txn_commit_result *result = &txn->result;
    /* A replica that fails during the validation has lost only its watch. */
    enum outcome outcome = txn->phase == VALIDATING ? OUTCOME_CONFLICT : reply->outcome;

    ASSERT(reply->outcome != OUTCOME_DONE);
    if (result->outcome == OUTCOME_DONE || result->outcome == OUTCOME_CONFLICT) {
        result->outcome = outcome;
        result->blocking_partition = reply->blocking_partition;
        result->partition = partition_of_key(txn->protocol->env, txn->items[index].access.read.key);
    }
    if (reply->stale) {
        txn->stale[result->stale_count++] = index;
    }
    if (result->blocker == QUORUM_MEMBER_NONE) {
        result->blocker = reply->blocker;
    }
}

/* Return the bytes that a replica stores for an item: an intent shares a record with the old value.
 * A small item counts far less, or a batch of ordinary commands would need many round trips. */
static uint64_t size_of(const struct item *item)
{
    uint64_t size = item->access.write.value.size + item->access.replaced_size;

    return size >= EARLY_SIZE ? size : size / SMALL_ITEM_DIVISOR;
}

/* The speed of a bulk transaction depends on all others, so it fails only if it stands still. */
static void extend_deadline(struct transaction *txn)
{
    const struct env *env = txn->protocol->env;
    uint64_t deadline_ns = MIN(env->now.ns + RESOLVE_TIMEOUT_MS * NS_PER_MS, env->drain_ns);

    if (deadline_ns > txn->attempt.deadline_ns && txn->decision != NULL) {
        txn->attempt.deadline_ns = deadline_ns;
        txn_decision_extend(txn->decision, deadline_ns);
    }
}

static bool needs_intent(const struct txn_access *access)
{
    return access->writes && access->role != TXN_ROLE_DIRECT;
}

static bool is_sole(const struct transaction *txn)
{
    return txn->count - txn->direct_count == 1 && txn->waiter.time_ms == 0;
}

static void on_reply(void *context, uint64_t token, const struct txn_reply *reply)
{
    struct transaction *txn = context;
    struct item *item = &txn->items[token];
    struct txn_reply checked = *reply;

    ASSERT(txn->in_flight > 0);
    txn->in_flight--;
    txn->in_flight_size -= size_of(item);
    txn->disk_us = MAX(txn->disk_us, reply->disk_us);
    if (txn->phase == PREPARING) {
        item->member = reply->member;
        item->dot = needs_intent(&item->access) ? reply->dot : (struct dot){0};
        item->watch = reply->watch;
        if (item->access.writes && reply->outcome == OUTCOME_DONE && reply->dot.counter == 0) {
            checked.outcome = OUTCOME_CONFLICT; /* No correct replica sends this. */
        }
        if (txn->is_bulk && checked.outcome == OUTCOME_DONE) {
            extend_deadline(txn);
        }
    }
    if (checked.outcome != OUTCOME_DONE && txn->phase == RESOLVING) {
        txn->unresolved |= txn->result.outcome == OUTCOME_DONE && item->access.writes;
    } else if (checked.outcome != OUTCOME_DONE) {
        note_failure(txn, (uint32_t)token, &checked);
    }
    advance(txn);
}

/* Return the call that the phase makes for `item`, or TXN_CALL_KINDS if it makes none. */
static enum txn_call_kind call_kind(const struct transaction *txn, const struct item *item)
{
    if (item->access.role == TXN_ROLE_DIRECT) {
        return txn->phase == PREPARING ? TXN_CALL_WRITE : TXN_CALL_KINDS;
    }
    if (txn->phase == PREPARING) {
        return item->access.writes ? TXN_CALL_INTEND : TXN_CALL_CONFIRM;
    }
    if (txn->phase == RECHECKING) {
        bool rechecks = !item->access.writes && item->access.stale_ms != 0 && txn->count > 1;
        return rechecks ? TXN_CALL_CONFIRM : TXN_CALL_KINDS;
    }
    if (txn->phase == VALIDATING && item->access.writes) {
        bool tells_time = txn->waiter.time_ms != 0 && item->access.write.type == VALUE_HASH;
        return tells_time ? TXN_CALL_REFRESH : TXN_CALL_KINDS;
    }
    if (txn->phase == VALIDATING) {
        return !is_sole(txn) && !MUTANT(txn_no_validation) ? TXN_CALL_VALIDATE : TXN_CALL_KINDS;
    }
    if (item->watch != 0) {
        return TXN_CALL_UNWATCH;
    }
    /* A replica that has missed many keys would otherwise need one attempt per CALLS_MAX keys. */
    if (!item->called && txn->result.stale_count >= STALE_MANY &&
        txn->result.blocker == QUORUM_MEMBER_NONE) {
        return TXN_CALL_REFRESH;
    }
    if (item->dot.counter == 0 || txn->result.outcome == OUTCOME_UNCERTAIN) {
        return TXN_CALL_KINDS;
    }
    return txn->result.outcome == OUTCOME_DONE ? TXN_CALL_COMMIT : TXN_CALL_ABORT;
}

/* The acknowledgements pace the resolution of a large transaction, so it is not deferred. */
static bool defers_resolution(const struct transaction *txn)
{
    return !txn->is_bulk && txn->count <= CALLS_MAX;
}

/* Make the call of the phase for an item. Return its size_of, or 0 if it needs no call. */
static uint64_t call_item(struct transaction *txn, uint32_t index)
{
    struct item *item = &txn->items[index];
    bool is_after_time = txn->phase == VALIDATING && txn->waiter.time_ms != 0;
    bool keeps_watch = txn->phase == RECHECKING; /* A sole confirmation begins no other. */
    struct txn_call call = {
        .kind = call_kind(txn, item),
        .access.read = item->access.read,
        .access.stale_ms = is_after_time ? 0 : item->access.stale_ms,
        .sole = is_sole(txn) || keeps_watch,
        .dot = item->dot,
        .after = item->after,
        .deferred = txn->phase == RESOLVING && defers_resolution(txn),
        .watch = keeps_watch ? 0 : item->watch,
        .deadline_ns = txn->phase == RESOLVING
                           ? txn->protocol->env->now.ns + RESOLVE_TIMEOUT_MS * NS_PER_MS
                           : txn->attempt.deadline_ns,
    };

    if (call.kind == TXN_CALL_KINDS) {
        return 0;
    }
    if (txn_call_has_value(call.kind)) {
        call.access = item->access;
    }
    if (call.kind == TXN_CALL_INTEND) {
        call.decision = txn->decision->name;
    }
    item->watch = keeps_watch ? item->watch : 0;
    item->called = true;
    txn->in_flight++;
    txn->in_flight_size += size_of(item);
    txn_call_start(&txn->protocol->calls, &call, item->member,
                   (struct txn_call_waiter){on_reply, txn, index});
    return size_of(item);
}

/* -- The decision. */

/* A deferred resolution is left out of the trace, which would otherwise wait for its sync. */
static void trace_phase(struct transaction *txn, enum phase phase)
{
    static const char *const NAMES[] = {[RECHECKING] = "validate",
                                        [VALIDATING] = "validate",
                                        [FOLLOWING] = "wait for predecessor",
                                        [DECIDING] = "decide",
                                        [RESOLVING] = "resolve"};
    struct trace_scope *scope = &txn->attempt.pending.trace;

    if (phase == RESOLVING && txn->decision != NULL && defers_resolution(txn)) {
        trace_scope_stage(scope, NULL);
        trace_scope_mark(scope, "resolve later");
        scope->span = 0;
    } else if (phase != FOLLOWING || !list_empty(&txn->following)) {
        trace_scope_stage(scope, NAMES[phase]);
    }
}

static void enter(struct transaction *txn, enum phase phase)
{
    ASSERT(phase > txn->phase);
    ASSERT(txn->in_flight == 0);
    if (txn->attempt.pending.trace.span != 0) {
        trace_phase(txn, phase);
    }
    /* The calls of the new phase follow. Each caller restores its own span. */
    (void)tracer_enter(&txn->protocol->env->tracer, trace_scope_span(&txn->attempt.pending.trace));
    txn->result.disk_us += txn->disk_us;
    txn->disk_us = 0;
    txn->phase = phase;
    txn->next = phase == FOLLOWING ? txn->count : 0;
}

static void on_decided(struct txn_decision_waiter *waiter, enum outcome outcome)
{
    struct transaction *txn = CONTAINER_OF(waiter, struct transaction, prepared);

    ASSERT(txn->phase == DECIDING);
    txn->result.outcome = outcome;
    txn->result.partition = txn->first_partition;
    txn->disk_us = outcome == OUTCOME_CONFLICT ? 0 : txn->decision->disk_us;
    struct tracer *tracer = &txn->protocol->env->tracer;
    uint64_t outer = tracer->current;
    enter(txn, RESOLVING);
    advance(txn);
    tracer_leave(tracer, outer);
}

static void on_abandoned(struct txn_decision_waiter *waiter)
{
    struct transaction *txn = CONTAINER_OF(waiter, struct transaction, prepared);
    const struct txn_commit_result result = {.outcome = OUTCOME_UNCERTAIN,
                                             .blocker = QUORUM_MEMBER_NONE,
                                             .partition = txn->first_partition};

    report(txn, &result);
}

static void propose(struct transaction *txn)
{
    ASSERT(txn->result.outcome == OUTCOME_DONE);
    for (uint32_t i = 0; i < txn->count; i++) {
        if (needs_intent(&txn->items[i].access)) {
            txn_decision_add(txn->decision, txn->items[i].access.read.key, txn->items[i].dot);
        }
    }
    txn->prepared =
        (struct txn_decision_waiter){.on_decided = on_decided, .on_abandoned = on_abandoned};
    txn_decision_wait(txn->decision, &txn->prepared);
    if (txn->phase == DECIDING && txn->waiter.on_prepared != NULL && !txn->is_bulk &&
        txn->count <= PREDECESSOR_KEYS_MAX) {
        txn->is_predecessor = true;
        txn->waiter.on_prepared(txn->waiter.context, txn->attempt.pending.id);
    }
}

/* -- The phases. */

enum stage { STAGE_GUARD, STAGE_EARLY, STAGE_LATE, STAGES };

static enum stage stage_of(const struct item *item)
{
    if (item->access.role == TXN_ROLE_GUARD) {
        return STAGE_GUARD;
    }
    bool is_early = item->access.role == TXN_ROLE_DIRECT || size_of(item) >= EARLY_SIZE;
    return is_early ? STAGE_EARLY : STAGE_LATE;
}

/* Put the guards first, and then the direct writes and the large items. These are mostly pages that
 * nobody else uses, and their head then has no intent while they are being sent. */
static void order_items(struct transaction *txn)
{
    uint32_t count = 0;

    txn->order = ARENA_ARRAY(&txn->attempt.arena, uint32_t, txn->count);
    for (enum stage stage = STAGE_GUARD; stage < STAGES; stage++) {
        txn->early_count = count;
        for (uint32_t i = 0; i < txn->count; i++) {
            if (stage_of(&txn->items[i]) == stage) {
                txn->order[count++] = i;
            }
        }
    }
}

/* Return the index of the item at `position` of the phase. The large items are resolved last, and
 * backward, so that a reader of the pages meets an intent before it has read many. */
static uint32_t index_at(const struct transaction *txn, uint32_t position)
{
    if (txn->order == NULL) {
        return position;
    }
    if (txn->phase == RESOLVING) {
        bool is_early = txn->early_count + position >= txn->count;
        position = is_early ? txn->count - 1 - position : txn->early_count + position;
    }
    return txn->order[position];
}

/* Return the bytes that a bulk transaction may have in flight. A small request waits behind them in
 * the links and in the storage batch, so the window shrinks while any member has slow clients. It
 * does not follow the measured round trips, which the bulk transactions of other nodes lengthen.
 * All those of this node share it. */
static uint64_t window_size(const struct transaction *txn)
{
    struct env *env = txn->protocol->env;
    uint64_t size = env->config->peer_queue_max_bytes / WINDOW_QUEUE_DIVISOR;

    size /= throttle_delays_clients(env) ? WINDOW_YIELD_DIVISOR : 1;
    return MAX(MAX(size, (uint64_t)WINDOW_SIZE_MIN) / txn->protocol->bulk_count, (uint64_t)1);
}

static bool awaits_guards(const struct transaction *txn)
{
    return txn->phase == PREPARING && txn->next == txn->guards_count && txn->in_flight > 0 &&
           !MUTANT(page_upload_unguarded);
}

/* Start the calls that may be started. Return true if the phase has ended. */
static bool run_phase(struct transaction *txn)
{
    struct env *env = txn->protocol->env;
    bool failed = false;
    uint32_t calls_max = CALLS_MAX;
    uint64_t size_max = txn->is_bulk ? window_size(txn) : UINT64_MAX;
    uint64_t started_size = 0;

    if (txn->count > CALLS_MAX) {
        calls_max = MIN(calls_max, 1 + LARGE_CALLS_MAX / txn->protocol->large_count);
    }
    pending_wake_at(env, &txn->attempt.pending, UINT64_MAX);
    for (unsigned left = ITEMS_PER_RUN; txn->next < txn->count && txn->in_flight < calls_max &&
                                        txn->in_flight_size < size_max && !awaits_guards(txn);
         left--) {
        if (left == 0 || started_size >= size_max) {
            pending_wake_at(env, &txn->attempt.pending, env->now.ns + 1);
            break;
        }
        failed = txn->phase != RESOLVING && txn->result.outcome != OUTCOME_DONE;
        if (failed) {
            txn->next = txn->count;
        } else {
            started_size += call_item(txn, index_at(txn, txn->next++));
        }
    }
    /* The reply follows the last resolution, so that the caller's next read finds no intent. */
    if (txn->phase == RESOLVING && txn->next == txn->count && !txn->replied) {
        report(txn, &txn->result);
    }
    return txn->next == txn->count && txn->in_flight == 0;
}

/* Return true if the validation has to wait for the time of the transaction. */
static bool awaits_time(struct transaction *txn)
{
    struct env *env = txn->protocol->env;

    if (txn->waiter.time_ms == 0 || txn->phase != VALIDATING || txn->next > 0 ||
        txn->waiter.time_ms <= env->now.wall_ms || MUTANT(lead_not_awaited)) {
        return false;
    }
    uint64_t at_ns = env->now.ns + (uint64_t)(txn->waiter.time_ms - env->now.wall_ms) * NS_PER_MS;
    if (at_ns >= txn->attempt.deadline_ns) { /* The clock has been set back. */
        txn->result.outcome = OUTCOME_CONFLICT;
        return false;
    }
    pending_wake_at(env, &txn->attempt.pending, at_ns);
    return true;
}

static bool may_propose(const struct transaction *txn)
{
    return !txn->attempt.is_overdue &&
           (txn->waiter.may_propose == NULL || txn->waiter.may_propose(txn->waiter.context));
}

static void run_phases(struct transaction *txn)
{
    txn->advancing = true;
    while (txn->phase != DECIDING && !awaits_predecessor(txn) && !awaits_time(txn) &&
           run_phase(txn)) {
        if (txn->phase == FOLLOWING && txn->decision != NULL &&
            txn->result.outcome == OUTCOME_DONE && !may_propose(txn)) {
            txn->result.outcome = OUTCOME_CONFLICT; /* The caller checks its own deadline. */
        }
        bool good = txn->result.outcome == OUTCOME_DONE;
        if (txn->phase == RESOLVING) {
            if (txn->decision != NULL) {
                txn_decision_leave(txn->decision, !txn->unresolved);
            }
            ASSERT(txn->replied);
            txn->protocol->large_count -= txn->count > CALLS_MAX;
            txn->protocol->bulk_count -= txn->is_bulk;
            attempt_free(&txn->attempt);
            return;
        }
        if (good && txn->phase == PREPARING && txn->waiter.time_ms != 0) {
            enter(txn, RECHECKING);
        } else if (good && txn->phase < VALIDATING) {
            enter(txn, VALIDATING);
        } else if (good && txn->phase == VALIDATING) {
            enter(txn, FOLLOWING);
        } else if (good && txn->decision != NULL) {
            enter(txn, DECIDING);
            propose(txn);
        } else {
            enter(txn, RESOLVING);
            if (txn->decision != NULL) {
                txn_decision_withdraw(txn->decision);
            }
        }
    }
    txn->advancing = false;
}

static void advance(struct transaction *txn)
{
    struct tracer *tracer = &txn->protocol->env->tracer;

    if (!txn->advancing) {
        uint64_t outer = tracer_enter(tracer, trace_scope_span(&txn->attempt.pending.trace));
        run_phases(txn);
        tracer_leave(tracer, outer);
    }
}

static struct item item_of(const struct txn_access *access, struct arena *arena)
{
    struct item item = {.member = QUORUM_MEMBER_NONE};
    const struct txn_record *write = &access->write;

    ASSERT(access->writes || !access->blind);
    ASSERT(access->role != TXN_ROLE_DIRECT || access->blind);
    item.access.read = (struct txn_record){.key = arena_copy_bytes(arena, access->read.key),
                                           .live = access->read.live,
                                           .stamp = access->read.stamp};
    item.access.blind = access->blind;
    item.access.stale_ms = access->stale_ms;
    item.access.writes = access->writes;
    item.access.role = access->role;
    item.access.replaced_size = access->writes ? access->replaced_size : 0;
    if (access->writes && write->live) {
        item.access.write = (struct txn_record){.live = true,
                                                .type = write->type,
                                                .value = write->value,
                                                .expiry_ms = write->expiry_ms};
    }
    return item;
}

static void join_decision(struct transaction *txn)
{
    struct txn_protocol *protocol = txn->protocol;
    const struct txn_access *first = NULL;
    uint64_t size = 0;

    for (uint32_t i = 0; i < txn->count; i++) {
        const struct txn_access *access = &txn->items[i].access;
        size += TXN_DECISION_ENTRY_SIZE + access->read.key.size +
                MAX(access->write.value.size, size_of(&txn->items[i]));
        first = first == NULL && needs_intent(access) ? access : first;
    }
    if (first == NULL || txn->result.outcome != OUTCOME_DONE) {
        return;
    }
    if (txn->waiter.time_ms != 0) { /* Others would not wait, so the decision is not shared. */
        size = MAX(size, (uint64_t)TXN_BULK_SIZE);
    }
    txn->first_partition = partition_of_key(protocol->env, first->read.key);
    txn->decision = txn_decision_join(&protocol->decisions, txn->first_partition, size,
                                      txn->attempt.deadline_ns);
    if (txn->decision == NULL) {
        txn->result.outcome = OUTCOME_NO_QUORUM;
        txn->result.partition = txn->first_partition;
    }
}

/* The decision is one record, which lists all written keys and must fit in a frame. */
static bool decision_fits(const struct env *env, const struct txn_access *accesses, uint32_t count)
{
    uint64_t size = 0;

    for (uint32_t i = 0; i < count; i++) {
        size +=
            needs_intent(&accesses[i]) ? TXN_DECISION_ENTRY_SIZE + accesses[i].read.key.size : 0;
    }
    return size <= MAX(env->config->max_value_bytes, (uint64_t)DECISION_SIZE_MIN);
}

void txn_commit(struct txn_protocol *protocol, const struct txn_access *accesses, uint32_t count,
                uint64_t deadline_ns, struct txn_commit_waiter waiter)
{
    struct transaction *txn = attempt_new(protocol, sizeof(*txn));
    struct arena *arena = &txn->attempt.arena;

    ASSERT(waiter.on_done != NULL);
    txn->protocol = protocol;
    txn->waiter = waiter;
    txn->attempt.deadline_ns = deadline_ns;
    txn->count = count;
    list_init(&txn->followers);
    list_init(&txn->following);
    protocol->large_count += count > CALLS_MAX;
    txn->items = ARENA_ARRAY(arena, struct item, count);
    txn->stale = ARENA_ARRAY(arena, uint32_t, count);
    txn->result = (struct txn_commit_result){.stale = txn->stale, .blocker = QUORUM_MEMBER_NONE};
    if (protocol->env->now.ns >= protocol->env->drain_ns) {
        txn->result.outcome = OUTCOME_BUSY;
    } else if (!decision_fits(protocol->env, accesses, count)) {
        txn->result.outcome = OUTCOME_DECISION_LIMIT;
    }
    uint64_t size = 0;
    for (uint32_t i = 0; i < count; i++) {
        txn->items[i] = item_of(&accesses[i], arena);
        size += size_of(&txn->items[i]);
        txn->guards_count += accesses[i].role == TXN_ROLE_GUARD;
        txn->direct_count += accesses[i].role == TXN_ROLE_DIRECT;
    }
    txn->is_bulk = size > TXN_BULK_SIZE;
    protocol->bulk_count += txn->is_bulk;
    if (txn->is_bulk || txn->guards_count > 0) {
        order_items(txn);
    }
    trace_scope_stage(&txn->attempt.pending.trace, "prepare");
    follow(txn, waiter.predecessor);
    join_decision(txn);
    advance(txn);
}

bool txn_can_coordinate(const struct txn_protocol *protocol)
{
    return !protocol->env->options.is_router &&
           txn_decisions_partition(&protocol->decisions, 0) >= 0;
}
