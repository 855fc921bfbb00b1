/* quorum/coordinator/reroute.c - reroutes the requests in flight after a refusal, or when replicas
 * or members change. */
#include "quorum/coordinator/reroute.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/query.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/conditions.h"
#include "quorum/env/env.h"
#include "quorum/env/latency.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/status.h"

#include <string.h>

/* -- Changes of the placement. */

/* Translate a replica mask to the new placement. Former replicas are dropped. */
static uint32_t remap_mask(uint32_t mask, const struct replica_list *before,
                           const struct replica_list *now)
{
    uint32_t moved = 0;

    for (unsigned i = 0; i < before->count; i++) {
        for (unsigned j = 0; j < now->count && (mask >> i & 1) != 0; j++) {
            moved |= (uint32_t)(before->members[i] == now->members[j]) << j;
        }
    }
    return moved;
}

/* Translate the fallbacks to the new placement. A fallback that has become a replica loses its
 * hint's acknowledgement, because one disk must not count twice. */
static void remap_fallbacks(struct request *request, const struct replica_list *before,
                            const struct replica_list *now)
{
    uint16_t fallbacks[QUORUM_REPLICAS_MAX];

    ASSERT(now->count <= QUORUM_REPLICAS_MAX);
    request->write.hinted = remap_mask(request->write.hinted, before, now);

    for (unsigned j = 0; j < QUORUM_REPLICAS_MAX; j++) {
        fallbacks[j] = QUORUM_MEMBER_NONE;
        for (unsigned i = 0; i < before->count && j < now->count; i++) {
            if (before->members[i] == now->members[j]) {
                fallbacks[j] = request->write.fallbacks[i];
            }
        }
    }
    for (unsigned j = 0; j < now->count; j++) {
        for (unsigned i = 0; i < now->count; i++) {
            if (fallbacks[j] == now->members[i]) {
                fallbacks[j] = QUORUM_MEMBER_NONE;
                request->write.hinted &= ~(1U << j);
            }
        }
    }
    memcpy(request->write.fallbacks, fallbacks, sizeof(fallbacks));
}

static void continue_write(struct coordinator *coordinator, struct request *request,
                           const struct replica_list *before)
{
    const struct replica_list *now = &coordinator->env->replicas[request->partition];

    ASSERT(request->state == REQUEST_REPAIRING || request->state == REQUEST_WRITING);
    request->write.acked = remap_mask(request->write.acked, before, now);
    remap_fallbacks(request, before, now);
    request->query.queried = request->query.responded = request->failed = request->write.sent =
        request->write.offered = 0;
    request_set_replicas(coordinator, request);
    if (request->state == REQUEST_WRITING) {
        replicate_send_all(coordinator, request);
        replicate_count_acks(coordinator, request);
    }
}

static void reroute_request(struct coordinator *coordinator, struct request *request,
                            const struct replica_list *before)
{
    switch (request->state) {
    case REQUEST_LOADING:
    case REQUEST_QUERYING:
    case REQUEST_DECIDING:
    case REQUEST_AWAITING_EPOCH:
    case REQUEST_AWAITING_INTENTS:
    case REQUEST_AWAITING_SUSPECTS:
        coordinator_restart(coordinator, request);
        return;
    case REQUEST_REPLYING:  /* The result remains valid. */
    case REQUEST_FORWARDED: /* The coordinator reroutes or refuses the request. */
        request_set_replicas(coordinator, request);
        request->query.queried = request->query.responded = request->failed = 0;
        return;
    case REQUEST_REPAIRING:
    case REQUEST_WRITING:
        continue_write(coordinator, request, before);
        return;
    case REQUEST_DONE:
        return;
    }
}

void reroute_on_replicas(struct coordinator *coordinator, uint16_t partition,
                         const struct replica_list *before)
{
    struct request_iterator all = request_iterate(coordinator);

    for (struct request *request; (request = request_next(coordinator, &all)) != NULL;) {
        if (request->partition == partition) {
            reroute_request(coordinator, request, before);
        }
    }
}

void reroute_on_rebuild(struct coordinator *coordinator, uint16_t partition)
{
    struct request_iterator all = request_iterate(coordinator);

    ASSERT(vnode_is_syncing(coordinator->vnodes, partition));
    for (struct request *request; (request = request_next(coordinator, &all)) != NULL;) {
        /* A computed result remains valid, a write is in the log that the other replicas receive,
         * and a forwarded request does not use the local copy. */
        bool unaffected = request->state == REQUEST_REPLYING || request->state == REQUEST_WRITING ||
                          request->state == REQUEST_FORWARDED;
        if (request->partition == partition && !unaffected) {
            coordinator_restart(coordinator, request);
        }
    }
}

void reroute_on_vnode_reset(struct coordinator *coordinator, uint16_t partition)
{
    struct request_iterator all = request_iterate(coordinator);

    for (struct request *request; (request = request_next(coordinator, &all)) != NULL;) {
        if (request->partition == partition && request->state == REQUEST_WRITING) {
            request_fail(coordinator, request,
                         request_writes(request) ? OUTCOME_UNCERTAIN : OUTCOME_NO_QUORUM,
                         request->w[0], 0);
        }
    }
}

/* -- Changes of members. */

static void on_member_changed(struct coordinator *coordinator, struct request *request,
                              uint16_t member, bool live, bool reconnected)
{
    int replica = replica_index(coordinator->env, request->partition, member);

    if (!live && request->state == REQUEST_FORWARDED && request->forward.to == member) {
        forward_on_coordinator_lost(coordinator, request);
        return;
    }
    sloppy_on_member(coordinator, request, member, live && reconnected, false);
    if (replica < 0 || request->state == REQUEST_FORWARDED ||
        request->state == REQUEST_AWAITING_SUSPECTS) {
        return;
    }
    uint32_t bit = 1U << replica;
    if (live) {
        request->failed &= ~bit;
        request->write.sent &= reconnected ? ~bit : UINT32_MAX;
        if (request->state == REQUEST_WRITING &&
            ((request->write.acked | request->write.sent) & bit) == 0) {
            replicate_send(coordinator, request,
                           (unsigned)replica); /* The write may have been lost. */
        }
    } else if ((request->query.queried & bit) != 0 && (request->query.responded & bit) == 0) {
        query_on_replica_failed(coordinator, request, (unsigned)replica, OUTCOME_NO_QUORUM);
    }
}

void reroute_on_member(struct coordinator *coordinator, uint16_t member, bool live,
                       bool reconnected)
{
    struct request_iterator all = request_iterate(coordinator);

    ASSERT(member < coordinator->env->options.members_count);
    if (live) {
        member_reset_latencies(coordinator->env, member);
    }
    for (struct request *request; (request = request_next(coordinator, &all)) != NULL;) {
        on_member_changed(coordinator, request, member, live, reconnected);
    }
}

static void on_store_epoch(struct coordinator *coordinator, struct request *request,
                           unsigned replica)
{
    uint32_t bit = 1U << replica;
    bool counted = (request->query.responded & bit) != 0;

    ASSERT(replica < request->replicas_count);
    switch (request->state) {
    case REQUEST_LOADING:
    case REQUEST_FORWARDED:
    case REQUEST_AWAITING_EPOCH:
    case REQUEST_AWAITING_INTENTS:
    case REQUEST_AWAITING_SUSPECTS:
    case REQUEST_DONE:
        return;
    case REQUEST_WRITING:
        request->write.acked &= ~bit; /* The acknowledged write may be lost. */
        return;
    case REQUEST_QUERYING:
    case REQUEST_DECIDING:
        if (counted || (request->query.queried & bit) != 0) {
            request->query.responses[replica] = (struct response){0};
            request->query.responded &= ~bit;
            request_move(coordinator, request, REQUEST_QUERYING);
            query_on_replica_failed(coordinator, request, replica, OUTCOME_NO_QUORUM);
        }
        return;
    case REQUEST_REPLYING:
    case REQUEST_REPAIRING:
        if (counted) {
            request_clear_responses(request);
            coordinator_load(coordinator, request, REQUEST_LOADING);
        }
        return;
    }
}

void reroute_on_store_epoch(struct coordinator *coordinator, uint16_t member)
{
    struct request_iterator all = request_iterate(coordinator);

    for (struct request *request; (request = request_next(coordinator, &all)) != NULL;) {
        int replica = replica_index(coordinator->env, request->partition, member);
        if (replica >= 0) {
            on_store_epoch(coordinator, request, (unsigned)replica);
        } else {
            sloppy_on_member(coordinator, request, member, false, true);
        }
    }
}

void reroute_on_data_loss(struct coordinator *coordinator)
{
    struct request_iterator all = request_iterate(coordinator);

    for (struct request *request; (request = request_next(coordinator, &all)) != NULL;) {
        if (request->state != REQUEST_FORWARDED) {
            bool written = request->state == REQUEST_WRITING && op_is_write(request->op.kind);
            request_fail(coordinator, request, written ? OUTCOME_UNCERTAIN : OUTCOME_NO_QUORUM,
                         request->w[0], 0);
        }
    }
}

/* -- Pauses and shutdown. */

void reroute_on_resume(struct coordinator *coordinator, uint64_t slept_ns)
{
    struct request_iterator all = request_iterate(coordinator);

    for (struct request *request; (request = request_next(coordinator, &all)) != NULL;) {
        request->deadline_ns += slept_ns; /* The timer reads the deadline again when it fires. */
    }
}

void reroute_retry_suspect_waits(struct coordinator *coordinator)
{
    struct request_iterator all = request_iterate(coordinator);

    for (struct request *request; (request = request_next(coordinator, &all)) != NULL;) {
        if (request->state == REQUEST_AWAITING_SUSPECTS) {
            coordinator_restart(coordinator, request);
        }
    }
}

/* A write normally waits until its deadline for disconnected replicas to return. That wait would
 * delay the shutdown of a whole cluster. */
static bool is_stranded(const struct coordinator *coordinator, const struct request *request)
{
    uint32_t possible =
        request->write.acked | request->write.hinted | request_ready(coordinator, request);
    unsigned needed, got;

    return request->state == REQUEST_WRITING &&
           !request_check_quorum(request, possible, sloppy_usable_fallbacks(coordinator, request),
                                 NEED_W, &needed, &got);
}

void reroute_end_stranded(struct coordinator *coordinator)
{
    if (coordinator->env->drain_ns == UINT64_MAX) {
        return;
    }
    struct request_iterator all = request_iterate(coordinator);
    for (struct request *request; (request = request_next(coordinator, &all)) != NULL;) {
        if (is_stranded(coordinator, request)) {
            request_time_out(coordinator, request);
        }
    }
}

void reroute_on_drain(struct coordinator *coordinator)
{
    struct request_iterator all = request_iterate(coordinator);

    ASSERT(coordinator->env->drain_ns != UINT64_MAX);
    for (struct request *request; (request = request_next(coordinator, &all)) != NULL;) {
        request_set_timer(coordinator, request, request->timer.item.key);
    }
}

/* -- Refusals. */

/* A refusal counts as a response for replica selection. REFUSE_BUSY marks the member as
 * overloaded. */
static void record_refusal_latency(struct member *member, const struct message *refusal,
                                   uint64_t now_ns)
{
    for (unsigned kind = 0; kind < LATENCY_KINDS; kind++) {
        latency_received(&member->latencies[kind], refusal->request & ~HINT_ID, now_ns);
    }
    if (refusal->refusal.reason == REFUSE_BUSY) {
        latency_busy(&member->latencies[LATENCY_READ], now_ns);
    }
}

/* Handle REFUSE_EPOCH: the sender knows a newer placement than the request used. */
static void on_newer_epoch(struct coordinator *coordinator, struct request *request, uint16_t from,
                           const struct message *refusal)
{
    uint64_t epoch = coordinator->env->replicas[refusal->partition].epoch;

    ASSERT(refusal->refusal.reason == REFUSE_EPOCH);
    /* A refusal with a number is for an earlier read request, and says nothing about the forwarded
     * operation. */
    if (request == NULL || request->state != REQUEST_FORWARDED || request->forward.to != from ||
        refusal->question != 0) {
        return; /* The request restarts when this node learns the new placement. */
    }
    if (request->epoch < epoch) {
        coordinator_restart(coordinator, request); /* The new placement has arrived meanwhile. */
    } else {
        request_move(coordinator, request, REQUEST_AWAITING_EPOCH);
    }
}

/* A replica has refused the write. The request fails if W can no longer be reached. */
static void on_write_refused(struct coordinator *coordinator, struct request *request,
                             unsigned replica)
{
    ASSERT(request->state == REQUEST_WRITING);
    request->failed |= 1U << replica;
    uint32_t remaining = request_ready(coordinator, request) & ~request->failed;
    if (!sloppy_allowed(request) &&
        !request_has_quorum(request, remaining | request->write.acked, request->w)) {
        request_time_out(coordinator, request);
    }
}

bool reroute_on_late(struct coordinator *coordinator, uint16_t from, uint64_t id)
{
    struct request *request = request_find(coordinator, id);

    if (request == NULL || request->state != REQUEST_WRITING || !request_is_ordered(request)) {
        return false;
    }
    int replica = replica_index(coordinator->env, request->partition, from);
    member_on_response(coordinator->env, from, LATENCY_ACK, id);
    if (replica >= 0 && request_writes(request)) {
        on_write_refused(coordinator, request, (unsigned)replica);
    } else if (replica >= 0) {
        coordinator_read_again(coordinator, request);
    }
    return true;
}

void reroute_on_refusal(struct coordinator *coordinator, uint16_t from,
                        const struct message *message)
{
    struct env *env = coordinator->env;
    struct request *request = request_find(coordinator, message->request & ~HINT_ID);
    int replica = replica_index(env, message->partition, from);

    ASSERT(message->type == MESSAGE_REFUSE);
    record_refusal_latency(&env->members[from], message, env->now.ns);
    if (message->refusal.reason == REFUSE_EPOCH) {
        on_newer_epoch(coordinator, request, from, message);
        return;
    }
    if (message->refusal.reason == REFUSE_SYNCING) {
        health_note_peer_syncing(coordinator->health, message->partition, from, true);
    }
    if (request != NULL && request->state == REQUEST_FORWARDED && request->forward.to == from &&
        message->question == 0) { /* The reason may be unknown to this version. */
        request->failed |= replica >= 0 ? 1U << replica : 0;
        forward_request(coordinator, request); /* Nothing was applied. */
        return;
    }
    if (message->refusal.reason == REFUSE_DISK_FULL &&
        env->members[from].disk_space == DISK_SPACE_OK) {
        member_set_disk_space(env, from, DISK_SPACE_LOW); /* Until its next ping. */
    }
    bool overloaded =
        message->refusal.reason == REFUSE_DISK_FULL || message->refusal.reason == REFUSE_BUSY;
    bool lacks_value = message->refusal.reason == REFUSE_VALUE && replica >= 0;
    if (request != NULL && request->state == REQUEST_WRITING && lacks_value) {
        send_message(env, from, request->write.message); /* This form includes the value. */
        return;
    }
    if (request != NULL && request->state == REQUEST_WRITING) {
        if (overloaded && replica >= 0 && request->partition == message->partition) {
            on_write_refused(coordinator, request, (unsigned)replica);
        } else {
            sloppy_on_refuse(coordinator, request, from);
        }
        return;
    }
    if (request == NULL || request->partition != message->partition || replica < 0 ||
        (request->query.queried >> replica & 1) == 0 ||
        (request->query.responded >> replica & 1) != 0 ||
        (message->question != 0 &&
         message->question != request->query.responses[replica].question)) {
        return;
    }
    query_on_replica_failed(coordinator, request, (unsigned)replica,
                            message->refusal.reason == REFUSE_UNREADABLE ? OUTCOME_UNREADABLE
                            : message->refusal.reason == REFUSE_BUSY     ? OUTCOME_BUSY
                                                                         : OUTCOME_NO_QUORUM);
}
