/* tests/sim/check/check.h - checks the client histories at the end of a run. */
#pragma once

struct sim;

/* Check the history of every key against the guarantee of its class. Fail the run at the first
 * violation. */
void check_run(struct sim *sim);
