#include "redis/session/operation.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/record/tally.h"
#include "redis/session/admission.h"
#include "redis/session/call.h"
#include "redis/session/guarantees.h"
#include "redis/session/inflight.h"
#include "redis/session/invocation.h"
#include "redis/session/outcome.h"
#include "redis/session/session.h"
#include "redis/types/key_uses.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void send_query(const struct call *call, struct cluster_query *query, uint64_t token)
{
    struct clients *clients = call->clients;

    query->span = trace_scope_span(&call->trace.scope);
    query->waiter = (struct callback){clients->hooks.on_result, clients, token};
    clients->io.query(clients->io.context, query);
}

/* Pass an operation to the cluster on behalf of `token`, which must be in flight. */
static void operation_send(const struct call *call, const struct op *op, uint64_t token)
{
    send_query(call, &(struct cluster_query){CLUSTER_QUERY_OPERATION, .op = op}, token);
}

static void operation_complete(struct clients *clients, uint64_t token,
                               const struct op_result *result);
static void start(struct call *call, uint32_t part, const struct op *op, struct key_use use);

/* ---- Session guarantees ----
 *
 * On a connection with RF.SESSION, each result is recorded (guarantees.h), a stale read is repeated
 * with more replicas, and a read-modify-write asks enough replicas from the start. */

struct guarded_op {
    struct op op; /* A copy, to repeat a read. Only its key is valid among the borrowed fields. */
    uint16_t digest; /* The digest of the value that a SET writes. */
    uint8_t key[];
};

/* Return the smallest number of replicas that overlaps every majority. */
static unsigned half_of(unsigned n)
{
    return n - n / 2;
}

/* Return how many replicas a read-modify-write must query, or 0 if any number will do. */
static unsigned replicas_to_query(const struct call *call, const struct op *op)
{
    const struct cluster_view *view = clients_view(call->clients);
    unsigned n = view->n;

    if (MUTANT(session_queries_all)) {
        return n;
    }
    switch (guarantees_query_scope(call->session->guarantees, guarantees_key_hash(op->key),
                                   op->one_round, view->newest_epoch)) {
    case QUERY_ALL:
        return n;
    case QUERY_HALF:
        return half_of(n);
    case QUERY_DEFAULT:
        break;
    }
    /* Also overlap the writes of other clients, if that needs no more replicas than W. */
    return op->w >= tally_majority_size(n) && !op->sloppy && !op->regional ? n + 1 - op->w : 0;
}

/* A repeated read counts as weak if the first attempt was weak. */
static struct observation observation_of(const struct call *call, const struct guarded_op *guarded,
                                         const struct op_result *result)
{
    const struct op *op = &guarded->op;
    const struct cluster_view *view = clients_view(call->clients);
    bool reads = op->kind == OP_GET || op->kind == OP_CAUSAL_GET;
    bool only_reads =
        reads || ((op->kind == OP_EXPIRE || op->kind == OP_EDIT) && result->removed == 0);
    bool absent = only_reads ? !result->found : op->kind == OP_DEL || op->kind == OP_CAUSAL_DEL;
    bool has_value = !absent && (op->kind == OP_GET || op->kind == OP_INCREMENT);
    bool plain = only_reads ? result->plain : op->kind == OP_SET || op->kind == OP_DEL;
    /* A linearizable read has waited for W replicas. */
    bool on_majority = (result->held || (reads && !op->one_round)) &&
                       op->w >= tally_majority_size(view->n) && !op->regional;
    bool weak = op->one_round || call->consistency.one_round;

    return (struct observation){
        .version = {.key = guarantees_key_hash(op->key),
                    .timestamp = result->timestamp,
                    .digest = has_value ? guarantees_digest(result->value, result->expiry_ms)
                                        : guarded->digest,
                    .flags =
                        (uint8_t)((weak ? OBSERVED_WEAK : 0U) | (absent ? OBSERVED_ABSENT : 0U) |
                                  (plain ? OBSERVED_PLAIN : 0U) |
                                  (on_majority ? OBSERVED_MAJORITY : 0U))},
        .on_all_replicas = only_reads && result->settled,
        .increments_only = only_reads && result->valueless,
        .queried_half = op->r >= half_of(view->n) && !op->regional,
        .queried_all = op->r >= view->n && !op->regional,
        .epoch = view->newest_epoch,
    };
}

/* A session may have come from another region, so the replicas that it needs can be anywhere. */
static void make_global(const struct call *call, struct op *op)
{
    const struct cluster_view *view = clients_view(call->clients);

    if (op->regional) {
        op->regional = false;
        op->r = (uint8_t)half_of(view->n);
        op->w = (uint8_t)view->w;
    }
}

static void widen_read(const struct call *call, struct op *op, enum read_action action)
{
    unsigned n = clients_view(call->clients)->n;

    make_global(call, op);
    op->r = (uint8_t)(action == READ_ONE_MORE          ? MIN(op->r + 1U, n)
                      : action == READ_HALF_AND_REPAIR ? MAX(op->r, half_of(n))
                                                       : n);
    if (action >= READ_HALF_AND_REPAIR) {
        op->w = (uint8_t)MAX(op->w, tally_majority_size(n));
        op->one_round = false;
    }
}

/* Prepare an operation before it starts, raising its R if necessary. Return the state for
 * accept_guarded_result, which the caller frees with mem_free, or NULL if no guarantees apply. */
static struct guarded_op *guard_op(const struct call *call, struct op *op)
{
    if (call->session == NULL || call->session->guarantees == NULL || op->kind == OP_EXPLAIN ||
        op->kind == OP_BULK_WRITE) {
        return NULL;
    }
    /* The guarantees are derived from R and W, so these must not fall with the defaults. */
    if (op->r == 0) {
        op->r = call->consistency.r;
    }
    if (op->w == 0) {
        op->w = call->consistency.w;
    }
    op->needs_majority = false;
    struct guarded_op *guarded = mem_alloc_zero(1, sizeof(*guarded) + op->key.size);
    guarded->op = *op;
    guarded->digest = op->kind == OP_SET ? guarantees_digest(op->value, op->expiry_ms) : 0;
    memcpy(guarded->key, op->key.data, op->key.size);
    guarded->op.key = (struct bytes){guarded->key, op->key.size};

    bool modifies = op->kind == OP_EXPIRE || op->kind == OP_INCREMENT || op->kind == OP_EDIT ||
                    (op->kind == OP_SET && (op->want_old || op->keep_expiry));
    unsigned replicas = modifies ? replicas_to_query(call, op) : 0;
    if (replicas > op->r || (replicas > 0 && op->one_round)) {
        make_global(call, op);
        op->r = (uint8_t)MAX(replicas, op->r);
        op->one_round = op->sloppy = false; /* A one-round write has no query phase. */
    }
    return guarded;
}

/* Record a result and return true. If the result is a read that is older than what the session has
 * seen, return false and set `*retry` to the read to start instead; `*retry` borrows from
 * `guarded`.
 */
static bool accept_guarded_result(const struct guarded_op *guarded, const struct call *call,
                                  const struct op_result *result, struct op *retry)
{
    struct guarantees *guarantees = call->session == NULL ? NULL : call->session->guarantees;
    const struct op *op = &guarded->op;

    /* A read that has omitted its value will be repeated. */
    if (guarantees == NULL || result->outcome != OUTCOME_DONE || result->omitted_size > 0) {
        return true;
    }
    struct observation observation = observation_of(call, guarded, result);
    bool reads = op->kind == OP_GET || op->kind == OP_CAUSAL_GET;
    enum read_action action = reads ? guarantees_check_read(guarantees, &observation) : READ_ACCEPT;
    if (action != READ_ACCEPT) {
        *retry = *op;
        widen_read(call, retry, action);
        return false;
    }
    if (key_is_range_tombstone(op->key)) {
        const struct place *place = clients_view(call->clients)->place;
        guarantees_record_range_delete(guarantees, op->key, place->partitions_count,
                                       result->timestamp);
    } else {
        guarantees_record(guarantees, &observation);
    }
    return true;
}

/* ---- The notes of the optional features ---- */

static bool has_notes(struct operation_notes notes)
{
    return notes.event != NULL || notes.tracked != NULL;
}

static void free_notes(struct operation_notes notes)
{
    mem_free(notes.event);
    mem_free(notes.tracked);
}

/* ---- Uses of keys ---- */

static bool has_no_touch(const struct call *call)
{
    return call->session != NULL && call->session->mode.no_touch;
}

void operation_record_use(const struct call *call, struct key_use use)
{
    struct keyspace *keyspace = clients_keyspace(call->clients);

    if (keyspace != NULL && use.kind != KEY_USE_NONE &&
        !(use.kind == KEY_USE_ACCESS && has_no_touch(call))) {
        keyspace_touch(keyspace, call->clients->now, use);
    }
}

/* Return the use that `op` makes of its key if it succeeds. The time of a SET is in its record, so
 * the key then needs no entry unless the policy counts its uses. */
static struct key_use use_of(const struct call *call, const struct op *op)
{
    enum key_use_kind kind = key_uses_kind_of(call->command);

    if (kind == KEY_USE_NONE || call->command->first == 0 || call->path == PATH_TRANSACTION ||
        call->path == PATH_BLOCKING || op->kind == OP_BULK_WRITE) {
        return (struct key_use){.kind = KEY_USE_NONE};
    }
    bool sets = op->kind == OP_SET || op->kind == OP_CAUSAL_SET;
    if (op->kind == OP_DEL ||
        (sets && !policy_is_lfu(options_policy(call->clients->options, call->database)))) {
        kind = KEY_USE_FORGET;
    } else if (sets || op->kind == OP_INCREMENT || op->kind == OP_EDIT) {
        kind = has_no_touch(call) ? KEY_USE_NONE : KEY_USE_REPLACE;
    }
    return key_uses_make(op->key, kind);
}

/* A read, or a write that has changed nothing, uses its key only if it has found it. */
static void end_use(const struct inflight_entry *entry, const struct op_result *result)
{
    enum op_kind kind = entry->op.kind;
    bool may_skip = kind == OP_EXPIRE || kind == OP_EDIT || kind == OP_CAUSAL_DEL;
    struct key_use use = entry->op.use;

    if (use.kind == KEY_USE_NONE || result->outcome != OUTCOME_DONE) {
        return;
    }
    if (may_skip ? result->removed == 0 : !op_is_write(kind)) {
        use = (struct key_use){
            .position = use.position,
            .database = use.database,
            .kind = result->found ? (uint8_t)key_uses_kind_of(entry->call->command) : KEY_USE_NONE};
    }
    operation_record_use(entry->call, use);
}

/* ---- Coalescing ---- */

struct coalesce_member {
    uint64_t token;
    int64_t increment;
};

struct coalesce_group {
    enum coalesce_kind kind;
    uint32_t capacity, count;
    uint32_t first, end; /* The current operation covers members first to end - 1. */
    int64_t sum;         /* The increments of those members. */
    bool in_flight;
    bool starting;   /* operation_send is on the stack. */
    bool overflowed; /* The last sum overflowed, so the next operation covers one member. */
    struct op op;    /* The operation of the last member. */
    uint8_t *key;    /* An owned copy, because increments can take several operations. */
    struct coalesce_member members[];
};

/* Free a group whose operation will never end. `group` may be NULL. */
static void coalesce_free(struct coalesce_group *group)
{
    if (group != NULL) {
        mem_free(group->key);
        mem_free(group);
    }
}

void coalesce_open(struct clients *clients, enum coalesce_kind kind, uint32_t capacity)
{
    struct coalesce_group *group =
        mem_alloc_zero(1, sizeof(*group) + capacity * sizeof(group->members[0]));

    ASSERT(clients->open_group == NULL);
    ASSERT(kind != COALESCE_NONE);
    group->kind = kind;
    group->capacity = capacity;
    clients->open_group = group;
}

/* Add the operation of in-flight entry `token` to the open group. op->value must stay valid until
 * coalesce_start. */
static void coalesce_add(struct clients *clients, uint64_t token, const struct op *op)
{
    struct coalesce_group *group = clients->open_group;
    bool is_first = group->count == 0;
    bool want_old = group->op.want_old || op->want_old;

    ASSERT(group->count < group->capacity);
    struct coalesce_member *member = &group->members[group->count++];
    member->token = token;
    if (group->kind == COALESCE_INCR) {
        bool is_integer = bytes_to_i64(op->value, &member->increment);
        ASSERT(is_integer);
    }
    if (is_first) {
        group->key = mem_alloc(op->key.size);
        memcpy(group->key, op->key.data, op->key.size);
    } else {
        inflight_set_weight(clients, inflight_find(clients, token), 0);
    }
    if (is_first || !MUTANT(coalesce_first_only)) {
        group->op = *op;
    }
    group->op.key = (struct bytes){group->key, op->key.size};
    group->op.want_old = want_old;
}

/* Cover up to `count_max` increments with the next operation. Only increments of one sign are
 * summed, so that no intermediate value overflows unless the final value does. */
static void sum_increments(struct coalesce_group *group, uint32_t count_max)
{
    bool has_positive = false, has_negative = false;
    int64_t sum;

    group->sum = 0;
    for (group->end = group->first; group->end < group->first + count_max; group->end++) {
        int64_t increment = group->members[group->end].increment;
        has_positive = has_positive || increment > 0;
        has_negative = has_negative || increment < 0;
        if ((has_positive && has_negative) || __builtin_add_overflow(group->sum, increment, &sum)) {
            break;
        }
        if (group->end == group->first || !MUTANT(coalesce_first_only)) {
            group->sum = sum;
        }
    }
}

/* Start operations until one stays in flight or all members are complete. */
static void advance(struct clients *clients, struct coalesce_group *group)
{
    while (group->first < group->count) {
        struct op op = group->op;
        uint64_t token = group->members[group->first].token;
        struct inflight_entry *entry = inflight_find(clients, token);
        char text[24];

        group->end = group->count;
        if (group->kind == COALESCE_INCR) {
            sum_increments(group, group->overflowed ? 1 : group->count - group->first);
            (void)snprintf(text, sizeof(text), "%" PRId64, group->sum);
            op.value = bytes_of(text);
        }
        ASSERT(group->end > group->first);
        group->in_flight = group->starting = true;
        entry->op.group = group;
        inflight_set_weight(clients, entry, MAX(entry->weight, 1U));
        operation_send(entry->call, &op, token);
        group->starting = false;
        if (group->in_flight) {
            return;
        }
    }
    coalesce_free(group);
}

void coalesce_start(struct clients *clients)
{
    struct coalesce_group *group = clients->open_group;

    clients->open_group = NULL;
    advance(clients, group);
}

static void complete_members(struct clients *clients, struct coalesce_group *group,
                             const struct op_result *result)
{
    uint32_t first = group->first, end = group->end;
    bool done = result->outcome == OUTCOME_DONE;
    int64_t total = 0;
    bool is_counter = done && group->kind == COALESCE_INCR && bytes_to_i64(result->value, &total);
    uint64_t counter = (uint64_t)total - (uint64_t)group->sum;
    char text[24];

    group->first = end;
    for (uint32_t i = first; i < end; i++) {
        struct op_result own = *result;
        if (done && group->kind != COALESCE_GET) {
            own.found = result->found || i > first; /* The first write has created the key. */
        }
        if (is_counter) {
            counter += (uint64_t)group->members[i].increment;
            (void)snprintf(text, sizeof(text), "%" PRId64, (int64_t)counter);
            own.value = bytes_of(text);
        }
        operation_complete(clients, group->members[i].token, &own);
    }
}

/* Derive each member's result from the result of the group's operation, and complete the members.
 * If some increments could not be summed, start the next operation for those. */
static void coalesce_on_result(struct clients *clients, struct coalesce_group *group,
                               const struct op_result *result)
{
    group->in_flight = false;
    if (outcome_lacks_responses(result->outcome) &&
        group->op.waited_ms + result->waited_ms >= group->op.timeout_ms) {
        group->end = group->count; /* The remaining members have waited just as long. */
    }
    group->overflowed = result->outcome == OUTCOME_OVERFLOW && group->end - group->first > 1;
    if (!group->overflowed) {
        complete_members(clients, group, result);
    }
    if (!group->starting) {
        advance(clients, group);
    }
}

/* ---- Operations on one key ---- */

struct op operation_for_key(const struct call *call, enum op_kind kind, struct bytes key)
{
    return (struct op){
        .kind = kind,
        .one_round = call->consistency.one_round,
        .sloppy = call->consistency.sloppy,
        .regional = call->consistency.regional,
        .r = call->consistency.chosen_r,
        .w = call->consistency.chosen_w,
        .needs_majority = call->consistency.needs_majority,
        .timeout_ms = call->consistency.timeout_ms,
        .waited_ms = call->consistency.waited_ms,
        .key = key,
    };
}

struct op operation_for_request(const struct invocation *in, enum op_kind kind)
{
    ASSERT(in->keyed);
    return operation_for_key(in->call, kind, in->key);
}

bool operation_check_value(struct invocation *in, uint64_t size)
{
    if (!data_check_size(&in->reply, in->clients->options, size)) {
        return false;
    }
    if (size > VALUE_RECORD_MAX) {
        reply_error_printf(&in->reply,
                           "ERR the value has %" PRIu64
                           " bytes, but a causal value or a value in a "
                           "quorum database can have at most 8 MB; nothing was applied",
                           size);
        return false;
    }
    return true;
}

enum run operation_run(struct invocation *in, const struct op *op,
                       void (*on_op)(struct call *, uint32_t, const struct op_result *))
{
    in->call->on_op = on_op;
    start(in->call, 0, op,
          in->command->traits.reporting.restore && op->kind != OP_DEL
              ? key_uses_of_restore(in->clients->options, op->key, in->argv, in->argc)
              : use_of(in->call, op));
    return RUN_STARTED;
}

void operation_omit_value(const struct call *call, struct op *op, uint32_t size_min)
{
    if (call->fetches_omitted || (call->session != NULL && call->session->guarantees == NULL)) {
        op->omitted_size_min = size_min;
    }
}

/* Return true if Redis would count the operation in keyspace_hits or keyspace_misses. */
static bool is_lookup(const struct call *call, const struct op *op)
{
    const struct command *command = call->command;

    if (call->writes) {
        return (op->kind == OP_SET && op->want_old) || command->traits.reporting.lookup;
    }
    return op->kind == OP_GET && command->first != 0 && !command->traits.reporting.no_lookup;
}

/* The time in which a call had nothing in flight is no wait for the keyspace. */
static void begin_wait(struct call *call)
{
    if (call->pending == 0) {
        stopwatch_charge(&call->timing.stopwatch, call->clients->now.ns, WAIT_EXECUTION);
    }
}

/* Return true if the call must start no further write, because its request arrived before a long
 * pause of the process. */
static bool is_overdue(const struct call *call)
{
    const struct keyspace *keyspace = clients_keyspace(call->clients);

    return keyspace != NULL && keyspace_is_overdue(keyspace, call->arrived_ns);
}

static bool is_cut_off(const struct call *call)
{
    return cutoff_has_passed(&call->cutoff, call->clients->now.ns) && !MUTANT(write_ignores_cutoff);
}

/* The cut-off may stop a write that is uploading. The later writes of its connection must then fail
 * too, so they do not pass it. Their replies would wait for it in any case. */
static void send_alone(struct call *call, const struct op *op, uint64_t token)
{
    struct clients *clients = call->clients;

    operation_send(call, op, token);
    if (op->value.size > 0 && inflight_find(clients, token) != NULL && call->cutoff.has_upload &&
        call->session != NULL) {
        call_set_exclusive(call);
    }
}

static void start(struct call *call, uint32_t part, const struct op *op, struct key_use use)
{
    struct clients *clients = call->clients;
    struct op sent = *op;
    uint64_t token;

    ASSERT(call->on_op != NULL);
    begin_wait(call);
    sent.cutoff = &call->cutoff;
    if (op_is_write(op->kind) && (is_cut_off(call) || is_overdue(call))) {
        struct op_result overdue = {
            .outcome = is_cut_off(call) ? OUTCOME_CLIENT_LEFT : OUTCOME_NO_QUORUM,
            .slot = key_slot(op->key),
            .waited_ms = (uint32_t)((clients->now.ns - call->arrived_ns) / NS_PER_MS),
        };
        call->on_op(call, part, &overdue);
        return;
    }
    call->value_bytes = MAX(call->value_bytes, (uint64_t)op->value.size);
    struct inflight_entry *entry = inflight_add(call, part, op->value.size, &token);
    if (entry == NULL) {
        struct op_result busy = {.outcome = OUTCOME_BUSY, .slot = key_slot(op->key)};
        call->on_op(call, part, &busy);
        return;
    }
    entry->op.is_lookup = is_lookup(call, op) && !call->is_fetching;
    entry->op.kind = op->kind;
    entry->op.use = use;
    entry->op.guarded = guard_op(call, &sent);
    if (clients_observe_operations(clients)) {
        entry->op.notes = clients->hooks.on_operation(call, &sent);
    }
    if (clients->open_group != NULL) {
        coalesce_add(clients, token, &sent);
    } else {
        send_alone(call, &sent, token);
    }
}

void operation_start(struct call *call, uint32_t part, const struct op *op)
{
    start(call, part, op, use_of(call, op));
}

/* Check a result against the session's guarantees. If the result is too old, repeat the read with
 * more replicas and return true. */
static bool retry_stale_read(const struct inflight_entry *entry, const struct op_result *result)
{
    struct op retry;

    if (entry->op.guarded == NULL) {
        return false;
    }
    bool is_stale = !accept_guarded_result(entry->op.guarded, entry->call, result, &retry);
    if (is_stale) {
        operation_start(entry->call, entry->part, &retry);
    }
    mem_free(entry->op.guarded);
    return is_stale;
}

/* Deliver a result to the one call that `token` belongs to. `token` must be in flight. */
static void operation_complete(struct clients *clients, uint64_t token,
                               const struct op_result *result)
{
    struct inflight_entry entry = inflight_remove(clients, inflight_find(clients, token));
    struct call *call = entry.call;
    struct op_result blocked;

    if (result->outcome == OUTCOME_BLOCKED) {
        blocked = *result;
        blocked.value = outcome_blocked_error(clients, result->blocking_partition);
        result = &blocked;
    }
    /* The rest was spent behind a coalesced operation, or behind a transaction's reservation. */
    stopwatch_charge_parts(&call->timing.stopwatch, clients->now.ns, &result->waits, WAIT_QUEUE);
    if (retry_stale_read(&entry, result)) {
        free_notes(entry.op.notes);
        return;
    }
    if (has_notes(entry.op.notes) || clients_observe_operations(clients)) {
        clients->hooks.on_operation_end(call, entry.op.notes, result);
    }
    end_use(&entry, result);
    if (entry.op.is_lookup && result->outcome == OUTCOME_DONE) {
        clients->stats.hits += result->found;
        clients->stats.misses += !result->found;
    }
    call->value_bytes = MAX(call->value_bytes, (uint64_t)result->value.size);
    if (outcome_lacks_responses(result->outcome) &&
        call->consistency.waited_ms + result->waited_ms >= call->consistency.timeout_ms) {
        call->timed_out = true;
    }
    call->on_op(call, entry.part, result);
}

/* ---- Other queries ---- */

void operation_query(struct call *call, struct cluster_query query,
                     void (*on_result)(struct call *, const void *), const void *busy)
{
    size_t size = query.kind == CLUSTER_QUERY_TRANSACTION ? query.transaction->program.size : 0;
    uint64_t token;
    struct inflight_entry *entry = inflight_add(call, 0, size, &token);

    if (entry == NULL) {
        on_result(call, busy);
        return;
    }
    entry->on_result = on_result;
    /* A barrier is no load, and a snapshot's reads yield by themselves. They keep other requests
     * back only when the table runs short. */
    if ((query.kind == CLUSTER_QUERY_BARRIER || query.kind == CLUSTER_QUERY_MEMBER_SNAPSHOT) &&
        inflight_count(call->clients) < inflight_capacity(call->clients) / 2) {
        inflight_set_weight(call->clients, entry, 0);
    }
    send_query(call, &query, token);
}

static void on_encoded_reply(struct call *call, const void *answer)
{
    const struct encoded_reply *result = answer;
    struct reply reply = call_reply(call);

    if (result->error != NULL) {
        reply_error(&reply, result->error);
    } else {
        reply_bulk(&reply, result->body);
    }
    call_finish(call);
}

enum run operation_run_encoded(struct invocation *in, struct cluster_query query)
{
    operation_query(in->call, query, on_encoded_reply,
                    &(struct encoded_reply){.error = "BUSY too many requests in flight"});
    return RUN_STARTED;
}

void operation_await_barrier(struct call *call, struct barrier_request request,
                             void (*on_result)(struct call *, const void *))
{
    static const struct client_counts NONE;

    operation_query(call, (struct cluster_query){CLUSTER_QUERY_BARRIER, .barrier = &request},
                    on_result, &NONE);
}

void operation_transact(struct call *call, const struct txn_request *request,
                        void (*on_result)(struct call *, const void *))
{
    static const struct txn_result BUSY = {.outcome = OUTCOME_BUSY};
    struct txn_request sent = *request;

    begin_wait(call);
    sent.cutoff = &call->cutoff;
    if (!request->read_only && (is_cut_off(call) || is_overdue(call))) {
        enum outcome outcome = is_cut_off(call) ? OUTCOME_CLIENT_LEFT : OUTCOME_TIME_LIMIT;
        on_result(call, &(struct txn_result){.outcome = outcome});
        return;
    }
    operation_query(call, (struct cluster_query){CLUSTER_QUERY_TRANSACTION, .transaction = &sent},
                    on_result, &BUSY);
}

/* ---- Results and shutdown ---- */

void operation_on_result(struct clients *clients, struct inflight_entry *entry, uint64_t token,
                         const void *result)
{
    if (entry->on_result != NULL) {
        struct inflight_entry ended = inflight_remove(clients, entry);
        ended.on_result(ended.call, result);
        return;
    }
    const struct op_result *op_result = result;
    /* A slow link is no sign of overload. */
    if (op_result->outcome != OUTCOME_DONE || !inflight_awaits_link(clients, entry)) {
        admission_on_result(clients, op_result->waited_ms);
    }
    if (entry->op.group != NULL) {
        coalesce_on_result(clients, entry->op.group, op_result);
    } else {
        operation_complete(clients, token, op_result);
    }
}

static void abandon(struct inflight_entry *entry)
{
    free_notes(entry->op.notes);
    mem_free(entry->op.guarded);
    coalesce_free(entry->op.group);
    if (entry->call->pending == 0) {
        call_free(entry->call);
    }
}

void operation_abandon_all(struct clients *clients)
{
    inflight_free(clients, abandon);
}
