/* quorum/coordinator/expiry.c - once somebody was told that a value has expired, nobody is shown it
 * any more.
 *
 * Wall clocks differ, so time is a register that only grows (model/expiry_model.py): every question
 * to an owner tells the time, and every answer; whoever hears a later one than his own goes by that
 * (node/peer/clock_skew.c). A read decides by the time at which it asked, which R owners know by
 * then. Where something expires between that and what it has heard since, others may have been told
 * so: it asks again. With 2 R > N any later read asks one who knows. With a smaller R so many
 * owners are asked about what ends soon; who hears nothing answers with fewer, as in
 * coordinator/notfound.c. */
#include "quorum/coordinator/expiry.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"

/* By any two clocks that are as near to each other as they should be. */
static int64_t max_clock_gap_ms(const struct coordinator *coordinator)
{
    return 2 * (int64_t)coordinator->env->options.max_clock_drift_ms;
}

void expiry_before_query(const struct coordinator *coordinator, struct request *request,
                         const struct object *local)
{
    int64_t gap_ms = max_clock_gap_ms(coordinator);

    ASSERT(request->state == REQUEST_LOADING);
    request->query.expires_soon = false;
    for (uint32_t i = 0; i < local->versions_count; i++) {
        int64_t expiry_ms = local->versions[i].expiry_ms;
        int64_t left_ms = expiry_ms - coordinator->env->now.wall_ms;
        request->query.expires_soon |= expiry_ms != 0 && left_ms <= gap_ms && -left_ms <= gap_ms;
    }
}

/* Does it tell, in any way, whether the key is there? */
static bool reveals_existence(const struct request *request)
{
    return request_reads_key(request) && request->op.kind != OP_DELETE_EXPIRED &&
           !request_queries_all(request) && !key_is_range_tombstone(request->op.key);
}

bool expiry_needs_majority(const struct request *request)
{
    return request->query.expires_soon && reveals_existence(request) &&
           !MUTANT(expiry_small_quorum);
}

/* It expires after we asked, and is over by now. */
static bool expired_during_query(const struct coordinator *coordinator,
                                 const struct request *request, const struct version *versions,
                                 uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (versions[i].expiry_ms > request->wall_ms &&
            versions[i].expiry_ms <= coordinator->env->now.wall_ms) {
            return true;
        }
    }
    return false;
}

bool expiry_needs_restart(const struct coordinator *coordinator, const struct request *request,
                          const struct object *object)
{
    bool over =
        expired_during_query(coordinator, request, object->versions, object->versions_count) ||
        expired_during_query(coordinator, request, request->query.known,
                             request->query.known_count);

    return over && reveals_existence(request) && !MUTANT(expiry_not_rechecked);
}
