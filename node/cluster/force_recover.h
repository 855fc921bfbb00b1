/* node/cluster/force_recover.h - forced reconfiguration after the permanent loss of members.
 *
 * ring/membership/forced_reconfig.h builds the configuration, which bypasses Paxos. The node treats
 * every member that it cannot reach as lost, and cannot know whether such a member is still running
 * elsewhere. The operation therefore requires an operator's confirmation, and is refused whenever
 * an ordinary removal would work. */
#pragma once

#include "node/cluster/topology.h"
#include "node/identity/durability_check.h"
#include "ring/membership/change.h"

/* The module has no state of its own. */
struct force_recover {
    struct node_env *env;
    const struct member_table *members;
    const struct links *links;
    const struct durability *durability;
    struct topology *topology;
    struct planner *planner;
};

/* Return whether a majority of the voters is reachable and has kept its Paxos state. */
bool force_recover_has_majority(const struct force_recover *recover);
/* Append a report on the lost members and the lost data to `out`. With `accept`, also install the
 * configuration without those members. Return NULL, or why the operation is refused. If the planner
 * needs further slices, nothing is appended or installed, and the caller repeats the call in a
 * later step. */
const char *force_recover_run(struct force_recover *recover, bool accept, struct buf *out);
