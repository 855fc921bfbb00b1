/* quorum/coordinator/expiry.c - once somebody was told that a value has expired, nobody is shown it
 * any more.
 *
 * Wall clocks differ, so time is a register that only grows (model/expiry_model.py): every question
 * to an owner tells the time, and every answer; whoever hears a later one than his own goes by that
 * (node/peer/clock_skew.c). A read decides by the time at which it asked, which R owners know by
 * then. Where something expires between that and what it has heard since, others may have been told
 * so: it asks again. With 2 R > N any later read asks one who knows. With a smaller R so many
 * owners are asked about what ends soon; who hears nothing answers with fewer, as in
 * coordinator/notfound.c. */
#include "quorum/coordinator/expiry.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"

/* By any two clocks that are as near to each other as they should be. */
static int64_t apart_ms(const struct coordinator *coordinator)
{
    return 2 * (int64_t)coordinator->env->options.max_clock_drift_ms;
}

bool expiry_is_near(const struct coordinator *coordinator, const struct version *version)
{
    int64_t left_ms = version->expiry_ms - coordinator->env->now.wall_ms;

    return version->expiry_ms != 0 && left_ms <= apart_ms(coordinator) &&
           -left_ms <= apart_ms(coordinator);
}

/* Does it tell, in any way, whether the key is there? */
static bool shows(const struct request *request)
{
    return request_looks(request) && request->op.kind != OP_DELETE_EXPIRED &&
           !request_asks_all(request) && !key_is_range_tombstone(request->op.key);
}

bool expiry_asks_more(const struct request *request)
{
    return request->query.ends && shows(request) && !MUTANT(expiry_small_quorum);
}

/* It expires after we asked, and is over by now. */
static bool is_over(const struct coordinator *coordinator, const struct request *request,
                    const struct version *versions, uint32_t count)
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
    bool over = is_over(coordinator, request, object->versions, object->versions_count) ||
                is_over(coordinator, request, request->query.known, request->query.known_count);

    return over && shows(request) && !MUTANT(expiry_not_rechecked);
}
