/* quorum/env/hlc.h - the hybrid logical clock, and the wall clock by which values expire.
 *
 * Kulkarni et al., Logical Physical Clocks (OPODIS 2014).
 *
 * A wrong wall clock may hide a value, but must not delete it. Data is therefore removed by the
 * *confirmed time* (model/clock_jump_model.py):
 *
 *  1. It advances with the monotonic clock, and a start resumes it from its stored value. The time
 *     for which a node was down thus looks like a jump of the clocks.
 *  2. It follows the cluster's time backward at once, and forward once that has not jumped for ten
 *     minutes.
 *  3. It rises to the confirmed time of any peer.
 *
 * A TTL that began after the last jump is not shortened by it, and ends by the cluster's time. */
#pragma once

#include "base/base.h"

struct env;

/* Only hlc.c uses the fields. The offsets are from the monotonic clock. */
struct wall_clock {
    int64_t confirmed_offset_ms;
    int64_t cluster_offset_ms; /* By the local clock, until the first observation. */
    uint64_t confirm_ns; /* When the cluster's time counts as confirmed; 0: not yet observed. */
    int64_t jump_ms;     /* The cluster's time after its last jump, or at the start. */
    uint64_t jump_hlc;   /* The writes since that moment have higher timestamps. */
};

/* Resume the confirmed time from `stored_ms`, which is 0 if nothing is known. All times of the wall
 * clock are in Unix ms. */
void wall_clock_start(struct env *env, int64_t stored_ms);
/* Record the time on which the cluster agrees. */
void wall_clock_observe(struct env *env, int64_t common_ms);
/* Raise the confirmed time to `confirmed_ms`, but not beyond the cluster's time. */
void wall_clock_confirm(struct env *env, int64_t confirmed_ms);
/* Return the confirmed time, for storing it and for telling peers. */
int64_t wall_clock_confirmed_ms(const struct env *env);
/* Return the time by which any expired data may be removed: the local wall clock, or the confirmed
 * time if the local one is too far ahead of it. */
int64_t wall_clock_ms(const struct env *env);
/* Return the time by which a TTL may be enforced that ends at `expiry_ms`, and belongs to a version
 * with this timestamp. The result is at least wall_clock_ms. */
int64_t wall_clock_for_ttl_ms(const struct env *env, uint64_t timestamp, int64_t expiry_ms);
/* Return the ms for which the cluster's time must still run steadily until it is confirmed. */
int64_t wall_clock_unconfirmed_ms(const struct env *env);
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
