/* node/cluster/rejoin.h - keeps a node with a lost data directory from creating a second cluster.
 *
 * An empty node normally recovers its identity from its `initial-members` (bootstrap.h). That fails
 * if the node began alone or joined later, or if the other initial members have left or are empty
 * too. The current members still dial the node, however. Before an empty node helps to create a
 * cluster, it therefore listens on its peer port for founding-wait-ms.
 *
 *     A serving member of another cluster dials a node that     The node
 *     is empty, and has the same cluster-name                   restarts and joins that cluster, if
 *                                                               it is listed there (node/io/join.h)
 *     is empty, and cannot join through that member             exits at the end of the wait
 *     has created a cluster by itself in the last minute        exits, and keeps its data
 *     has any other cluster                                     raises an alert
 *
 * With a secret, the shell passes on only the frames of processes that know it. A single node with
 * the default peer-listen is unreachable from other machines, and does not wait. */
#pragma once

#include "node/cluster/topology.h"
#include "node/identity/durability_check.h"
#include "node/peer/control.h"

/* The end of the message of an empty node that another cluster dials. It takes an address. */
#define REJOIN_ADVICE                                                                              \
    "To rejoin, run `ringfort join %s` with the old node-name, cluster-name, peer-listen, "        \
    "secret and password. To create a new cluster on purpose, choose a peer-listen that is not "   \
    "dialed, or first run `ringfort remove` in the old cluster"

/* The caller sets the pointers and zeroes the rest. */
struct rejoin {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    const struct identity *identity;
    const struct durability *durability;
    const struct topology *topology;

    uint64_t began_ns;   /* When the node began to accept peers. */
    bool began_empty;    /* It had no cluster then. */
    bool is_rejoining;   /* EFFECT_REJOIN has been emitted. */
    const char *problem; /* Why the empty node cannot join through the last dialer, or NULL. */
    char dialer[128];    /* The name of that dialer, or its address; "" if there has been none. */
    char contact[128];   /* Its client address, or a placeholder if that is of no use. */
    uint64_t alert_until_ns;
    bool has_stopped_host; /* The node has stopped because its new cluster is dialed. */
};

/* Open the peer port of a single node, if it is free, so that another cluster can be noticed. */
void rejoin_listen(struct rejoin *rejoin);
/* Start the wait. */
void rejoin_begin_wait(struct rejoin *rejoin);
/* Return whether this empty node may help to create a cluster: the wait is over, and no other
 * cluster has dialed it. */
bool rejoin_may_found(const struct rejoin *rejoin);
/* Return whether this node is empty, and the wait is not over. */
bool rejoin_is_waiting(const struct rejoin *rejoin);
/* Stop an empty node that can neither create a cluster nor rejoin one. Return false if it has. */
MUST_CHECK bool rejoin_check(struct rejoin *rejoin);
/* Handle the refused HELLO of an accepted connection, whose sender is not a member of this node's
 * cluster. The node may stop. */
void rejoin_on_stranger(struct rejoin *rejoin, const struct connection *connection,
                        const struct control_hello *hello);
/* Handle `bytes` that are not a frame. They may be the TLS handshake of a member with a secret. */
void rejoin_on_malformed(struct rejoin *rejoin, const struct connection *connection,
                         struct bytes bytes);
/* Handle the news of the member `name`, whose client address is `client`, that its cluster has a
 * member like this node. Return false, and do nothing, unless this node is empty. */
bool rejoin_on_listed(struct rejoin *rejoin, const struct connection *connection, struct bytes name,
                      struct bytes client);
/* Return the name of a member of another cluster that has recently dialed this node, or NULL. */
const char *rejoin_other_cluster(const struct rejoin *rejoin);
