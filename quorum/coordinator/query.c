/* quorum/coordinator/query.c - the query phase: collects what R replicas hold of the key. */
#include "quorum/coordinator/query.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/decide.h"
#include "quorum/coordinator/restart.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/replica/digest_write.h"
#include "quorum/replica/lost_record.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/locks.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

/* -- Expiry: keeps an expired value from reappearing when wall clocks differ.
 *
 * Every read request and response carries the sender's time, and a node adopts a later time that it
 * receives (node/peer/clock_skew.c). A read uses the time at which its query phase began, which R
 * replicas know afterwards. If 2R > N, every later read queries one of them. With a smaller R, a
 * majority is queried about values that expire soon. model/expiry_model.py is the specification. */

/* Return true if the result tells a client whether the key exists. */
static bool reveals_existence(const struct request *request)
{
    return request_reads_key(request) && request->op.kind != OP_DELETE_EXPIRED &&
           !request_queries_all(request) && !key_is_range_tombstone(request->op.key);
}

static bool any_ends_within(const struct version *versions, uint32_t count, int64_t after_ms,
                            int64_t until_ms)
{
    for (uint32_t i = 0; i < count; i++) {
        if (version_ends_within(&versions[i], after_ms, until_ms)) {
            return true;
        }
    }
    return false;
}

/* The first quorum of responses tells this node the time of every request that ended before this
 * one began. A later expiry is concurrent with the request, which may take effect before it. */
bool expiry_needs_restart(const struct coordinator *coordinator, struct request *request,
                          const struct object *object)
{
    const struct round *round = &request->round;
    int64_t now_ms = coordinator->env->now.wall_ms;

    ASSERT(request->state == REQUEST_DECIDING);
    if (request->learned_ms == 0) {
        request->learned_ms = now_ms;
    }
    int64_t until_ms = MIN(request->learned_ms, now_ms); /* The clock may have been set back. */
    bool has_expired =
        any_ends_within(object->versions, object->versions_count, request->wall_ms, until_ms) ||
        any_ends_within(round->responses.known, round->responses.known_count, request->wall_ms,
                        until_ms);
    return has_expired && reveals_existence(request) && !MUTANT(expiry_not_rechecked);
}

/* -- Not-found confirmation: queries one more replica before a key is reported as absent.
 *
 * A record that the disk has silently lost looks like a key that never existed. With R = 1, a
 * coordinator that holds nothing therefore queries one more replica. This is best effort: if no
 * response arrives soon, R responses suffice again. If the responses prove that a record was lost,
 * that replica is rebuilt.
 *
 * Siblings need more care, because any sibling may have replaced any other. A replica that lost a
 * record and then stored a new sibling would report the lost ones as replaced, and the others would
 * delete them. The same holds for an outdated record. So the coordinator of a causal write queries
 * another replica first if the key is missing or was read from the disk, unless its slot is empty.
 * The write also lists the remaining siblings, so that other replicas can detect their own loss.
 * model/sibling_model.py is the specification. */

/* Return true if the read would be answered from this node alone, whose record is in doubt: it
 * holds nothing, or the caller wants records compared, as a transaction does after a conflict. */
static bool needs_confirmation(struct coordinator *coordinator, const struct request *request,
                               const struct object *local)
{
    const struct round *round = &request->round;

    return (local->versions_count == 0 || request->op.compares) &&
           tally_is_met(round->r, round_self_bit(round)) && request_wants_payloads(request) &&
           !key_is_range_tombstone(request->op.key) && !request_queries_all(request) &&
           !health_is_unverified(coordinator->health, request->partition) &&
           !MUTANT(not_found_unconfirmed);
}

bool notfound_must_query(struct coordinator *coordinator, struct request *request,
                         const struct local_record *local)
{
    uint16_t partition = request->partition;
    bool is_empty = local->object->versions_count == 0;

    ASSERT(request_is_single_phase(request));
    if (!request_is_causal(request) || !(is_empty || local->from_disk) ||
        key_is_range_tombstone(request->op.key) ||
        summary_slot_is_empty(coordinator->summary, request->op.key) ||
        health_may_lack_siblings(coordinator->health, partition) || MUTANT(siblings_not_queried)) {
        return false;
    }
    if (request->op.regional && replica_count(tally_members(request->round.r)) == 1) {
        return false; /* The only replica of a region trusts its disk, as that of a cluster does. */
    }
    bool others = request_has_other_replica(request);
    if (!others && is_empty) {
        health_suspect_loss(coordinator->health, partition, false);
    }
    return others;
}

void notfound_on_responses(struct coordinator *coordinator, const struct request *request,
                           const struct object *object)
{
    bool confirmed = false;

    ASSERT(request->state == REQUEST_DECIDING);
    for (unsigned i = 0; i < request->round.replicas_count; i++) {
        const struct response *response = &request->round.responses.slots[i];
        confirmed = confirmed || (response->answered && !response->may_lack);
        lost_record_check(coordinator->health, request->partition, object, response->versions,
                          response->versions_count,
                          response->has_unapplied ? NULL : response->vector);
    }
    if (!confirmed && object->versions_count == 0) {
        health_suspect_loss(coordinator->health, request->partition, false);
    }
}

/* -- A read waits for the locks of transactions (rule 19 of model/txn_model.py).
 *
 * Every replica that a read asks waits for its own locks, and so does this node. The time of the
 * read stays that of its arrival: a transaction that locks the key later finds that time passed.
 *
 * A write would have to wait for its acknowledgements, which locks delay (rule 21 of
 * model/txn_model.py). It waits for this node's locks before it has a rank instead, because it can
 * then still move to another replica, or fail for certain (model/lock_wait_model.py).
 *
 * A causal write that needs the responses of a majority waits like a read, because a lock may be
 * all that they have of an acknowledged collection. */

static enum read_locks locks_of(const struct request *request)
{
    if (request_is_single_phase(request)) {
        bool waits = request_asks_majority(request) && !request_is_sloppy(request) &&
                     !MUTANT(causal_write_ignores_locks);
        return waits ? READ_AWAITS_LOCKS : READ_IGNORES_LOCKS;
    }
    if (request_queries_all(request)) {
        return READ_IGNORES_LOCKS;
    }
    return request_reads_key(request) ? READ_AWAITS_LOCKS : READ_CHECKS_LOCKS;
}

/* Return the request of a waiter, or NULL if it has ended or restarted. */
static struct request *request_of_waiter(struct coordinator *coordinator,
                                         const struct lock_waiter *waiter)
{
    struct request *request = request_find(coordinator, waiter->id);

    return request != NULL && request->state == REQUEST_AWAITING_LOCKS &&
                   request->lock_waits_count == waiter->token
               ? request
               : NULL;
}

static void on_blocked(void *context, const struct lock_waiter *waiter, uint16_t partition)
{
    struct request *request = request_of_waiter(context, waiter);

    if (request != NULL) {
        request->result.blocking_partition = partition;
        request_fail(context, request, OUTCOME_BLOCKED, 0, 0);
    }
}

static void on_unlocked(void *context, const struct lock_waiter *waiter)
{
    struct coordinator *coordinator = context;
    struct request *request = request_of_waiter(coordinator, waiter);

    if (request == NULL) {
        return;
    }
    if (vnode_is_excluded(coordinator->vnodes, request->partition)) {
        restart_request(coordinator, request); /* The locks may have been lost. */
        return;
    }
    request->has_awaited_locks = true;
    coordinator_load(coordinator, request, REQUEST_LOADING);
}

bool query_meets_locks(struct coordinator *coordinator, struct request *request)
{
    if (coordinator->locks->count == 0 || request->has_awaited_locks ||
        locks_of(request) == READ_IGNORES_LOCKS) {
        return false;
    }
    bool reads = locks_of(request) == READ_AWAITS_LOCKS && !MUTANT(txn_read_no_wait);
    bool waits = reads || request_writes(request);
    const struct lock_filter filter =
        (reads ? lock_filter_of_read : lock_filter_of_write)(request->op.key);
    if (locks_are_blocked(coordinator->locks, &filter, &request->result.blocking_partition)) {
        request_fail(coordinator, request, OUTCOME_BLOCKED, 0, 0);
        return true;
    }
    if (!waits || !locks_wait(coordinator->locks, &filter,
                              (struct lock_waiter){.on_released = on_unlocked,
                                                   .on_blocked = on_blocked,
                                                   .context = coordinator,
                                                   .member = coordinator->env->options.self,
                                                   .id = request->round.pending.id,
                                                   .token = ++request->lock_waits_count})) {
        return false;
    }
    request_move(coordinator, request, REQUEST_AWAITING_LOCKS);
    return true;
}

/* -- The query. */

/* Return the replicas that the query of a causal write must hear from. Without a second one, this
 * node has to distrust its disk, so a write that needs a second replica anyway waits for it. */
static struct tally causal_need(const struct request *request)
{
    bool needs_second = request->round.w.needed[0] > 1 && !request_is_sloppy(request) &&
                        !MUTANT(sibling_query_gives_up);

    return tally_of_count(request->round.r, needs_second ? 2 : 1);
}

/* For example, the replica n1 coordinates GET k. With R = 2, it asks n2, and the request goes on
 * when n2 responds. With R = 1, its own record usually completes the round, and the request is
 * decided within this call. But if the TTL of k is about to end, n1 prefers a majority even with R
 * = 1. Otherwise n1 could report k as expired, and n2, whose clock is behind, could return it
 * afterwards. */
void query_start(struct coordinator *coordinator, struct request *request,
                 const struct local_record *local)
{
    static const struct object NO_VERSIONS;
    struct round *round = &request->round;
    const struct object *object = local->object;
    struct round_query query = {
        .need = request_is_causal(request) ? causal_need(request) : round->r,
        .locks = locks_of(request),
        .all = request_queries_all(request),
        .want_payloads = request_wants_payloads(request),
        .want_vector = request->op.kind == OP_RESOLVE_ORPHANS,
        .want_digest =
            local->from_disk && request->op.kind == OP_SET && digest_write_is_possible(object),
    };

    ASSERT(request->state == REQUEST_LOADING);
    request->had_value = false;
    for (uint32_t i = 0; i < object->versions_count; i++) {
        request->had_value = request->had_value || object->versions[i].kind != VERSION_TOMBSTONE;
    }
    if (request_writes(request)) {
        /* The read requests then tell the replicas about how late the write's timestamp will be. */
        (void)hlc_next(coordinator->env, 0);
    }
    if (round_expires_soon(round, object) && reveals_existence(request) &&
        !MUTANT(expiry_small_quorum)) {
        query.preferred = tally_max(round->r, tally_of_majority(round->r));
    } else if (request_is_causal(request) || needs_confirmation(coordinator, request, object)) {
        query.preferred = tally_max(round->r, tally_of_count(round->r, 2));
    }
    if (request_asks_majority(request)) {
        query.preferred = tally_max(query.need, tally_of_majority(round->r));
        if (!request_is_sloppy(request)) { /* A sloppy write may do without a majority. */
            query.need = query.preferred;
        }
    }
    request_move(coordinator, request, REQUEST_QUERYING);
    /* RF.EXPLAIN could not describe a listed version that this node replaces during the query. */
    if (!round_query(round, request->op.kind == OP_EXPLAIN ? &NO_VERSIONS : object, &query)) {
        return;
    }
    if (request_is_single_phase(request)) {
        coordinator_load(coordinator, request, REQUEST_DECIDING);
    } else {
        decide_request(coordinator, request, local);
    }
}

/* A replica with a full disk misses writes, and cannot be repaired. Any replicas that agree give a
 * valid result without it, provided that they form both a read quorum and a write quorum. */
bool query_without_differing(struct coordinator *coordinator, struct request *request,
                             const struct object *local)
{
    struct round *round = &request->round;
    struct tally need = tally_max(round->r, round->w);
    uint32_t others = ~round_self_bit(round), differing = 0;
    bool other_can_repair = request->origin.member == QUORUM_MEMBER_NONE &&
                            !disk_space_here(coordinator->env, true) &&
                            (request_writable(request) & others) != 0;

    if (other_can_repair || request_queries_all(request)) {
        return false;
    }
    for (unsigned i = 0; i < round->responses.count; i++) {
        if (mask_has(round->counted, i) && mask_has(others, i) &&
            !response_is_same(local, &round->responses.slots[i])) {
            mask_add(&differing, i);
        }
    }
    if (differing == 0 && tally_is_met(need, round->counted)) {
        return false; /* They agree, yet the record needs a repair: locks_contest. */
    }
    return round_continue_without(round, differing, need);
}
