/* quorum/coordinator/start.c - begins a request: admission, the choice between coordinating and
 * forwarding, and the load of our own record. */
#include "quorum/coordinator/start.h"

#include "base/mutant.h"
#include "quorum/coordinator/admission.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/decide.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/notfound.h"
#include "quorum/coordinator/query.h"
#include "quorum/coordinator/read_request.h"
#include "quorum/coordinator/sloppy.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/store.h"

#include <string.h>

static void request_copy_op(struct request *request, const struct op *op)
{
    request->op = *op;
    request->op.key = arena_copy_bytes(&request->arena, op->key);
    request->op.value = arena_copy_bytes(&request->arena, op->value);
    request->op.context =
        arena_copy(&request->arena, op->context, op->context_count * sizeof(struct seen_dot));
}

static void request_on_timer(void *context, struct timer *timer)
{
    struct coordinator *coordinator = context;
    struct request *request = CONTAINER_OF(timer, struct request, timer);

    if (coordinator->env->now.ns >= request_until_ns(coordinator, request)) {
        request_give_up(coordinator, request);
        return;
    }
    timer_set(&coordinator->env->timers, &request->timer, request_until_ns(coordinator, request));
    if (notfound_on_timer(coordinator, request) && request_is_answered(coordinator, request)) {
        request_load(coordinator, request, REQUEST_DECIDING);
        return;
    }
    if (request->state == REQUEST_ASKING) {
        request_hedge(coordinator, request);
    } else if (!request->query.hedged && request->state == REQUEST_FORWARDED) {
        forward_hedge(coordinator, request);
    }
}

static struct request *request_start(struct coordinator *coordinator, const struct op *op,
                                     uint16_t from, struct op_waiter waiter)
{
    struct env *env = coordinator->env;
    struct request *request = request_new(coordinator);
    struct blob_ref ref;

    request->origin.member = from;
    request->waiter = waiter;
    request->timer.fire = request_on_timer;
    request->timer.context = coordinator;
    request_copy_op(request, op);
    if (op->large && blob_ref_decode(op->value, &ref)) {
        request_pin_blob(coordinator, request, &ref);
    }
    request->key_hash = cache_hash(&coordinator->store->cache, op->key);
    request->partition = partition_of_key(env, op->key);
    request_take_owners(coordinator, request);
    memset(request->query.answers, 0, request->owners_count * sizeof(request->query.answers[0]));
    request->start_ns = env->now.ns;
    request->deadline_ns = env->now.ns + (uint64_t)op->timeout_ms * 1000000;
    env->stats.ops[op->kind]++;
    timer_set(&env->timers, &request->timer, request_until_ns(coordinator, request));
    return request;
}

void coordinator_start(struct coordinator *coordinator, const struct op *op,
                       struct op_waiter waiter)
{
    struct env *env = coordinator->env;

    env_note_request(env);
    bool stopped = env->now.ns >= env->drain_ns; /* It would end at once, or be uncertain. */
    if (stopped || coordinator->requests.count >= env->options.requests_max) {
        struct op_result busy = {.outcome = OUTCOME_BUSY, .slot = key_slot(op->key)};
        env->stats.outcome_busy++;
        op_waiter_notify(&waiter, &busy);
        return;
    }
    request_begin(coordinator, request_start(coordinator, op, QUORUM_MEMBER_NONE, waiter));
}

void request_on_forward(struct coordinator *coordinator, uint16_t from,
                        const struct message *message)
{
    struct op op = message->forward.op;

    op.key = message->key;
    if (coordinator->requests.count >= coordinator->env->options.requests_max) {
        struct message busy = {
            .type = MESSAGE_RESULT,
            .partition = message->partition,
            .request = message->request,
            .key = message->key,
            .result = {.outcome = OUTCOME_BUSY, .slot = key_slot(op.key)},
        };
        send_message(coordinator->env, from, &busy);
        return;
    }
    struct request *request = request_start(coordinator, &op, from, (struct op_waiter){0});
    request->origin.id = message->request;
    request->origin.begins_until_ns = forward_until_ns(coordinator, from, message);
    request_begin(coordinator, request);
}

/* Enough owners can answer, or acknowledge, as far as is known. Else the request has ended. */
static bool request_has_owners(struct coordinator *coordinator, struct request *request)
{
    bool writes = op_is_write(request->op.kind);
    int need = !writes ? NEED_R : request_two_rounds(request) ? NEED_R | NEED_W : NEED_W;
    unsigned needed, got;

    if (request->op.kind == OP_EXPLAIN ||
        request_suffices(request, request_ready(coordinator, request),
                         sloppy_spare(coordinator, request), need, &needed, &got)) {
        return true;
    }
    request_fail(coordinator, request, OUTCOME_NO_QUORUM, needed, got);
    return false;
}

void request_begin(struct coordinator *coordinator, struct request *request)
{
    if (MUTANT(forward_loop) && request->origin.member != QUORUM_MEMBER_NONE) {
        request_forward(coordinator, request);
        return;
    }
    request->epoch = coordinator->env->replicas[request->partition].epoch;
    if (request->self == REQUEST_NO_OWNER) {
        /* Passed on once is enough: the sender learns which owners there are now. */
        request_leave(coordinator, request, REFUSE_EPOCH);
        return;
    }
    if ((vnode_is_syncing(coordinator->vnodes, request->partition) &&
         !MUTANT(catch_up_serves_reads)) ||
        handoff_is_joining(coordinator->vnodes, request->partition)) {
        request_leave(coordinator, request, REFUSE_SYNCING);
        return;
    }
    if (!request_has_owners(coordinator, request)) {
        return;
    }
    bool writes = op_is_write(request->op.kind);
    if (writes && write_stall_refuses(coordinator->env)) {
        request_fail(coordinator, request, OUTCOME_BUSY, request->w[0], 0);
        return;
    }
    if (writes && !request_has_room(coordinator, request)) {
        return;
    }
    request_load(coordinator, request, REQUEST_BEGINNING);
}

void request_begin_again(struct coordinator *coordinator, struct request *request)
{
    request_take_owners(coordinator, request);
    request_forget_answers(request);
    request->query.asked_ns = 0;
    request->idle = request->stamped.asks_owners = request->stamped.stale = false;
    request->verdict = OUTCOME_DONE;
    request->counter.counted = NULL;
    request->result = (struct op_result){0};
    coordinator->suspect_waits_count -= request->state == REQUEST_HOPING;
    request->state = REQUEST_BEGINNING;
    request_begin(coordinator, request);
}

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    struct coordinator *coordinator = context;
    struct object object;
    uint64_t sequence = 0;

    if (err != OK ||
        store_load(coordinator->store, key, *waiter, &object, &sequence) == LOAD_READY) {
        request_on_loaded(coordinator, waiter->id, err, &object, sequence);
    }
}

void request_load(struct coordinator *coordinator, struct request *request,
                  enum request_state state)
{
    struct object object;
    uint64_t sequence = 0;
    const struct load_waiter waiter = {
        .on_load = on_load, .context = coordinator, .id = request->id};

    request->state = state;
    if (store_load(coordinator->store, request->op.key, waiter, &object, &sequence) == LOAD_READY) {
        request_on_loaded(coordinator, request->id, OK, &object, sequence);
    }
}
