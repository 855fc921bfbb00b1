/* tests/sim/world/state.h - what nodes think of their partitions, for people who read a failing
 * run.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

struct sim;

/* One line for each partition of each node where anything is under way, or doubtful; and who owns
 * it. */
void state_print(const struct sim *sim, FILE *out);
/* Node i is up and knows what its copy of a partition is worth: `damaged` says whether it is whole.
 */
bool state_knows(const struct sim *sim, unsigned i, uint16_t partition, bool *damaged);
