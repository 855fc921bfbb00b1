/* tests/lib/harnesses/replicas_step.h - gives a node a new replica set without a membership change.
 */
#pragma once

#include "keyspace/membership.h"
#include "node/wiring.h"

/* Set the replicas of `partition` as one step of the node, and return the step's effects. The
 * effects are valid until the node's next step. */
static inline void replicas_step(struct node *core, struct now now, uint16_t partition,
                                 const struct replica_sets *replicas, struct effects *effects)
{
    node_env_begin_step(&core->env, now);
    keyspace_set_replicas(core->env.keyspace, now, partition, replicas);
    link_flush(&core->links);
    /* An immediate timer event makes the node compute its real deadline. */
    *effects = (struct effects){core->env.effects, core->env.effects_count, now.ns, true};
}
