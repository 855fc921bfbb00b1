/* node/cluster/membership.h - handles an operator's request for a membership change.
 *
 * Commands such as `ringfort join` poll any member until the change is complete. Each poll
 * validates the request, reports its status, and submits it to proposer.h unless the configuration
 * already contains it. Requests are idempotent. */
#pragma once

#include "node/cluster/heartbeat.h"
#include "node/cluster/proposer.h"

/* The caller sets the pointers and zeroes the rest. */
struct membership {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    struct topology *topology;
    struct heartbeat *heartbeat;
    struct proposer *proposer;
    const struct progress_tracker *progress;

    /* The current series of polls for each kind of cluster-wide request. */
    struct {
        uint64_t since_ns, until_ns;
    } polls[CHANGE_FEATURE_LEVEL + 1];
};

/* Handle one poll and describe the status in `out`, which is valid until the step ends. The first
 * join request to a single node opens that node's peer port. */
void membership_change(struct membership *membership, const struct change_request *request,
                       struct change_result *out);
