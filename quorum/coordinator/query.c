/* quorum/coordinator/query.c - the query phase: collects what R replicas hold of the key. */
#include "quorum/coordinator/query.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/decide.h"
#include "quorum/coordinator/hedging.h"
#include "quorum/coordinator/hooks.h"
#include "quorum/coordinator/notfound.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/env/hedge.h"
#include "quorum/env/hlc.h"
#include "quorum/env/latency.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/env/snitch.h"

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
    hooks_before_query(coordinator, request, local->object);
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

bool query_send_more(struct coordinator *coordinator, struct request *request, unsigned extra)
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

void query_send(struct coordinator *coordinator, struct request *request, unsigned replica)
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

bool query_is_complete(const struct coordinator *coordinator, const struct request *request)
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

void query_fail(struct coordinator *coordinator, struct request *request, enum outcome outcome,
                uint32_t mask)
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
