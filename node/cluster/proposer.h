/* node/cluster/proposer.h - decides when this node proposes the next configuration, and which.
 *
 * The live active member with the lowest index computes the next step of a change
 * (ring/membership/change.h) whenever the members' reports have changed. A node that holds an
 * operator's request proposes too. Concurrent proposers can only delay each other, because Paxos
 * chooses one value. */
#pragma once

#include "node/cluster/actor_gc.h"
#include "node/cluster/capacity.h"
#include "node/cluster/disk_space.h"
#include "node/cluster/liveness.h"
#include "node/cluster/paxos.h"
#include "node/cluster/progress.h"

enum { PROPOSER_REQUEST_TTL_MS = 5000 }; /* A request expires unless the operator repeats it. */

/* The caller sets the pointers and zeroes the rest. */
struct proposer {
    struct node_env *env;
    const struct member_table *members;
    const struct links *links;
    const struct durability *durability;
    struct topology *topology;
    struct progress_tracker *progress;
    const struct capacity *capacity;
    const struct disk_space_monitor *disk_space;
    const struct liveness *liveness;
    const struct actor_gc *actor_gc;
    struct paxos *paxos;
    struct planner *planner;

    struct change_request
        request; /* An operator's pending request; CHANGE_NONE if there is none. */
    uint64_t request_until_ns;
    uint32_t request_grants; /* The configuration's count of granted requests at its arrival. */
    uint64_t proposed_ns;    /* When this node last began a ballot. */
    struct timer next_slice; /* Set while the planner works for a proposal. */
};

/* Submit or renew an operator's request. The node holds one request at a time and ignores others
 * meanwhile. Return whether the request is new and was accepted. */
bool proposer_submit(struct proposer *proposer, const struct change_request *request);
/* Drop the pending request, because the member that it names may have been replaced by a new one.
 * The operator's next poll submits the request again if it is still unfinished. */
void proposer_drop_request(struct proposer *proposer);
/* Start a ballot if this node is a proposer and there is something to change. */
void proposer_on_tick(struct proposer *proposer);
