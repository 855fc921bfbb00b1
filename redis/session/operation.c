#include "redis/session/operation.h"

#include "redis/session/admission.h"
#include "redis/session/coalesce.h"
#include "redis/session/guarantees_op.h"
#include "redis/session/inflight.h"
#include "redis/session/invocation.h"
#include "redis/session/keyspace_events.h"
#include "redis/session/large_value.h"
#include "redis/session/outcome.h"

static void send_query(struct clients *clients, struct cluster_query *query, uint64_t token)
{
    query->waiter = (struct callback){clients->hooks.on_result, clients, token};
    clients->io.query(clients->io.context, query);
}

/* ---- Operations on one key ---- */

struct op operation_for_key(const struct call *call, enum op_kind kind, struct bytes key)
{
    return (struct op){
        .kind = kind,
        .one_round = call->consistency.one_round,
        .sloppy = call->consistency.sloppy,
        .r = call->consistency.r,
        .w = call->consistency.w,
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

enum run operation_read_key(struct invocation *in,
                            void (*on_op)(struct call *, uint32_t, const struct op_result *))
{
    struct op op = operation_for_request(in, OP_GET);

    in->call->on_op = on_op;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}

void operation_start(struct call *call, uint32_t part, const struct op *op)
{
    ASSERT(call->on_op != NULL);
    if (!large_value_takes_op(call, part, op)) {
        operation_submit(call, part, op);
    }
}

/* Return true if Redis would count the operation in keyspace_hits or keyspace_misses. */
static bool is_lookup(const struct call *call, const struct op *op)
{
    const struct command *command = call->command;

    if (call->writes) {
        return (op->kind == OP_SET && op->want_old) || (command->traits & COMMAND_LOOKUP) != 0;
    }
    return op->kind == OP_GET && command->first != 0 && (command->traits & COMMAND_NO_LOOKUP) == 0;
}

/* The time in which a call had nothing in flight is no wait for the quorum layer. */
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
    const struct quorum *quorum = clients_quorum(call->clients);

    return quorum != NULL && quorum_is_overdue(quorum, call->arrived_ns);
}

void operation_submit(struct call *call, uint32_t part, const struct op *op)
{
    struct clients *clients = call->clients;
    struct op sent = *op;
    uint64_t token;

    begin_wait(call);
    if (op_is_write(op->kind) && is_overdue(call)) {
        struct op_result overdue = {
            .outcome = OUTCOME_NO_QUORUM,
            .slot = key_slot(op->key),
            .waited_ms = (uint32_t)((clients->now.ns - call->arrived_ns) / 1000000),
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
    entry->op.is_lookup = is_lookup(call, op);
    entry->op.guarded = guarantees_op_begin(call, &sent);
    entry->op.event = keyspace_events_begin(call, &sent);
    if (clients->open_group != NULL) {
        coalesce_add(clients, token, &sent);
    } else {
        operation_send(clients, &sent, token);
    }
}

void operation_send(struct clients *clients, const struct op *op, uint64_t token)
{
    send_query(clients, &(struct cluster_query){CLUSTER_QUERY_OPERATION, .op = op}, token);
}

/* Check a result against the session's guarantees. If the result is too old, repeat the read with
 * more replicas and return true. */
static bool retry_stale_read(const struct inflight_entry *entry, const struct op_result *result)
{
    struct op retry;

    if (entry->op.guarded == NULL) {
        return false;
    }
    bool is_stale = !guarantees_op_accept(entry->op.guarded, entry->call, result, &retry);
    if (is_stale) {
        operation_start(entry->call, entry->part, &retry);
    }
    mem_free(entry->op.guarded);
    return is_stale;
}

void operation_complete(struct clients *clients, uint64_t token, const struct op_result *result)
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
        mem_free(entry.op.event);
        return;
    }
    keyspace_events_end(entry.op.event, call, result);
    if (entry.op.is_lookup && result->outcome == OUTCOME_DONE) {
        clients->stats.hits += result->found;
        clients->stats.misses += !result->found;
    }
    if (large_value_takes_result(call, entry.part, result)) {
        return;
    }
    if (result->outcome == OUTCOME_NO_QUORUM &&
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
    send_query(call->clients, &query, token);
}

void operation_transact(struct call *call, const struct txn_request *request,
                        void (*on_result)(struct call *, const void *))
{
    static const struct txn_result BUSY = {.outcome = OUTCOME_BUSY};

    begin_wait(call);
    if (!request->read_only && is_overdue(call)) {
        on_result(call, &(struct txn_result){.outcome = OUTCOME_TIME_LIMIT});
        return;
    }
    operation_query(call, (struct cluster_query){CLUSTER_QUERY_TRANSACTION, .transaction = request},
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
    admission_on_result(clients, op_result->waited_ms);
    if (entry->op.group != NULL) {
        coalesce_on_result(clients, entry->op.group, op_result);
    } else {
        operation_complete(clients, token, op_result);
    }
}

static void abandon(struct inflight_entry *entry)
{
    mem_free(entry->op.event);
    mem_free(entry->op.guarded);
    coalesce_free(entry->op.group);
    if (entry->call->pending == 0) {
        call_free(entry->call);
    }
}

void operation_abandon_all(struct clients *clients)
{
    inflight_release(clients, abandon);
}
