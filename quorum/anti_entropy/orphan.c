/* quorum/anti_entropy/orphan.c - starts the requests that resolve orphans. */
#include "quorum/anti_entropy/orphan.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/env/env.h"
#include "quorum/vnode/orphan_set.h"

enum { TIMEOUT_MS = 1000 };

static void schedule_next_batch(struct orphan_resolution *resolution)
{
    struct env *env = resolution->orphans->env;

    if (resolution->has_more && resolution->open_count == 0) {
        timer_set(env->background, &resolution->timer, env->now.ns);
    }
}

static void on_result(void *context, uint64_t token, const void *result)
{
    struct orphan_resolution *resolution = context;

    (void)token;
    (void)result; /* After a failure, the orphan becomes due again. */
    ASSERT(resolution->open_count > 0);
    resolution->open_count--;
    schedule_next_batch(resolution);
}

static void resolve_key(void *context, struct bytes key)
{
    struct orphan_resolution *resolution = context;
    const struct op op = {.kind = OP_RESOLVE_ORPHANS, .timeout_ms = TIMEOUT_MS, .key = key};

    resolution->open_count++;
    coordinator_start(resolution->coordinator, &op, (struct callback){on_result, resolution, 0});
}

static void on_timer(void *context, struct timer *timer)
{
    (void)timer;
    orphan_resolve_due(context);
}

void orphan_resolution_init(struct orphan_resolution *resolution, struct orphan_set *orphans,
                            struct coordinator *coordinator)
{
    *resolution = (struct orphan_resolution){
        .orphans = orphans,
        .coordinator = coordinator,
        .timer = {.fire = on_timer, .context = resolution, .rank = TIMER_RANK_ANTI_ENTROPY},
    };
}

void orphan_resolve_due(struct orphan_resolution *resolution)
{
    resolution->has_more = false; /* A request may end before the others have started. */
    resolution->has_more = orphan_set_resolve_due(
        resolution->orphans, (struct orphan_resolver){resolve_key, resolution});
    schedule_next_batch(resolution);
}
