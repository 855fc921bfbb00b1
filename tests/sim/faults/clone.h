/* tests/sim/faults/clone.h - a machine is copied while it runs, and the copy runs beside it.
 *
 * The copy has the disk of that moment, and so the name, the node id and the actor of a member, but
 * another address. It is node number `swarm.shape.nodes`, which no member is: whoever goes through
 * the members never meets it. Some clients that want to speak with the original reach it instead.
 * It is stopped for good when all faults have ended. What it has acknowledged in the member's place
 * goes with it, so it counts as one damaged disk (tests/sim/faults/forget.h).
 *
 * Not with R = 1: a copy that nobody can be reached from answers such reads
 * (docs/concepts/limits.md). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct sim;

/* The first time: copy some node. Then: kill the copy, or start it again. */
void clone_strike(struct sim *sim);
/* The network is whole. Original and copy must be refused now, both, until somebody stops the copy.
 */
void clone_end(struct sim *sim);
void clone_release(struct sim *sim);
/* Nodes there are, the copy among them. */
unsigned clone_nodes(const struct sim *sim);
bool clone_is(const struct sim *sim, unsigned index);
/* The member that a node is, or says it is. */
unsigned clone_member(const struct sim *sim, unsigned index);
/* There are or were two of it: each may have missed what the other one was told. */
bool clone_has_two(const struct sim *sim, unsigned index);
/* What a node wrote in this boot, after this commit, it wrote when there were two of it. */
bool clone_wrote(const struct sim *sim, unsigned index, uint64_t boots, uint64_t committed);
/* Where a client gets that wants to speak with a node. */
unsigned clone_reached(struct sim *sim, unsigned index);
