/* quorum/coordinator/refusal.c - handles a member's refusal of a request. */
#include "quorum/coordinator/refusal.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/query.h"
#include "quorum/coordinator/request.h"
#include "quorum/coordinator/sloppy.h"
#include "quorum/coordinator/start.h"
#include "quorum/env/conditions.h"
#include "quorum/env/env.h"
#include "quorum/env/latency.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/vnode/health.h"

/* It has answered: that it is not slow, or that it has too much to do. */
static void latencies_refused(struct member *member, const struct message *refuse, uint64_t now_ns)
{
    for (unsigned kind = 0; kind < LATENCY_KINDS; kind++) {
        latency_received(&member->latencies[kind], refuse->request & ~HINT_ID, now_ns);
    }
    if (refuse->refusal.reason == REFUSE_BUSY) {
        latency_busy(&member->latencies[LATENCY_READ], now_ns);
    }
}

/* A REFUSE that says REFUSE_EPOCH: its sender knows newer owners than the message did. */
static void on_newer_epoch(struct coordinator *coordinator, struct request *request, uint16_t from,
                           const struct message *refuse)
{
    uint64_t epoch = coordinator->env->replicas[refuse->partition].epoch;

    /* A question has a number: what refuses one that was asked before the request was passed on
     * does not say that the operation was not begun. */
    if (request == NULL || request->state != REQUEST_FORWARDED || request->forward.to != from ||
        refuse->question != 0) {
        return; /* It has begun again with the new owners, or will once we know them. */
    }
    if (request->epoch < epoch) {
        request_begin_again(coordinator, request); /* We have learnt of them since. */
    } else {
        request->state = REQUEST_WAITING;
    }
}

/* An owner does not take the round's message: end when W cannot be reached any more. */
static void request_on_round_refused(struct coordinator *coordinator, struct request *request,
                                     unsigned owner)
{
    ASSERT(request->state == REQUEST_WRITING);
    request->failed |= 1U << owner;
    uint32_t left = request_ready(coordinator, request) & ~request->failed;
    if (!sloppy_allowed(request) &&
        !request_met(request, left | request->write.acked, request->w)) {
        request_give_up(coordinator, request);
    }
}

void request_on_refuse(struct coordinator *coordinator, uint16_t from,
                       const struct message *message)
{
    struct env *env = coordinator->env;
    struct request *request = request_find(coordinator, message->request & ~HINT_ID);
    int owner = replica_index(env, message->partition, from);

    latencies_refused(&env->members[from], message, env->now.ns);
    if (message->refusal.reason == REFUSE_EPOCH) {
        on_newer_epoch(coordinator, request, from, message);
        return;
    }
    if (message->refusal.reason == REFUSE_SYNCING) {
        health_note_peer_syncing(coordinator->health, message->partition, from, true);
    }
    if (request != NULL && request->state == REQUEST_FORWARDED && request->forward.to == from &&
        message->question == 0) { /* For any reason, also one of a newer version. */
        request->failed |= owner >= 0 ? 1U << owner : 0;
        request->stamped.stale = request->stamped.stale || message->refusal.reason == REFUSE_STAMP;
        request_forward(coordinator, request); /* Nothing was applied there: another coordinates. */
        return;
    }
    if (message->refusal.reason == REFUSE_DISK_FULL &&
        env->members[from].disk_space == DISK_SPACE_OK) {
        member_set_disk_space(env, from, DISK_SPACE_LOW); /* Until its next ping says more. */
    }
    bool round =
        message->refusal.reason == REFUSE_DISK_FULL || message->refusal.reason == REFUSE_BUSY;
    bool lacks = message->refusal.reason == REFUSE_VALUE && owner >= 0;
    if (request != NULL && request->state == REQUEST_WRITING && lacks) {
        send_message(env, from, request->write.round); /* Whole, this time. */
        return;
    }
    if (request != NULL && request->state == REQUEST_WRITING) {
        if (round && owner >= 0 && request->partition == message->partition) {
            request_on_round_refused(coordinator, request, (unsigned)owner);
        } else {
            sloppy_on_refuse(coordinator, request, from);
        }
        return;
    }
    if (request == NULL || request->partition != message->partition || owner < 0 ||
        (request->query.asked >> owner & 1) == 0 || (request->query.answered >> owner & 1) != 0 ||
        (message->question != 0 && message->question != request->query.answers[owner].question)) {
        return;
    }
    request_owner_failed(coordinator, request, (unsigned)owner,
                         message->refusal.reason == REFUSE_UNREADABLE ? OUTCOME_UNREADABLE
                         : message->refusal.reason == REFUSE_BUSY     ? OUTCOME_BUSY
                                                                      : OUTCOME_NO_QUORUM);
}
