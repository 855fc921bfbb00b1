/* txn/scheduler/scheduler.c - admits, routes, forwards and finishes jobs.
 *
 *     HELD -> INCOMING -> QUEUED <-> RUNNING -> SUSPENDED or AWAITING_MEMORY
 *                |
 *                +-> FORWARDED
 *
 * A job in any later state can return to INCOMING, and a job in any state but HELD can finish. */
#include "txn/scheduler/scheduler.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/key.h"
#include "quorum/vnode/vnodes.h"
#include "txn/commit/protocol.h"
#include "txn/scheduler/constants.h"
#include "txn/scheduler/executor.h"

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
    if (job->state == TXN_JOB_SUSPENDED) {
        txn_job_on_retry(job, scheduler->env);
    }
    txn_job_move(job, TXN_JOB_INCOMING, scheduler->env->now.ns);
    list_push_back(&scheduler->incoming, &job->link);
    wake(scheduler);
}

/* -- Finishing. */

/* A TXN_RESULT cannot be refused if the queue of its link is full. The origin of a job that only
 * reads can run it too, and then loads no more values at a time than fit in its memory. */
static bool would_crowd_link(const struct env *env, const struct txn_job *job)
{
    const struct quorum_io *io = &env->options.io;

    /* Later messages wait for a publication of this run, and a new run would have another id. */
    for (uint32_t i = 0; i < job->programs_count; i++) {
        if (job->programs[i].publication != 0) {
            return false;
        }
    }
    return job->read_only &&
           message_size_is_large(job->output.size, env->config->large_value_bytes) &&
           io->link_room != NULL && io->link_room(io->context, job->origin.member) == 0;
}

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
    case OUTCOME_POSTPONED:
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

/* Return the deadline of a job of this node whose time begins now. */
static uint64_t first_deadline_ns(const struct env *env, const struct txn_job *job)
{
    return env->now.ns + env->config->txn_time_max_ms * NS_PER_MS +
           (job->has_fixed_deadline ? 0 : txn_allowance_ns(job->keys_count));
}

static void adopt(struct txn_scheduler *scheduler, struct txn_job *job, uint64_t deadline_ns);

/* Make `rest`, which has taken over programs of `job`, the next job of their stream. */
static void adopt_rest(struct txn_scheduler *scheduler, struct txn_job *job, struct txn_job *rest,
                       uint64_t deadline_ns)
{
    rest->started_ms = job->started_ms;
    rest->suspects_until_ns = job->suspects_until_ns;
    rest->cutoff_ns = job->cutoff_ns;
    rest->stream = job->stream;
    rest->next_in_stream = job->next_in_stream;
    job->next_in_stream = rest;
    if (rest->next_in_stream == NULL) {
        map_set(&scheduler->streams, rest->stream, rest);
    }
    adopt(scheduler, rest, MIN(deadline_ns, rest->cutoff_ns));
    rest->stopwatch = job->stopwatch;
    rest->received_ns = job->received_ns; /* The list of all jobs is in this order. */
    list_remove(&rest->all);
    list_insert_before(job->all.next, &rest->all);
}

/* A script may be the reason why the other programs of its job have failed. They become the next
 * job of the stream, and have their whole time again. So have the later jobs without a script, if
 * they have waited for a long one. */
static void spare_plain_programs(struct txn_scheduler *scheduler, struct txn_job *job)
{
    struct env *env = scheduler->env;

    for (struct txn_job *later = job->next_in_stream; job->runs_long && later != NULL;
         later = later->next_in_stream) {
        if (!later->has_script) {
            txn_job_set_deadline(later, env, first_deadline_ns(env, later));
        }
    }
    struct txn_job *rest = txn_job_split(job);
    if (rest != NULL) {
        rest->claim.budget = env->options.budget; /* Its execution claims what `job` releases. */
        adopt_rest(scheduler, job, rest, first_deadline_ns(env, rest));
    }
}

/* One key can make every attempt fail, as when it is blocked. The other commands of a pipeline must
 * not fail with it. */
static bool divide(void *context, struct txn_job *job)
{
    struct txn_scheduler *scheduler = context;

    if (job->stream == 0 || job->programs_count == 1 || txn_job_is_in_doubt(job) ||
        MUTANT(key_fails_its_pipeline)) {
        return false;
    }
    struct txn_job *rest = txn_job_halve(job);
    if (rest == NULL) {
        return false;
    }
    uint64_t outer = tracer_enter(&scheduler->env->tracer, job->pending.trace.span);

    scheduler->programs_count -= rest->programs_count;
    adopt_rest(scheduler, job, rest, job->deadline_ns);
    txn_job_move(rest, TXN_JOB_HELD, scheduler->env->now.ns);
    tracer_leave(&scheduler->env->tracer, outer);
    return true;
}

/* Remove a job from the scheduler, and let the next job of its stream begin. */
static void unlink_job(struct txn_scheduler *scheduler, struct txn_job *job)
{
    ASSERT(scheduler->programs_count >= job->programs_count);
    scheduler->programs_count -= job->programs_count;
    budget_shrink(&job->claim, 0); /* The receiver of the output counts it from now on. */
    pending_remove(scheduler->env, &job->pending);
    timer_cancel(scheduler->env->timers, &job->patience);
    list_remove(&job->link);
    list_remove(&job->all);
    if (job->has_large_claim && job->state != TXN_JOB_AWAITING_MEMORY &&
        !list_empty(&scheduler->awaiting_memory)) {
        resume_awaiting_memory(scheduler);
    }
    if (job->next_in_stream != NULL) {
        submit(scheduler, job->next_in_stream);
    } else if (job->stream != 0) {
        map_remove(&scheduler->streams, job->stream);
    }
}

static void fail(struct txn_scheduler *scheduler, struct txn_job *job, enum outcome outcome);

/* Give back the postponed programs of `job`, and the later jobs of its stream. Their client must
 * know of them before an earlier result lets it start further requests. */
static void postpone_rest(struct txn_scheduler *scheduler, struct txn_job *job)
{
    struct txn_job *later = job->next_in_stream;

    job->next_in_stream = NULL;
    map_set(&scheduler->streams, job->stream, job);
    for (uint32_t i = 0; i < job->programs_count; i++) {
        if (job->programs[i].outcome == OUTCOME_POSTPONED) {
            const struct txn_result result = txn_job_result(job, i);
            job->programs[i].has_moved = true;
            deliver(scheduler->env, &job->programs[i].waiter, &result);
        }
    }
    while (later != NULL) {
        struct txn_job *next = later->next_in_stream;
        later->next_in_stream = NULL;
        later->stream = 0;
        fail(scheduler, later, OUTCOME_POSTPONED);
        later = next;
    }
}

static void finish(struct txn_scheduler *scheduler, struct txn_job *job,
                   struct message_txn_result reply)
{
    ASSERT(job->origin.member != QUORUM_MEMBER_NONE || !reply.declined);
    for (uint32_t i = 0; i < job->programs_count; i++) {
        struct txn_program *program = &job->programs[i];
        if (txn_job_is_in_doubt(job)) {
            program->outcome = OUTCOME_UNCERTAIN;
        }
        if (program->partition >= scheduler->env->options.partitions_count) {
            program->partition = 0; /* It is from a peer. */
        }
    }
    if (job->tries_once && job->origin.member == QUORUM_MEMBER_NONE &&
        job->programs[0].outcome == OUTCOME_CONFLICT) {
        txn_write_choice_on_conflict(&scheduler->write_choice, job->keys[0].key);
    }
    txn_job_charge(job, scheduler->env->now.ns);
    reply.waits = job->stopwatch.waits;
    if (job->stream != 0 && job->programs[job->programs_count - 1].outcome == OUTCOME_POSTPONED) {
        postpone_rest(scheduler, job);
    } else if (job->has_script && job->stream != 0 && !MUTANT(script_fails_its_job)) {
        uint64_t outer = tracer_enter(&scheduler->env->tracer, job->pending.trace.span);
        spare_plain_programs(scheduler, job);
        tracer_leave(&scheduler->env->tracer, outer);
    }
    unlink_job(scheduler, job);
    uint64_t outer = tracer_enter(&scheduler->env->tracer, job->pending.trace.span);
    if (job->origin.member != QUORUM_MEMBER_NONE) {
        reply.declined |= would_crowd_link(scheduler->env, job);
        send_reply(scheduler->env, job->origin, job, reply);
    }
    struct buf output =
        job->output; /* The job refers to the memory until the results are delivered. */
    struct refbuf *share = output.size >= REFBUF_SHARED_MIN ? refbuf_from_buf(&output) : NULL;
    if (job->origin.member == QUORUM_MEMBER_NONE) {
        for (uint32_t i = 0; i < job->programs_count; i++) {
            struct txn_result result = txn_job_result(job, i);
            result.share = share;
            if (!job->programs[i].has_moved) {
                deliver(scheduler->env, &job->programs[i].waiter, &result);
            }
        }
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
        job->deadline_ns <= scheduler->env->now.ns || txn_job_tries_once(job)) {
        return false;
    }
    LIST_FOR (item, &scheduler->jobs) {
        const struct txn_job *other = CONTAINER_OF(item, struct txn_job, all);
        if (other != job && other->has_large_claim && other->state != TXN_JOB_AWAITING_MEMORY &&
            other->state != TXN_JOB_HELD) {
            return true;
        }
    }
    return false;
}

/* A job waits for a missing quorum for its timeout, and for a slow one until its deadline. */
static bool may_be_suspended(const struct env *env, const struct txn_job *job)
{
    bool has_time =
        env->now.ns < job->suspects_until_ns || has_only_outcome(job, OUTCOME_SLOW_QUORUM);

    return has_time && env->now.ns < job->deadline_ns && env->drain_ns == UINT64_MAX &&
           !txn_job_tries_once(job);
}

/* Return true if no program found a quorum, and a replica that was missing may return soon. */
static bool awaits_suspects(const struct env *env, const struct txn_job *job)
{
    if (!may_be_suspended(env, job) || !has_only_outcome(job, OUTCOME_NO_QUORUM)) {
        return false;
    }
    uint32_t partition = job->programs[0].partition % env->options.partitions_count;
    unsigned count;
    const uint16_t *members = replicas_of(env, (uint16_t)partition, &count);
    for (unsigned i = 0; i < count; i++) {
        if (env->members[members[i]].silent) {
            return true;
        }
    }
    return false;
}

/* Finish a job that waits no longer. If a missing quorum has held up a pipeline, the job first runs
 * once more, so that only the programs which need that quorum fail. So does a script, which may
 * have used that quorum only to store its code, and any job that has met a disputed expiry. The job
 * of a peer returns to its origin instead, which may have the quorum. */
static void stop_waiting(struct txn_scheduler *scheduler, struct txn_job *job, bool contended)
{
    bool may_need_less = job->has_script || (job->stream != 0 && job->programs_count > 1);
    bool runs_again = has_only_outcome(job, OUTCOME_DISPUTED) ||
                      (may_need_less && has_only_outcome(job, OUTCOME_NO_QUORUM));

    if (runs_again && job->origin.member == QUORUM_MEMBER_NONE && !job->skips_missing &&
        job->deadline_ns > scheduler->env->now.ns && !MUTANT(key_fails_its_pipeline)) {
        job->skips_missing = true;
        submit(scheduler, job);
        return;
    }
    finish(scheduler, job,
           (struct message_txn_result){.contended = contended,
                                       .coordinator = scheduler->env->options.self});
}

/* The job of a peer does not wait for a quorum here, but returns to its origin. */
static void on_batch_finish(void *context, struct txn_job *job, bool contended)
{
    struct txn_scheduler *scheduler = context;
    struct env *env = scheduler->env;
    bool is_slow = has_only_outcome(job, OUTCOME_SLOW_QUORUM) &&
                   job->origin.member == QUORUM_MEMBER_NONE && !MUTANT(slow_quorum_is_missing);

    ASSERT(list_empty(&job->link));
    if (is_slow && txn_job_is_in_doubt(job)) {
        job->suspects_until_ns = env->now.ns + (REPEAT_PAUSE_MS + job->timeout_ms) * NS_PER_MS;
    }
    /* The client of a job in doubt could not act on a failure, so that job is repeated after any.
     */
    if ((is_slow || txn_job_is_in_doubt(job)) && may_be_suspended(env, job)) {
        txn_job_move(job, TXN_JOB_SUSPENDED, env->now.ns);
        pending_wake_at(env, &job->pending, env->now.ns + REPEAT_PAUSE_MS * NS_PER_MS);
    } else if (awaits_suspects(env, job)) {
        txn_job_move(job, TXN_JOB_SUSPENDED, env->now.ns);
        pending_wake_at(env, &job->pending, job->suspects_until_ns);
        env->stats.suspect_replica_waits++;
    } else if (has_only_outcome(job, OUTCOME_DISPUTED) && may_be_suspended(env, job)) {
        /* A node whose clock has just been set soon follows the others. */
        txn_job_move(job, TXN_JOB_SUSPENDED, env->now.ns);
        pending_wake_at(env, &job->pending, job->suspects_until_ns);
    } else if (awaits_memory(scheduler, job)) {
        struct list *queue = &scheduler->awaiting_memory;
        txn_job_move(job, TXN_JOB_AWAITING_MEMORY, env->now.ns);
        job->has_large_claim = true; /* Its end gives the next job its turn. */
        list_insert_before(job->has_awaited_memory ? queue->next : queue, &job->link);
    } else {
        stop_waiting(scheduler, job, contended);
    }
}

static void fail(struct txn_scheduler *scheduler, struct txn_job *job, enum outcome outcome)
{
    txn_job_fail(job, outcome,
                 job->keys_count > 0 ? partition_of_key(scheduler->env, job->keys[0].key) : 0);
    finish(scheduler, job,
           (struct message_txn_result){.coordinator = scheduler->env->options.self});
}

static void decline(struct txn_scheduler *scheduler, struct txn_job *job)
{
    finish(scheduler, job, (struct message_txn_result){.declined = true});
}

/* End a job that this node has not applied, and whose deadline has passed. A peer's job whose term
 * has ended first may have time left at its origin. */
static void expire(struct txn_scheduler *scheduler, struct txn_job *job)
{
    bool is_stopping = scheduler->env->now.ns >= scheduler->env->drain_ns;

    ASSERT(job->state == TXN_JOB_INCOMING || job->state == TXN_JOB_QUEUED);
    if (job->hops > 0 && job->deadline_ns == job->cutoff_ns) {
        decline(scheduler, job);
    } else if (job->client_cutoff_ns <= scheduler->env->now.ns) {
        fail(scheduler, job, OUTCOME_CLIENT_LEFT);
    } else {
        fail(scheduler, job, is_stopping ? OUTCOME_BUSY : OUTCOME_TIME_LIMIT);
    }
}

/* -- Forwarding. */

static struct txn_job *job_of(struct forward *forward)
{
    return CONTAINER_OF(forward, struct txn_job, forward);
}

/* Return the time at which the term of a job ends that is forwarded now. */
static uint64_t term_end_ns(const struct env *env, const struct txn_job *job)
{
    uint32_t timeout_ms = MIN(job->timeout_ms, env->config->request_timeout_ms);

    return MIN(job->cutoff_ns, cutoff_after_ns(env->now.ns, timeout_ms));
}

/* Return how long a commit can last that has begun in time. */
static uint64_t commit_ns(const struct txn_job *job)
{
    return txn_allowance_ns(job->keys_count) +
           ((uint64_t)job->timeout_ms + TXN_DECIDE_OVERTIME_MS) * NS_PER_MS;
}

static uint32_t ms_until(const struct env *env, uint64_t at_ns)
{
    return (uint32_t)MIN((at_ns - MIN(at_ns, env->now.ns)) / NS_PER_MS, (uint64_t)UINT32_MAX);
}

/* The home of a job is the partition of its first key, whose replicas normally vote anyway. Its
 * life covers the wait for the answer, and a repeat. */
static void give_id(struct txn_scheduler *scheduler, struct txn_job *job, uint64_t answer_ns)
{
    struct env *env = scheduler->env;
    uint64_t stamp = hlc_next(env, 0);
    uint64_t life_ms = (uint64_t)ms_until(env, answer_ns) + ms_until(env, job->deadline_ns);

    job->id = key_of_job(&job->arena, key_slot(job->keys[0].key), env->options.self, stamp);
    list_push_back(&scheduler->open, &job->open);
    const struct txn_job *oldest = CONTAINER_OF(scheduler->open.next, struct txn_job, open);
    job->times = (struct attempt_job){
        .sent = stamp, .floor = key_job_stamp(oldest->id), .end = stamp + (life_ms << 16)};
}

/* Route a job that has returned from a peer, and give it back the time that it has spent there. */
static void resubmit(struct txn_scheduler *scheduler, struct txn_job *job)
{
    struct env *env = scheduler->env;
    uint64_t away_ns = env->now.ns - job->forwarded_ns;

    ASSERT(job->state == TXN_JOB_FORWARDED);
    forward_cancel(&job->forward);
    txn_job_set_deadline(job, env, job->deadline_ns + away_ns);
    submit(scheduler, job);
}

/* Run a job at the node of its client, after no peer has applied it. */
static void take_back(struct txn_scheduler *scheduler, struct txn_job *job)
{
    txn_job_pin(job);
    txn_job_settle(job);
    resubmit(scheduler, job);
}

/* Find out what has become of a job whose outcome at a peer is unknown. Only its origin can. */
static void repeat(struct txn_scheduler *scheduler, struct txn_job *job)
{
    if (list_empty(&job->open)) {
        fail(scheduler, job, job->read_only ? OUTCOME_SCRIPT_LOST : OUTCOME_UNCERTAIN);
        return;
    }
    job->route = job->runs_long ? TXN_ROUTE_INQUIRY : TXN_ROUTE_REPEAT;
    job->suspects_until_ns = scheduler->env->now.ns + job->timeout_ms * NS_PER_MS;
    resubmit(scheduler, job);
}

static void send_job(struct forward *forward, uint16_t member)
{
    struct txn_scheduler *scheduler = forward->owner;
    struct txn_job *job = job_of(forward);
    struct env *env = scheduler->env;

    ASSERT(job->hops < FORWARD_HOPS_MAX);
    if (member == env->options.self) {
        take_back(scheduler, job);
        return;
    }
    env->stats.txn_forwarded += job->programs_count;
    struct message message = {.type = MESSAGE_TXN_FORWARD,
                              .request = forward->pending.id,
                              .txn_forward = txn_job_to_message(job, &env->step)};
    message.txn_forward.sent_ms = env->now.ns / NS_PER_MS;
    message.txn_forward.left_ms = ms_until(env, job->deadline_ns);
    uint64_t end_ns = term_end_ns(env, job);
    for (uint32_t i = 0; i < job->programs_count && !job->read_only; i++) {
        end_ns = MIN(end_ns, cutoff_term_end_ns(job->programs[i].cutoff));
    }
    message.txn_forward.term_ms = ms_until(env, end_ns);
    send_message(env, member, &message);
}

static void on_forward_end(struct forward *forward, enum forward_end end)
{
    if (end == FORWARD_LOST && !forward->plan.repeatable) {
        repeat(forward->owner, job_of(forward));
    } else {
        take_back(forward->owner, job_of(forward));
    }
}

static bool has_uncertain_result(const struct txn_job *job)
{
    for (uint32_t i = 0; i < job->programs_count; i++) {
        if (job->programs[i].outcome == OUTCOME_UNCERTAIN) {
            return true;
        }
    }
    return false;
}

/* Return true if the peer applied no program, for a reason that may not hold at this node. */
static bool peer_was_unable(const struct txn_job *job)
{
    for (uint32_t i = 0; i < job->programs_count; i++) {
        enum outcome outcome = job->programs[i].outcome;
        if (outcome != OUTCOME_NO_QUORUM && outcome != OUTCOME_DISK_FULL &&
            outcome != OUTCOME_UNREADABLE && outcome != OUTCOME_BUSY &&
            outcome != OUTCOME_NO_MEMORY && outcome != OUTCOME_BLOCKED) {
            return false;
        }
    }
    return true;
}

/* Tell the node of the client that it must not run the job again if this one is lost. */
static void on_long(void *context, struct txn_job *job)
{
    struct txn_scheduler *scheduler = context;

    job->runs_long = true;
    job->forward.plan = txn_route_plan(scheduler->env, job);
    if (job->origin.member != QUORUM_MEMBER_NONE) {
        forward_reply(scheduler->env, job->origin,
                      &(struct message){.type = MESSAGE_TXN_RESULT, .txn_result.runs_long = true});
    }
}

/* Any node can coordinate a job, so one that a peer could not run returns here. */
static void on_result(struct forward *forward, uint16_t from, const struct message *message)
{
    struct txn_scheduler *scheduler = forward->owner;
    struct txn_job *job = job_of(forward);
    struct message_txn_result reply = message->txn_result;

    if (reply.runs_long) {
        on_long(scheduler, job);
        return;
    }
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
    if (job->has_fixed_deadline) { /* It does not get back the time of the peer's attempts. */
        const uint32_t *us = reply.waits.us;
        uint64_t attempts_us = (uint64_t)us[WAIT_EXECUTION] + us[WAIT_DISK] + us[WAIT_REPLICA];
        job->forwarded_ns =
            MIN(job->forwarded_ns + attempts_us * NS_PER_US, scheduler->env->now.ns);
    }
    if (reply.declined || was_unable) {
        take_back(scheduler, job);
        return;
    }
    if (!list_empty(&job->open) && has_uncertain_result(job)) {
        repeat(scheduler, job);
        return;
    }
    if (reply.contended) {
        txn_routes_learn_job(&scheduler->routes, job, reply.coordinator);
    }
    finish(scheduler, job, reply);
}

static const struct forward_kind FORWARDED_JOB = {MESSAGE_TXN_RESULT, send_job, on_result,
                                                  on_forward_end};

static void forward_job(struct txn_scheduler *scheduler, struct txn_job *job, uint16_t target)
{
    struct env *env = scheduler->env;
    uint64_t answer_ns = term_end_ns(env, job) + commit_ns(job);

    if (job->hops == 0 && !job->read_only) {
        give_id(scheduler, job, answer_ns);
    }
    txn_job_move(job, TXN_JOB_FORWARDED, env->now.ns);
    job->sealed = true;
    job->forwarded_ns = env->now.ns;
    job->forward = (struct forward){.kind = &FORWARDED_JOB,
                                    .owner = scheduler,
                                    .vnodes = scheduler->routes.vnodes,
                                    .plan = txn_route_plan(env, job),
                                    .parent = {QUORUM_MEMBER_NONE, job->pending.id}};
    uint64_t outer = tracer_enter(&scheduler->env->tracer, job->pending.trace.span);
    forward_start(&job->forward, target, answer_ns);
    tracer_leave(&scheduler->env->tracer, outer);
}

/* -- Routing. */

static void route(struct txn_scheduler *scheduler, struct txn_job *job)
{
    struct env *env = scheduler->env;

    ASSERT(job->state == TXN_JOB_INCOMING);
    list_remove(&job->link);
    if (job->route == TXN_ROUTE_BACK) {
        decline(scheduler, job);
        return;
    }
    if (job->deadline_ns <= env->now.ns) {
        expire(scheduler, job);
        return;
    }
    uint16_t target = txn_routes_choose(&scheduler->routes, job);
    if (target != env->options.self) {
        forward_job(scheduler, job, target);
        return;
    }
    if (txn_job_tries_once(job) && txn_batches_use_key_of(&scheduler->batches, job)) {
        fail(scheduler, job, OUTCOME_CONFLICT);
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
    uint64_t end_ns = txn_clock_ns(scheduler->env) + TURN_MS * NS_PER_MS;
    unsigned yields = 0;

    ASSERT(!scheduler->in_turn);
    scheduler->in_turn = true;
    txn_batches_begin_turn(&scheduler->batches);
    /* Jobs are routed first, so that they join the batches that are about to run. */
    for (unsigned step = 0; step < STEPS_PER_TURN && yields < YIELDS_PER_TURN; step++) {
        if (!list_empty(&scheduler->incoming)) {
            struct txn_job *job = CONTAINER_OF(scheduler->incoming.next, struct txn_job, link);
            bool has_many_keys = txn_is_bulk(txn_cost(job->keys_count, 0));
            route(scheduler, job);
            /* Its keys have just been parsed and queued, and its attempt visits them all again. */
            if (has_many_keys) {
                break;
            }
        } else if (!txn_batches_run_next(&scheduler->batches, end_ns, &yields) ||
                   txn_clock_ns(scheduler->env) >= end_ns) {
            break;
        }
    }
    scheduler->in_turn = false;
    if (!list_empty(&scheduler->incoming) || txn_batches_have_work(&scheduler->batches)) {
        timer_set(scheduler->env->timers, timer, scheduler->env->now.ns + 1);
    }
}

/* -- Events of a job. */

/* End the pause of a job that is suspended, or that waits for memory. */
static void on_job_wake(struct pending_request *request)
{
    struct txn_scheduler *scheduler = request->context;
    struct txn_job *job = CONTAINER_OF(request, struct txn_job, pending);

    if (job->state == TXN_JOB_SUSPENDED && may_be_suspended(scheduler->env, job)) {
        submit(scheduler, job);
    } else if (job->state == TXN_JOB_SUSPENDED || job->state == TXN_JOB_AWAITING_MEMORY) {
        stop_waiting(scheduler, job, false /* contended */);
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

/* A job that tries once stands for a plain write, so its caller does not wait for as long as a
 * transaction can take. After one timeout, a job that has not begun makes way for that write, also
 * at a peer. After two, the caller is told that the outcome is unknown, wherever the job is. The
 * job then begins no further attempt, and ends unobserved. */
static void on_patience(void *context, struct timer *timer)
{
    struct txn_scheduler *scheduler = context;
    struct txn_job *job = CONTAINER_OF(timer, struct txn_job, patience);
    struct txn_program *program = &job->programs[0];
    struct env *env = scheduler->env;

    if (job->state == TXN_JOB_QUEUED && txn_job_tries_once(job)) {
        fail(scheduler, job, OUTCOME_TIME_LIMIT);
    } else if (env->now.ns < job->reply_by_ns) {
        timer_set(env->timers, timer, job->reply_by_ns);
    } else if (job->origin.member == QUORUM_MEMBER_NONE) {
        const struct txn_result result = {.outcome = OUTCOME_UNCERTAIN,
                                          .partition = partition_of_key(env, job->keys[0].key)};
        txn_job_cut_off(job, env, env->now.ns);
        program->has_moved = true;
        program->cutoff = NULL; /* It belongs to the caller. */
        uint64_t outer = tracer_enter(&env->tracer, job->pending.trace.span);
        deliver(env, &program->waiter, &result);
        tracer_leave(&env->tracer, outer);
    }
}

static void on_job_member(struct pending_request *request, struct member_change change)
{
    struct txn_job *job = CONTAINER_OF(request, struct txn_job, pending);

    (void)change;
    if (job->state == TXN_JOB_SUSPENDED) {
        submit(request->context, job);
    }
}

/* A step that takes very long looks like a pause of the process. If a program of the job ran in
 * that step, it may be the cause, so the job gets back only the time since the program last
 * stopped. */
static void on_job_resume(struct pending_request *request, uint64_t paused_ns)
{
    struct env *env = ((struct txn_scheduler *)request->context)->env;
    struct txn_job *job = CONTAINER_OF(request, struct txn_job, pending);
    uint64_t deadline_ns = job->deadline_ns;

    if (job->origin.member == QUORUM_MEMBER_NONE) { /* The time of a sender has run on. */
        deadline_ns += MIN(paused_ns, env->now.ns - MIN(env->now.ns, job->worked_until_ns));
        job->suspects_until_ns += paused_ns;
    }
    if (job->state == TXN_JOB_SUSPENDED && !txn_job_is_in_doubt(job)) {
        pending_wake_at(env, request, job->suspects_until_ns);
    }
    if (timer_at_ns(&job->patience) != UINT64_MAX) {
        job->reply_by_ns += paused_ns;
        timer_set(env->timers, &job->patience, timer_at_ns(&job->patience) + paused_ns);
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

/* A peer reports only the waits for a link or a lock, and not the steps between them. After each
 * report, it is therefore awaited for as long as after the job was sent. The time of the later jobs
 * of the stream begins again too. */
static void on_job_transit(struct pending_request *pending, enum transit_cause cause)
{
    struct txn_scheduler *scheduler = pending->context;
    struct txn_job *job = CONTAINER_OF(pending, struct txn_job, pending);
    struct env *env = scheduler->env;

    if (job->state == TXN_JOB_RUNNING) {
        txn_batches_on_transit(&scheduler->batches, job, cause);
    } else if (job->state == TXN_JOB_FORWARDED && job->forward.pending.id != 0) {
        uint64_t answer_ns = term_end_ns(env, job) + commit_ns(job);
        pending_set_deadline(env, &job->forward.pending,
                             MAX(job->forward.pending.deadline_ns, answer_ns));
        forward_note_transit(env, job->origin, cause);
        for (struct txn_job *later = job->next_in_stream; later != NULL;
             later = later->next_in_stream) {
            txn_job_set_deadline(later, env,
                                 MAX(later->deadline_ns, first_deadline_ns(env, later)));
        }
    }
}

static const struct pending_kind JOB = {
    .on_timeout = on_job_timeout,
    .on_wake = on_job_wake,
    .on_member = on_job_member,
    .on_resume = on_job_resume,
    .on_transit = on_job_transit,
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

/* Apply the cut-off of a program's client, now and whenever it moves. `cutoff` may be NULL. */
static void follow_cutoff(struct env *env, struct txn_job *job, struct cutoff *cutoff)
{
    if (cutoff != NULL) {
        cutoff->job_id = job->pending.id;
        txn_job_on_cutoff(job, env, cutoff);
    }
}

static void adopt(struct txn_scheduler *scheduler, struct txn_job *job, uint64_t deadline_ns)
{
    ASSERT(job->programs_count > 0);
    ASSERT(list_empty(&job->all));
    pending_add(scheduler->env, &job->pending, &JOB, scheduler, deadline_ns);
    job->deadline_ns = job->pending.deadline_ns;
    job->received_ns = scheduler->env->now.ns;
    job->stopwatch = stopwatch_start(scheduler->env->now.ns);
    list_push_back(&scheduler->jobs, &job->all);
    scheduler->programs_count += job->programs_count;
    for (uint32_t i = 0; i < job->programs_count; i++) {
        follow_cutoff(scheduler->env, job, job->programs[i].cutoff);
    }
    if (job->tries_once) {
        uint64_t timeout_ns = job->timeout_ms * NS_PER_MS;
        job->reply_by_ns = job->received_ns + 2 * timeout_ns;
        job->patience = (struct timer){.fire = on_patience, .context = scheduler};
        timer_set(scheduler->env->timers, &job->patience, job->received_ns + timeout_ns);
    }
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

/* A batch is indexed by the keys of its jobs, so a job that is queued takes no further programs. A
 * program must not get the cut-off of another client or of a pause, nor a read that of a write. */
static bool can_append(const struct txn_job *job, const struct txn_request *request,
                       uint64_t now_ns)
{
    uint64_t cutoff_ns = request->cutoff != NULL ? request->cutoff->at_ns : UINT64_MAX;

    ASSERT(job->next_in_stream == NULL);
    return !job->sealed && job->cutoff_ns >= cutoff_ns && job->cutoff_ns > now_ns &&
           (job->state == TXN_JOB_HELD || job->state == TXN_JOB_INCOMING) &&
           job->programs_count < TXN_JOB_PROGRAMS_MAX && request->token.id.size == 0 &&
           !txn_is_bulk(txn_cost((uint64_t)job->keys_count + request->keys_count,
                                 job->size + txn_request_size(request)));
}

void txn_scheduler_start(struct txn_scheduler *scheduler, const struct txn_request *request,
                         struct callback waiter)
{
    struct env *env = scheduler->env;
    enum outcome refusal = admit(scheduler, request);

    ASSERT(!request->tries_once || request->keys_count == 1);
    ASSERT(!request->tries_once || request->stream == 0);
    env_note_request(env);
    if (refusal != OUTCOME_DONE) {
        deliver(env, &waiter, &(struct txn_result){.outcome = refusal});
        return;
    }
    uint64_t stream = request->stream;
    struct txn_job *last = stream != 0 ? map_get(&scheduler->streams, stream) : NULL;
    if (last != NULL && can_append(last, request, env->now.ns) &&
        txn_job_claim(last, txn_request_size(request)) == OUTCOME_DONE) {
        txn_job_append(last, request, waiter);
        if (request->has_fixed_deadline) {
            txn_job_fix_deadline(last, env);
        }
        follow_cutoff(env, last, request->cutoff);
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
    job->suspects_until_ns =
        env->now.ns + (job->timeout_ms - MIN(job->timeout_ms, request->waited_ms)) * NS_PER_MS;
    job->stream = stream;
    job->has_fixed_deadline = request->has_fixed_deadline;
    job->tries_once = request->tries_once;
    adopt(scheduler, job, first_deadline_ns(env, job));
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
    /* An id excludes only other attempts, so the job must not share a batch with its repeat. */
    bool is_own = job->id.size > 0 && key_job_origin(job->id) == env->options.self;

    env_note_request(env);
    /* The sender of an old job has probably repeated it. Otherwise it takes it back. */
    if (is_own ||
        env->now.ns > forward_start_by_ns(env, from, message, body->sent_ms, body->timeout_ms) ||
        env->drain_ns != UINT64_MAX || !has_capacity(scheduler, job->programs_count) ||
        claim_memory(env, job) != OUTCOME_DONE) {
        send_reply(env, origin, NULL, (struct message_txn_result){.declined = true});
        txn_job_free(job);
        return;
    }
    job->origin = origin;
    job->sealed = true;
    job->cutoff_ns = forward_start_by_ns(env, from, message, body->sent_ms, body->term_ms);
    uint64_t deadline_ns = forward_start_by_ns(env, from, message, body->sent_ms, body->left_ms);
    adopt(scheduler, job, MIN(deadline_ns, job->cutoff_ns));
    submit(scheduler, job);
}

/* -- Other events. */

void txn_scheduler_on_cutoff(struct txn_scheduler *scheduler, const struct cutoff *cutoff)
{
    struct pending_request *pending = pending_find(scheduler->env, &JOB, cutoff->job_id);

    if (pending != NULL) {
        txn_job_on_cutoff(CONTAINER_OF(pending, struct txn_job, pending), scheduler->env, cutoff);
    }
}

void txn_scheduler_on_member(struct txn_scheduler *scheduler, uint16_t member, bool reconnected)
{
    if (!member_is_live(scheduler->env, member) || reconnected) {
        txn_reservations_on_lost(&scheduler->reservations, member);
    }
}

void txn_scheduler_on_message(struct txn_scheduler *scheduler, uint16_t from,
                              const struct message *message)
{
    ASSERT(from != scheduler->env->options.self);
    if (message->type == MESSAGE_TXN_FORWARD) {
        on_forward(scheduler, from, message);
    } else if (message->type == MESSAGE_TXN_RESULT) {
        (void)pending_on_response(scheduler->env, from, message);
    } else {
        struct txn_reservation reservation =
            txn_reservations_on_message(&scheduler->reservations, from, message);
        /* The keys of a large reservation would displace all other routes. */
        bool is_small = !txn_reservation_is_bulk(&reservation);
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

static void take_range_lock(void *protocol, uint64_t id, const void *result)
{
    (void)result;
    range_lock_take(protocol, id);
}

void txn_scheduler_lock_range(struct txn_scheduler *scheduler, const struct range_lock_query *query,
                              struct callback waiter)
{
    if (query->id != 0) {
        range_lock_release(scheduler->protocol, query->id, waiter);
        return;
    }
    uint64_t id = range_lock_new(scheduler->protocol, query, waiter);
    if (id != 0 && !txn_reservations_delay_flush(
                       &scheduler->reservations, query->databases,
                       (struct callback){take_range_lock, scheduler->protocol, id})) {
        range_lock_take(scheduler->protocol, id);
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

uint64_t txn_scheduler_oldest_ns(const struct txn_scheduler *scheduler)
{
    LIST_FOR (item, &scheduler->jobs) {
        const struct txn_job *job = CONTAINER_OF(item, struct txn_job, all);
        if (job->origin.member == QUORUM_MEMBER_NONE) {
            return job->received_ns;
        }
    }
    return UINT64_MAX;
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
                    .hooks = {on_batch_finish, submit, on_long, divide, wake, scheduler}},
        .turn = {.fire = on_turn, .context = scheduler},
    };
    txn_routes_init(&scheduler->routes, vnodes);
    txn_write_choice_init(&scheduler->write_choice, protocol);
    txn_reservations_init(&scheduler->reservations, env,
                          (struct txn_reservation_hooks){start_op, on_reservation_end, scheduler});
    txn_batches_init(&scheduler->batches);
    list_init(&scheduler->open);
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
        timer_cancel(scheduler->env->timers, &job->patience);
        list_remove(&job->link);
        list_remove(&job->all);
        txn_job_free(job);
    }
    timer_cancel(scheduler->env->timers, &scheduler->turn);
    map_release(&scheduler->streams);
    txn_reservations_release(&scheduler->reservations);
    txn_write_choice_release(&scheduler->write_choice);
    txn_routes_release(&scheduler->routes);
}
