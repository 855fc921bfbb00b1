/* gossip/timing.h - the timeouts and retransmit counts of SWIM and Lifeguard.
 *
 * Throughout, n is the number of alive or suspect members, and `health` is Lifeguard's local health
 * multiplier, from 0 (healthy) to health_max. struct gossip_timing has the gossip-* options
 * (config/table.h): `indirect` is SWIM's k, `retransmits` its lambda, `health_max` is Lifeguard's
 * S, and `suspicion_min` and `suspicion_max` are its alpha and beta. Pure. */
#pragma once

#include "config/options.h"

/* The confirmations that minimise the suspicion timeout (Lifeguard's K). */
enum { TIMING_CONFIRMATIONS = 3 };

/* Return the probe period, probe_ms * (health + 1). An unhealthy node probes less often. */
uint32_t timing_period_ms(const struct gossip_timing *timing, unsigned health);
/* Return the direct probe timeout, min(max(srtt + 4 rttvar, timeout_min_ms), probe_ms / 2) *
 * (health + 1), after RFC 6298. An `srtt_us` of 0 (not measured) gives the maximum. */
uint32_t timing_timeout_ms(const struct gossip_timing *timing, unsigned health, uint32_t srtt_us,
                           uint32_t rttvar_us);
/* Return how many times a rumor is transmitted: retransmits * ceil(log10(n + 1)). */
unsigned timing_transmits(const struct gossip_timing *timing, unsigned n);
/* Return the time that a suspect with `accusers` independent accusers has to refute: max - (max -
 * min) * log(accusers) / log(K + 1), where min = suspicion_min * max(1, log10 n) * probe_ms, max =
 * suspicion_max * min and K = min(TIMING_CONFIRMATIONS, n - 2). */
uint64_t timing_suspicion_ms(const struct gossip_timing *timing, unsigned n, unsigned accusers);
/* Return the accusers needed to declare a member dead: two, or one if n < 3. */
unsigned timing_accusers_needed(unsigned n);
