/* quorum/coordinator/admission.c - rejects or forwards a request that cannot succeed on this node.
 */
#include "quorum/coordinator/admission.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/request.h"
#include "quorum/coordinator/sloppy.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/status.h"

/* Only a replica that is up to date coordinates. */
static bool check_local_replica(struct coordinator *coordinator, struct request *request)
{
    if (MUTANT(forward_loop) && request->origin.member != QUORUM_MEMBER_NONE) {
        forward_request(coordinator, request);
        return false;
    }
    if (request->self == REQUEST_NOT_REPLICA) {
        forward_or_refuse(coordinator, request, REFUSE_EPOCH);
        return false;
    }
    if ((vnode_is_syncing(coordinator->vnodes, request->partition) &&
         !MUTANT(catch_up_serves_reads)) ||
        handoff_is_joining(coordinator->vnodes, request->partition)) {
        forward_or_refuse(coordinator, request, REFUSE_SYNCING);
        return false;
    }
    return true;
}

static bool check_quorum(struct coordinator *coordinator, struct request *request, int need)
{
    unsigned needed, got;

    if (request_check_quorum(request, request_ready(coordinator, request),
                             sloppy_usable_fallbacks(coordinator, request), need, &needed, &got)) {
        return true;
    }
    ASSERT(got < needed);
    request_fail(coordinator, request, OUTCOME_NO_QUORUM, needed, got);
    return false;
}

/* A write needs free disk space on the coordinator and on W replicas. A fallback can stand in for
 * an unreachable replica, but not for a full one: anti-entropy updates that one later. */
static bool check_disk_space(struct coordinator *coordinator, struct request *request)
{
    uint32_t ready = request_ready(coordinator, request);
    uint32_t writable = ready & request_with_space(coordinator, request);
    unsigned unreachable = request->replicas_count - replica_count(ready), needed, got;
    unsigned spare = MIN(sloppy_usable_fallbacks(coordinator, request), unreachable);

    ASSERT(op_is_write(request->op.kind));
    if (request_check_quorum(request, writable, spare, NEED_W, &needed, &got)) {
        if ((writable & request_self_bit(request)) != 0) {
            return true;
        }
        if (writable != 0 && request->origin.member == QUORUM_MEMBER_NONE &&
            request->op.kind != OP_DELETE_EXPIRED) {
            request_clear_responses(request);
            forward_request(coordinator, request);
            return false;
        }
    }
    if (!request_check_quorum(request, ready, spare, NEED_W, &needed, &got)) {
        request_fail(coordinator, request, OUTCOME_NO_QUORUM, needed, got);
    } else {
        coordinator->env->stats.outcome_disk_full++;
        request_fail_quorum(coordinator, request, OUTCOME_DISK_FULL, NEED_W, writable);
    }
    return false;
}

bool admission_begin(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->query.queried == 0);
    if (!check_local_replica(coordinator, request)) {
        return false;
    }
    if (!op_is_write(request->op.kind)) {
        return request->op.kind == OP_EXPLAIN || check_quorum(coordinator, request, NEED_R);
    }
    int need = request_is_single_phase(request) ? NEED_W : NEED_R | NEED_W;
    if (!check_quorum(coordinator, request, need)) {
        return false;
    }
    if (write_stall_refuses(coordinator->env)) {
        request_fail(coordinator, request, OUTCOME_BUSY, request->w[0], 0);
        return false;
    }
    return check_disk_space(coordinator, request);
}

bool admission_before_write(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->state == REQUEST_DECIDING);
    return check_quorum(coordinator, request, NEED_W) &&
           (MUTANT(disk_space_not_rechecked) || check_disk_space(coordinator, request));
}
