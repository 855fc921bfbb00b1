#include "gossip/timing.h"

#include "base/mutant.h"

/* Approximate 1000 * log10(n) within 2%, by interpolating between powers of two. */
static uint64_t log10_permille(unsigned n)
{
    unsigned bits = 0;

    ASSERT(n > 0);
    while (n >> bits > 1) {
        bits++;
    }
    uint64_t log2_permille = bits * 1000ULL + ((uint64_t)n * 1000 >> bits) - 1000;
    return log2_permille * 301 / 1000;
}

static uint32_t scale_by_health(uint32_t ms, unsigned health)
{
    return ms * (MUTANT(gossip_health_ignored) ? 1 : health + 1);
}

uint32_t timing_period_ms(uint32_t probe_ms, unsigned health)
{
    ASSERT(health <= TIMING_HEALTH_MAX);
    return scale_by_health(probe_ms, health);
}

uint32_t timing_timeout_ms(uint32_t probe_ms, unsigned health, uint32_t srtt_us, uint32_t rttvar_us)
{
    uint32_t estimate_ms = srtt_us == 0 ? UINT32_MAX : (srtt_us + 4 * rttvar_us) / 1000;

    ASSERT(health <= TIMING_HEALTH_MAX);
    return scale_by_health(MIN(MAX(estimate_ms, TIMING_TIMEOUT_MIN_MS), probe_ms / 2), health);
}

unsigned timing_transmits(unsigned n)
{
    unsigned digits = 1;

    while (n + 1 > 10) {
        n = (n + 1 + 9) / 10 - 1;
        digits++;
    }
    return TIMING_RETRANSMITS * digits;
}

uint64_t timing_suspicion_ms(uint32_t probe_ms, unsigned n, unsigned accusers)
{
    /* 1000 * log(accusers) / log(K + 1) */
    static const uint16_t SHORTER[TIMING_CONFIRMATIONS + 1][TIMING_CONFIRMATIONS + 1] = {
        {1000, 1000, 1000, 1000},
        {0, 1000, 1000, 1000},
        {0, 631, 1000, 1000},
        {0, 500, 792, 1000},
    };
    unsigned confirmers = n < 2 ? 0 : MIN(n - 2, (unsigned)TIMING_CONFIRMATIONS);
    unsigned confirmed = MIN(MAX(accusers, 1U) - 1, (unsigned)TIMING_CONFIRMATIONS);
    uint64_t log10_n = MAX(1000ULL, log10_permille(MAX(n, 1U)));
    uint64_t min = TIMING_SUSPICION_MIN * log10_n * probe_ms / 1000;
    uint64_t max = TIMING_SUSPICION_MAX * min;

    return max - (max - min) * SHORTER[confirmers][confirmed] / 1000;
}

unsigned timing_accusers_needed(unsigned n)
{
    return n >= 3 && !MUTANT(gossip_single_report) ? 2 : 1;
}
