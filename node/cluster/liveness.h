/* node/cluster/liveness.h - connects the gossip failure detector (gossip/gossip.h) to the node.
 *
 * Gossip starts after bootstrap, when all members know each other's node ids. Its results change
 * neither routing nor placement: requests go to the members that are live according to this node's
 * own connections (node/peer/link.h). Gossip adds whether the cluster as a whole considers a member
 * dead, which members reported the failure, and where a member listens after an address change. */
#pragma once

#include "gossip/gossip.h"
#include "node/cluster/addresses.h"
#include "node/identity/durability_check.h"
#include "redis/host/cluster_view.h"

/* The caller sets the first six fields and zeroes the rest. */
struct liveness {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    const struct identity *identity;
    const struct durability *durability;
    struct addresses *addresses;

    struct gossip *gossip; /* NULL until gossip has started. */
    struct roster roster;  /* The node ids of the participants; valid while `gossip` is. */
    uint64_t incarnation;  /* The incarnation with which `gossip` was started. */
    uint64_t sync_at_ns;   /* When the full state is next exchanged with a random member. */
};

/* Free the failure detector, if it has started. */
void liveness_release(struct liveness *liveness);
/* Start or restart gossip if necessary, follow the member table, and exchange the full state with a
 * random member every 30 seconds. */
void liveness_on_tick(struct liveness *liveness);
/* Stop monitoring a member whose index passes to a new member. */
void liveness_forget_member(struct liveness *liveness, uint16_t member);
/* Exchange the full state on a new connection that this node has dialed. In a large cluster only
 * about 16 of a node's connections do so. */
void liveness_on_established(struct liveness *liveness, struct connection *connection);
/* Handle WIRE_GOSSIP_STATE. Malformed rumors close the connection. */
void liveness_on_state(struct liveness *liveness, struct connection *connection,
                       const struct control *control);
/* Handle a UDP datagram from `address`. It is dropped if gossip has not started. */
void liveness_on_datagram(struct liveness *liveness, const char *address, struct bytes datagram);
/* Announce a graceful shutdown. */
void liveness_leave(struct liveness *liveness);

/* Describe a member's state. A member that does not take part in gossip is reported as alive. */
void liveness_describe(const struct liveness *liveness, uint16_t member, struct verdict *out);
/* Return what datagrams show about a member, or UDP_LIKE_TCP if gossip is off. */
enum udp_state liveness_udp_state(const struct liveness *liveness, uint16_t member);
/* Return whether gossip considers a member alive or merely suspect. False if gossip is off. */
bool liveness_may_be_alive(const struct liveness *liveness, uint16_t member);
/* Return whether gossip considers every member alive. True for a single node. */
bool liveness_all_alive(const struct liveness *liveness);
