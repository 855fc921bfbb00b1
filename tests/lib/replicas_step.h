/* tests/lib/replicas_step.h - gives a node a new replica set without a membership change. */
#pragma once

#include "node/env/state.h"
#include "quorum/membership.h"

/* Set the replicas of `partition` as one step of the node, and return the step's effects. The
 * effects are valid until the node's next step. */
static inline void replicas_step(struct node *core, struct now now, uint16_t partition,
                                 const struct replica_sets *replicas, struct effects *effects)
{
    core->now = now;
    arena_reset(&core->step);
    core->effects_count = 0;
    quorum_set_replicas(core->quorum, now, partition, replicas);
    peers_flush(core);
    /* An immediate timer event makes the node compute its real deadline. */
    *effects = (struct effects){core->effects, core->effects_count, now.ns, true};
}
