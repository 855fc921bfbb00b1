/* tests/sim/check/latency.h - checks the availability and the latency of requests in a cluster with
 * regions.
 *
 * The checks apply to runs in which only whole regions and the links between them fail.
 *
 *   - A regional request succeeds without waiting for the WAN, while its region is healthy.
 *   - A linearizable command succeeds in every region that reaches a global quorum.
 *   - Once the nodes have noticed a fault, it takes its documented number of WAN round trips.
 *
 * Two clients send the linearizable commands, each on keys of its own, so that none has to wait for
 * another. tests/sim/check/convergent.h sends the regional requests. */
#pragma once

#include "tests/sim/world/client.h"

/* Send the next linearizable command, or move the client to another node. */
void latency_on_wake(struct sim *sim, struct sim_client *client);
/* Check the end of `command`, of any kind. `reply` is NULL if the connection has ended instead. */
void latency_check(struct sim *sim, const struct sim_client *client, const struct command *command,
                   const struct resp_value *reply);
