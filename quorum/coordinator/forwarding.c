/* quorum/coordinator/forwarding.c - passes a request to a replica, which coordinates it. */
#include "quorum/coordinator/forwarding.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/restart.h"
#include "quorum/coordinator/uploading.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/env/relay.h"
#include "quorum/env/send.h"
#include "quorum/env/upload.h"
#include "quorum/vnode/settling.h"
#include "quorum/vnode/vnodes.h"

static struct request *forwarded_request(struct forward *forward)
{
    return CONTAINER_OF(forward, struct request, forward);
}

/* Return the time within which a replica must begin a write that is forwarded now with
 * `timeout_ms`, or 0 if that timeout is limit enough. A query gives the write no rank. */
static uint32_t term_ms_of(const struct env *env, const struct op *op, uint32_t timeout_ms)
{
    if (op->cutoff == NULL || op->step == OP_STEP_QUERY || !op_is_write(op->kind)) {
        return 0;
    }
    uint64_t end_ns = MIN(cutoff_term_end_ns(op->cutoff),
                          cutoff_after_ns(env->now.ns, env->config->request_timeout_ms));
    uint64_t term_ms = 1 + (end_ns - MIN(end_ns, env->now.ns)) / NS_PER_MS;

    return term_ms < timeout_ms ? (uint32_t)term_ms : 0;
}

static void send_forward(struct forward *forward, uint16_t member)
{
    struct coordinator *coordinator = forward->owner;
    struct request *request = forwarded_request(forward);
    struct env *env = coordinator->env;
    uint64_t left_ns =
        forward->pending.deadline_ns - MIN(env->now.ns, forward->pending.deadline_ns);
    struct message message = {
        .type = MESSAGE_FORWARD,
        .partition = request->partition,
        .request = forward->pending.id,
        .key = request->op.key,
        .forward.op = request->op,
        .forward.sent_ms = env->now.ns / NS_PER_MS,
        .forward.reachable = relay_reachable_replicas(env, request->partition),
    };

    ASSERT(member != env->options.self);
    if (request->op.step == OP_STEP_WRITE && request_is_overdue(coordinator, request)) {
        /* The request ends without the answers of the targets before `member`. */
        request->may_be_issued |= forward->targets_count > 1 || forward->has_lost_target;
    }
    if (request_fail_if_overdue(coordinator, request)) {
        return;
    }
    if (request->op.step == OP_STEP_QUERY && !key_is_range_tombstone(request->op.key)) {
        message.forward.op.value = (struct bytes){NULL, 0};
    } else if (request->op.step == OP_STEP_WRITE) { /* The query has dealt with these. */
        message.forward.op.want_old = message.forward.op.string_only = false;
        if (MUTANT(copy_gets_new_rank)) {
            message.forward.op.rank = rank_for_forwarding(env->options.actor, hlc_next(env, 0));
        }
    }
    if (request->op.step != OP_STEP_QUERY && request->upload != NULL) {
        /* Even a member that lacks the upload learns of it, so that it does not ask for one. */
        message.forward.upload = request->upload_name.id;
        if (upload_is_held(request->upload, member)) {
            message.forward.op.value = (struct bytes){NULL, 0};
        }
    }
    message.forward.op.timeout_ms = (uint32_t)MAX(left_ns / NS_PER_MS, 1U);
    message.forward.term_ms = term_ms_of(env, &request->op, message.forward.op.timeout_ms);
    env->stats.ops_forwarded++;
    latency_sent(&env->members[member].latencies[LATENCY_RESULT], message.request, env->now.ns);
    send_message(env, member, &message);
}

static void start_forward(struct coordinator *coordinator, struct request *request, uint16_t member,
                          uint64_t deadline_ns);

/* The replica that has made the query has the record in its cache, so it gets the version first. */
static void on_queried(struct coordinator *coordinator, struct request *request, uint16_t from,
                       const struct op_result *result)
{
    struct env *env = coordinator->env;
    struct op *op = &request->op;

    round_reset(&request->round); /* The replicas may have changed during the query. */
    if (uploading_start_if_needed(coordinator, request)) {
        return;
    }
    struct op_result *queried = arena_copy(&request->arena, result, sizeof(*result));
    queried->value = arena_copy_bytes(&request->arena, result->value);
    request->queried = queried;
    op->step = OP_STEP_WRITE;
    op->rank = rank_for_forwarding(env->options.actor, hlc_next(env, result->timestamp));
    op->context = arena_copy(&request->arena, result->context,
                             result->context_count * sizeof(struct seen_dot));
    op->context_count = result->context_count;
    if (op->keep_expiry) {
        op->expiry_ms = result->expiry_ms;
    }
    if (key_is_range_tombstone(op->key)) {
        op->value = queried->value;
    }
    uint64_t deadline_ns = request->forward.pending.deadline_ns;
    if (message_size_is_large(op->value.size, env->config->large_value_bytes)) {
        /* The value may have two links to cross, and no queue reports its progress. Each link
         * therefore gets a timeout. */
        deadline_ns = MAX(deadline_ns, env->now.ns + op->timeout_ms * NS_PER_MS * 2);
    }
    start_forward(coordinator, request, from, deadline_ns);
}

/* The restart of a member can make the clocks leap. If no replica has the version, a new query
 * gives it a rank that they accept. */
static bool needs_new_rank(const struct coordinator *coordinator, const struct request *request)
{
    return request->op.step == OP_STEP_WRITE && !request->may_be_issued &&
           request->op.rank.timestamp < settling_horizon(coordinator->env);
}

static enum forward_answer classify_result(enum outcome outcome, bool is_copy)
{
    if (outcome == OUTCOME_DONE) {
        return FORWARD_SERVED;
    }
    /* Another replica may reach more members, be less busy, or have disk space. */
    if (outcome == OUTCOME_NO_QUORUM || outcome == OUTCOME_BLOCKED || outcome == OUTCOME_BUSY ||
        (outcome == OUTCOME_UNCERTAIN && is_copy) || outcome == OUTCOME_DISK_FULL) {
        return FORWARD_REFUSED;
    }
    return FORWARD_FAILED;
}

/* Handle the result of a request that this node has forwarded to a replica.
 *
 * For example, n4 is no replica of k, and has forwarded a request to n1. If n1 replies
 * OUTCOME_BUSY, that is a refusal, and the request may go on to n2. If n1 has served the request,
 * n4 passes the result to its client. If n1 has served only the query of a write, n4 continues with
 * the write. But if n1 has ceased to be a replica meanwhile, the request starts again. */
static void on_forward_result(struct forward *forward, uint16_t from, const struct message *message)
{
    struct coordinator *coordinator = forward->owner;
    struct request *request = forwarded_request(forward);
    enum outcome outcome = message->result.outcome;
    bool is_copy = request->op.step == OP_STEP_WRITE;

    request->may_be_issued |= is_copy && (outcome == OUTCOME_UNCERTAIN || forward->has_lost_target);
    if (!forward_settle(forward, from, classify_result(outcome, is_copy))) {
        return;
    }
    stopwatch_charge_parts(&request->round.stopwatch, coordinator->env->now.ns,
                           &message->result.waits, WAIT_REPLICA);
    bool is_queried =
        outcome == OUTCOME_DONE && message->result.needs_write && request->op.step == OP_STEP_QUERY;
    /* A member that has ceased to be a replica during the query would refuse the version. */
    if (is_queried && replica_index(coordinator->env, request->partition, from) >= 0) {
        on_queried(coordinator, request, from, &message->result);
    } else if (is_queried ||
               (outcome == OUTCOME_NO_QUORUM && needs_new_rank(coordinator, request))) {
        round_return(&request->round, forward->pending.deadline_ns);
        restart_request(coordinator, request);
    } else {
        request->result = message->result;
        request_finish(coordinator, request, outcome);
    }
}

/* Begin again. This node may be a replica now, or the links may be too full for another copy of the
 * value. `is_congested` says that those of the coordinator are. */
static void restart_forwarded(struct coordinator *coordinator, struct request *request,
                              bool is_congested)
{
    restart_prepare(coordinator, request);
    bool has_receiver = (round_ready(&request->round) & ~round_self_bit(&request->round)) != 0;
    bool wants_upload = is_congested ? has_receiver : uploading_is_needed(coordinator, request);
    if (!wants_upload || !uploading_start(coordinator, request)) {
        coordinator->begin(coordinator, request);
    }
}

static void on_forward_end(struct forward *forward, enum forward_end end)
{
    struct request *request = forwarded_request(forward);

    request->may_be_issued |=
        request->op.step == OP_STEP_WRITE && (end == FORWARD_LOST || forward->has_lost_target);
    round_return(&request->round, forward->pending.deadline_ns);
    if (end == FORWARD_MOVED || end == FORWARD_CONGESTED) {
        restart_forwarded(forward->owner, request, end == FORWARD_CONGESTED);
    } else if (end == FORWARD_LOST && !forward->plan.repeatable) {
        request_fail(forward->owner, request, OUTCOME_UNCERTAIN, request->round.w.needed[0], 0);
    } else {
        bool is_slow = end == FORWARD_LOST && vnode_has_quorum(forward->vnodes, request->partition);
        request_fail(forward->owner, request, is_slow ? OUTCOME_SLOW_QUORUM : OUTCOME_NO_QUORUM,
                     request->round.r.needed[0], 0);
    }
}

static const struct forward_kind OPERATION = {MESSAGE_RESULT, send_forward, on_forward_result,
                                              on_forward_end};

/* Return the best replica that has the uploaded value, or QUORUM_MEMBER_NONE. */
static uint16_t choose_holder(struct coordinator *coordinator, const struct request *request)
{
    const struct replica_list *replicas = &coordinator->env->replicas[request->partition];
    struct forward_plan plan = request->forward.plan;

    for (unsigned i = 0; i < replicas->count; i++) {
        if (!upload_is_held(request->upload, replicas->members[i])) {
            mask_add(&plan.excluded, i);
        }
    }
    return forward_choose(coordinator->vnodes, &plan);
}

static void start_forward(struct coordinator *coordinator, struct request *request, uint16_t member,
                          uint64_t deadline_ns)
{
    const struct op *op = &request->op;
    bool only_reads = !op_is_write(op->kind) || op->step == OP_STEP_QUERY;
    uint64_t left_ns = deadline_ns - MIN(deadline_ns, coordinator->env->now.ns);

    request->forward = (struct forward){
        .kind = &OPERATION,
        .owner = coordinator,
        .vnodes = coordinator->vnodes,
        .plan = {.partition = request->partition,
                 .order = FORWARD_SPREAD,
                 .fullest = request_is_small(request) ? DISK_SPACE_CRITICAL : DISK_SPACE_OK,
                 .regional = request->round.options.scope == ROUND_REGIONAL,
                 .repeatable = only_reads || op->step == OP_STEP_WRITE,
                 .hedges = only_reads,
                 .may_upload = !only_reads && op->value.size > 0 && request->upload == NULL,
                 .patience_ns = left_ns / FORWARD_PATIENCE_SHARES},
        .parent = {QUORUM_MEMBER_NONE, op->parent},
    };
    if (member == QUORUM_MEMBER_NONE && request->upload != NULL) {
        member = choose_holder(coordinator, request);
    }
    forward_start(&request->forward, member, deadline_ns);
}

void forwarding_start(struct coordinator *coordinator, struct request *request)
{
    struct op *op = &request->op;

    ASSERT(request->origin.member == QUORUM_MEMBER_NONE);
    if (request_concerns_local_copy(request)) { /* Such an operation is retried later. */
        request_fail(coordinator, request, OUTCOME_NO_QUORUM, request->round.r.needed[0], 0);
        return;
    }
    if (op_takes_steps(op) && op->step == OP_STEP_ALL) {
        op->step = OP_STEP_QUERY;
    }
    request_move(coordinator, request, REQUEST_FORWARDED);
    round_leave(&request->round); /* The forwarder has the deadline and the events from now on. */
    start_forward(coordinator, request, QUORUM_MEMBER_NONE, request->round.pending.deadline_ns);
}

void forwarding_start_or_refuse(struct coordinator *coordinator, struct request *request,
                                enum refuse_reason reason)
{
    ASSERT(request->state != REQUEST_WRITING); /* The write would be applied twice. */
    if (request->origin.member == QUORUM_MEMBER_NONE) {
        forwarding_start(coordinator, request);
        return;
    }
    struct message refusal = {
        .type = MESSAGE_REFUSE, .partition = request->partition, .refusal.reason = reason};
    forward_reply(coordinator->env, request->origin, &refusal);
    request_discard(coordinator, request);
}

struct request *forwarding_accept(struct coordinator *coordinator, uint16_t from,
                                  const struct message *message)
{
    struct forward_origin origin = {from, message->request};
    struct op op = message->forward.op;

    ASSERT(message->type == MESSAGE_FORWARD);
    op.key = message->key;
    op.cutoff = NULL;
    op.relay = from;
    op.relay_reaches = message->forward.reachable;
    if (coordinator->env->requests_in_flight >= coordinator->env->config->requests_max) {
        struct message busy = {
            .type = MESSAGE_RESULT,
            .partition = message->partition,
            .key = message->key,
            .result = {.outcome = OUTCOME_BUSY, .slot = key_slot(op.key)},
        };
        forward_reply(coordinator->env, origin, &busy);
        return NULL;
    }
    struct request *request = request_new(
        coordinator, &op, MUTANT(region_of_coordinator) ? coordinator->env->options.self : from);
    request->origin = origin;
    request->upload_name = (struct message_upload_name){from, message->forward.upload};
    if (op_is_write(op.kind)) {
        uint32_t term_ms = message->forward.term_ms != 0 ? message->forward.term_ms : op.timeout_ms;
        request->start_by_ns =
            forward_start_by_ns(coordinator->env, from, message, message->forward.sent_ms, term_ms);
    }
    return request;
}

void forwarding_release(struct coordinator *coordinator)
{
    struct pending_iterator all = pending_iterate(coordinator->env, NULL);

    for (struct forward *forward;
         (forward = forward_next(coordinator->env, &OPERATION, &all)) != NULL;) {
        forward_cancel(forward);
        request_destroy(forwarded_request(forward));
    }
}
