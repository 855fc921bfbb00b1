/* gossip/timing.h - the timeouts and retransmit counts of SWIM and Lifeguard.
 *
 * Throughout, n is the number of alive or suspect members, and `health` is Lifeguard's local health
 * multiplier, from 0 (healthy) to health_max. Pure. */
#pragma once

#include "base/base.h"

enum {
    TIMING_CONFIRMATIONS =
        3, /* Confirmations that minimise the suspicion timeout (Lifeguard's K). */
    TIMING_INDIRECT_MAX = 8, /* Upper limit of `indirect`. */
};

/* The gossip-* options. Each comment gives the formula that uses the option. */
struct gossip_timing {
    /* The probe period is probe_ms * (health + 1). */
    uint32_t probe_ms;
    /* The direct probe timeout is min(max(srtt + 4 rttvar, timeout_min_ms), probe_ms / 2) * (health
     * + 1), after RFC 6298. */
    uint32_t timeout_min_ms;
    /* After that timeout, min(indirect, n - 2) members probe indirectly (SWIM's k). */
    uint32_t indirect;
    /* health = min(health + missed replies, health_max) (Lifeguard's S). */
    uint32_t health_max;
    /* A rumor is transmitted retransmits * ceil(log10(n + 1)) times (SWIM's lambda). */
    uint32_t retransmits;
    /* The suspicion timeout is max - (max - min) * log(accusers) / log(K + 1), where min =
     * suspicion_min * max(1, log10 n) * probe_ms, max = suspicion_max * min and K =
     * min(TIMING_CONFIRMATIONS, n - 2) (Lifeguard's alpha and beta). */
    uint32_t suspicion_min, suspicion_max;
};

/* The default options. */
#define TIMING_DEFAULTS                                                                            \
    ((struct gossip_timing){.probe_ms = 500,                                                       \
                            .timeout_min_ms = 50,                                                  \
                            .indirect = 3,                                                         \
                            .health_max = 8,                                                       \
                            .retransmits = 4,                                                      \
                            .suspicion_min = 5,                                                    \
                            .suspicion_max = 6})

/* Return the probe period. An unhealthy node probes less often. */
uint32_t timing_period_ms(const struct gossip_timing *timing, unsigned health);
/* Return the direct probe timeout. An `srtt_us` of 0 (not measured) gives the maximum. */
uint32_t timing_timeout_ms(const struct gossip_timing *timing, unsigned health, uint32_t srtt_us,
                           uint32_t rttvar_us);
/* Return how many times a rumor is transmitted. */
unsigned timing_transmits(const struct gossip_timing *timing, unsigned n);
/* Return the time that a suspect with `accusers` independent accusers has to refute. */
uint64_t timing_suspicion_ms(const struct gossip_timing *timing, unsigned n, unsigned accusers);
/* Return the accusers needed to declare a member dead: two, or one if n < 3. */
unsigned timing_accusers_needed(unsigned n);
