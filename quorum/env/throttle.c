/* quorum/env/throttle.c - divides a node's time between partition transfers and client requests. */
#include "quorum/env/throttle.h"

#include "base/base.h"

static const uint64_t MS_NS = 1000000;

/* Return true if the throttle has been idle for so long that new work starts from scratch. */
static bool has_lapsed(const struct throttle *throttle, uint64_t now_ns)
{
    return throttle->at_ns == 0 && now_ns - throttle->ended_ns > THROTTLE_KEEP_MS * MS_NS;
}

void throttle_tick(struct throttle *throttle, uint64_t now_ns, size_t requests, bool alone)
{
    uint32_t now = (uint32_t)MIN(requests, (size_t)UINT16_MAX);

    if (has_lapsed(throttle, now_ns)) {
        *throttle =
            (struct throttle){.rest_ms = THROTTLE_FIRST_MS, .requests = now * THROTTLE_SMOOTH};
    }
    if (throttle->at_ns != 0 && now_ns - MIN(now_ns, throttle->at_ns) > THROTTLE_LATE_MS * MS_NS) {
        throttle->rest_ms = 2 * throttle->rest_ms + 1;
        throttle->in_time = 0;
    } else if (++throttle->in_time == THROTTLE_EASE_TICKS) {
        throttle->rest_ms -= MIN(throttle->rest_ms / 16 + 1, throttle->rest_ms);
        throttle->in_time = 0;
    }
    throttle->requests += now - throttle->requests / THROTTLE_SMOOTH;
    uint32_t min_ms = throttle->requests / THROTTLE_SMOOTH * THROTTLE_REQUEST_MS;
    throttle->rest_ms = MAX(throttle->rest_ms, min_ms);
    throttle->rest_ms = MIN(throttle->rest_ms, (uint32_t)THROTTLE_MAX_MS);
    throttle->alone = alone;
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

uint64_t throttle_pause_ns(const struct throttle *throttle, size_t work)
{
    ASSERT(throttle->rest_ms <= THROTTLE_MAX_MS);
    return throttle->alone ? 0 : throttle->rest_ms * MS_NS * work / THROTTLE_WORK_UNIT;
}

void throttle_begin(const struct throttle *throttle, struct throttle_work *kind, uint64_t now_ns)
{
    kind->until_ns = now_ns + throttle_pause_ns(throttle, kind->work);
}
