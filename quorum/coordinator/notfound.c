/* quorum/coordinator/notfound.c - not-found confirmation: queries one more replica before a key is
 * reported as absent. */
#include "quorum/coordinator/notfound.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/expiry.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/replica/lost_record.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

enum { EXTENSION_MS = 100 };

/* Return true if the read would be answered from this node alone, which holds nothing. */
static bool needs_confirmation(struct coordinator *coordinator, const struct request *request)
{
    return !request->query.had_version && request_wants_payloads(request) &&
           !key_is_range_tombstone(request->op.key) && !request_queries_all(request) &&
           replica_count(request_ready(coordinator, request)) > 1 &&
           !health_is_unverified(coordinator->health, request->partition) &&
           request_has_quorum(request, request_self_bit(request), request->r) &&
           !MUTANT(not_found_unconfirmed);
}

void notfound_extend_query(struct coordinator *coordinator, struct request *request)
{
    bool majority = expiry_needs_majority(request);
    bool two = request_is_causal(request) || needs_confirmation(coordinator, request);
    uint8_t wanted[2];

    ASSERT(request->state == REQUEST_LOADING);
    notfound_restore_quorum(request);
    for (unsigned i = 0; i < 2; i++) {
        unsigned set_size = replica_count(request->sets[i]);
        unsigned raised = majority ? set_size / 2 + 1 : two ? 2 : 0;
        wanted[i] = (uint8_t)MAX(MIN(raised, set_size), request->r[i]);
        request->query.base_r[i] =
            request_is_causal(request) ? MIN(request->r[i], (uint8_t)1) : request->r[i];
    }
    if (memcmp(wanted, request->r, sizeof(wanted)) == 0 && !request_is_causal(request)) {
        return;
    }
    /* The wait leaves at least half of the remaining time for the rest of the request. */
    uint64_t left_ns = request->deadline_ns - MIN(coordinator->env->now.ns, request->deadline_ns);
    request->query.extended_until_ns =
        coordinator->env->now.ns + MIN((uint64_t)EXTENSION_MS * 1000000, left_ns / 2);
    memcpy(request->r, wanted, sizeof(wanted));
    request_set_timer(coordinator, request, request->query.extended_until_ns);
}

bool notfound_must_query(struct coordinator *coordinator, struct request *request,
                         const struct object *object)
{
    uint16_t partition = request->partition;

    ASSERT(request_is_single_phase(request));
    if (!request_is_causal(request) || object->versions_count > 0 ||
        key_is_range_tombstone(request->op.key) ||
        summary_slot_is_empty(coordinator->summary, request->op.key) ||
        health_may_lack_siblings(coordinator->health, partition) || MUTANT(siblings_not_queried)) {
        return false;
    }
    bool others = replica_count(request_ready(coordinator, request)) > 1;
    if (!others) {
        health_suspect_loss(coordinator->health, partition, false);
    }
    return others;
}

void notfound_on_responses(struct coordinator *coordinator, const struct request *request,
                           const struct object *object)
{
    bool confirmed = false;

    ASSERT(request->state == REQUEST_DECIDING);
    for (unsigned i = 0; i < request->replicas_count; i++) {
        const struct response *response = &request->query.responses[i];
        confirmed = confirmed || (response->answered && !response->may_lack);
        /* A replica that has applied all local writes cannot hold a version that they replaced. */
        bool certain = response->clock != NULL &&
                       dotset_covers(response->clock,
                                     &coordinator->vnodes->partitions[request->partition].clock);
        lost_record_check(coordinator->health, request->partition, object, response->versions,
                          response->versions_count, certain);
    }
    if (!confirmed && object->versions_count == 0) {
        health_suspect_loss(coordinator->health, request->partition, false);
    }
}

bool notfound_restore_quorum(struct request *request)
{
    bool raised = request->query.extended_until_ns != 0;

    if (raised) {
        memcpy(request->r, request->query.base_r, sizeof(request->r));
    }
    request->query.extended_until_ns = 0;
    return raised;
}

bool notfound_on_timer(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->state == REQUEST_QUERYING);
    if (request->query.extended_until_ns == 0) {
        return false;
    }
    if (coordinator->env->now.ns < request->query.extended_until_ns) {
        request_set_timer(coordinator, request, request->query.extended_until_ns);
        return false;
    }
    (void)notfound_restore_quorum(request);
    return true;
}
