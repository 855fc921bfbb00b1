/* txn/scheduler/route.h - chooses the node that coordinates a job.
 *
 * Any node can coordinate any job, so routing affects only performance. A job runs where it
 * arrives if it is large, or if that node is a replica of its first key and has disk space. It
 * otherwise runs on the replica that the forwarder chooses. When two nodes contend for a key, the
 * node with the higher member index sends its jobs for that key to the other one. The fixed order
 * makes all jobs for a set of hot keys converge on one node. A route to a very slow node
 * (env/snitch.h) is not followed. */
#pragma once

#include "txn/scheduler/job.h"

/* A recently contended key, and the member that coordinates it. */
struct txn_route {
    uint64_t hash, until_ns;
    uint16_t member;
};

struct txn_routes {
    struct env *env;
    struct vnodes *vnodes;
    struct txn_route *slots; /* A direct-mapped cache of ROUTE_SLOTS; NULL until first used. */
    uint64_t until_ns;       /* No route is valid after this time. */
};

/* Initialize an empty table. */
void txn_routes_init(struct txn_routes *routes, struct vnodes *vnodes);
/* Free the table. */
void txn_routes_release(struct txn_routes *routes);
/* Record that a key is busy at `member`. The call has no effect unless `member` precedes this node.
 * A route expires after one second. */
void txn_routes_learn(struct txn_routes *routes, uint64_t hash, uint16_t member);
/* Call txn_routes_learn for the keys by which `job` is routed. */
void txn_routes_learn_job(struct txn_routes *routes, const struct txn_job *job, uint16_t member);
/* Drop all routes to `member`. */
void txn_routes_forget(struct txn_routes *routes, uint16_t member);
/* Return the live member at which a key is busy, or this node. */
uint16_t txn_routes_lookup(const struct txn_routes *routes, const struct txn_key *key);
/* Return true if the job is small, has hops left, and is not bound to a node. */
bool txn_route_may_forward(const struct txn_job *job);
/* Return how `job` is forwarded. */
struct forward_plan txn_route_plan(const struct env *env, const struct txn_job *job);
/* Return the member that should coordinate `job`, which may be this node. */
uint16_t txn_routes_choose(const struct txn_routes *routes, const struct txn_job *job);
