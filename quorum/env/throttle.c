/* quorum/env/throttle.c - paces partition transfers and large values. */
#include "quorum/env/throttle.h"

#include "base/base.h"

static const uint64_t MS_NS = 1000000;

/* Return true if the throttle has been idle for so long that new work starts from scratch. */
static bool has_lapsed(const struct throttle *throttle, uint64_t now_ns)
{
    return throttle->at_ns == 0 && now_ns - throttle->ended_ns > THROTTLE_KEEP_MS * MS_NS;
}

static uint32_t max_pause_ms(const struct throttle *throttle)
{
    return throttle->most_ms != 0 ? throttle->most_ms : (uint32_t)THROTTLE_MAX_MS;
}

/* Return the minimum pause for the current number of requests in flight. */
static uint32_t min_pause_ms(const struct throttle *throttle)
{
    return MIN(throttle->requests / THROTTLE_SMOOTH * THROTTLE_REQUEST_MS, max_pause_ms(throttle));
}

void throttle_tick(struct throttle *throttle, uint64_t now_ns, size_t requests)
{
    uint32_t now = (uint32_t)MIN(requests, (size_t)UINT16_MAX);

    if (has_lapsed(throttle, now_ns)) {
        uint32_t first_ms = throttle->first_ms;
        *throttle =
            (struct throttle){.first_ms = first_ms,
                              .most_ms = throttle->most_ms,
                              .rest_ms = first_ms != 0 ? first_ms : (uint32_t)THROTTLE_FIRST_MS,
                              .requests = now * THROTTLE_SMOOTH};
    }
    if (throttle->at_ns != 0 && now_ns - MIN(now_ns, throttle->at_ns) > THROTTLE_LATE_MS * MS_NS) {
        throttle->rest_ms = MIN(2 * throttle->rest_ms + 1, max_pause_ms(throttle));
        throttle->in_time = 0;
        throttle->late = true;
    } else if (++throttle->in_time == THROTTLE_EASE_TICKS) {
        throttle->rest_ms -= MIN(throttle->rest_ms / 16 + 1, throttle->rest_ms);
        throttle->in_time = 0;
    }
    throttle->requests += now - throttle->requests / THROTTLE_SMOOTH;
    throttle->rest_ms = MAX(throttle->rest_ms, min_pause_ms(throttle));
    throttle->at_ns = now_ns + THROTTLE_TICK_MS * MS_NS;
    ASSERT(throttle->in_time < THROTTLE_EASE_TICKS);
}

void throttle_end(struct throttle *throttle, uint64_t now_ns)
{
    if (throttle->at_ns != 0) {
        throttle->at_ns = 0;
        throttle->ended_ns = now_ns;
    }
}

bool throttle_is_overloaded(const struct throttle *throttle, uint64_t now_ns)
{
    bool late = throttle->late && throttle->rest_ms >= THROTTLE_OVERLOAD_MS;

    return (late || min_pause_ms(throttle) >= THROTTLE_TRANSFER_MS) &&
           !has_lapsed(throttle, now_ns);
}

uint64_t throttle_pause_ns(const struct throttle *throttle, size_t work)
{
    uint32_t rest_ms =
        throttle->alone ? MIN(throttle->rest_ms, (uint32_t)THROTTLE_FIRST_MS) : throttle->rest_ms;

    return rest_ms * MS_NS * work / THROTTLE_WORK_UNIT;
}

void throttle_begin(const struct throttle *throttle, struct throttle_work *kind, uint64_t now_ns)
{
    kind->until_ns = now_ns + throttle_pause_ns(throttle, kind->work);
}
