/* quorum/coordinator/requery.c - returns to the query phase when the responses allow no decision.
 */
#include "quorum/coordinator/requery.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/query.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"

static void reopen_query(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->state == REQUEST_DECIDING);
    request_move(coordinator, request, REQUEST_QUERYING);
    request->query.sent_ns = 0;
}

/* Count the replicas in `mask` as failed. Their responses remain as evidence for the merge. */
static void exclude(struct request *request, uint32_t mask)
{
    ASSERT((mask & request_self_bit(request)) == 0);
    for (unsigned i = 0; i < request->replicas_count; i++) {
        request->query.responses[i].left_out |= (mask >> i & 1) != 0;
    }
    request->query.responded &= ~mask;
    request->failed |= mask;
}

static void query_more_or_fail(struct coordinator *coordinator, struct request *request)
{
    if (!query_send_more(coordinator, request, 0)) {
        query_fail(coordinator, request, OUTCOME_NO_QUORUM, request_responders(request));
    }
}

/* An untrusted replica is treated like an unreadable one. Any R other replicas still intersect
 * every acknowledged write. */
bool requery_untrusted(struct coordinator *coordinator, struct request *request,
                       const struct query_result *found)
{
    const struct merged *merged = &found->merged;
    /* The record may have been evicted during the query phase, and then not found on the disk. */
    bool lost_locally = request->query.had_value && found->local.object->versions_count == 0;

    if (merged->own_unverified || lost_locally) {
        forward_or_refuse(coordinator, request, REFUSE_UNREADABLE);
        return true;
    }
    uint32_t untried =
        request_ready(coordinator, request) & ~request_responders(request) & ~request->failed;
    uint32_t untrusted = merged->unverified | (untried != 0 ? merged->vouched : 0);
    if (untrusted == 0) {
        return false;
    }
    exclude(request, untrusted);
    reopen_query(coordinator, request);
    if (query_is_complete(coordinator, request)) {
        coordinator_load(coordinator, request, REQUEST_DECIDING);
    } else {
        query_more_or_fail(coordinator, request);
    }
    return true;
}

bool requery_incomplete(struct coordinator *coordinator, struct request *request,
                        const struct merged *merged)
{
    if (merged->requery == 0) {
        return false;
    }
    request->query.dots =
        arena_copy(&request->arena, merged->held, merged->held_count * sizeof(struct dot));
    request->query.dots_count = merged->held_count;
    reopen_query(coordinator, request);
    uint32_t ready = request_ready(coordinator, request);
    for (unsigned i = 0; i < request->replicas_count; i++) {
        if ((merged->requery >> i & 1) == 0) {
            continue;
        }
        if ((ready >> i & 1) != 0) {
            query_send(coordinator, request, i);
        } else {
            request->query.responded &= ~(1U << i);
            request->query.responses[i] = (struct response){0};
            request->failed |= 1U << i;
        }
    }
    query_more_or_fail(coordinator, request);
    return true;
}

static bool has_both_quorums(const struct request *request, uint32_t mask)
{
    return request_has_quorum(request, mask, request->r) &&
           request_has_quorum(request, mask, request->w);
}

/* A replica with a full disk misses writes, and cannot be repaired. Any replicas that agree give a
 * valid result without it, provided that they form both a read quorum and a write quorum. */
bool requery_without_differing(struct coordinator *coordinator, struct request *request,
                               const struct object *local)
{
    uint32_t self = request_self_bit(request), differing = 0;
    bool other_can_repair = request->origin.member == QUORUM_MEMBER_NONE &&
                            !disk_space_here(coordinator->env, true) &&
                            (request_writable(coordinator, request) & ~self) != 0;

    if (other_can_repair || request_queries_all(request)) {
        return false;
    }
    for (unsigned i = 0; i < request->replicas_count; i++) {
        if ((request->query.responded >> i & 1) != 0 &&
            !response_is_same(local, &request->query.responses[i])) {
            differing |= 1U << i;
        }
    }
    if (differing == 0 && has_both_quorums(request, request_responders(request))) {
        return false; /* They agree, yet the record needs a repair: settling_is_contested. */
    }
    exclude(request, differing);
    uint32_t usable = request_ready(coordinator, request) & ~request->failed & ~self;
    if (!has_both_quorums(request, usable | self)) {
        return false;
    }
    reopen_query(coordinator, request);
    for (unsigned i = 0; i < request->replicas_count; i++) {
        if (((usable & ~request->query.queried) >> i & 1) != 0) {
            query_send(coordinator, request, i);
        }
    }
    if (has_both_quorums(request, request_responders(request))) {
        coordinator_load(coordinator, request, REQUEST_DECIDING);
    }
    return true;
}
