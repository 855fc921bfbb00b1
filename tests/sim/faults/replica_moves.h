/* tests/sim/faults/replica_moves.h - changes the replica sets of partitions directly during a run.
 *
 * This module takes the place of the membership protocol, as in model/move_model.py. It chooses a
 * sequence of replica sets per partition, and delivers them to nodes at random times and out of
 * order. A handoff advances when the nodes report that their transfers have finished. */
#pragma once

#include "base/prng.h"
#include "quorum/record/replicas.h"
#include "tests/sim/faults/swarm.h"

struct sim;
struct replica_moves;

/* Allocate the module's state. */
void replica_moves_init(struct sim *sim);

/* Cancel the module's events and free its state. */
void replica_moves_release(struct sim *sim);
/* Record the initial replica sets, and schedule handoffs if the run has any. */
void replica_moves_begin(struct sim *sim);
/* Deliver the newest replica sets to all nodes that serve, if the run has handoffs. */
void replica_moves_spread(struct sim *sim);
/* Return whether all handoffs have finished on all nodes. Otherwise describe one in `detail`. */
bool replica_moves_settled(const struct sim *sim, char *detail, size_t size);
/* Return the size of the newest replica set of `partition`. */
unsigned replica_moves_count(const struct sim *sim, unsigned partition);
/* Return whether this module changes replica sets in this run. */
bool replica_moves_enabled(const struct sim *sim);
