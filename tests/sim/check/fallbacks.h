/* tests/sim/check/fallbacks.h - checks that a serving node knows the fallbacks of its
 * configuration.
 *
 * hints.h judges only the hints that exist, so it would accept a cluster that can store none. This
 * check runs in every profile, whenever a process ends and at the end of the run. */
#pragma once

struct sim;

/* Check the fallbacks that `node` knows, if it serves under its latest configuration. */
void fallbacks_check(struct sim *sim, unsigned node);
