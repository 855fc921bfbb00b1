/* tests/sim/faults/net_partition.h - fault: network partitions of several named shapes.
 *
 * The shapes have the same names as in tests/chaos. A partition lasts until the network is
 * healed. */
#pragma once

struct sim;

/* Create a random partition. Do nothing in a single-node cluster. */
void net_partition_inject(struct sim *sim);
/* Stop the flapping of links. Links that are blocked stay blocked. */
void net_partition_end(struct sim *sim);
