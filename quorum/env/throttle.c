#include "quorum/env/throttle.h"

#include "base/base.h"

static const uint64_t MS_NS = 1000000;

static bool is_over(const struct yield *yield, uint64_t now_ns)
{
    return yield->at_ns == 0 && now_ns - yield->ended_ns > YIELD_KEEP_MS * MS_NS;
}

static uint32_t most_of(const struct yield *yield)
{
    return yield->most_ms != 0 ? yield->most_ms : (uint32_t)YIELD_MOST_MS;
}

/* No rest is shorter. */
static uint32_t least_of(const struct yield *yield)
{
    return MIN(yield->requests / YIELD_SMOOTH * YIELD_REQUEST_MS, most_of(yield));
}

void yield_beat(struct yield *yield, uint64_t now_ns, size_t requests)
{
    uint32_t now = (uint32_t)MIN(requests, (size_t)UINT16_MAX);

    if (is_over(yield, now_ns)) {
        uint32_t first_ms = yield->first_ms;
        *yield = (struct yield){.first_ms = first_ms,
                                .most_ms = yield->most_ms,
                                .rest_ms = first_ms != 0 ? first_ms : (uint32_t)YIELD_FIRST_MS,
                                .requests = now * YIELD_SMOOTH};
    }
    if (yield->at_ns != 0 && now_ns - MIN(now_ns, yield->at_ns) > YIELD_LATE_MS * MS_NS) {
        yield->rest_ms = MIN(2 * yield->rest_ms + 1, most_of(yield));
        yield->in_time = 0;
        yield->late = true;
    } else if (++yield->in_time == YIELD_EASE_BEATS) {
        yield->rest_ms -= MIN(yield->rest_ms / 16 + 1, yield->rest_ms);
        yield->in_time = 0;
    }
    yield->requests += now - yield->requests / YIELD_SMOOTH;
    yield->rest_ms = MAX(yield->rest_ms, least_of(yield));
    yield->at_ns = now_ns + YIELD_BEAT_MS * MS_NS;
}

void yield_end(struct yield *yield, uint64_t now_ns)
{
    if (yield->at_ns != 0) {
        yield->at_ns = 0;
        yield->ended_ns = now_ns;
    }
}

bool yield_is_late(const struct yield *yield, uint64_t now_ns)
{
    bool late = yield->late && yield->rest_ms >= YIELD_MANY_MS;

    return (late || least_of(yield) >= YIELD_SYNC_MS) && !is_over(yield, now_ns);
}

uint64_t yield_rest_ns(const struct yield *yield, size_t work)
{
    uint32_t rest_ms =
        yield->alone ? MIN(yield->rest_ms, (uint32_t)YIELD_FIRST_MS) : yield->rest_ms;

    return rest_ms * MS_NS * work / YIELD_PIECE;
}

void yield_begin(const struct yield *yield, struct yield_kind *kind, uint64_t now_ns)
{
    kind->until_ns = now_ns + yield_rest_ns(yield, kind->work);
}
