/* tests/sim/minimise.h - make a failing run small: fewer kinds of faults, clients, commands,
 * less time, while the same check still fails.
 *
 * Greedy (Zeller, Hildebrandt 2002, without its guarantee): whatever is left out changes what the
 * run's prng decides later, so a smaller run that fails is taken wherever one is met. */
#pragma once

#include "tests/sim/sim.h"

/* Change `options` to the smallest run found that fails `check`. Bounded: some 200 runs, about a
 * minute. Return how many runs were tried. */
unsigned minimise(struct sim_run_options *options, enum check check);
