/* node/snapshot/snapshot_peers.h - carries the snapshot requests of local clients to any member.
 *
 * SYNC reads a cluster snapshot inside a node. It uses the peer links, so it needs no credentials
 * for the other members, and no route to their client ports. A member cannot see when such a
 * client leaves, so it keeps the snapshot until SNAPSHOT_RELEASE or the end of its idle time.
 *
 * A member executes the requests of one client in order, so several can be in flight. */
#pragma once

#include "keyspace/cluster_query.h"
#include "node/peer/link.h"

struct snapshot_peers {
    struct member_table *members;
    struct links *links;
    struct peer_queries *queries;
    struct snapshots *snapshots;

    struct list requests; /* Those that wait for this node's snapshots, oldest first. */
    unsigned requests_count;
};

/* Initialize the module, whose pointers the owner has set. */
void snapshot_peers_init(struct snapshot_peers *peers);
/* Free the waiting requests without answering them. */
void snapshot_peers_release(struct snapshot_peers *peers);
/* Start a CLUSTER_QUERY_MEMBER_SNAPSHOT. Without a waiter, nothing waits for the reply. */
void snapshot_peers_start(struct snapshot_peers *peers, const struct cluster_query *query);
/* Handle WIRE_SNAPSHOT_REQUEST. */
void snapshot_peers_on_request(struct snapshot_peers *peers, struct connection *connection,
                               const struct control *control);
