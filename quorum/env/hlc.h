/* quorum/env/hlc.h - the hybrid logical clock, and the wall clock by which values expire.
 *
 * Kulkarni et al., Logical Physical Clocks (OPODIS 2014). */
#pragma once

#include "base/base.h"

struct env;

/* Record the cluster's wall clock (Unix ms). A forward jump of more than the allowed drift takes
 * effect only after ten minutes, in case the clocks are set back again. */
void wall_clock_observe(struct env *env, int64_t common_ms);
/* Return the time (Unix ms) by which expired data may be removed: the local wall clock, or the
 * cluster's if the local one is too far ahead. A starting node removes nothing until it learns the
 * cluster's time, for at most a minute. */
int64_t wall_clock_ms(const struct env *env);
/* Return the wall clock in Unix ms, as read requests and responses report it. */
uint64_t wall_clock_reported_ms(const struct env *env);
/* Issue a timestamp above the hybrid clock, the wall clock and `seen`. A hybrid clock that a wrong
 * wall clock has put ahead keeps advancing at almost the speed of the monotonic clock, so that the
 * difference of two timestamps still measures time (vnode/settling.h). */
uint64_t hlc_next(struct env *env, uint64_t seen);
/* Relate the hybrid clock to the monotonic one. Call this whenever `env->now` changes. */
void hlc_note_time(struct env *env);
/* Advance the hybrid clock to at least `hlc`. */
void hlc_observe(struct env *env, uint64_t hlc);
/* Begin the period in which a starting node does not trust its own wall clock for expiry. */
void wall_clock_start(struct env *env);
