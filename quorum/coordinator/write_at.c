/* quorum/coordinator/write_at.c - writes whose timestamp was chosen in advance, as for MSET.
 *
 * If any replica holds a newer version, the write counts as overwritten, and that version is
 * brought to W replicas as by a read. A newer version may also have been collected already. The
 * partition's GC watermark is the highest timestamp that has been collected. At or below it, all
 * replicas are queried, because one of them may still hold that version. If a replica does not
 * respond, nothing is written here: another replica may coordinate, or the MSET takes a new
 * timestamp. */
#include "quorum/coordinator/write_at.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/vnode/vnodes.h"
#include "quorum/vnode/watermark.h"

void write_at_before_query(const struct coordinator *coordinator, struct request *request,
                           const struct object *object)
{
    request->stamped.watermark = coordinator->vnodes->partitions[request->partition].watermark;
    request->stamped.newest = request->op.stamp != 0 ? object_top_timestamp(object) : 0;
}

static bool any_supersedes(const struct version *versions, uint32_t count, uint64_t stamp)
{
    for (uint32_t i = 0; i < count; i++) {
        if (version_hides(&versions[i], stamp)) {
            return true;
        }
    }
    return false;
}

static bool is_overtaken(const struct request *request, const struct object *object)
{
    uint64_t stamp = request->op.stamp;
    /* Responses omit the versions that the read request listed, and those may be gone locally. */
    bool overtaken = request->stamped.newest >= stamp ||
                     any_supersedes(object->versions, object->versions_count, stamp) ||
                     any_supersedes(request->query.known, request->query.known_count, stamp);

    for (unsigned i = 0; i < request->replicas_count && !overtaken; i++) {
        const struct response *response = &request->query.responses[i];
        overtaken = response->answered &&
                    any_supersedes(response->versions, response->versions_count, stamp);
    }
    return overtaken && !MUTANT(mset_writes_below);
}

/* Return true if no version newer than the write's timestamp can have been collected from the
 * key. */
static bool is_above_watermark(const struct coordinator *coordinator, const struct request *request,
                               const struct object *object)
{
    bool holds = false;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        holds = holds || (version_hides(version, 0) && (version->flags & VERSION_IMPLIED) == 0);
    }
    return holds ||
           request->op.stamp > coordinator->vnodes->partitions[request->partition].watermark ||
           MUTANT(mset_ignores_watermark);
}

/* Return the mask of the replicas that have not been declared permanently lost. */
static uint32_t surviving_replicas(const struct coordinator *coordinator,
                                   const struct request *request)
{
    uint32_t all = (uint32_t)request->sets[0] | request->sets[1];

    return all & ~(uint32_t)coordinator->env->replicas[request->partition].lost;
}

/* Return true if all replicas have responded, and the watermark has not moved meanwhile. */
static bool all_replicas_responded(const struct coordinator *coordinator,
                                   const struct request *request)
{
    uint32_t responded = request_responders(request);

    return (surviving_replicas(coordinator, request) & ~responded) == 0 &&
           request->stamped.watermark ==
               coordinator->vnodes->partitions[request->partition].watermark;
}

/* Restart the query phase with all replicas. Return false if one of them is not ready. */
static bool query_all(struct coordinator *coordinator, struct request *request)
{
    uint32_t all = surviving_replicas(coordinator, request);

    if ((all & ~request_ready(coordinator, request)) != 0) {
        return false;
    }
    for (unsigned i = 0; i < 2; i++) {
        request->r[i] = MAX(request->r[i], (uint8_t)replica_count(request->sets[i] & all));
    }
    request_clear_responses(request);
    request->stamped.queries_all = true;
    coordinator_load(coordinator, request, REQUEST_LOADING);
    return true;
}

/* Hand the request to another replica without writing. */
static void refuse(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->op.stamp != 0);
    request->failed |= request->query.queried &
                       ~request->query.responded; /* These replicas would not coordinate either. */
    request->stamped.queries_all = false;
    request->stamped.stale = true;
    coordinator->env->stats.stamps_refused++;
    forward_or_refuse(coordinator, request, REFUSE_STAMP);
}

bool write_at_refuses(struct coordinator *coordinator, struct request *request)
{
    if (request->stamped.queries_all) {
        refuse(coordinator, request);
        return true;
    }
    return false;
}

bool write_at_allows(struct coordinator *coordinator, struct request *request,
                     const struct object *object)
{
    ASSERT(request->op.stamp != 0);
    ASSERT(request->state == REQUEST_DECIDING);
    if (is_overtaken(request, object)) {
        request->op.kind = OP_GET;
        request->op.stamp = 0;
        request->stamped.overtaken = true;
        coordinator_restart(coordinator, request);
        return false;
    }
    if (is_above_watermark(coordinator, request, object) ||
        all_replicas_responded(coordinator, request)) {
        return true;
    }
    if (!query_all(coordinator, request)) {
        refuse(coordinator, request);
    }
    return false;
}

bool write_at_allows_single_phase(struct coordinator *coordinator, struct request *request,
                                  const struct object *object)
{
    bool lasting = true;
    unsigned needed, got;

    ASSERT(request->op.stamp != 0);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        bool lasts = version->kind == VERSION_STRING && version->expiry_ms == 0;
        lasting = lasting && (lasts || !version_hides(version, request->op.stamp));
    }
    if ((lasting || MUTANT(mset_below_tombstone)) &&
        is_above_watermark(coordinator, request, object)) {
        return true;
    }
    request->op.one_round = false;
    request_set_replicas(coordinator, request);
    if (request_check_quorum(request, request_ready(coordinator, request), 0, NEED_R | NEED_W,
                             &needed, &got)) {
        coordinator_restart(coordinator, request);
    } else {
        request->op.one_round = true;
        refuse(coordinator, request);
    }
    return false;
}
