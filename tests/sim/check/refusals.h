/* tests/sim/check/refusals.h - checks that a request is served while it has its quorums.
 *
 * The checker records when each node and each link has last had a fault, and which replica sets the
 * nodes use. A request *must be served* if the load is within the capacity of the cluster, and if
 * the client's node has reached a quorum of each replica set of its keys, since some seconds before
 * it was sent. Suppose that the replicas are n2, n3 and n4, with R = W = 2, and that n2 is down. n1
 * must then serve even if the link of n3 and n4 is cut, but not if that of n1 and n3 is cut, or if
 * the command has raised R to 3.
 *
 * An error reply to such a request fails the run, unless a row of excuses.h applies. Its client
 * does not give up, so a reply that never comes fails the run too. */
#pragma once

#include "tests/sim/world/client.h"

/* Start observing the nodes and the links. */
void refusals_begin(struct sim *sim);
/* Cancel the event and free the memory. */
void refusals_release(struct sim *sim);

/* Record the faults that the machines and the network show now. Call this after injecting one. */
void refusals_observe(struct sim *sim);
/* Record a fault of the link between nodes `a` and `b`, or of the node if they are equal. */
void refusals_on_fault(struct sim *sim, unsigned a, unsigned b, uint64_t until_ns);

/* Return false for an error that tells a client not to try again, which no fault explains. */
bool refusals_is_for_retry(const struct resp_value *reply);
/* Return whether `node` must serve `command`, which is in flight. */
bool refusals_are_failures(struct sim *sim, unsigned node, const struct command *command);
/* Check a reply of `node`. `client` is NULL if the command is not from a client of client.h. */
void refusals_check(struct sim *sim, unsigned node, const struct sim_client *client,
                    const struct command *command, const struct resp_value *reply);
