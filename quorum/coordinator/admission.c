/* quorum/coordinator/admission.c - admits a write only if enough replicas have free disk space.
 *
 * Reads never ask for room. A write needs it where it is coordinated and at W owners; a delete
 * needs less of it than a value does, and frees some in the end. What an owner refuses stays in the
 * logs of those that took it, and is caught up with once there is room again. */
#include "quorum/coordinator/admission.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/request.h"
#include "quorum/coordinator/sloppy.h"
#include "quorum/env/env.h"

/* Nothing has been written yet, so that another owner can coordinate it. */
static bool pass_write_on(struct coordinator *coordinator, struct request *request)
{
    if (request->origin.member != QUORUM_MEMBER_NONE || request->op.kind == OP_DELETE_EXPIRED) {
        return false;
    }
    request_forget_answers(request);
    request_forward(coordinator, request);
    return true;
}

bool request_has_room(struct coordinator *coordinator, struct request *request)
{
    uint32_t ready = request_ready(coordinator, request);
    uint32_t writable = ready & request_room(coordinator, request);
    unsigned away = request->owners_count - replica_count(ready), needed, got;
    unsigned spare =
        MIN(sloppy_spare(coordinator, request), away); /* Not for those without room. */

    if (request_suffices(request, writable, spare, NEED_W, &needed, &got)) {
        if ((writable & request_self_bit(request)) != 0) {
            return true;
        }
        if (writable != 0 && !MUTANT(disk_space_checked_late) &&
            pass_write_on(coordinator, request)) {
            return false;
        }
    }
    if (!request_suffices(request, ready, spare, NEED_W, &needed, &got)) {
        request_fail(coordinator, request, OUTCOME_NO_QUORUM, needed, got);
    } else {
        coordinator->env->stats.outcome_disk_full++;
        request_fail_short(coordinator, request, OUTCOME_DISK_FULL, NEED_W, writable);
    }
    return false;
}
