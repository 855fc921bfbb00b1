/* tests/sim/faults/clone.h - fault: a running machine is cloned, and both copies keep running.
 *
 * The clone has the original's disk, and so its name, node id and actor, but a different address.
 * Its index is `swarm.shape.nodes`, so loops over the members skip it. Some clients of the original
 * connect to the clone instead. The clone is stopped when the faults end. Its acknowledged writes
 * are lost with it, so it counts as one damaged disk (tests/sim/faults/data_loss.h).
 *
 * The fault is disabled with R = 1, because an isolated clone can answer such reads. */
#pragma once

#include <stdint.h>

struct sim;

/* Clone a random node if there is no clone yet. Otherwise kill the clone and schedule its
 * restart. */
void clone_inject(struct sim *sim);
/* After the network has healed, check that the cluster rejects both processes, then stop the
 * clone. */
void clone_end(struct sim *sim);

/* Free the clone, if there is one. */
void clone_release(struct sim *sim);
/* Return the number of nodes, including the clone. */
unsigned clone_nodes(const struct sim *sim);

/* Return whether node `index` is the clone. */
bool clone_is(const struct sim *sim, unsigned index);
/* Return the member whose identity node `index` has. */
unsigned clone_member(const struct sim *sim, unsigned index);
/* Return whether node `index` is the clone or its original. Each may have missed the other's
 * messages. */
bool clone_is_duplicated(const struct sim *sim, unsigned index);
/* Return whether a write by node `index`, in start `boots` after commit `committed`, happened while
 * the node had a duplicate. */
bool clone_wrote(const struct sim *sim, unsigned index, uint64_t boots, uint64_t committed);
/* Return the node that a client reaches when it connects to node `index`. */
unsigned clone_reached(struct sim *sim, unsigned index);
