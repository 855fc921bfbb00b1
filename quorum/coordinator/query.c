/* quorum/coordinator/query.c - the query phase: collects what R replicas hold of the key. */
#include "quorum/coordinator/query.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/decide.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/hedge.h"
#include "quorum/env/hlc.h"
#include "quorum/env/latency.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/env/snitch.h"
#include "quorum/replica/lost_record.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

static bool notfound_restore_quorum(struct request *request);
static bool query_send_more(struct coordinator *coordinator, struct request *request,
                            unsigned extra);
static void query_send(struct coordinator *coordinator, struct request *request, unsigned replica);
static bool query_is_complete(const struct coordinator *coordinator, const struct request *request);
static void query_fail(struct coordinator *coordinator, struct request *request,
                       enum outcome outcome, uint32_t mask);

/* -- Expiry: keeps an expired value from reappearing when wall clocks differ.
 *
 * Every read request and response carries the sender's time, and a node adopts a later time that it
 * receives (node/peer/clock_skew.c). A read uses the time at which its query phase began, which R
 * replicas know afterwards. If 2R > N, every later read queries one of them. With a smaller R, a
 * majority is queried about values that expire soon. model/expiry_model.py is the specification. */

/* Return the largest difference between two wall clocks that are within the allowed drift. */
static int64_t max_clock_gap_ms(const struct coordinator *coordinator)
{
    return 2 * (int64_t)coordinator->env->config->max_clock_drift_ms;
}

/* Record in the request whether a version in `local` is so close to its expiry time that members
 * may disagree about it. */
static void expiry_before_query(const struct coordinator *coordinator, struct request *request,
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

/* Return true if the request should query a majority of the replicas, to agree on the time. */
static bool expiry_needs_majority(const struct request *request)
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

/* -- Not-found confirmation: queries one more replica before a key is reported as absent.
 *
 * A record that the disk has silently lost looks like a key that never existed. With R = 1, a
 * coordinator that holds nothing therefore queries one more replica. This is best effort: if no
 * response arrives soon, R responses suffice again. If the responses prove that a record was lost,
 * that replica is rebuilt.
 *
 * Siblings need more care, because any sibling may have replaced any other. A replica that lost a
 * record and then stored a new sibling would report the lost ones as replaced, and the others would
 * delete them. So the coordinator of a causal write to a missing key queries another replica first,
 * unless the key's slot is empty. The write also lists the remaining siblings, so that other
 * replicas can detect their own loss. model/sibling_model.py is the specification. */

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

/* Raise the request's R for a short time, if a missing key or an imminent expiry needs
 * confirmation. */
static void notfound_extend_query(struct coordinator *coordinator, struct request *request)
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

/* Return R to its normal value. Return false if it was not raised. */
static bool notfound_restore_quorum(struct request *request)
{
    bool raised = request->query.extended_until_ns != 0;

    if (raised) {
        memcpy(request->r, request->query.base_r, sizeof(request->r));
    }
    request->query.extended_until_ns = 0;
    return raised;
}

/* Return true if the wait for additional replicas has just ended, so that R responses suffice. */
static bool notfound_on_timer(struct coordinator *coordinator, struct request *request)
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

/* -- Hedging: decides when a request may send an extra read to another replica.
 *
 * A read is hedged when a response takes longer than the replica's 95th percentile (Dean and
 * Barroso, "The Tail at Scale", CACM 2013). A budget limits the extra load (env/hedge.h). */

uint64_t hedging_delay_ns(const struct coordinator *coordinator, uint16_t member)
{
    const struct env *env = coordinator->env;

    ASSERT(member != QUORUM_MEMBER_NONE);
    uint64_t p95_ns = hedge_p95_ns(&env->members[member].times);
    return MAX(p95_ns != 0 ? p95_ns : (uint64_t)env->config->hedge_ms * 1000000, (uint64_t)1000000);
}

/* Return the midpoint between the start of the request and its deadline. */
static uint64_t hedging_half_time_ns(const struct request *request)
{
    ASSERT(request->deadline_ns >= request->start_ns);
    return request->start_ns + (request->deadline_ns - request->start_ns) / 2;
}

/* Add to the budget for a query phase that has just begun. If a hedge is possible, set the
 * request's timer to the time at which the slowest queried replica is overdue. */
static void hedging_schedule(struct coordinator *coordinator, struct request *request)
{
    uint64_t now_ns = coordinator->env->now.ns, half_ns = hedging_half_time_ns(request);
    uint64_t at_ns = now_ns;

    ASSERT(request->query.queried != 0);
    hedge_earn(&coordinator->hedges);
    if (replica_count(request->query.queried) + 1 >= request->replicas_count) {
        return; /* No replica is left to query. */
    }
    for (unsigned i = 0; i < request->replicas_count; i++) {
        if ((request->query.queried >> i & 1) != 0) {
            at_ns = MAX(at_ns, now_ns + hedging_delay_ns(coordinator, request->replicas[i]));
        }
    }
    request_set_timer(coordinator, request, half_ns > now_ns ? MIN(at_ns, half_ns) : at_ns);
}

/* Record the response time of member `from`, unless the request has sent later read requests. */
static void hedging_on_response(struct coordinator *coordinator, const struct request *request,
                                uint16_t from)
{
    struct env *env = coordinator->env;

    if (request->query.sent_ns != 0 && !request->query.hedged) {
        hedge_note(&env->members[from].times, env->now.ns - request->query.sent_ns);
    }
}

bool hedging_acquire(struct coordinator *coordinator, struct request *request)
{
    struct env *env = coordinator->env;
    bool overload = coordinator->requests.count > env->config->requests_max / 2;
    bool affordable = !overload && hedge_take(&coordinator->hedges);
    /* After half of its timeout a request is likely to fail, so it may exceed the budget. */
    bool late = !overload && !affordable && env->now.ns >= hedging_half_time_ns(request);

    ASSERT(request->state == REQUEST_QUERYING || request->state == REQUEST_FORWARDED);
    if (!affordable && !late && !MUTANT(hedge_unbounded)) {
        env->stats.hedges_denied++;
        if (!overload) {
            request_set_timer(coordinator, request,
                              env->now.ns + (uint64_t)env->config->hedge_ms * 1000000);
        }
        return false;
    }
    request->query.hedged = true;
    env->stats.hedges_sent += !late;
    env->stats.hedges_late += late;
    return true;
}

static void probe_slow_replica(struct coordinator *coordinator, struct request *request);

/* -- Read requests. */

static void keep_local_dots(struct request *request, const struct object *object)
{
    struct request_query *query = &request->query;

    query->dots = ARENA_ARRAY(&request->arena, struct dot, object->versions_count);
    query->dots_count = object->versions_count;
    query->had_version = object->versions_count > 0;
    query->had_value = false;
    for (uint32_t i = 0; i < object->versions_count; i++) {
        query->dots[i] = object->versions[i].dot;
        query->had_value = query->had_value || object->versions[i].kind != VERSION_TOMBSTONE;
    }
}

void query_start(struct coordinator *coordinator, struct request *request,
                 const struct local_record *local)
{
    bool all = request_queries_all(request);
    uint32_t self = request_self_bit(request);

    ASSERT(request->state == REQUEST_LOADING);
    ASSERT(request->query.responded == 0);
    keep_local_dots(request, local->object);
    if (request_writes(request)) {
        /* The read requests then tell the replicas about how late the write's timestamp will be. */
        (void)hlc_next(coordinator->env, 0);
    }
    expiry_before_query(coordinator, request, local->object);
    notfound_extend_query(coordinator, request);
    if (!all && request_has_quorum(request, self, request->r)) {
        decide_request(coordinator, request, local);
        return;
    }
    request_move(coordinator, request, REQUEST_QUERYING);
    if (!query_send_more(coordinator, request, all ? QUORUM_REPLICAS_MAX : 0) && !all) {
        query_fail(coordinator, request, OUTCOME_NO_QUORUM, request->query.queried | self);
        return;
    }
    if (request->query.queried == 0) { /* No other replica is ready. */
        decide_request(coordinator, request, local);
        return;
    }
    request->query.sent_ns = coordinator->env->now.ns;
    coordinator->env->stats.hedgeable_requests++;
    hedging_schedule(coordinator, request);
    probe_slow_replica(coordinator, request);
}

/* Return how many of the replica sets contain `bit` and still need a replica beyond `chosen`. */
static unsigned sets_needing(const struct request *request, uint32_t chosen, uint32_t bit,
                             unsigned extra)
{
    unsigned count = 0;

    ASSERT((chosen & bit) == 0);
    for (unsigned i = 0; i < 2; i++) {
        uint32_t set = request->sets[i];
        count += (bit & set) != 0 && replica_count(chosen & set) < request->r[i] + extra;
    }
    return count;
}

/* Query as many `candidates` as are needed, and return `chosen` with them added. A random start
 * spreads the load. While a partition moves, replicas that are in both sets come first. */
static uint32_t send_to_candidates(struct coordinator *coordinator, struct request *request,
                                   uint32_t candidates, uint32_t chosen, unsigned extra)
{
    unsigned start = (unsigned)prng_below(&coordinator->env->prng, request->replicas_count);

    ASSERT((candidates & request->failed) == 0);
    for (unsigned sets = request->sets[1] != 0 ? 2 : 1; sets > 0; sets--) {
        for (unsigned i = 0; i < request->replicas_count; i++) {
            unsigned replica = (start + i) % request->replicas_count;
            uint32_t bit = 1U << replica;
            if ((bit & candidates & ~chosen) != 0 &&
                sets_needing(request, chosen, bit, extra) >= sets) {
                query_send(coordinator, request, replica);
                chosen |= bit;
            }
        }
    }
    return chosen;
}

/* Query further replicas, until each set has R + `extra` that have responded or still can. Return
 * false if fewer than R remain. */
static bool query_send_more(struct coordinator *coordinator, struct request *request,
                            unsigned extra)
{
    uint32_t usable = request_ready(coordinator, request) & ~request->failed;
    uint32_t chosen = (request->query.queried & usable) | request_responders(request);
    uint32_t slow = snitch_slow_replicas(coordinator->env, request->partition, usable);

    chosen = send_to_candidates(coordinator, request, usable & ~slow, chosen, extra);
    if (slow != 0) {
        chosen = send_to_candidates(coordinator, request, usable, chosen, extra);
    }
    return request_has_quorum(request, chosen, request->r);
}

/* Send a read request to another replica, and discard its earlier response. */
static void query_send(struct coordinator *coordinator, struct request *request, unsigned replica)
{
    struct env *env = coordinator->env;
    struct request_query *query = &request->query;
    struct message message = {
        .type = MESSAGE_READ,
        .partition = request->partition,
        .request = request->id,
        .key = request->op.key,
        .question = ++query->sent_count,
        .read.dots = query->dots,
        .read.dots_count = query->dots_count,
        .read.want_payloads = request_wants_payloads(request),
        .read.wall_ms = wall_clock_reported_ms(env),
        .read.want_clock = request->op.kind == OP_RESOLVE_ORPHANS,
    };

    ASSERT(request->state == REQUEST_QUERYING);
    ASSERT(replica < request->replicas_count);
    ASSERT(replica != request->self);
    query->responses[replica] = (struct response){
        .asked = query->dots, .asked_count = query->dots_count, .question = message.question};
    query->queried |= 1U << replica;
    query->responded &= ~(1U << replica);
    latency_sent(&env->members[request->replicas[replica]].latencies[LATENCY_READ], request->id,
                 env->now.ns);
    send_message(env, request->replicas[replica], &message);
}

/* -- Read responses. */

/* Return true if `message` is a well-formed response to the latest read request to the replica. A
 * duplicate of an earlier response would describe other dots. */
static bool response_is_expected(const struct request *request, unsigned replica,
                                 const struct message *message)
{
    const struct response *slot = &request->query.responses[replica];
    const struct message_read_response *body = &message->read_response;
    uint32_t pending = request->query.queried & ~request->query.responded;
    bool payloads = request_wants_payloads(request);

    for (uint32_t i = 0; i < body->versions_count; i++) {
        if (payloads && body->versions[i].payload_absent) {
            return false;
        }
    }
    return (pending >> replica & 1) != 0 && message->question == slot->question &&
           (body->statuses.size == 0 || body->statuses.size == slot->asked_count);
}

/* A replica that is queried again does not repeat the versions that the read request lists, so the
 * request keeps every version that it has received. */
static void add_known_versions(struct request *request, const struct version *versions,
                               uint32_t count)
{
    struct request_query *query = &request->query;

    if (count == 0) {
        return;
    }
    struct version *known =
        ARENA_ARRAY(&request->arena, struct version, query->known_count + count);
    for (uint32_t i = 0; i < query->known_count; i++) {
        known[i] = query->known[i];
    }
    for (uint32_t i = 0; i < count; i++) {
        known[query->known_count++] = versions[i];
    }
    query->known = known;
}

static void keep_response(struct coordinator *coordinator, struct request *request,
                          unsigned replica, const struct message_read_response *body)
{
    struct response *response = &request->query.responses[replica];

    ASSERT((request->query.responded >> replica & 1) == 0);
    request->query.responded |= 1U << replica;
    response->answered = true;
    response->may_lack = body->may_lack;
    response->statuses = arena_copy_bytes(&request->arena, body->statuses);
    response->versions =
        request_keep_versions(coordinator, request, body->versions, body->versions_count);
    response->versions_count = body->versions_count;
    add_known_versions(request, response->versions, response->versions_count);
    for (uint32_t i = 0; i < body->versions_count; i++) {
        hlc_observe(coordinator->env, body->versions[i].timestamp);
    }
    if (body->clock != NULL) {
        const struct dotset *dots = &body->clock->clock;
        struct dotset *copy = arena_copy(&request->arena, dots, sizeof(*dots));
        copy->intervals =
            arena_copy(&request->arena, dots->intervals, dots->count * sizeof(dots->intervals[0]));
        response->clock = copy;
        response->empty = body->nothing_to_flush;
    }
}

void query_on_response(struct coordinator *coordinator, uint16_t from,
                       const struct message *message)
{
    struct env *env = coordinator->env;
    struct request *request = request_find(coordinator, message->request);
    int replica = replica_index(env, message->partition, from);

    ASSERT(message->type == MESSAGE_READ_RESPONSE);
    member_on_response(env, from, LATENCY_READ, message->request);
    if (request == NULL || request->partition != message->partition || replica < 0 ||
        (request->state != REQUEST_QUERYING && request->state != REQUEST_DECIDING) ||
        !response_is_expected(request, (unsigned)replica, message)) {
        return;
    }
    keep_response(coordinator, request, (unsigned)replica, &message->read_response);
    hedging_on_response(coordinator, request, from);
    /* In state REQUEST_DECIDING, the local record is already being loaded. */
    if (request->state == REQUEST_QUERYING && query_is_complete(coordinator, request)) {
        coordinator_load(coordinator, request, REQUEST_DECIDING);
    }
}

/* Return true if the request has all the responses that it needs. */
static bool query_is_complete(const struct coordinator *coordinator, const struct request *request)
{
    ASSERT((request->query.responded & ~request->query.queried) == 0);
    if (request_queries_all(request)) {
        uint32_t expected =
            request->query.queried & ~request->failed & request_ready(coordinator, request);
        return (expected & ~request->query.responded) == 0;
    }
    return request_has_quorum(request, request_responders(request), request->r);
}

/* -- Slow and failed replicas. */

/* Replica selection avoids a slow replica, so an occasional extra query detects its recovery. */
static void probe_slow_replica(struct coordinator *coordinator, struct request *request)
{
    struct env *env = coordinator->env;
    uint32_t ready = request_ready(coordinator, request) & ~request_self_bit(request);
    uint32_t slow = snitch_slow_replicas(env, request->partition, ready) & ~request->query.queried &
                    ~request->failed;

    for (unsigned i = 0; i < request->replicas_count; i++) {
        const struct member *member = &env->members[request->replicas[i]];
        if ((slow >> i & 1) != 0 &&
            latency_probe_is_due(&member->latencies[LATENCY_READ], env->now.ns)) {
            env->stats.slow_replica_probes++;
            query_send(coordinator, request, i);
            return;
        }
    }
}

void query_on_timer(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->state == REQUEST_QUERYING);
    if (notfound_on_timer(coordinator, request) && query_is_complete(coordinator, request)) {
        coordinator_load(coordinator, request, REQUEST_DECIDING);
        return;
    }
    uint64_t half_ns = hedging_half_time_ns(request);
    bool late = coordinator->env->now.ns >= half_ns;
    if ((request->query.hedged && !late) || !hedging_acquire(coordinator, request)) {
        return;
    }
    /* After half of the timeout, there is no time to try the remaining replicas one by one. */
    (void)query_send_more(coordinator, request, late ? QUORUM_REPLICAS_MAX : 1);
    if (!late && request->query.extended_until_ns == 0) {
        request_set_timer(coordinator, request, half_ns);
    }
}

void query_on_replica_failed(struct coordinator *coordinator, struct request *request,
                             unsigned replica, enum outcome outcome)
{
    ASSERT(replica < request->replicas_count);
    ASSERT((request->query.responded >> replica & 1) == 0);
    request->failed |= 1U << replica;
    request->query.sent_ns = 0;
    if (request->state != REQUEST_QUERYING) {
        return;
    }
    if (!request_queries_all(request) && !query_send_more(coordinator, request, 0)) {
        query_fail(coordinator, request, outcome, request_responders(request));
    } else if (query_is_complete(coordinator, request)) {
        coordinator_load(coordinator, request, REQUEST_DECIDING);
    }
}

/* Fail with `outcome`, because only the replicas in `mask` can respond. A request that has queried
 * more replicas than R continues with R instead. */
static void query_fail(struct coordinator *coordinator, struct request *request,
                       enum outcome outcome, uint32_t mask)
{
    ASSERT(request->state == REQUEST_QUERYING);
    if (notfound_restore_quorum(request)) {
        if (query_is_complete(coordinator, request)) {
            coordinator_load(coordinator, request, REQUEST_DECIDING);
            return;
        }
        if (query_send_more(coordinator, request, 0)) {
            return;
        }
    }
    request_fail_quorum(coordinator, request, outcome, NEED_R, mask);
}

/* -- Returning to the query phase when the responses allow no decision.
 *
 * Each function takes a request in state REQUEST_DECIDING. It returns true if it has taken over the
 * request, which may then have ended. */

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
