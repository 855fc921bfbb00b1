/* quorum/coordinator/forward.c - forwards a request to a replica, which coordinates it. */
#include "quorum/coordinator/forward.h"

#include "base/mutant.h"
#include "quorum/blob/fetch.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/env/hedge.h"
#include "quorum/env/latency.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/env/snitch.h"

/* The age that a message is assumed to have at most while its sender's clock is unknown. */
enum { FORWARD_LATE_MS = 2000 };

/* For this long after a pause, the process may still read messages that were sent during it. */
static const uint64_t RESUME_GRACE_NS = 200000000;

/* Return the mask of the best replicas to coordinate the request. They are ready and have not
 * failed it. Replicas with disk space, with the large value, and with low latency are preferred. */
static uint32_t eligible_coordinators(struct coordinator *coordinator,
                                      const struct request *request)
{
    struct env *env = coordinator->env;
    uint32_t ready = round_ready(&request->round), writable = request_writable(request);
    int self = replica_index(env, request->partition, env->options.self);
    uint32_t others = ~(self >= 0 ? 1U << self : 0);

    /* If no replica has disk space, any of them can report that. */
    ready = ((writable & others) != 0 ? writable : ready) & others & ~request->forward.failed;
    for (unsigned i = 0; i < request->round.replicas_count; i++) {
        bool stops = env->members[request->round.replicas[i]].stops && !MUTANT(forward_to_stopping);
        ready &= ~((uint32_t)stops << i);
    }
    if (request->round.r.sets[1] != 0) {
        ready &= request->round.r.sets[1]; /* The new replicas may still be joining. */
    }
    /* Any other replica would have to fetch the large value first. */
    uint32_t with_value =
        ready & blob_holders(coordinator->blobs, request->partition, &request->op);
    ready = with_value != 0 ? with_value : ready;
    uint32_t fast = ready & ~snitch_slow_coordinators(env, request->partition, ready);
    return fast != 0 && !MUTANT(double_coordination) ? fast : ready;
}

static void forward_to(struct coordinator *coordinator, struct request *request, unsigned replica)
{
    struct env *env = coordinator->env;
    bool reads = !op_is_write(request->op.kind);
    uint64_t left_ns =
        request->round.pending.deadline_ns - MIN(env->now.ns, request->round.pending.deadline_ns);
    struct message message = {
        .type = MESSAGE_FORWARD,
        .partition = request->partition,
        .request = request->round.pending.id,
        .key = request->op.key,
        .forward.op = request->op,
        .forward.sent_ms = env->now.ns / 1000000,
    };

    ASSERT(replica < request->round.replicas_count);
    ASSERT(request->round.replicas[replica] != env->options.self);
    ASSERT(request->origin.member == QUORUM_MEMBER_NONE || MUTANT(forward_loop));
    request_move(coordinator, request, REQUEST_FORWARDED);
    request->forward.to = request->round.replicas[replica];
    request->forward.epoch = env->replicas[request->partition].epoch;
    message.forward.op.timeout_ms = (uint32_t)MAX(left_ns / 1000000, 1U);
    env->stats.ops_forwarded++;
    latency_sent(&env->members[request->forward.to].latencies[LATENCY_RESULT],
                 request->round.pending.id, env->now.ns);
    uint64_t hedge_ns = UINT64_MAX;
    if (reads && !request->forward.hedged) { /* The coordinator needs a round trip too. */
        env->stats.hedgeable_requests++;
        hedge_earn(&coordinator->rounds->hedges);
        hedge_ns = env->now.ns + 2 * round_hedge_delay_ns(&request->round, request->forward.to);
    }
    round_wake_at(&request->round, hedge_ns);
    send_message(env, request->forward.to, &message);
}

void forward_request(struct coordinator *coordinator, struct request *request)
{
    bool background =
        request->op.kind == OP_RESOLVE_ORPHANS || request->op.kind == OP_DELETE_EXPIRED;
    if (background) { /* Every replica runs these itself, and retries later. */
        request_fail(coordinator, request, OUTCOME_NO_QUORUM, request->round.r.needed[0], 0);
        return;
    }
    if (request_fail_if_overdue(coordinator, request)) {
        return;
    }
    unsigned start = (unsigned)prng_below(&coordinator->env->prng, request->round.replicas_count);
    uint32_t eligible = eligible_coordinators(coordinator, request);

    for (unsigned i = 0; i < request->round.replicas_count; i++) {
        unsigned replica = (start + i) % request->round.replicas_count;
        if ((eligible >> replica & 1) == 0) {
            continue;
        }
        forward_to(coordinator, request, replica);
        if (!MUTANT(double_coordination)) {
            return;
        }
    }
    if (eligible == 0 && request->forward.first != QUORUM_MEMBER_NONE) {
        request->forward.to = request->forward.first; /* The first may still respond. */
        request->forward.first = QUORUM_MEMBER_NONE;
    } else if (eligible == 0) {
        request_fail(coordinator, request, OUTCOME_NO_QUORUM, request->round.r.needed[0], 0);
    }
}

void forward_hedge(struct coordinator *coordinator, struct request *request)
{
    int slow = replica_index(coordinator->env, request->partition, request->forward.to);
    uint32_t failed = request->forward.failed;
    uint64_t retry_ns = UINT64_MAX;

    ASSERT(request->state == REQUEST_FORWARDED);
    if (op_is_write(request->op.kind) || slow < 0) {
        return;
    }
    request->forward.failed |= 1U << slow;
    bool hedges = eligible_coordinators(coordinator, request) != 0 &&
                  round_take_hedge(&request->round, &retry_ns);
    round_wake_at(&request->round, retry_ns);
    if (hedges) {
        request->forward.hedged = true;
        request->forward.first = request->forward.to;
        forward_request(coordinator, request);
    }
    request->forward.failed = failed;
}

/* Member `from` had no quorum and applied nothing. Another replica may reach more members, so the
 * request is forwarded to one. Return false if there is none. */
static bool forward_elsewhere(struct coordinator *coordinator, struct request *request,
                              uint16_t from)
{
    int replica = replica_index(coordinator->env, request->partition, from);

    ASSERT(request->state == REQUEST_FORWARDED);
    request->forward.failed |= replica < 0 ? 0 : 1U << replica;
    if (replica < 0 || eligible_coordinators(coordinator, request) == 0) {
        return false;
    }
    forward_request(coordinator, request);
    return true;
}

void forward_on_result(struct coordinator *coordinator, uint16_t from,
                       const struct message *message)
{
    struct request *request = request_find(coordinator, message->request);

    ASSERT(message->type == MESSAGE_RESULT);
    member_on_response(coordinator->env, from, LATENCY_RESULT, message->request);
    if (request == NULL || request->state != REQUEST_FORWARDED ||
        (request->forward.to != from && request->forward.first != from)) {
        return;
    }
    if (message->result.outcome != OUTCOME_DONE && request->forward.first != QUORUM_MEMBER_NONE) {
        /* The other coordinator of the hedged read may still succeed. */
        if (request->forward.to == from) {
            request->forward.to = request->forward.first;
        }
        request->forward.first = QUORUM_MEMBER_NONE;
        return;
    }
    bool disk_full = message->result.outcome == OUTCOME_DISK_FULL;
    bool retry = message->result.outcome == OUTCOME_NO_QUORUM ||
                 (disk_full && !op_is_write(request->op.kind));
    if (retry && forward_elsewhere(coordinator, request, from)) {
        return;
    }
    request->result = message->result;
    stopwatch_charge_parts(&request->round.stopwatch, coordinator->env->now.ns,
                           &message->result.waits, WAIT_REPLICA);
    request_finish(coordinator, request, message->result.outcome);
}

uint64_t forward_start_by_ns(const struct coordinator *coordinator, uint16_t from,
                             const struct message *message)
{
    const struct env *env = coordinator->env;
    const struct clock_offset *lag = &env->members[from].lag;
    uint64_t now_ns = env->now.ns;
    uint64_t after_ns = message->sent_after_ns != 0 ? message->sent_after_ns : now_ns;
    uint64_t timeout_ns = (uint64_t)message->forward.op.timeout_ms * 1000000;
    int64_t sender_ns =
        (int64_t)(MIN(message->forward.sent_ms, (uint64_t)INT64_MAX / 4000000) * 1000000);
    bool known = lag->known && message->forward.sent_ms != 0 && !MUTANT(forward_lag_ignored);

    ASSERT(message->type == MESSAGE_FORWARD);
    if (!op_is_write(message->forward.op.kind) || MUTANT(forward_age_ignored)) {
        return 0;
    }
    if (message->sent_after_ns < env->woke_ns && now_ns < env->woke_ns + RESUME_GRACE_NS) {
        return env->woke_ns -
               1; /* The write is refused, and a waiting sender tries another replica. */
    }
    if (known && sender_ns + lag->least_ns > (int64_t)(now_ns + RESUME_GRACE_NS)) {
        return now_ns - 1; /* The send time is in the future, so this machine was suspended. */
    }
    if (!known) {
        return after_ns + timeout_ns + FORWARD_LATE_MS * 1000000ULL;
    }
    uint64_t sent_ns = (uint64_t)MAX(sender_ns + lag->most_ns, 0);
    return MIN(MAX(sent_ns, after_ns), now_ns) + timeout_ns;
}

void forward_on_coordinator_lost(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->state == REQUEST_FORWARDED);
    if (op_is_write(request->op.kind)) {
        request_fail(coordinator, request,
                     MUTANT(forward_lost_means_failed) ? OUTCOME_NO_QUORUM : OUTCOME_UNCERTAIN,
                     request->round.w.needed[0], 0);
    } else {
        request->forward.first = QUORUM_MEMBER_NONE;
        forward_request(coordinator, request);
    }
}

void forward_or_refuse(struct coordinator *coordinator, struct request *request,
                       enum refuse_reason reason)
{
    ASSERT(request->state != REQUEST_WRITING); /* The write would be applied twice. */
    if (request->origin.member == QUORUM_MEMBER_NONE) {
        forward_request(coordinator, request);
        return;
    }
    struct message message = {
        .type = MESSAGE_REFUSE,
        .partition = request->partition,
        .request = request->origin.id,
        .refusal.reason = reason,
    };
    send_message(coordinator->env, request->origin.member, &message);
    request_discard(coordinator, request);
}
