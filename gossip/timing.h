/* gossip/timing.h - the timeouts and retransmit counts of SWIM and Lifeguard.
 *
 * Throughout, n is the number of alive or suspect members, and `health` is Lifeguard's local health
 * multiplier, from 0 (healthy) to TIMING_HEALTH_MAX. `probe_ms` is the option gossip-probe-ms. All
 * other parameters are constants. Pure. */
#pragma once

#include "base/base.h"

enum {
    TIMING_TIMEOUT_MIN_MS = 50, /* The shortest timeout of a direct probe. */
    TIMING_INDIRECT_PROBES = 3, /* The members that repeat a failed probe (SWIM's k). */
    TIMING_RETRANSMITS = 4,   /* The transmissions of a rumor in a small cluster (SWIM's lambda). */
    TIMING_HEALTH_MAX = 8,    /* The worst local health (Lifeguard's S). */
    TIMING_SUSPICION_MIN = 5, /* The shortest suspicion timeout, in periods (Lifeguard's alpha). */
    TIMING_SUSPICION_MAX = 6, /* The longest, as a multiple of the shortest (Lifeguard's beta). */
    TIMING_CONFIRMATIONS = 3, /* The confirmations that give the shortest (Lifeguard's K). */
};

/* Return the probe period, probe_ms * (health + 1). An unhealthy node probes less often. */
uint32_t timing_period_ms(uint32_t probe_ms, unsigned health);
/* Return the direct probe timeout, after RFC 6298. An `srtt_us` of 0 (not measured) gives the
 * maximum.
 *
 *     min(max(srtt + 4 rttvar, TIMING_TIMEOUT_MIN_MS), probe_ms / 2) * (health + 1) */
uint32_t timing_timeout_ms(uint32_t probe_ms, unsigned health, uint32_t srtt_us,
                           uint32_t rttvar_us);
/* Return how many times a rumor is transmitted: TIMING_RETRANSMITS * ceil(log10(n + 1)). */
unsigned timing_transmits(unsigned n);
/* Return the time that a suspect with `accusers` independent accusers has to refute:
 *
 *     max - (max - min) * log(accusers) / log(K + 1), where
 *     min = TIMING_SUSPICION_MIN * max(1, log10 n) * probe_ms
 *     max = TIMING_SUSPICION_MAX * min
 *     K   = min(TIMING_CONFIRMATIONS, n - 2) */
uint64_t timing_suspicion_ms(uint32_t probe_ms, unsigned n, unsigned accusers);
/* Return the accusers needed to declare a member dead: two, or one if n < 3. */
unsigned timing_accusers_needed(unsigned n);
