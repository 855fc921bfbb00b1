/* quorum/scheduler/scheduler.c - admits, routes, forwards and finishes jobs.
 *
 *     HELD -> INCOMING -> QUEUED <-> RUNNING -> SUSPENDED or AWAITING_MEMORY
 *                |
 *                +-> FORWARDED
 *
 * A job in any later state can return to INCOMING, and a job in any state but HELD can finish. */
#include "quorum/scheduler/scheduler.h"

#include "base/time_units.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/scheduler/executor.h"
#include "quorum/txn/protocol.h"
#include "quorum/vnode/vnodes.h"

enum {
    REROUTE_MS = 20,
    STREAM_JOB_SIZE_MAX = 64 * 1024,
    STEPS_PER_TURN = 4096,
    YIELDS_PER_TURN = 4,
    TRANSFER_BYTES_PER_MS = 10000, /* A large job may take so much longer to arrive, */
    TRANSFER_MAX_MS = 2000,        /* up to this time. */
};

static void wake(void *context)
{
    struct txn_scheduler *scheduler = context;

    if (!scheduler->in_turn && timer_at_ns(&scheduler->turn) == UINT64_MAX) {
        timer_set(scheduler->env->timers, &scheduler->turn, scheduler->env->now.ns);
    }
}

/* Queue a job to be routed. */
static void submit(void *context, struct txn_job *job)
{
    struct txn_scheduler *scheduler = context;

    ASSERT(list_empty(&job->link));
    if (job->pending.id != 0 && job->pending.wake_ns != UINT64_MAX) {
        pending_wake_at(scheduler->env, &job->pending, UINT64_MAX);
    }
    txn_job_move(job, TXN_JOB_INCOMING, scheduler->env->now.ns);
    list_push_back(&scheduler->incoming, &job->link);
    wake(scheduler);
}

/* -- Finishing. */

static void send_reply(struct env *env, struct forward_origin origin, const struct txn_job *job,
                       struct message_txn_result reply)
{
    struct message message = {.type = MESSAGE_TXN_RESULT, .txn_result = reply};

    if (!reply.declined) {
        txn_job_put_results(job, &env->step, &message.txn_result);
        if (env->options.budget != NULL) {
            env->options.budget->sending += job->output.size;
        }
    }
    forward_reply(env, origin, &message);
}

static void deliver(struct env *env, const struct callback *waiter, const struct txn_result *result)
{
    struct quorum_stats *stats = &env->stats;

    switch (result->outcome) {
    case OUTCOME_DONE:
        stats->txn_commits += !result->replayed;
        stats->txn_token_replays += result->replayed;
        break;
    case OUTCOME_UNCERTAIN:
        stats->txn_uncertain++;
        break;
    case OUTCOME_KEYS_LIMIT:
    case OUTCOME_SIZE_LIMIT:
    case OUTCOME_TIME_LIMIT:
    case OUTCOME_MEMORY_LIMIT:
        stats->txn_limit_exceeded++;
        break;
    default:
        stats->txn_refused++;
        break;
    }
    callback_run(waiter, result);
}

/* Give the first job that waits for memory its turn. The others do not time out while their queue
 * advances. */
static void resume_awaiting_memory(struct txn_scheduler *scheduler)
{
    struct env *env = scheduler->env;
    uint64_t deadline_ns = env->now.ns + env->config->txn_time_max_ms * NS_PER_MS;
    struct txn_job *first = CONTAINER_OF(scheduler->awaiting_memory.next, struct txn_job, link);

    LIST_FOR (item, &scheduler->awaiting_memory) {
        struct txn_job *job = CONTAINER_OF(item, struct txn_job, link);
        if (!job->has_awaited_memory && job->deadline_ns > env->now.ns) {
            txn_job_set_deadline(job, env, MAX(job->deadline_ns, deadline_ns));
        }
    }
    first->has_awaited_memory = true;
    list_remove(&first->link);
    submit(scheduler, first);
}

/* Remove a job from the scheduler, and let the next job of its stream begin. */
static void unlink_job(struct txn_scheduler *scheduler, struct txn_job *job)
{
    ASSERT(scheduler->programs_count >= job->programs_count);
    scheduler->programs_count -= job->programs_count;
    budget_shrink(&job->claim, 0); /* The receiver of the output counts it from now on. */
    pending_remove(scheduler->env, &job->pending);
    list_remove(&job->link);
    list_remove(&job->all);
    if (job->is_large && job->state != TXN_JOB_AWAITING_MEMORY &&
        !list_empty(&scheduler->awaiting_memory)) {
        resume_awaiting_memory(scheduler);
    }
    if (job->next_in_stream != NULL) {
        submit(scheduler, job->next_in_stream);
    } else if (job->stream != 0) {
        map_remove(&scheduler->streams, job->stream);
    }
}

static void finish(struct txn_scheduler *scheduler, struct txn_job *job,
                   struct message_txn_result reply)
{
    ASSERT(job->origin.member != QUORUM_MEMBER_NONE || !reply.declined);
    if (job->is_repeat && job->needs_output && job->programs[0].outcome != OUTCOME_DONE) {
        txn_job_fail(job, OUTCOME_UNCERTAIN, job->programs[0].partition);
    }
    txn_job_charge(job, scheduler->env->now.ns);
    reply.waits = job->stopwatch.waits;
    unlink_job(scheduler, job);
    uint64_t outer = tracer_enter(&scheduler->env->tracer, job->pending.trace.span);
    if (job->origin.member != QUORUM_MEMBER_NONE) {
        send_reply(scheduler->env, job->origin, job, reply);
    }
    struct buf output =
        job->output; /* The job refers to the memory until the results are delivered. */
    struct refbuf *share = output.size >= REFBUF_SHARED_MIN ? refbuf_from_buf(&output) : NULL;
    for (uint32_t i = 0; job->origin.member == QUORUM_MEMBER_NONE && i < job->programs_count; i++) {
        struct txn_result result = txn_job_result(job, i);
        result.share = share;
        deliver(scheduler->env, &job->programs[i].waiter, &result);
    }
    tracer_leave(&scheduler->env->tracer, outer);
    job->output = output;
    refbuf_release(share);
    txn_job_free(job);
}

static bool has_only_outcome(const struct txn_job *job, enum outcome outcome)
{
    for (uint32_t i = 0; i < job->programs_count; i++) {
        if (job->programs[i].outcome != outcome) {
            return false;
        }
    }
    return true;
}

/* Return true if a client's job was refused memory, and the end of another job will free some. */
static bool awaits_memory(const struct txn_scheduler *scheduler, const struct txn_job *job)
{
    if (!has_only_outcome(job, OUTCOME_NO_MEMORY) || job->origin.member != QUORUM_MEMBER_NONE ||
        job->deadline_ns <= scheduler->env->now.ns) {
        return false;
    }
    LIST_FOR (item, &scheduler->jobs) {
        const struct txn_job *other = CONTAINER_OF(item, struct txn_job, all);
        if (other != job && other->is_large && other->state != TXN_JOB_AWAITING_MEMORY &&
            other->state != TXN_JOB_HELD) {
            return true;
        }
    }
    return false;
}

/* Return true if no program found a quorum, and a replica that was missing may return soon. */
static bool awaits_suspects(const struct env *env, const struct txn_job *job)
{
    if (env->now.ns >= MIN(job->suspects_until_ns, job->deadline_ns) ||
        env->drain_ns != UINT64_MAX || !has_only_outcome(job, OUTCOME_NO_QUORUM)) {
        return false;
    }
    unsigned count;
    const uint16_t *members = replicas_of(env, job->programs[0].partition, &count);
    for (unsigned i = 0; i < count; i++) {
        if (env->members[members[i]].silent) {
            return true;
        }
    }
    return false;
}

/* Return true for a router, and for a member before its first partition or after its last. */
static bool stores_no_partition(const struct env *env)
{
    for (uint32_t i = 0; !env->options.is_router && i < env->options.partitions_count; i++) {
        if (replica_index(env, (uint16_t)i, env->options.self) >= 0) {
            return false;
        }
    }
    return true;
}

/* Let a client's job that writes be forwarded whatever its size, if this node stores nothing: it
 * has no partition, or its disk is too full for a decision. */
static void forward_as_router(const struct txn_scheduler *scheduler, struct txn_job *job)
{
    if (!job->read_only && !job->was_forwarded && job->hops == 0 &&
        (!disk_space_here(scheduler->env, true /* deletes */) ||
         stores_no_partition(scheduler->env))) {
        job->from_router = true;
        job->local = false;
    }
}

/* A node that stores no partition cannot commit. If a job has failed for that reason, here or at a
 * peer, while its partition moved, route the job again after a pause and return true. */
static bool reroutes(struct txn_scheduler *scheduler, struct txn_job *job)
{
    struct env *env = scheduler->env;
    uint64_t at_ns = env->now.ns + REROUTE_MS * NS_PER_MS;

    if (!has_only_outcome(job, OUTCOME_NO_QUORUM)) {
        return false;
    }
    /* A job that was taken back from a peer may be forwarded again. */
    if (job->was_forwarded && job->origin.member == QUORUM_MEMBER_NONE &&
        env->now.ns < job->suspects_until_ns) {
        job->local = false;
    }
    forward_as_router(scheduler, job);
    if (job->origin.member != QUORUM_MEMBER_NONE || job->read_only ||
        !txn_route_may_forward(env, job) || at_ns >= job->deadline_ns ||
        !stores_no_partition(scheduler->env) ||
        job->programs[0].partition >= env->options.partitions_count ||
        !vnode_has_quorum(scheduler->routes.vnodes, job->programs[0].partition)) {
        return false;
    }
    txn_job_move(job, TXN_JOB_INCOMING, env->now.ns);
    pending_wake_at(env, &job->pending, at_ns);
    return true;
}

static void on_batch_finish(void *context, struct txn_job *job, bool contended)
{
    struct txn_scheduler *scheduler = context;
    struct env *env = scheduler->env;

    ASSERT(list_empty(&job->link));
    if (job->is_repeat && job->from_router && reroutes(scheduler, job)) {
        return; /* The other replicas suffice, so the job does not wait for the silent peer. */
    }
    if (awaits_suspects(env, job)) {
        txn_job_move(job, TXN_JOB_SUSPENDED, env->now.ns);
        pending_wake_at(env, &job->pending, job->suspects_until_ns);
        env->stats.suspect_replica_waits++;
    } else if (awaits_memory(scheduler, job)) {
        struct list *queue = &scheduler->awaiting_memory;
        txn_job_move(job, TXN_JOB_AWAITING_MEMORY, env->now.ns);
        job->is_large = true; /* Its end gives the next job its turn. */
        list_insert_before(job->has_awaited_memory ? queue->next : queue, &job->link);
    } else if (!reroutes(scheduler, job)) {
        finish(
            scheduler, job,
            (struct message_txn_result){.contended = contended, .coordinator = env->options.self});
    }
}

/* Finish a job with the results that it holds. */
static void give_up(struct txn_scheduler *scheduler, struct txn_job *job)
{
    finish(scheduler, job,
           (struct message_txn_result){.coordinator = scheduler->env->options.self});
}

static void fail(struct txn_scheduler *scheduler, struct txn_job *job, enum outcome outcome)
{
    txn_job_fail(job, outcome,
                 job->keys_count > 0 ? partition_of_key(scheduler->env, job->keys[0].key) : 0);
    give_up(scheduler, job);
}

/* Fail a job that has not been applied and whose deadline has passed. */
static void expire(struct txn_scheduler *scheduler, struct txn_job *job)
{
    bool is_stopping = scheduler->env->now.ns >= scheduler->env->drain_ns;

    ASSERT(job->state == TXN_JOB_INCOMING || job->state == TXN_JOB_QUEUED);
    fail(scheduler, job, is_stopping ? OUTCOME_BUSY : OUTCOME_TIME_LIMIT);
}

/* -- Forwarding. */

static struct txn_job *job_of(struct forward *forward)
{
    return CONTAINER_OF(forward, struct txn_job, forward);
}

/* Return until when the answer to a job is awaited. A peer may still be committing at the deadline
 * that the job has there. */
static uint64_t answer_deadline_ns(const struct txn_job *job, uint64_t deadline_ns)
{
    return deadline_ns + txn_allowance_ns(job->keys_count) +
           ((uint64_t)job->timeout_ms + TXN_DECIDE_OVERTIME_MS) * NS_PER_MS;
}

/* Return true if this node has given a forwarded job a token, and has not repeated the job yet. */
static bool may_repeat(const struct txn_job *job)
{
    return job->needs_output && job->has_own_token && !job->is_repeat;
}

/* Run a job here that no peer has applied, or that is repeated under its token. */
static void take_back(struct txn_scheduler *scheduler, struct txn_job *job)
{
    ASSERT(job->state == TXN_JOB_FORWARDED);
    forward_cancel(&job->forward);
    if (may_repeat(job)) {
        txn_job_remove_token(job);
    }
    job->local = true;
    submit(scheduler, job);
}

/* Run a job again whose outcome at a peer is unknown. If the peer has committed it, the token
 * yields its output. A router forwards a job again only until suspects_until_ns. The wait for a
 * silent peer has used up that time, so this function extends it. */
static void repeat(struct txn_scheduler *scheduler, struct txn_job *job)
{
    job->is_repeat = true;
    job->suspects_until_ns = scheduler->env->now.ns + job->timeout_ms * NS_PER_MS;
    take_back(scheduler, job);
}

static void send_job(struct forward *forward, uint16_t member)
{
    struct txn_scheduler *scheduler = forward->owner;
    struct txn_job *job = job_of(forward);
    struct env *env = scheduler->env;
    uint64_t left_ns = job->deadline_ns - MIN(job->deadline_ns, env->now.ns);

    ASSERT(job->hops < TXN_ROUTE_HOPS_MAX);
    if (member == env->options.self) {
        take_back(scheduler, job);
        return;
    }
    env->stats.txn_forwarded += job->programs_count;
    job->sent = (struct forward_origin){member, forward->pending.id};
    struct message message = {
        .type = MESSAGE_TXN_FORWARD,
        .request = forward->pending.id,
        .txn_forward = txn_job_to_message(
            job, (uint32_t)MIN(left_ns / NS_PER_MS, (uint64_t)UINT32_MAX), &env->step),
    };
    message.txn_forward.sent_ms = env->now.ns / NS_PER_MS;
    send_message(env, member, &message);
}

static void on_forward_end(struct forward *forward, enum forward_end end)
{
    struct txn_scheduler *scheduler = forward->owner;
    struct txn_job *job = job_of(forward);

    if (end == FORWARD_LOST && !job->read_only) {
        txn_abandoned_add(&scheduler->abandoned, job->sent.member, job->sent.id,
                          scheduler->env->now.ns);
    }
    if (end == FORWARD_LOST && may_repeat(job)) {
        repeat(scheduler, job);
    } else if (end == FORWARD_LOST && !forward->plan.repeatable) {
        fail(scheduler, job, OUTCOME_UNCERTAIN);
    } else {
        take_back(scheduler, job);
    }
}

/* Return true if the peer applied no program, for a reason that may not hold at this node. */
static bool peer_was_unable(const struct txn_job *job)
{
    for (uint32_t i = 0; i < job->programs_count; i++) {
        enum outcome outcome = job->programs[i].outcome;
        if (outcome != OUTCOME_NO_QUORUM && outcome != OUTCOME_DISK_FULL &&
            outcome != OUTCOME_BUSY && outcome != OUTCOME_NO_MEMORY) {
            return false;
        }
    }
    return true;
}

/* Any node can coordinate a job, so one that a peer could not run returns here. */
static void on_result(struct forward *forward, uint16_t from, const struct message *message)
{
    struct txn_scheduler *scheduler = forward->owner;
    struct txn_job *job = job_of(forward);
    struct message_txn_result reply = message->txn_result;

    if (!txn_job_take_results(job, &reply)) {
        forward_expire(forward);
        return;
    }
    bool was_unable = !reply.declined && peer_was_unable(job);
    if (was_unable) {
        txn_routes_forget(&scheduler->routes, from);
    }
    if (!forward_settle(forward, from,
                        reply.declined || was_unable ? FORWARD_FAILED : FORWARD_SERVED)) {
        return;
    }
    stopwatch_charge_parts(&job->stopwatch, scheduler->env->now.ns, &reply.waits, WAIT_REPLICA);
    if (may_repeat(job) && !reply.declined) {
        if (job->programs[0].outcome == OUTCOME_UNCERTAIN) {
            repeat(scheduler, job);
            return;
        }
        txn_job_remove_token(job);
        reply.declined = job->programs[0].outcome != OUTCOME_DONE; /* Perhaps due to the token. */
    }
    if (reply.declined || was_unable) {
        if (reply.declined || !reroutes(scheduler, job)) {
            take_back(scheduler, job);
        }
        return;
    }
    for (uint32_t i = 0; i < job->programs_count; i++) {
        if (job->programs[i].partition >= scheduler->env->options.partitions_count) {
            job->programs[i].partition = 0;
        }
    }
    if (reply.contended) {
        txn_routes_learn_job(&scheduler->routes, job, reply.coordinator);
    }
    finish(scheduler, job, reply);
}

static const struct forward_kind FORWARDED_JOB = {MESSAGE_TXN_RESULT, send_job, on_result,
                                                  on_forward_end};

static void forward_job(struct txn_scheduler *scheduler, struct txn_job *job, uint16_t target,
                        bool can_commit)
{
    if (job->needs_output && job->programs_count == 1 && !job->was_forwarded) {
        txn_job_add_token(job, scheduler->env->options.actor, env_next_id(scheduler->env));
    }
    txn_job_move(job, TXN_JOB_FORWARDED, scheduler->env->now.ns);
    job->sealed = job->was_forwarded = true;
    job->forward = (struct forward){.kind = &FORWARDED_JOB,
                                    .owner = scheduler,
                                    .vnodes = scheduler->routes.vnodes,
                                    .plan = txn_route_plan(scheduler->env, job, can_commit)};
    uint64_t outer = tracer_enter(&scheduler->env->tracer, job->pending.trace.span);
    forward_start(&job->forward, target, answer_deadline_ns(job, job->deadline_ns));
    tracer_leave(&scheduler->env->tracer, outer);
}

/* -- Routing. */

static void route(struct txn_scheduler *scheduler, struct txn_job *job)
{
    struct env *env = scheduler->env;

    ASSERT(job->state == TXN_JOB_INCOMING);
    list_remove(&job->link);
    if (job->origin.member != QUORUM_MEMBER_NONE && job->local) {
        finish(scheduler, job, (struct message_txn_result){.declined = true});
        return;
    }
    if (job->deadline_ns <= env->now.ns) {
        expire(scheduler, job);
        return;
    }
    bool can_commit = !stores_no_partition(scheduler->env);
    forward_as_router(scheduler, job);
    uint16_t target = txn_routes_choose(&scheduler->routes, job, can_commit);
    if (target != env->options.self) {
        forward_job(scheduler, job, target, can_commit);
        return;
    }
    txn_batches_add(&scheduler->batches, job);
    for (uint32_t i = 0; i < job->programs_count; i++) {
        if (job->programs[i].reports_batch) {
            job->programs[i].reports_batch = false;
            callback_run(&job->programs[i].waiter, NULL);
        }
    }
}

static void on_turn(void *context, struct timer *timer)
{
    struct txn_scheduler *scheduler = context;
    unsigned yields = 0;

    ASSERT(!scheduler->in_turn);
    scheduler->in_turn = true;
    txn_batches_begin_turn(&scheduler->batches);
    /* Jobs are routed first, so that they join the batches that are about to run. */
    for (unsigned step = 0; step < STEPS_PER_TURN && yields < YIELDS_PER_TURN; step++) {
        if (!list_empty(&scheduler->incoming)) {
            route(scheduler, CONTAINER_OF(scheduler->incoming.next, struct txn_job, link));
        } else if (!txn_batches_run_next(&scheduler->batches, &yields)) {
            break;
        }
    }
    scheduler->in_turn = false;
    if (!list_empty(&scheduler->incoming) || txn_batches_have_work(&scheduler->batches)) {
        timer_set(scheduler->env->timers, timer, scheduler->env->now.ns + 1);
    }
}

/* -- Events of a job. */

/* End the pause of a job that waits for suspect replicas, or for its partition to move. */
static void on_job_wake(struct pending_request *request)
{
    struct txn_job *job = CONTAINER_OF(request, struct txn_job, pending);

    if (job->state == TXN_JOB_SUSPENDED || job->state == TXN_JOB_AWAITING_MEMORY) {
        give_up(request->context, job);
    } else if (job->state == TXN_JOB_INCOMING && list_empty(&job->link)) {
        submit(request->context, job);
    }
}

/* In the other states, the attempt, the forwarder or the next routing ends the job. */
static void on_job_timeout(struct pending_request *request)
{
    struct txn_scheduler *scheduler = request->context;
    struct txn_job *job = CONTAINER_OF(request, struct txn_job, pending);

    if (scheduler->env->now.ns < scheduler->env->drain_ns) {
        pending_set_deadline(scheduler->env, request, UINT64_MAX);
    } else {
        pending_remove(scheduler->env, request);
    }
    if (job->state == TXN_JOB_QUEUED) {
        expire(scheduler, job);
    } else {
        on_job_wake(request);
    }
}

/* A member that has lost touch with this node soon reports its jobs as uncertain. They must not be
 * applied long after that, over the later writes of their clients. */
static void on_origin_lost(struct env *env, struct txn_job *job)
{
    txn_job_cut_off(job, env, env->now.ns + job->timeout_ms * NS_PER_MS);
}

static void on_job_member(struct pending_request *request, struct member_change change)
{
    struct txn_scheduler *scheduler = request->context;
    struct txn_job *job = CONTAINER_OF(request, struct txn_job, pending);
    struct env *env = scheduler->env;

    if (job->origin.member == change.member &&
        (!member_is_live(env, change.member) || change.reconnected)) {
        on_origin_lost(env, job);
    }
    if (job->state == TXN_JOB_SUSPENDED) {
        submit(scheduler, job);
    }
}

static void on_job_resume(struct pending_request *request, uint64_t paused_ns)
{
    struct env *env = ((struct txn_scheduler *)request->context)->env;
    struct txn_job *job = CONTAINER_OF(request, struct txn_job, pending);
    uint64_t deadline_ns = job->deadline_ns;

    if (job->origin.member == QUORUM_MEMBER_NONE) { /* The time of a sender has run on. */
        deadline_ns += paused_ns;
        job->suspects_until_ns += paused_ns;
    } else if (paused_ns >= job->timeout_ms * NS_PER_MS) {
        on_origin_lost(env, job); /* The sender waits no longer than that for a suspect member. */
    }
    if (job->state == TXN_JOB_SUSPENDED) {
        pending_wake_at(env, request, job->suspects_until_ns);
    }
    if (env_pause_is_long(paused_ns)) {
        txn_job_cut_off(job, env, env->now.ns);
    }
    txn_job_set_deadline(job, env, deadline_ns);
}

/* A stopping node does not wait for suspect replicas. */
static void on_job_drain(struct pending_request *pending)
{
    struct txn_scheduler *scheduler = pending->context;
    struct txn_job *job = CONTAINER_OF(pending, struct txn_job, pending);

    txn_job_set_deadline(job, scheduler->env, job->deadline_ns);
    if (job->state == TXN_JOB_SUSPENDED) {
        submit(scheduler, job);
    }
}

static const struct pending_kind JOB = {
    .on_timeout = on_job_timeout,
    .on_wake = on_job_wake,
    .on_member = on_job_member,
    .on_resume = on_job_resume,
    .on_drain = on_job_drain,
};

/* -- Admission. */

static bool has_capacity(const struct txn_scheduler *scheduler, size_t programs_count)
{
    return scheduler->programs_count + programs_count <= scheduler->env->config->requests_max;
}

/* Make the first claim of a job. Return OUTCOME_DONE, or the reason for refusing the job. */
static enum outcome claim_memory(const struct env *env, struct txn_job *job)
{
    job->claim.budget = env->options.budget;
    return txn_job_claim(job, 0);
}

static void adopt(struct txn_scheduler *scheduler, struct txn_job *job, uint64_t deadline_ns)
{
    ASSERT(job->programs_count > 0);
    ASSERT(list_empty(&job->all));
    pending_add(scheduler->env, &job->pending, &JOB, scheduler, deadline_ns);
    job->deadline_ns = job->pending.deadline_ns;
    job->stopwatch = stopwatch_start(scheduler->env->now.ns);
    list_push_back(&scheduler->jobs, &job->all);
    scheduler->programs_count += job->programs_count;
}

/* Return OUTCOME_DONE if the request is admitted, and otherwise the reason for refusing it. */
static enum outcome admit(const struct txn_scheduler *scheduler, const struct txn_request *request)
{
    const struct env *env = scheduler->env;
    size_t spliced_size = request->splices != NULL ? request->splices->size : 0;

    if (request->program.size + spliced_size > env->config->txn_bytes_max ||
        request->token.id.size > TXN_TOKEN_SIZE_MAX) {
        return OUTCOME_SIZE_LIMIT;
    }
    if (env->now.ns >= env->drain_ns || !has_capacity(scheduler, 1)) {
        return OUTCOME_BUSY;
    }
    return OUTCOME_DONE;
}

/* A batch is indexed by the keys of its jobs, so a job that is queued takes no further programs. */
static bool can_append(const struct txn_job *job, const struct txn_request *request)
{
    ASSERT(job->next_in_stream == NULL);
    return !job->sealed && !txn_job_has_cutoff(job) &&
           (job->state == TXN_JOB_HELD || job->state == TXN_JOB_INCOMING) &&
           (!job->read_only ||
            job->has_script == request->has_script) && /* See txn_job_is_repeatable. */
           job->programs_count < TXN_JOB_PROGRAMS_MAX &&
           request->token.id.size == 0 &&
           (request->local || !(job->needs_output || request->needs_output)) &&
           job->size + txn_request_size(request) <= STREAM_JOB_SIZE_MAX &&
           job->keys_count + request->keys_count <= TXN_ROUTE_KEYS_MAX;
}

void txn_scheduler_start(struct txn_scheduler *scheduler, const struct txn_request *request,
                         struct callback waiter)
{
    struct env *env = scheduler->env;
    enum outcome refusal = admit(scheduler, request);

    env_note_request(env);
    if (refusal != OUTCOME_DONE) {
        deliver(env, &waiter, &(struct txn_result){.outcome = refusal});
        return;
    }
    uint64_t stream = request->stream;
    struct txn_job *last = stream != 0 ? map_get(&scheduler->streams, stream) : NULL;
    if (last != NULL && can_append(last, request) &&
        txn_job_claim(last, txn_request_size(request)) == OUTCOME_DONE) {
        txn_job_append(last, request, waiter);
        pending_join_trace(env, &last->pending);
        scheduler->programs_count++;
        return;
    }
    struct txn_job *job = txn_job_new();
    txn_job_append(job, request, waiter);
    refusal = claim_memory(env, job);
    if (refusal != OUTCOME_DONE) {
        txn_job_free(job);
        deliver(env, &waiter, &(struct txn_result){.outcome = refusal});
        return;
    }
    job->started_ms = env->now.wall_ms;
    job->suspects_until_ns = env->now.ns + job->timeout_ms * NS_PER_MS;
    job->stream = stream;
    adopt(scheduler, job,
          env->now.ns + env->config->txn_time_max_ms * NS_PER_MS +
              txn_allowance_ns(job->keys_count));
    if (stream != 0) {
        map_set(&scheduler->streams, stream, job);
    }
    if (last != NULL) {
        ASSERT(last->next_in_stream == NULL);
        last->next_in_stream = job;
        txn_job_move(job, TXN_JOB_HELD, env->now.ns);
    } else {
        submit(scheduler, job);
    }
}

static void on_forward(struct txn_scheduler *scheduler, uint16_t from,
                       const struct message *message)
{
    struct env *env = scheduler->env;
    struct forward_origin origin = {from, message->request};
    const struct message_txn_forward *body = &message->txn_forward;
    struct txn_job *job = txn_job_from_message(body);
    uint64_t transfer_ns =
        MIN(job->size / TRANSFER_BYTES_PER_MS, (size_t)TRANSFER_MAX_MS) * NS_PER_MS;

    env_note_request(env);
    /* The sender of an old job may have reported it as uncertain. Otherwise it takes it back. */
    if (env->now.ns > forward_start_by_ns(env, from, message, body->sent_ms, body->timeout_ms) +
                          transfer_ns ||
        env->drain_ns != UINT64_MAX || !has_capacity(scheduler, job->programs_count) ||
        claim_memory(env, job) != OUTCOME_DONE) {
        send_reply(env, origin, NULL, (struct message_txn_result){.declined = true});
        txn_job_free(job);
        return;
    }
    job->origin = origin;
    job->sealed = true;
    adopt(scheduler, job, forward_start_by_ns(env, from, message, body->sent_ms, body->left_ms));
    if (!member_is_live(env, from)) {
        on_origin_lost(env, job);
    }
    submit(scheduler, job);
}

/* -- Other events. */

/* A peer that repeats a slow attempt has extended the deadlines of its jobs. Go on waiting for the
 * forwarded jobs that may be among them. */
static void await_reservation(struct txn_scheduler *scheduler,
                              const struct txn_reservation *reservation)
{
    struct env *env = scheduler->env;
    uint64_t until_ns = env->now.ns + txn_reservation_ns(env, reservation);

    LIST_FOR (item, &scheduler->jobs) {
        struct txn_job *job = CONTAINER_OF(item, struct txn_job, all);
        if (job->state == TXN_JOB_FORWARDED && job->started_ms >= reservation->started_ms &&
            job->deadline_ns < until_ns) {
            txn_job_set_deadline(job, env, until_ns);
            forward_extend(&job->forward, answer_deadline_ns(job, until_ns));
        }
    }
}

void txn_scheduler_on_member(struct txn_scheduler *scheduler, uint16_t member, bool reconnected)
{
    if (!member_is_live(scheduler->env, member) || reconnected) {
        txn_reservations_on_lost(&scheduler->reservations, member);
    }
    if (reconnected ||
        (!member_is_live(scheduler->env, member) && !scheduler->env->members[member].silent)) {
        txn_abandoned_clear(&scheduler->abandoned, member);
    }
}

void txn_scheduler_on_message(struct txn_scheduler *scheduler, uint16_t from,
                              const struct message *message)
{
    ASSERT(from != scheduler->env->options.self);
    if (message->type == MESSAGE_TXN_FORWARD) {
        on_forward(scheduler, from, message);
    } else if (message->type == MESSAGE_TXN_RESULT) {
        if (!pending_on_response(scheduler->env, from, message)) {
            txn_abandoned_remove(&scheduler->abandoned, from, message->request);
        }
    } else {
        struct txn_reservation reservation =
            txn_reservations_on_message(&scheduler->reservations, from, message);
        if (reservation.hashes_count > 0 && reservation.hold_ms >= TXN_SLOW_ATTEMPT_MS) {
            await_reservation(scheduler, &reservation);
        }
        /* The keys of a large reservation would displace all other routes. */
        bool is_small = reservation.keys_count <= TXN_RESERVATION_SMALL_MAX;
        for (uint32_t i = 0; is_small && i < reservation.hashes_count; i++) {
            txn_routes_learn(&scheduler->routes, reservation.hashes[i], from);
        }
    }
}

static void start_op(void *context, const struct op *op, struct callback waiter)
{
    struct txn_scheduler *scheduler = context;

    coordinator_start(scheduler->coordinator, op, waiter);
}

void txn_scheduler_start_op(struct txn_scheduler *scheduler, const struct op *op,
                            struct callback waiter)
{
    if (!txn_reservations_delay_write(&scheduler->reservations, op, waiter)) {
        start_op(scheduler, op, waiter);
    }
}

static void on_reservation_end(void *context)
{
    struct txn_scheduler *scheduler = context;

    txn_batches_unblock(&scheduler->batches);
}

bool txn_scheduler_is_idle(const struct txn_scheduler *scheduler)
{
    return list_empty(&scheduler->jobs) && scheduler->reservations.writes_count == 0;
}

void txn_scheduler_init(struct txn_scheduler *scheduler, struct vnodes *vnodes,
                        struct coordinator *coordinator, struct txn_protocol *protocol)
{
    struct env *env = vnodes->env;

    *scheduler = (struct txn_scheduler){
        .env = env,
        .coordinator = coordinator,
        .protocol = protocol,
        .batches = {.env = env,
                    .protocol = protocol,
                    .routes = &scheduler->routes,
                    .reservations = &scheduler->reservations,
                    .hooks = {on_batch_finish, submit, wake, scheduler}},
        .turn = {.fire = on_turn, .context = scheduler},
    };
    txn_routes_init(&scheduler->routes, vnodes);
    txn_reservations_init(&scheduler->reservations, env,
                          (struct txn_reservation_hooks){start_op, on_reservation_end, scheduler});
    txn_batches_init(&scheduler->batches);
    txn_abandoned_init(&scheduler->abandoned);
    list_init(&scheduler->jobs);
    list_init(&scheduler->incoming);
    list_init(&scheduler->awaiting_memory);
    map_init(&scheduler->streams);
}

void txn_scheduler_release(struct txn_scheduler *scheduler)
{
    txn_batches_release(&scheduler->batches);
    LIST_FOR_SAFE (item, after, &scheduler->jobs) {
        struct txn_job *job = CONTAINER_OF(item, struct txn_job, all);
        forward_cancel(&job->forward);
        pending_remove(scheduler->env, &job->pending);
        list_remove(&job->link);
        list_remove(&job->all);
        txn_job_free(job);
    }
    timer_cancel(scheduler->env->timers, &scheduler->turn);
    map_release(&scheduler->streams);
    txn_abandoned_release(&scheduler->abandoned);
    txn_reservations_release(&scheduler->reservations);
    txn_routes_release(&scheduler->routes);
}
