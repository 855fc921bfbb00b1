/* tests/sim/check/quiet.h - checks that an idle cluster notices failures in spite of quiet links.
 */
#pragma once

struct sim;

/* In a run of PROFILE_QUIET, whose network and clocks are good: let the links become quiet, pause
 * the victim, and later set its clock back. Fail the run if a healthy member ceases to be live, or
 * if some node misses a fault or its end for three seconds. The cluster must have converged. */
void quiet_check(struct sim *sim);
