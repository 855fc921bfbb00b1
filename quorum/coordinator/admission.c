/* quorum/coordinator/admission.c - rejects or forwards a request that cannot succeed here. */
#include "quorum/coordinator/admission.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/forwarding.h"
#include "quorum/coordinator/operation.h"
#include "quorum/coordinator/uploading.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/round/sloppy.h"
#include "quorum/vnode/settling.h"
#include "quorum/vnode/store.h"

/* A coordinator waits for its own copy, so a node whose disk is too slow passes its requests on if
 * it can. It keeps those of other members, which choose it last. */
static bool avoids_own_disk(struct coordinator *coordinator, const struct request *request)
{
    const struct env *env = coordinator->env;

    if (!env->members[env->options.self].is_withdrawn || request_concerns_local_copy(request) ||
        request->origin.member != QUORUM_MEMBER_NONE || MUTANT(hung_node_coordinates)) {
        return false;
    }
    const struct forward_plan plan = {.partition = request->partition,
                                      .order = FORWARD_SPREAD,
                                      .regional = request->round.options.scope == ROUND_REGIONAL};
    return forward_choose(coordinator->vnodes, &plan) != QUORUM_MEMBER_NONE;
}

/* Only a replica that is up to date coordinates. */
static bool check_local_replica(struct coordinator *coordinator, struct request *request)
{
    if (!rounds_can_run(coordinator->rounds, request->partition)) {
        bool is_replica = request->round.self != ROUND_NOT_REPLICA;
        forwarding_start_or_refuse(coordinator, request,
                                   is_replica ? REFUSE_CATCHING_UP : REFUSE_EPOCH);
        return false;
    }
    if (avoids_own_disk(coordinator, request)) {
        forwarding_start(coordinator, request);
        return false;
    }
    return true;
}

static unsigned usable_fallbacks(const struct coordinator *coordinator,
                                 const struct request *request)
{
    return request_is_sloppy(request)
               ? sloppy_usable_fallbacks(coordinator->env, request->partition,
                                         request_is_small(request))
               : 0;
}

/* Return true if the replicas in `able` and `spare` fallbacks can form `need`. */
static bool can_form(const struct request *request, struct tally need, uint32_t able,
                     unsigned spare)
{
    if (request_is_sloppy(request)) {
        need = tally_sloppy(need, round_ready(&request->round), able, spare);
    }
    return tally_is_possible(need, able, spare);
}

/* Fail the request unless the `ready` replicas and `spare` fallbacks can form `need`. */
static bool check_quorum(struct coordinator *coordinator, struct request *request,
                         struct tally need, uint32_t ready, unsigned spare)
{
    if (can_form(request, need, ready, spare)) {
        return true;
    }
    struct tally_count count = tally_count(need, ready, spare);
    request_fail(coordinator, request, OUTCOME_NO_QUORUM, count.needed, count.got);
    return false;
}

/* A write needs free disk space on the coordinator and on W replicas. A fallback can stand in for
 * an unreachable replica, but not for a full one: anti-entropy updates that one later. */
static bool check_disk_space(struct coordinator *coordinator, struct request *request,
                             uint32_t ready, unsigned fallbacks)
{
    const struct round *round = &request->round;
    uint32_t writable = ready & round_with_space(round, request_is_small(request));
    unsigned spare = MIN(fallbacks, round->replicas_count - replica_count(ready));

    ASSERT(op_is_write(request->op.kind));
    if (can_form(request, round->w, writable, spare)) {
        if ((writable & round_self_bit(round)) != 0) {
            return true;
        }
        if (writable != 0 && request->origin.member == QUORUM_MEMBER_NONE &&
            request->op.kind != OP_DELETE_EXPIRED) {
            forwarding_start(coordinator, request);
            return false;
        }
    }
    if (check_quorum(coordinator, request, round->w, ready, spare)) {
        coordinator->env->stats.outcome_disk_full++;
        request_fail_quorum(coordinator, request, OUTCOME_DISK_FULL, round->w, writable);
    }
    return false;
}

bool admission_begin(struct coordinator *coordinator, struct request *request)
{
    const struct round *round = &request->round;

    ASSERT(round->kind == ROUND_NONE);
    if (!check_local_replica(coordinator, request)) {
        return false;
    }
    uint32_t ready = round_ready(round);
    if (!op_is_write(request->op.kind)) {
        return request->op.kind == OP_EXPLAIN ||
               check_quorum(coordinator, request, round->r, ready, 0);
    }
    struct tally need = request_is_single_phase(request) ? round->w : tally_max(round->r, round->w);
    unsigned fallbacks = usable_fallbacks(coordinator, request);
    if (!check_quorum(coordinator, request, need, ready, fallbacks)) {
        return false;
    }
    if (write_stall_refuses(coordinator->env)) {
        request_fail(coordinator, request, OUTCOME_BUSY, request->round.w.needed[0], 0);
        return false;
    }
    return check_disk_space(coordinator, request, ready, fallbacks);
}

bool admission_before_write(struct coordinator *coordinator, struct request *request)
{
    uint32_t ready = round_ready(&request->round);
    unsigned fallbacks = usable_fallbacks(coordinator, request);

    ASSERT(request->state == REQUEST_DECIDING);
    return check_quorum(coordinator, request, request->round.w, ready, fallbacks) &&
           (MUTANT(disk_space_not_rechecked) ||
            check_disk_space(coordinator, request, ready, fallbacks));
}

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
    if (!unrecoverable && request_has_other_replica(request)) {
        forwarding_start_or_refuse(coordinator, request, REFUSE_UNREADABLE);
    } else {
        request_fail(coordinator, request, OUTCOME_UNREADABLE, request->round.r.needed[0], 0);
    }
    return false;
}

bool admission_after_load(struct coordinator *coordinator, struct request *request, enum err err,
                          struct local_record *local)
{
    ASSERT(request->state == REQUEST_LOADING || request->state == REQUEST_DECIDING);
    /* A query, or a copy that has become a read, creates no version however long it has waited. */
    if (coordinator->env->now.ns > request->start_by_ns && request->op.step != OP_STEP_QUERY &&
        !request->read_only) {
        ASSERT(request->origin.member != QUORUM_MEMBER_NONE);
        forwarding_start_or_refuse(coordinator, request, REFUSE_BUSY);
        return false;
    }
    return !request_fail_if_overdue(coordinator, request) &&
           (err == OK || handle_unreadable(coordinator, request, local));
}

bool admission_of_value(struct coordinator *coordinator, struct request *request)
{
    if (request->origin.member == QUORUM_MEMBER_NONE) {
        return !uploading_start_if_needed(coordinator, request);
    }
    if (uploading_is_needed_at_origin(coordinator, request)) {
        forwarding_start_or_refuse(coordinator, request, REFUSE_VALUE);
        return false;
    }
    return true;
}

/* A forwarded write can be issued as several copies (rule 25 of model/txn_model.py). Another copy
 * of the version may have been acknowledged and deleted since, and the tombstone collected. A
 * version that is outranked here is complete as soon as W replicas have the higher one, which a
 * read ensures. */
bool admission_of_copy(struct coordinator *coordinator, struct request *request,
                       const struct local_record *local)
{
    if (request->op.step != OP_STEP_WRITE || request->read_only) {
        return true;
    }
    (void)hlc_next(coordinator->env, 0);
    if (request->op.rank.timestamp < settling_horizon(coordinator->env) && !MUTANT(late_copy)) {
        request->result.needed = request->round.w.needed[0];
        request_finish(coordinator, request, OUTCOME_NO_QUORUM);
        return false;
    }
    request->read_only = put_is_outranked(request, local->object);
    return true;
}
