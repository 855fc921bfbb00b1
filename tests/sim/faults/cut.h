/* tests/sim/faults/cut.h - partitions of the network, each of a shape that has a name.
 *
 * The names are those of tests/chaos, which does the same to real nodes; tests/sim/faults/cut.c has
 * the table. A partition lasts until the network is healed. */
#pragma once

struct sim;

/* Partition the nodes in some way; nothing happens where there is one node only. */
void cut_strike(struct sim *sim);
/* No link comes and goes any more; those that are cut just now stay so. */
void cut_end(struct sim *sim);
