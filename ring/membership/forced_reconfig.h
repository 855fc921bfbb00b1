/* ring/membership/forced_reconfig.h - builds a configuration from the survivors after a majority is
 * lost.
 *
 * Without a majority Paxos cannot choose a configuration, so one node builds it at the operator's
 * request (`ringfort recover`). Its number is random and above any number that the lost members
 * could still choose; model/topology_model.py shows why. Lost members become GONE and are rejected
 * if they return. Only all survivors of a partition together hold its remaining data, so reads need
 * all of them until they have synchronised. Pure. */
#pragma once

#include "ring/membership/configuration.h"

/* The data loss that a forced reconfiguration may cause. */
struct forced_reconfig_loss {
    unsigned lost;        /* Lost members. */
    uint32_t empty;       /* Partitions with no copy left. */
    uint32_t at_risk;     /* Other partitions that lost at least W replicas. */
    uint32_t cannot_move; /* Other partitions with too few replicas left to fill a new one. */
};

/* Return whether configuration `number` has more forced reconfigurations in its past than `other`.
 */
bool forced_reconfig_is_later_series(uint64_t number, uint64_t other);
/* Build *next, which the caller releases, and fill in *loss. `lost` and `epochs` (the survivors'
 * store epochs) are indexed by member. `random` selects the new configuration number. At least one
 * survivor must be ACTIVE or LEAVING. The caller sets next->copies, which needs the planner. */
void forced_reconfig_build(const struct configuration *now, const bool *lost,
                           const uint32_t *epochs, uint32_t random, struct configuration *next,
                           struct forced_reconfig_loss *loss);
