/* quorum/env/hlc.h - the hybrid logical clock, and the wall clock by which values expire.
 *
 * Kulkarni et al., Logical Physical Clocks (OPODIS 2014). */
#pragma once

#include "base/base.h"

struct env;

/* What time it is for the members together (unix ms): no later than that is wall_clock_ms, by
 * which data goes whose time is over, as long as our own wall clock is too far ahead. Where theirs
 * leaps ahead that counts after ten minutes: what has expired is hidden, and may come back. Who has
 * just started removes nothing until it is told, for a minute at most. */
void wall_clock_observe(struct env *env, int64_t common_ms);
int64_t wall_clock_ms(const struct env *env);
/* Return the wall clock in Unix ms, as read requests and responses report it. */
uint64_t wall_clock_reported_ms(const struct env *env);
/* Issue a timestamp above the hybrid clock, the wall clock and `seen`. */
uint64_t hlc_next(struct env *env, uint64_t seen);
/* Issue a timestamp that no other member can issue: its low bits are our member index. */
uint64_t hlc_next_unique(struct env *env);
/* Advance the hybrid clock to at least `hlc`. */
void hlc_observe(struct env *env, uint64_t hlc);
/* Begin the period in which a starting node does not trust its own wall clock for expiry. */
void wall_clock_start(struct env *env);
