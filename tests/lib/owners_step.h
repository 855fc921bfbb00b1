/* tests/lib/owners_step.h - a step of a core in which it learns who owns a partition.
 *
 * Who agrees on owners stands above the quorum; tests that play its part hand them in here, as
 * node_step does with an event. */
#pragma once

#include "node/env/state.h"
#include "quorum/membership.h"

static inline void owners_step(struct node *core, struct now now, uint16_t partition,
                               const struct owners *owners, struct effects *effects)
{
    core->now = now;
    arena_reset(&core->step);
    core->effects_count = 0;
    quorum_set_owners(core->quorum, now, partition, owners);
    peers_flush(core);
    /* The timer that follows at once knows when the next one is due. */
    *effects = (struct effects){core->effects, core->effects_count, now.ns, true};
}
