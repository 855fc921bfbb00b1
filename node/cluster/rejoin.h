/* node/cluster/rejoin.h - returns a node with a lost data directory to the cluster that knows it.
 *
 * An empty node normally recovers its identity from its `initial-members` (bootstrap.h). That fails
 * if the node started alone, or if all initial members have left. The current members still probe
 * and dial the node, however. Before a single node creates a new cluster, it therefore opens its
 * peer port and listens:
 *
 *     start --> no gossip datagram for 1.5 s --> create a cluster and serve
 *                 | a datagram arrives: wait up to 8 s
 *                 v
 *     a member of a cluster with these options authenticates --> restart and join
 *
 * A node with the default peer-listen is unreachable from other machines and does not wait. A node
 * that has already served may hold acknowledged writes and never discards them: within its first
 * minute it stops with an explanation, and later it only refuses the unknown member. */
#pragma once

#include "node/cluster/topology.h"
#include "node/identity/durability_check.h"
#include "node/peer/control.h"

/* The caller sets the first six fields and zeroes the rest. */
struct rejoin {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    const struct identity *identity;
    const struct durability *durability;
    const struct topology *topology;

    uint64_t wait_until_ns; /* Until then a starting node waits to hear from its peers. */
    bool was_probed;        /* A gossip datagram has extended the wait. */
};

/* Open the peer port, if it is free, when a single node starts for the first time. */
void rejoin_listen(struct rejoin *rejoin);
/* Start the wait for peers. */
void rejoin_begin_wait(struct rejoin *rejoin);
/* Return whether this node must wait before it creates a cluster of its own. */
bool rejoin_is_listening(const struct rejoin *rejoin);
/* Extend the wait, once, if a datagram is an authentic gossip message. */
void rejoin_on_datagram(struct rejoin *rejoin, struct bytes datagram);
/* Return whether a HELLO that would be refused may come from this node's former cluster. */
bool rejoin_is_candidate(const struct rejoin *rejoin, const struct control_hello *hello);
/* The sender of such a HELLO has authenticated from `remote_address`. Emit EFFECT_REJOIN, or stop
 * with a fatal error if this node holds data or cannot reach the sender's client port. */
void rejoin_on_authenticated(struct rejoin *rejoin, const struct control_hello *hello,
                             const char *remote_address);
