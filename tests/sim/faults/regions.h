/* tests/sim/faults/regions.h - splits and outages of whole regions, and what each region can still
 * be expected to do.
 *
 * One fault at a time lasts for several seconds, which is longer than the TTLs of the workload and
 * than a small dot log. It cuts off one region or all of them, cuts the link between two of three,
 * or stops all nodes of a region. tests/sim/faults/members.h adds and removes regions. */
#pragma once

#include "tests/sim/faults/swarm.h"

struct region_counts;
struct sim;
struct sim_regions;

/* Schedule the faults, if the run has regions. */
void regions_begin(struct sim *sim);
/* End the current fault, and begin no other. The caller starts the nodes that are down. */
void regions_end_faults(struct sim *sim);
/* Cancel the events and free the memory. */
void regions_release(struct sim *sim);

/* Return the region of a node. A run without regions has only region 0. */
unsigned regions_of(const struct sim *sim, unsigned node);
/* Write the rack of a node, such as "eu/n1" or "z0", or "" in a run without regions and zones. */
void regions_rack(const struct sim *sim, unsigned node, char *out, size_t size);
/* Fill `out` with the replica counts of the first `count` regions of the layout. */
void regions_counts(const struct sim *sim, unsigned count, struct region_counts *out);
/* Return the one-way delay that the WAN adds between two nodes, which is 0 within a region. */
uint64_t regions_delay_ns(const struct sim *sim, unsigned from, unsigned to);
/* Return whether a split separates two nodes. */
bool regions_are_split(const struct sim *sim, unsigned from, unsigned to);
/* Return whether the writes of a node's region survive the loss of that node's data. */
bool regions_can_lose(const struct sim *sim, unsigned node);
/* Fail all nodes of the last region permanently. */
void regions_lose_last(struct sim *sim);

/* Return the earliest time at which anything that happened in region `from` at `at_ns` can be known
 * in region `to`. This is exact only after the faults have ended. */
uint64_t regions_earliest_ns(const struct sim *sim, unsigned from, unsigned to, uint64_t at_ns);
/* Return whether `region` has had replicas and no fault of its own, from well before `since_ns`. */
bool regions_is_healthy(const struct sim *sim, unsigned region, uint64_t since_ns);
/* Return whether `region` has reached a global quorum from well before `since_ns`, and no fault has
 * begun or ended after that time. */
bool regions_has_quorum(const struct sim *sim, unsigned region, uint64_t since_ns);
/* Return whether a fault has begun within the last `ns`. */
bool regions_fault_is_new(const struct sim *sim, uint64_t ns);
/* Return whether no fault has begun or ended from well before `since_ns`. */
bool regions_are_steady(const struct sim *sim, uint64_t since_ns);
