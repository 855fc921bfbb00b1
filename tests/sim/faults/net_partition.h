/* tests/sim/faults/net_partition.h - fault: network partitions of several named shapes.
 *
 * The shapes have the same names as in chaos/. A partition lasts until the network is
 * healed. */
#pragma once

struct sim;

/* Create a random partition. Do nothing in a single-node cluster. */
void net_partition_inject(struct sim *sim);
/* Stop the flapping of links. Links that are blocked stay blocked. */
void net_partition_end(struct sim *sim);
/* Handle the first storing of a plain write, by `node`. In a run that strands a write, the first
 * such node is isolated before the write can leave it. */
void net_partition_on_write(struct sim *sim, unsigned node);
