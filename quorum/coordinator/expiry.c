/* quorum/coordinator/expiry.c - keeps an expired value from reappearing when wall clocks differ. */
#include "quorum/coordinator/expiry.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"

/* Return the largest difference between two wall clocks that are within the allowed drift. */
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

/* Return true if the result tells a client whether the key exists. */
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

    ASSERT(request->state == REQUEST_DECIDING);
    return over && reveals_existence(request) && !MUTANT(expiry_not_rechecked);
}
