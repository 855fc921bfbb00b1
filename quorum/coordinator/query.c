/* quorum/coordinator/query.c - round one: what do R owners hold of this key? */
#include "quorum/coordinator/query.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/decide.h"
#include "quorum/coordinator/expiry.h"
#include "quorum/coordinator/hedging.h"
#include "quorum/coordinator/notfound.h"
#include "quorum/coordinator/read_request.h"
#include "quorum/coordinator/request.h"
#include "quorum/coordinator/start.h"
#include "quorum/coordinator/write_at.h"
#include "quorum/env/env.h"
#include "quorum/env/hedge.h"
#include "quorum/env/hlc.h"
#include "quorum/env/latency.h"
#include "quorum/env/placement.h"

/* Remember what we hold, as the dots that the question carries. */
static void request_note_mine(const struct coordinator *coordinator, struct request *request,
                              const struct object *object)
{
    request->query.mine = ARENA_ARRAY(&request->arena, struct dot, object->versions_count);
    request->query.mine_count = object->versions_count;
    request->query.held = object->versions_count > 0;
    request->query.held_value = request->query.ends = false;
    for (uint32_t i = 0; i < object->versions_count; i++) {
        request->query.mine[i] = object->versions[i].dot;
        request->query.ends =
            request->query.ends || expiry_is_near(coordinator, &object->versions[i]);
        request->query.held_value =
            request->query.held_value || object->versions[i].kind != VERSION_TOMBSTONE;
    }
}

void request_round_one(struct coordinator *coordinator, struct request *request,
                       const struct object *object, uint64_t sequence)
{
    bool explain = request_asks_all(request);

    request_note_mine(coordinator, request, object);
    write_at_note(coordinator, request, object);
    notfound_extend_query(coordinator, request);
    if (!explain && request_met(request, request_self_bit(request), request->r)) {
        request_decide(coordinator, request, object, sequence);
        return;
    }
    request->state = REQUEST_ASKING;
    if (!request_ask_more(coordinator, request, explain ? QUORUM_REPLICAS_MAX : 0) && !explain) {
        request_unanswered(coordinator, request, OUTCOME_NO_QUORUM,
                           request->query.asked | request_self_bit(request));
        return;
    }
    if (request->query.asked == 0) { /* With nobody else there. */
        request_decide(coordinator, request, object, sequence);
        return;
    }
    request->query.asked_ns = coordinator->env->now.ns;
    coordinator->env->stats.hedgeable_requests++;
    hedge_earn(&coordinator->hedges);
    if (replica_count(request->query.asked) + 1 < request->owners_count ||
        request->stamped.asks_owners) {
        request_arm(coordinator, request, request_hedge_at_ns(coordinator, request));
    }
    request_probe_slow(coordinator, request);
}

void request_hedge(struct coordinator *coordinator, struct request *request)
{
    uint64_t half_ns = request_half_time_ns(request);
    bool late = coordinator->env->now.ns >= half_ns;

    if (late && write_at_refuses(coordinator, request)) {
        return;
    }
    if ((request->query.hedged && !late) || !request_may_hedge(coordinator, request)) {
        return;
    }
    /* Several may have fallen silent, the next one too: then there is no time to try one by one. */
    (void)request_ask_more(coordinator, request, late ? QUORUM_REPLICAS_MAX : 1);
    if (!late && request->query.alone_at_ns == 0) {
        request_arm(coordinator, request, half_ns);
    }
}

/* How long its owner took to answer, as far as it is known: not when it was asked later. */
static void note_time(struct coordinator *coordinator, const struct request *request, uint16_t from)
{
    if (request->query.asked_ns != 0 && !request->query.hedged) {
        hedge_note(&coordinator->env->members[from].times,
                   coordinator->env->now.ns - request->query.asked_ns);
    }
}

/* Keep what was told: an owner that is asked again does not repeat the versions named in the
 * question, and the one that first told of them may be gone by then. */
static void request_learn(struct request *request, const struct version *versions, uint32_t count)
{
    struct version *known =
        ARENA_ARRAY(&request->arena, struct version, request->query.known_count + count);

    for (uint32_t i = 0; i < request->query.known_count; i++) {
        known[i] = request->query.known[i];
    }
    for (uint32_t i = 0; i < count; i++) {
        known[request->query.known_count + i] = versions[i];
    }
    if (count > 0) {
        request->query.known = known;
        request->query.known_count += count;
    }
}

void request_on_answer(struct coordinator *coordinator, uint16_t from,
                       const struct message *message)
{
    struct env *env = coordinator->env;
    struct request *request = request_find(coordinator, message->request);
    int owner = replica_index(env, message->partition, from);

    latency_received(&env->members[from].latencies[LATENCY_READ], message->request, env->now.ns);
    if (request == NULL || request->partition != message->partition || owner < 0 ||
        (request->state != REQUEST_ASKING && request->state != REQUEST_DECIDING)) {
        return;
    }
    uint32_t bit = 1U << owner;
    struct response *answer = &request->query.answers[owner];
    bool payloads = request_wants_payloads(request);
    /* A second copy of an earlier answer would pass for one about other dots. */
    bool fits = message->question == answer->question &&
                (message->read_response.statuses.size == 0 ||
                 message->read_response.statuses.size == answer->asked_count);
    for (uint32_t i = 0; i < message->read_response.versions_count; i++) {
        fits = fits && !(payloads && message->read_response.versions[i].payload_absent);
    }
    if ((request->query.asked & bit) == 0 || (request->query.answered & bit) != 0 || !fits) {
        return;
    }
    struct version *versions =
        arena_copy(&request->arena, message->read_response.versions,
                   message->read_response.versions_count * sizeof(*versions));
    for (uint32_t i = 0; i < message->read_response.versions_count; i++) {
        struct blob_ref ref;
        versions[i].payload = arena_copy_bytes(&request->arena, versions[i].payload);
        hlc_observe(env, versions[i].timestamp);
        if (version_blob(&versions[i], &ref)) {
            request_pin_blob(coordinator, request, &ref);
        }
    }
    note_time(coordinator, request, from);
    request_learn(request, versions, message->read_response.versions_count);
    answer->answered = true;
    answer->may_lack = message->read_response.may_lack;
    if (message->read_response.clock != NULL) {
        const struct dotset *clock = &message->read_response.clock->clock;
        struct dotset *copy = arena_copy(&request->arena, clock, sizeof(*clock));
        copy->intervals = arena_copy(&request->arena, clock->intervals,
                                     clock->count * sizeof(clock->intervals[0]));
        answer->clock = copy;
        answer->empty = message->read_response.nothing_to_flush;
    }
    answer->statuses = arena_copy_bytes(&request->arena, message->read_response.statuses);
    answer->versions = versions;
    answer->versions_count = message->read_response.versions_count;
    request->query.answered |= bit;
    /* While our own record is being read the answer is kept: there is nothing to start. */
    if (request->state == REQUEST_ASKING && request_is_answered(coordinator, request)) {
        request_load(coordinator, request, REQUEST_DECIDING);
    }
}

void request_unanswered(struct coordinator *coordinator, struct request *request,
                        enum outcome outcome, uint32_t mask)
{
    if (notfound_end(request)) { /* Fewer will do. */
        if (request_is_answered(coordinator, request)) {
            request_load(coordinator, request, REQUEST_DECIDING);
            return;
        }
        if (request_ask_more(coordinator, request, 0)) {
            return;
        }
    }
    if (write_at_refuses(coordinator, request)) {
        return;
    }
    request_fail_short(coordinator, request, outcome, NEED_R, mask);
}

void request_owner_failed(struct coordinator *coordinator, struct request *request, unsigned owner,
                          enum outcome outcome)
{
    request->failed |= 1U << owner;
    request->query.asked_ns = 0;
    if (request->state != REQUEST_ASKING) {
        return;
    }
    if (!request_asks_all(request) && !request_ask_more(coordinator, request, 0)) {
        request_unanswered(coordinator, request, outcome,
                           request->query.answered | request_self_bit(request));
    } else if (request_is_answered(coordinator, request)) {
        request_load(coordinator, request, REQUEST_DECIDING);
    }
}
