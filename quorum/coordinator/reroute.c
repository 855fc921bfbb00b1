/* quorum/coordinator/reroute.c - requests in flight follow the owners of their partition.
 *
 * Before anything was written a request begins again with the new owners. In its second round it
 * sends the same message once more, under the new epoch, and ends once W owners of each set that
 * counts now have acknowledged it; acks stay, for what an owner holds durably it holds in any epoch
 * (model/move_model.py, phase2). So nothing fails because a partition moves. */
#include "quorum/coordinator/reroute.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/query.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/coordinator/request.h"
#include "quorum/coordinator/sloppy.h"
#include "quorum/coordinator/start.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/status.h"

#include <string.h>

/* The same members in another order of owners; who is none any more is left out. */
static uint32_t mask_moved(uint32_t mask, const struct replica_list *before,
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

/* Who stands in for the same owners as before. One that is an owner now counts by its own copy, and
 * for nobody else: its disk is one. */
static void fallbacks_moved(struct request *request, const struct replica_list *before,
                            const struct replica_list *now)
{
    uint16_t fallbacks[QUORUM_REPLICAS_MAX];

    request->write.hinted = mask_moved(request->write.hinted, before, now);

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

static void write_on(struct coordinator *coordinator, struct request *request,
                     const struct replica_list *before)
{
    const struct replica_list *now = &coordinator->env->replicas[request->partition];

    request->write.acked = mask_moved(request->write.acked, before, now);
    fallbacks_moved(request, before, now);
    request->query.asked = request->query.answered = request->failed = request->write.sent =
        request->write.offered = 0;
    request_take_owners(coordinator, request);
    if (request->state == REQUEST_WRITING) {
        request_send_round(coordinator, request);
        request_count_acks(coordinator, request);
    }
}

static void follow(struct coordinator *coordinator, struct request *request,
                   const struct replica_list *before)
{
    switch (request->state) {
    case REQUEST_BEGINNING:
    case REQUEST_ASKING:
    case REQUEST_DECIDING:
    case REQUEST_WAITING:
    case REQUEST_HOPING:
        request_begin_again(coordinator, request);
        return;
    case REQUEST_REVEALING: /* What it shows was true, and stays true. */
    case REQUEST_FORWARDED: /* Its coordinator follows, or refuses it. */
        request_take_owners(coordinator, request);
        request->query.asked = request->query.answered = request->failed = 0;
        return;
    case REQUEST_REPAIRING:
    case REQUEST_WRITING:
        write_on(coordinator, request, before);
        return;
    }
}

void reroute_on_replicas(struct coordinator *coordinator, uint16_t partition,
                         const struct replica_list *before)
{
    struct request_walk walk = request_walk(coordinator);

    for (struct request *request; (request = request_next(coordinator, &walk)) != NULL;) {
        if (request->partition == partition) {
            follow(coordinator, request, before);
        }
    }
}

void reroute_on_rebuild(struct coordinator *coordinator, uint16_t partition)
{
    struct request_walk walk = request_walk(coordinator);

    ASSERT(vnode_is_syncing(coordinator->vnodes, partition));
    for (struct request *request; (request = request_next(coordinator, &walk)) != NULL;) {
        /* What a request shows was true, and stays true; what it writes is in the log that the
         * others are sent; and what was passed on is no matter of this copy. */
        bool stays = request->state == REQUEST_REVEALING || request->state == REQUEST_WRITING ||
                     request->state == REQUEST_FORWARDED;
        if (request->partition == partition && !stays) {
            request_begin_again(coordinator, request);
        }
    }
}

void reroute_on_vnode_reset(struct coordinator *coordinator, uint16_t partition)
{
    struct request_walk walk = request_walk(coordinator);

    for (struct request *request; (request = request_next(coordinator, &walk)) != NULL;) {
        if (request->partition == partition && request->state == REQUEST_WRITING) {
            request_fail(coordinator, request,
                         request_writes(request) ? OUTCOME_UNCERTAIN : OUTCOME_NO_QUORUM,
                         request->w[0], 0);
        }
    }
}

static void request_member_changed(struct coordinator *coordinator, struct request *request,
                                   uint16_t member, bool live, bool fresh)
{
    int owner = replica_index(coordinator->env, request->partition, member);

    if (!live && request->state == REQUEST_FORWARDED && request->forward.to == member) {
        forward_lost(coordinator, request);
        return;
    }
    sloppy_on_member(coordinator, request, member, live && fresh, false);
    if (owner < 0 || request->state == REQUEST_FORWARDED || request->state == REQUEST_HOPING) {
        return;
    }
    uint32_t bit = 1U << owner;
    if (live) {
        request->failed &= ~bit;
        request->write.sent &= fresh ? ~bit : UINT32_MAX;
        if (request->state == REQUEST_WRITING &&
            ((request->write.acked | request->write.sent) & bit) == 0) {
            request->write.sent |= bit;
            request_send_to(coordinator, request, (unsigned)owner); /* It may not have got it. */
        }
    } else if ((request->query.asked & bit) != 0 && (request->query.answered & bit) == 0) {
        request_owner_failed(coordinator, request, (unsigned)owner, OUTCOME_NO_QUORUM);
    }
}

void reroute_on_member(struct coordinator *coordinator, uint16_t member, bool live, bool fresh)
{
    struct request_walk walk = request_walk(coordinator);

    if (live) {
        member_reset_latencies(coordinator->env, member);
    }
    for (struct request *request; (request = request_next(coordinator, &walk)) != NULL;) {
        request_member_changed(coordinator, request, member, live, fresh);
    }
}

/* Start over: nothing has been shown or written yet. */
static void request_again(struct coordinator *coordinator, struct request *request)
{
    request_forget_answers(request);
    request_load(coordinator, request, REQUEST_BEGINNING);
}

static void request_epoch_passed(struct coordinator *coordinator, struct request *request,
                                 unsigned owner)
{
    uint32_t bit = 1U << owner;
    bool counted = (request->query.answered & bit) != 0;

    switch (request->state) {
    case REQUEST_BEGINNING:
    case REQUEST_FORWARDED:
    case REQUEST_WAITING:
    case REQUEST_HOPING:
        return;
    case REQUEST_WRITING:
        request->write.acked &= ~bit; /* What was acknowledged may be gone. */
        return;
    case REQUEST_ASKING:
    case REQUEST_DECIDING:
        if (counted || (request->query.asked & bit) != 0) {
            request->query.answers[owner] = (struct response){0};
            request->query.answered &= ~bit;
            request->state = REQUEST_ASKING;
            request_owner_failed(coordinator, request, owner, OUTCOME_NO_QUORUM);
        }
        return;
    case REQUEST_REVEALING:
    case REQUEST_REPAIRING:
        if (counted) {
            request_again(coordinator, request);
        }
        return;
    }
}

void reroute_on_store_epoch(struct coordinator *coordinator, uint16_t member)
{
    struct request_walk walk = request_walk(coordinator);

    for (struct request *request; (request = request_next(coordinator, &walk)) != NULL;) {
        int owner = replica_index(coordinator->env, request->partition, member);
        if (owner >= 0) {
            request_epoch_passed(coordinator, request, (unsigned)owner);
        } else {
            sloppy_on_member(coordinator, request, member, false, true);
        }
    }
}

void reroute_on_data_loss(struct coordinator *coordinator)
{
    struct request_walk walk = request_walk(coordinator);

    for (struct request *request; (request = request_next(coordinator, &walk)) != NULL;) {
        if (request->state != REQUEST_FORWARDED) {
            bool written = request->state == REQUEST_WRITING && op_is_write(request->op.kind);
            request_fail(coordinator, request, written ? OUTCOME_UNCERTAIN : OUTCOME_NO_QUORUM,
                         request->w[0], 0);
        }
    }
}

void coordinator_on_resume(struct coordinator *coordinator, uint64_t slept_ns)
{
    struct request_walk walk = request_walk(coordinator);

    for (struct request *request; (request = request_next(coordinator, &walk)) != NULL;) {
        request->deadline_ns += slept_ns; /* Its timer looks at the deadline anew. */
    }
}

void coordinator_retry_suspect_waits(struct coordinator *coordinator)
{
    struct request_walk walk = request_walk(coordinator);

    for (struct request *request; (request = request_next(coordinator, &walk)) != NULL;) {
        if (request->state == REQUEST_HOPING) {
            request_begin_again(coordinator, request);
        }
    }
}

/* A write waits until its deadline for owners whose connection has closed: they may come back, and
 * have it. Who stops does not wait for that. Where a whole cluster stops at once, what was on its
 * way ends as soon as too few owners are left. */
static bool is_stranded(const struct coordinator *coordinator, const struct request *request)
{
    uint32_t hoped =
        request->write.acked | request->write.hinted | request_ready(coordinator, request);
    unsigned needed, got;

    return request->state == REQUEST_WRITING &&
           !request_suffices(request, hoped, sloppy_spare(coordinator, request), NEED_W, &needed,
                             &got);
}

void coordinator_end_stranded(struct coordinator *coordinator)
{
    if (coordinator->env->drain_ns == UINT64_MAX) {
        return;
    }
    struct request_walk walk = request_walk(coordinator);
    for (struct request *request; (request = request_next(coordinator, &walk)) != NULL;) {
        if (is_stranded(coordinator, request)) {
            request_give_up(coordinator, request);
        }
    }
}

void coordinator_drain(struct coordinator *coordinator)
{
    struct request_walk walk = request_walk(coordinator);

    for (struct request *request; (request = request_next(coordinator, &walk)) != NULL;) {
        request_arm(coordinator, request, request->timer.item.key);
    }
}
