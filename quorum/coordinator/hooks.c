/* quorum/coordinator/hooks.c - the points at which side cases can interrupt the main path. */
#include "quorum/coordinator/hooks.h"

#include "quorum/coordinator/causal.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/expiry.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/intent_wait.h"
#include "quorum/coordinator/notfound.h"
#include "quorum/coordinator/query.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/coordinator/requery.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/replica/actor_fence.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/replica/lost_record.h"
#include "quorum/vnode/store_discard.h"
#include "quorum/vnode/vnodes.h"

/* The local record is unreadable, so another replica should coordinate. If no readable copy exists
 * anywhere, a DEL or a plain SET may still overwrite the key. */
static bool handle_unreadable(struct coordinator *coordinator, struct request *request,
                              struct local_record *local)
{
    static const struct object EMPTY;
    bool unrecoverable = store_is_unrecoverable(coordinator->store, request->op.key);

    if (unrecoverable && (request->op.kind == OP_DEL || !request_reads_key(request))) {
        local->object = &EMPTY;
        return true;
    }
    if (!unrecoverable && replica_count(request_ready(coordinator, request)) > 1) {
        forward_or_refuse(coordinator, request, REFUSE_UNREADABLE);
    } else {
        request_fail(coordinator, request, OUTCOME_UNREADABLE, request->r[0], 0);
    }
    return false;
}

bool hooks_after_load(struct coordinator *coordinator, struct request *request, enum err err,
                      struct local_record *local)
{
    uint64_t start_by_ns = request->origin.start_by_ns;

    ASSERT(request->state == REQUEST_LOADING || request->state == REQUEST_DECIDING);
    if (start_by_ns != 0 && coordinator->env->now.ns > start_by_ns) {
        ASSERT(request->origin.member != QUORUM_MEMBER_NONE);
        forward_or_refuse(coordinator, request, REFUSE_BUSY);
        return false;
    }
    return !request_fail_if_overdue(coordinator, request) &&
           (err == OK || handle_unreadable(coordinator, request, local));
}

void hooks_before_query(struct coordinator *coordinator, struct request *request,
                        const struct object *local)
{
    expiry_before_query(coordinator, request, local);
    notfound_extend_query(coordinator, request);
}

bool hooks_before_decision(struct coordinator *coordinator, struct request *request,
                           const struct query_result *found)
{
    const struct merged *merged = &found->merged;
    const struct object *local = found->local.object;

    ASSERT(request->state == REQUEST_DECIDING);
    if (merged->own_loss_detected) {
        lost_record_confirm(coordinator->health, request->partition);
    }
    if (coordinator->fence->promised > 0 && !merged->same &&
        !actor_fence_admits(coordinator->fence, request->partition, &merged->object)) {
        request_fail_quorum(coordinator, request, OUTCOME_NO_QUORUM, NEED_R,
                            request->query.responded);
        return false;
    }
    if (expiry_needs_restart(coordinator, request, local)) {
        coordinator_restart(coordinator, request);
        return false;
    }
    return !request_reads_key(request) || !(requery_untrusted(coordinator, request, found) ||
                                            requery_incomplete(coordinator, request, merged) ||
                                            intent_wait_suspends(coordinator, request, found));
}

/* A full disk prevents the read repair. The read tries other replicas, or another coordinator. */
static void avoid_read_repair(struct coordinator *coordinator, struct request *request,
                              const struct object *local)
{
    ASSERT(!request->op.one_round);
    if (requery_without_differing(coordinator, request, local)) {
        return;
    }
    uint32_t others = request_ready(coordinator, request) & ~request_self_bit(request);
    if (request->origin.member == QUORUM_MEMBER_NONE && others != 0) {
        request_clear_responses(request);
        forward_request(coordinator, request);
    } else {
        request_fail_quorum(coordinator, request, OUTCOME_DISK_FULL, NEED_W,
                            request_writable(coordinator, request));
    }
}

bool hooks_before_read_repair(struct coordinator *coordinator, struct request *request,
                              const struct local_record *local)
{
    uint32_t ready = request_ready(coordinator, request);
    bool local_space = disk_space_here(coordinator->env, true);

    ASSERT(request->state == REQUEST_DECIDING);
    if (request->op.one_round) { /* The repair is optional, and anti-entropy can do it later. */
        if (!local_space) {
            replicate_reply_when_durable(coordinator, request, local->sequence);
        }
        return local_space;
    }
    if (!request_has_quorum(request, ready, request->w)) {
        request_fail_quorum(coordinator, request, OUTCOME_NO_QUORUM, NEED_W, ready);
        return false;
    }
    if (!local_space ||
        !request_has_quorum(request, request_writable(coordinator, request), request->w)) {
        avoid_read_repair(coordinator, request, local->object);
        return false;
    }
    return true;
}

bool hooks_before_single_phase(struct coordinator *coordinator, struct request *request,
                               const struct local_record *local)
{
    if (request->state == REQUEST_DECIDING) { /* The query below has completed. */
        notfound_on_responses(coordinator, request, local->object);
    } else if (notfound_must_query(coordinator, request, local->object)) {
        query_start(coordinator, request, local);
        return false;
    }
    if (causal_exceeds_sibling_limit(coordinator, request, local->object)) {
        request_finish(coordinator, request, OUTCOME_TOO_MANY_SIBLINGS);
        return false;
    }
    return true;
}
