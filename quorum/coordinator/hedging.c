/* quorum/coordinator/hedging.c - when a request may send one more read, because a replica is slow.
 */
#include "quorum/coordinator/hedging.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/env/hedge.h"

/* The time in which 95 % of its recent answers came; until that is known, hedge-ms. */
uint64_t hedge_delay_ns(const struct coordinator *coordinator, uint16_t member)
{
    uint64_t p95_ns = hedge_p95_ns(&coordinator->env->members[member].times);

    return MAX(p95_ns != 0 ? p95_ns : (uint64_t)coordinator->env->options.hedge_ms * 1000000,
               (uint64_t)1000000);
}

uint64_t request_half_time_ns(const struct request *request)
{
    return request->start_ns + (request->deadline_ns - request->start_ns) / 2;
}

uint64_t request_hedge_at_ns(const struct coordinator *coordinator, const struct request *request)
{
    uint64_t after_ns = 0, half_ns = request_half_time_ns(request);

    for (unsigned i = 0; i < request->owners_count; i++) {
        if ((request->query.asked >> i & 1) != 0) {
            after_ns = MAX(after_ns, hedge_delay_ns(coordinator, request->owners[i]));
        }
    }
    uint64_t at_ns = coordinator->env->now.ns + after_ns;
    return half_ns > coordinator->env->now.ns ? MIN(at_ns, half_ns) : at_ns;
}

bool request_may_hedge(struct coordinator *coordinator, struct request *request)
{
    struct env *env = coordinator->env;
    bool overload = coordinator->requests.count > env->options.requests_max / 2;
    bool affordable = !overload && hedge_take(&coordinator->hedges);
    /* The budget is for those who would be answered later; this one would fail. */
    bool late = !overload && !affordable && env->now.ns >= request_half_time_ns(request);

    if (!affordable && !late && !MUTANT(hedge_unbounded)) {
        env->stats.hedges_denied++;
        if (!overload) { /* Perhaps there is some budget later. */
            request_arm(coordinator, request,
                        env->now.ns + (uint64_t)env->options.hedge_ms * 1000000);
        }
        return false;
    }
    request->query.hedged = true;
    env->stats.hedges_sent += !late;
    env->stats.hedges_late += late;
    return true;
}
