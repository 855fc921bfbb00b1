/* node/cluster/removed.h - how a node learns that it is no longer a member, and then stops.
 *
 * A node that was removed while it was down starts with an outdated configuration, and no member
 * dials it. The node therefore dials the members itself, including those that would normally dial
 * it (a reverse dial; see link_dial). A member authenticates the node, answers WIRE_REMOVED, and
 * closes the connection. The answer of one member is sufficient, because a member never returns: a
 * node that joins under the same name is a new member, with another `admitted`.
 *
 * Such a member looks like the former one if it loses its data directory and is listed in
 * initial-members. The answer then says so, and the node rejoins (rejoin.h). */
#pragma once

#include "node/cluster/rejoin.h"
#include "node/cluster/split.h"

/* The caller sets the first six fields and zeroes the rest. */
struct removed {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    const struct topology *topology;
    struct split *split;
    struct rejoin *rejoin;

    uint64_t stop_at_ns; /* When this node stops after leaving gracefully; 0 if it has not left. */
};

/* Send WIRE_REMOVED to an authenticated former member, and close the connection. */
void removed_notify(struct removed *removed, struct connection *connection,
                    const struct control_hello *hello);
/* Handle WIRE_REMOVED. The result of a forced reconfiguration is left to split.h. Otherwise a node
 * that was leaving stops gracefully, and for any other node the frame is a fatal error. A frame
 * that names another node only closes the connection. */
void removed_on_notice(struct removed *removed, struct connection *connection,
                       const struct control *control);
/* React as removed_on_notice does to the news that this node is no longer a member. */
void removed_on_expelled(struct removed *removed, struct bytes client_address);
/* Stop with a fatal error that explains how to rejoin through `client_address`, which may be
 * empty. */
void removed_fail(struct removed *removed, struct bytes client_address);
/* Record that this node's requested departure is complete. The node keeps answering for a few
 * seconds, so that the operator's command sees the result. */
void removed_on_left(struct removed *removed);
/* Return whether those seconds are over and the node should shut down. */
bool removed_should_stop(const struct removed *removed);
/* Return whether this node has learned that it has left the cluster. */
bool removed_has_left(const struct removed *removed);
/* Return whether this node is a replica of no partition in its latest configuration. A leaving node
 * that was cut off and then removed still is one. */
bool removed_has_handed_off(const struct removed *removed);
