/* tests/sim/minimise.h - shrinks a failing run while the same check still fails.
 *
 * The search removes fault kinds and lowers the number of clients, the number of commands and the
 * duration. It is a greedy form of delta debugging (Zeller and Hildebrandt 2002). The result need
 * not be minimal, because every change alters the later random choices of the run. */
#pragma once

#include "tests/sim/sim.h"

/* Replace `options` with the smallest run found that fails `check`. The search stops after 200 runs
 * or one minute. Return the number of runs tried. */
unsigned minimise(struct sim_run_options *options, enum check check);
