/* quorum/coordinator/hedging.c - decides when a request may send an extra read to another replica.
 */
#include "quorum/coordinator/hedging.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/env/hedge.h"

uint64_t hedging_delay_ns(const struct coordinator *coordinator, uint16_t member)
{
    const struct env *env = coordinator->env;

    ASSERT(member != QUORUM_MEMBER_NONE);
    uint64_t p95_ns = hedge_p95_ns(&env->members[member].times);
    return MAX(p95_ns != 0 ? p95_ns : (uint64_t)env->options.hedge_ms * 1000000, (uint64_t)1000000);
}

uint64_t hedging_half_time_ns(const struct request *request)
{
    ASSERT(request->deadline_ns >= request->start_ns);
    return request->start_ns + (request->deadline_ns - request->start_ns) / 2;
}

void hedging_schedule(struct coordinator *coordinator, struct request *request)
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

void hedging_on_response(struct coordinator *coordinator, const struct request *request,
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
    bool overload = coordinator->requests.count > env->options.requests_max / 2;
    bool affordable = !overload && hedge_take(&coordinator->hedges);
    /* After half of its timeout a request is likely to fail, so it may exceed the budget. */
    bool late = !overload && !affordable && env->now.ns >= hedging_half_time_ns(request);

    ASSERT(request->state == REQUEST_QUERYING || request->state == REQUEST_FORWARDED);
    if (!affordable && !late && !MUTANT(hedge_unbounded)) {
        env->stats.hedges_denied++;
        if (!overload) {
            request_set_timer(coordinator, request,
                              env->now.ns + (uint64_t)env->options.hedge_ms * 1000000);
        }
        return false;
    }
    request->query.hedged = true;
    env->stats.hedges_sent += !late;
    env->stats.hedges_late += late;
    return true;
}
