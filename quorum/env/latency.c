/* quorum/env/latency.c - estimates a member's response time for one kind of request. */
#include "quorum/env/latency.h"

#include "base/base.h"
#include "base/time_units.h"

enum {
    MEAN_OF =
        4, /* A sample has this share of the mean, so a few slow responses change the choice. */
    BUSY_MS =
        50, /* A refusal arrives fast. It counts as this slow, or it would attract requests. */
};

static void latency_note(struct latency *latency, uint64_t took_ns, uint64_t now_ns)
{
    uint64_t mean_ns = latency->mean_ns;

    ASSERT(latency->timed != 0);
    latency->mean_ns = mean_ns == 0 ? took_ns : mean_ns - mean_ns / MEAN_OF + took_ns / MEAN_OF;
    latency->received_ns = now_ns;
    latency->timed = 0;
}

uint64_t latency_age_ns(const struct latency *latency, uint64_t now_ns)
{
    return latency->timed != 0 ? now_ns - latency->timed_ns : 0;
}

void latency_sent(struct latency *latency, uint64_t id, uint64_t now_ns)
{
    ASSERT(id != 0);
    if (latency->timed != 0) {
        if (latency_age_ns(latency, now_ns) < LATENCY_GIVE_UP_MS * NS_PER_MS) {
            return;
        }
        latency_note(latency, LATENCY_GIVE_UP_MS * NS_PER_MS, now_ns);
    }
    latency->timed = id;
    latency->timed_ns = now_ns;
}

void latency_received(struct latency *latency, uint64_t id, uint64_t now_ns)
{
    if (latency_is_timing(latency, id)) {
        latency_note(latency, latency_age_ns(latency, now_ns), now_ns);
    }
}

void latency_refused(struct latency *latency, uint64_t id, uint64_t now_ns)
{
    if (latency_is_timing(latency, id)) {
        latency->received_ns = now_ns;
        latency->timed = 0;
    }
}

void latency_busy(struct latency *latency, uint64_t now_ns)
{
    latency->mean_ns = MAX(latency->mean_ns, BUSY_MS * NS_PER_MS);
    latency->received_ns = now_ns;
}

uint64_t latency_expected_ns(const struct latency *latency, uint64_t now_ns)
{
    return MAX(latency->mean_ns, latency_age_ns(latency, now_ns));
}

bool latency_is_slow(uint64_t expected_ns, uint64_t best_ns)
{
    return expected_ns > LATENCY_TIMES * best_ns + LATENCY_SLACK_MS * NS_PER_MS;
}

bool latency_probe_is_due(const struct latency *latency, uint64_t now_ns)
{
    uint64_t open_ms = latency->timed != 0 ? LATENCY_GIVE_UP_MS : LATENCY_PROBE_MS;
    uint64_t since_ns = latency->timed != 0 ? latency->timed_ns : latency->received_ns;

    return now_ns - since_ns >= open_ms * NS_PER_MS;
}
