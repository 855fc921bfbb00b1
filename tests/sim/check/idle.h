/* tests/sim/check/idle.h - checks that a converged cluster without clients does no work. */
#pragma once

struct sim;

/* In one run of four, wait until the nodes read no records and exchange only liveness messages.
 * Fail the run if that takes more than 30 s. */
void idle_check(struct sim *sim);
