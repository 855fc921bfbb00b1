/* quorum/scheduler/scheduler.c - admits, routes, forwards and finishes jobs.
 *
 *     HELD -> INCOMING -> QUEUED <-> RUNNING -> SUSPENDED
 *                |
 *                +-> FORWARDED
 *
 * A job in any later state can return to INCOMING, and a job in any state but HELD can finish. */
#include "quorum/scheduler/scheduler.h"

#include "base/hash.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/scheduler/executor.h"
#include "quorum/txn/protocol.h"
#include "quorum/vnode/status.h"

enum {
    REROUTE_MS = 20,
    NS_PER_MS = 1000000,
    STREAM_JOB_SIZE_MAX = 64 * 1024,
    STEPS_PER_TURN = 4096,
    YIELDS_PER_TURN = 4,
    FORWARD_DELAY_MAX_MS = 2000, /* Added to the lower bound of the time at which a peer sent. */
    RESUME_GUARD_MS = 200, /* For this long after a pause, a forwarded job may be an old one. */
};

static void wake(void *context)
{
    struct txn_scheduler *scheduler = context;

    if (!scheduler->in_turn && scheduler->turn.item.place == 0) {
        timer_set(scheduler->env->timers, &scheduler->turn, scheduler->env->now.ns);
    }
}

/* Queue a job to be routed. */
static void submit(void *context, struct txn_job *job)
{
    struct txn_scheduler *scheduler = context;

    ASSERT(list_empty(&job->link));
    timer_cancel(scheduler->env->timers, &job->timer);
    txn_job_move(job, TXN_JOB_INCOMING, scheduler->env->now.ns);
    list_push_back(&scheduler->incoming, &job->link);
    wake(scheduler);
}

/* -- Finishing. */

static void send_reply(struct env *env, uint16_t to, uint64_t id, const struct txn_job *job,
                       struct message_txn_result reply)
{
    struct message message = {.type = MESSAGE_TXN_RESULT, .request = id, .txn_result = reply};

    ASSERT(to != env->options.self);
    if (!reply.declined) {
        txn_job_put_results(job, &env->step, &message.txn_result);
        if (env->options.budget != NULL) {
            env->options.budget->sending += job->output.size;
        }
    }
    send_message(env, to, &message);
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

/* Remove a job from the scheduler, and let the next job of its stream begin. */
static void unlink_job(struct txn_scheduler *scheduler, struct txn_job *job)
{
    ASSERT(scheduler->programs_count >= job->programs_count);
    scheduler->programs_count -= job->programs_count;
    budget_shrink(&job->claim, 0); /* The receiver of the output counts it from now on. */
    timer_cancel(scheduler->env->timers, &job->timer);
    list_remove(&job->link);
    list_remove(&job->all);
    if (job->follower != NULL) {
        submit(scheduler, job->follower);
    } else if (job->stream != 0) {
        map_remove(&scheduler->streams, job->stream);
    }
}

static void finish(struct txn_scheduler *scheduler, struct txn_job *job,
                   struct message_txn_result reply)
{
    ASSERT(job->origin != QUORUM_MEMBER_NONE || !reply.declined);
    txn_job_charge(job, scheduler->env->now.ns);
    reply.waits = job->stopwatch.waits;
    unlink_job(scheduler, job);
    if (job->origin != QUORUM_MEMBER_NONE) {
        send_reply(scheduler->env, job->origin, job->origin_id, job, reply);
    }
    for (uint32_t i = 0; job->origin == QUORUM_MEMBER_NONE && i < job->programs_count; i++) {
        struct txn_result result = txn_job_result(job, i);
        deliver(scheduler->env, &job->programs[i].waiter, &result);
    }
    txn_job_free(job);
}

/* Return true if no program found a quorum, and a replica that was missing may return soon. */
static bool awaits_suspects(const struct env *env, const struct txn_job *job)
{
    if (env->now.ns >= job->suspects_until_ns || env->drain_ns != UINT64_MAX) {
        return false;
    }
    for (uint32_t i = 0; i < job->programs_count; i++) {
        if (job->programs[i].outcome != OUTCOME_NO_QUORUM) {
            return false;
        }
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

/* A node that stores no partition cannot commit. If a job has failed for that reason, here or at a
 * peer, while its partition moved, route the job again after a pause and return true. */
static bool reroutes(struct txn_scheduler *scheduler, struct txn_job *job)
{
    struct env *env = scheduler->env;
    uint64_t at_ns = env->now.ns + REROUTE_MS * (uint64_t)NS_PER_MS;

    for (uint32_t i = 0; i < job->programs_count; i++) {
        if (job->programs[i].outcome != OUTCOME_NO_QUORUM) {
            return false;
        }
    }
    /* A job that was taken back from a peer may be forwarded again. */
    if (job->forward_id != 0 && job->origin == QUORUM_MEMBER_NONE &&
        env->now.ns < job->suspects_until_ns) {
        job->local = false;
    }
    if (job->origin != QUORUM_MEMBER_NONE || job->read_only || !txn_route_may_forward(env, job) ||
        at_ns >= MIN(job->deadline_ns, env->drain_ns) || txn_can_coordinate(scheduler->protocol) ||
        job->programs[0].partition >= env->options.partitions_count ||
        !vnode_has_quorum(scheduler->protocol->calls.vnodes, job->programs[0].partition)) {
        return false;
    }
    txn_job_move(job, TXN_JOB_INCOMING, env->now.ns);
    timer_set(env->timers, &job->timer, at_ns);
    return true;
}

static void on_batch_finish(void *context, struct txn_job *job, bool contended)
{
    struct txn_scheduler *scheduler = context;
    struct env *env = scheduler->env;

    ASSERT(list_empty(&job->link));
    if (awaits_suspects(env, job)) {
        txn_job_move(job, TXN_JOB_SUSPENDED, env->now.ns);
        list_push_back(&scheduler->suspended, &job->link);
        timer_set(env->timers, &job->timer, job->suspects_until_ns);
        env->stats.suspect_replica_waits++;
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

static void resubmit_suspended(struct txn_scheduler *scheduler)
{
    LIST_FOR_SAFE (item, after, &scheduler->suspended) {
        list_remove(item);
        submit(scheduler, CONTAINER_OF(item, struct txn_job, link));
    }
}

/* Fail a job that has not been applied and whose deadline has passed. */
static void expire(struct txn_scheduler *scheduler, struct txn_job *job)
{
    bool is_stopping = scheduler->env->now.ns >= scheduler->env->drain_ns;

    ASSERT(job->state == TXN_JOB_INCOMING || job->state == TXN_JOB_QUEUED);
    fail(scheduler, job, is_stopping ? OUTCOME_BUSY : OUTCOME_TIME_LIMIT);
}

/* -- Forwarding. */

/* Set the timer of a queued or forwarded job. A peer may still be committing at the deadline. */
static void arm(struct txn_scheduler *scheduler, struct txn_job *job)
{
    uint64_t at_ns = job->deadline_ns;

    ASSERT(job->state == TXN_JOB_QUEUED || job->state == TXN_JOB_FORWARDED);
    if (job->state == TXN_JOB_FORWARDED) {
        at_ns += ((uint64_t)job->timeout_ms + TXN_DECIDE_OVERTIME_MS) * NS_PER_MS +
                 txn_allowance_ns(job->keys_count);
    }
    timer_set(scheduler->env->timers, &job->timer, MIN(at_ns, scheduler->env->drain_ns));
}

static void forward(struct txn_scheduler *scheduler, struct txn_job *job, uint16_t target)
{
    struct env *env = scheduler->env;
    uint64_t left_ms = (job->deadline_ns - env->now.ns) / NS_PER_MS;

    ASSERT(target != env->options.self);
    ASSERT(job->hops < TXN_ROUTE_HOPS_MAX);
    txn_job_move(job, TXN_JOB_FORWARDED, env->now.ns);
    job->sealed = true;
    job->target = target;
    job->forward_id = env_next_id(env);
    map_set(&scheduler->forwards, job->forward_id, job);
    list_push_back(&scheduler->forwarded, &job->link);
    arm(scheduler, job);
    env->stats.txn_forwarded += job->programs_count;
    struct message message = {
        .type = MESSAGE_TXN_FORWARD,
        .request = job->forward_id,
        .txn_forward =
            txn_job_to_message(job, (uint32_t)MIN(left_ms, (uint64_t)UINT32_MAX), &env->step),
    };
    send_message(env, target, &message);
}

static void end_forward(struct txn_scheduler *scheduler, struct txn_job *job)
{
    ASSERT(job->state == TXN_JOB_FORWARDED);
    map_remove(&scheduler->forwards, job->forward_id);
    list_remove(&job->link);
}

/* Run a job here that a peer has certainly not applied. */
static void take_back(struct txn_scheduler *scheduler, struct txn_job *job)
{
    ASSERT(job->sealed);
    end_forward(scheduler, job);
    job->local = true;
    submit(scheduler, job);
}

/* Return true if a job may run again after its peer has failed. A script may have caused that
 * failure, and would then stop one node after the other. */
static bool fails_over(const struct txn_job *job)
{
    return job->read_only && !job->has_script;
}

/* No answer can be expected from the peer, which may have applied the job. */
static void on_forward_lost(struct txn_scheduler *scheduler, struct txn_job *job)
{
    ASSERT(job->state == TXN_JOB_FORWARDED);
    if (fails_over(job)) {
        take_back(scheduler, job);
        return;
    }
    end_forward(scheduler, job);
    fail(scheduler, job, OUTCOME_UNCERTAIN);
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

static void on_result(struct txn_scheduler *scheduler, uint16_t from, const struct message *message)
{
    struct txn_job *job = map_get(&scheduler->forwards, message->request);
    struct message_txn_result reply = message->txn_result;

    if (job == NULL || job->target != from) {
        return;
    }
    if (!txn_job_take_results(job, &reply)) {
        on_forward_lost(scheduler, job);
        return;
    }
    stopwatch_charge_parts(&job->stopwatch, scheduler->env->now.ns, &reply.waits, WAIT_REPLICA);
    if (reply.declined) {
        take_back(scheduler, job);
        return;
    }
    if (peer_was_unable(job)) {
        txn_routes_forget(&scheduler->routes, from);
        end_forward(scheduler, job);
        if (!reroutes(scheduler, job)) {
            job->local = true;
            submit(scheduler, job);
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
    end_forward(scheduler, job);
    finish(scheduler, job, reply);
}

/* A member that has lost touch with this node soon reports its jobs as uncertain. They must not be
 * applied long after that, over the later writes of their clients. */
static void hurry_jobs_of(struct txn_scheduler *scheduler, uint16_t member)
{
    LIST_FOR (item, &scheduler->jobs) {
        struct txn_job *job = CONTAINER_OF(item, struct txn_job, all);
        if (job->origin == member && !job->read_only) {
            job->deadline_ns = MIN(job->deadline_ns,
                                   scheduler->env->now.ns + (uint64_t)job->timeout_ms * NS_PER_MS);
        }
    }
}

void txn_scheduler_on_member(struct txn_scheduler *scheduler, uint16_t member, bool reconnected)
{
    struct env *env = scheduler->env;
    const struct member *peer = &env->members[member];

    resubmit_suspended(scheduler);
    if (!peer->live || reconnected) {
        txn_reservations_on_lost(&scheduler->reservations, member);
        hurry_jobs_of(scheduler, member);
    }
    /* The timers do the work, because a result may start other requests. */
    LIST_FOR (item, &scheduler->forwarded) {
        struct txn_job *job = CONTAINER_OF(item, struct txn_job, link);
        if (job->target != member) {
            continue;
        }
        if (peer->live && !reconnected) {
            arm(scheduler, job); /* The peer was only slow. */
            continue;
        }
        /* A suspect peer may still answer, and only its answer avoids UNCERTAIN. */
        bool waits = peer->silent && !fails_over(job);
        uint64_t at_ns = env->now.ns + (waits ? (uint64_t)job->timeout_ms * NS_PER_MS : 0);
        timer_set(env->timers, &job->timer, MIN(at_ns, job->timer.item.key));
    }
}

/* -- Routing. */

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

static void route(struct txn_scheduler *scheduler, struct txn_job *job)
{
    struct env *env = scheduler->env;

    ASSERT(job->state == TXN_JOB_INCOMING);
    list_remove(&job->link);
    if (job->origin != QUORUM_MEMBER_NONE && job->local) {
        finish(scheduler, job, (struct message_txn_result){.declined = true});
        return;
    }
    if (job->deadline_ns <= env->now.ns) {
        expire(scheduler, job);
        return;
    }
    bool can_commit = txn_can_coordinate(scheduler->protocol);
    if (!can_commit && !job->read_only && job->forward_id == 0 && job->hops == 0 &&
        stores_no_partition(env)) {
        job->from_router = true;
        job->local = false;
    }
    uint16_t target = txn_routes_choose(&scheduler->routes, job, can_commit);
    if (target != env->options.self) {
        forward(scheduler, job, target);
        return;
    }
    txn_batches_add(&scheduler->batches, job);
    arm(scheduler, job);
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

static void on_job_timer(void *context, struct timer *timer)
{
    struct txn_scheduler *scheduler = context;
    struct txn_job *job = CONTAINER_OF(timer, struct txn_job, timer);

    if (job->state == TXN_JOB_FORWARDED) {
        on_forward_lost(context, job);
    } else if (job->state == TXN_JOB_QUEUED && job->deadline_ns > scheduler->env->now.ns) {
        arm(scheduler, job); /* The batch has extended the deadline. */
    } else if (job->state == TXN_JOB_QUEUED) {
        expire(context, job);
    } else if (job->state == TXN_JOB_SUSPENDED) {
        give_up(context, job);
    } else if (job->state == TXN_JOB_INCOMING) {
        submit(context, job);
    } else {
        ASSERT(job->state == TXN_JOB_RUNNING); /* The attempt watches the deadline. */
    }
}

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
    job->deadline_ns = MIN(deadline_ns, scheduler->env->drain_ns);
    job->stopwatch = stopwatch_start(scheduler->env->now.ns);
    job->timer = (struct timer){.fire = on_job_timer, .context = scheduler};
    list_push_back(&scheduler->jobs, &job->all);
    scheduler->programs_count += job->programs_count;
}

/* Return OUTCOME_DONE if the request is admitted, and otherwise the reason for refusing it. */
static enum outcome admit(const struct txn_scheduler *scheduler, const struct txn_request *request)
{
    const struct env *env = scheduler->env;

    if (request->program.size > env->config->txn_bytes_max ||
        request->token.size > TXN_TOKEN_SIZE_MAX) {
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
    ASSERT(job->follower == NULL);
    return !job->sealed && (job->state == TXN_JOB_HELD || job->state == TXN_JOB_INCOMING) &&
           (!job->read_only || job->has_script == request->has_script) && /* See fails_over. */
           job->programs_count < TXN_JOB_PROGRAMS_MAX && request->token.size == 0 &&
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
    job->suspects_until_ns = env->now.ns + (uint64_t)job->timeout_ms * NS_PER_MS;
    job->stream = stream;
    adopt(scheduler, job,
          env->now.ns + (uint64_t)env->config->txn_time_max_ms * NS_PER_MS +
              txn_allowance_ns(job->keys_count));
    if (stream != 0) {
        map_set(&scheduler->streams, stream, job);
    }
    if (last != NULL) {
        ASSERT(last->follower == NULL);
        last->follower = job;
        txn_job_move(job, TXN_JOB_HELD, env->now.ns);
    } else {
        submit(scheduler, job);
    }
}

/* Return the time at which a peer sent a job, at the latest. Return 0 if this process was paused
 * while the job may have been in flight, because the peer may have stopped waiting long ago. */
static uint64_t sent_ns(const struct env *env, const struct message *message)
{
    if (message->sent_after_ns < env->woke_ns &&
        env->now.ns < env->woke_ns + (uint64_t)RESUME_GUARD_MS * NS_PER_MS) {
        return 0;
    }
    if (message->sent_after_ns == 0) {
        return env->now.ns;
    }
    return MIN(env->now.ns, message->sent_after_ns + (uint64_t)FORWARD_DELAY_MAX_MS * NS_PER_MS);
}

static void on_forward(struct txn_scheduler *scheduler, uint16_t from,
                       const struct message *message)
{
    struct env *env = scheduler->env;
    uint64_t since_ns = sent_ns(env, message);
    struct txn_job *job = txn_job_from_message(&message->txn_forward);

    env_note_request(env);
    /* The sender of an old job may have reported it as uncertain. Otherwise it takes it back. */
    bool is_old = env->now.ns - since_ns > (uint64_t)job->timeout_ms * NS_PER_MS;
    if (since_ns == 0 || is_old || env->drain_ns != UINT64_MAX ||
        !has_capacity(scheduler, job->programs_count) || claim_memory(env, job) != OUTCOME_DONE) {
        send_reply(env, from, message->request, NULL,
                   (struct message_txn_result){.declined = true});
        txn_job_free(job);
        return;
    }
    job->origin = from;
    job->origin_id = message->request;
    job->sealed = true;
    adopt(scheduler, job, since_ns + (uint64_t)message->txn_forward.left_ms * NS_PER_MS);
    submit(scheduler, job);
}

/* -- Other events. */

/* A peer that repeats a slow attempt has extended the deadlines of its jobs. Go on waiting for the
 * forwarded jobs that may be among them. */
static void await_reservation(struct txn_scheduler *scheduler,
                              const struct txn_reservation *reservation)
{
    struct env *env = scheduler->env;
    uint64_t until_ns = MIN(env->now.ns + txn_reservation_ns(env, reservation), env->drain_ns);

    LIST_FOR (item, &scheduler->forwarded) {
        struct txn_job *job = CONTAINER_OF(item, struct txn_job, link);
        /* A timer that is due has found the connection broken. */
        if (job->started_ms >= reservation->started_ms && job->deadline_ns < until_ns &&
            member_is_live(env, job->target) && job->timer.item.key > env->now.ns) {
            job->deadline_ns = until_ns;
            arm(scheduler, job);
        }
    }
}

void txn_scheduler_on_message(struct txn_scheduler *scheduler, uint16_t from,
                              const struct message *message)
{
    ASSERT(from != scheduler->env->options.self);
    if (message->type == MESSAGE_TXN_FORWARD) {
        on_forward(scheduler, from, message);
    } else if (message->type == MESSAGE_TXN_RESULT) {
        on_result(scheduler, from, message);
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

void txn_scheduler_on_resume(struct txn_scheduler *scheduler, uint64_t paused_ns)
{
    struct env *env = scheduler->env;

    LIST_FOR (item, &scheduler->jobs) {
        struct txn_job *job = CONTAINER_OF(item, struct txn_job, all);
        if (job->origin == QUORUM_MEMBER_NONE) {
            job->suspects_until_ns += paused_ns;
            job->deadline_ns = MIN(job->deadline_ns + paused_ns, env->drain_ns);
        }
        if (job->origin == QUORUM_MEMBER_NONE && job->timer.item.place != 0) {
            timer_set(env->timers, &job->timer,
                      MIN(job->timer.item.key + paused_ns, env->drain_ns));
        }
        if (!job->read_only && env_pause_is_long(paused_ns)) { /* No further attempt begins. */
            job->deadline_ns = MIN(job->deadline_ns, env->now.ns);
        }
    }
}

void txn_scheduler_drain(struct txn_scheduler *scheduler)
{
    uint64_t drain_ns = scheduler->env->drain_ns;

    ASSERT(drain_ns != UINT64_MAX);
    resubmit_suspended(scheduler);
    txn_reservations_drain(&scheduler->reservations);
    LIST_FOR (item, &scheduler->jobs) {
        struct txn_job *job = CONTAINER_OF(item, struct txn_job, all);
        job->deadline_ns = MIN(job->deadline_ns, drain_ns);
        if (job->timer.item.place != 0 && job->timer.item.key > drain_ns) {
            timer_set(scheduler->env->timers, &job->timer, drain_ns);
        }
    }
}

bool txn_scheduler_is_idle(const struct txn_scheduler *scheduler)
{
    return list_empty(&scheduler->jobs) && scheduler->reservations.writes_count == 0;
}

void txn_scheduler_init(struct txn_scheduler *scheduler, struct env *env,
                        struct coordinator *coordinator, struct txn_protocol *protocol)
{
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
    txn_routes_init(&scheduler->routes, env);
    txn_reservations_init(&scheduler->reservations, env,
                          (struct txn_reservation_hooks){start_op, on_reservation_end, scheduler});
    txn_batches_init(&scheduler->batches);
    list_init(&scheduler->jobs);
    list_init(&scheduler->incoming);
    list_init(&scheduler->forwarded);
    list_init(&scheduler->suspended);
    map_init(&scheduler->forwards);
    map_init(&scheduler->streams);
}

void txn_scheduler_release(struct txn_scheduler *scheduler)
{
    txn_batches_release(&scheduler->batches);
    LIST_FOR_SAFE (item, after, &scheduler->jobs) {
        struct txn_job *job = CONTAINER_OF(item, struct txn_job, all);
        timer_cancel(scheduler->env->timers, &job->timer);
        list_remove(&job->link);
        list_remove(&job->all);
        txn_job_free(job);
    }
    timer_cancel(scheduler->env->timers, &scheduler->turn);
    map_release(&scheduler->forwards);
    map_release(&scheduler->streams);
    txn_reservations_release(&scheduler->reservations);
    txn_routes_release(&scheduler->routes);
}
