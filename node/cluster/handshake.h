/* node/cluster/handshake.h - admits a peer connection as the connection to a member.
 *
 *     dialer                      acceptor
 *     HELLO   ---------------->   same cluster and options? If not, REFUSED with the reason
 *             <----------------   HELLO
 *     ACCEPT  ---------------->   or REFUSED
 *
 * With a secret, the shell has authenticated the connection before the first frame
 * (node/io/peer.h). The acceptor waits for ACCEPT, because a HELLO may have been queued while it
 * was paused. Each side then checks that the peer is still a member (removed.h), supports the
 * feature level (feature_levels.h), has no duplicate (duplicate.h), and has not rolled back
 * (peer_record.h), and establishes the connection. */
#pragma once

#include "config/common_options.h"
#include "node/cluster/bootstrap.h"
#include "node/cluster/liveness.h"
#include "node/cluster/user_replication.h"

/* What a member's last handshake revealed. */
struct handshake_peer {
    uint64_t boot;
    uint32_t store_epoch;
    char advertise[ADDRESSES_COUNT][128];
    char cluster_ip[48]; /* The IP address of the cluster-mode listener; "" if unknown. */
    char version[32];    /* Of its program; "" if unknown. */
    char refusal[160];   /* The member's last logged reason for refusing this node. */
    struct common_options_set differing; /* Where its configuration differs from this node's. */
};

/* A rate limit for logging refused connections. */
struct refusal_limit {
    uint64_t until_ns; /* The end of the current period. */
    unsigned count;    /* The lines logged in that period. */
};

/* The caller sets the pointers and zeroes the rest. */
struct handshake {
    struct node_env *env;
    struct member_table *members;
    struct links *links;
    const struct identity *identity;
    const struct durability *durability;
    const struct actor *actor;
    struct peer_records *records;
    struct duplicates *duplicates;
    struct feature_levels *levels;
    struct topology *topology;
    struct removed *removed;
    struct split *split;
    struct rejoin *rejoin;
    struct liveness *liveness;
    struct addresses *addresses;
    struct heartbeat *heartbeat;
    struct clock_skew *clock_skew;
    struct bootstrap *bootstrap;
    struct user_replication *user_replication;

    struct buf options; /* The common options of this node's configuration. */
    char local_ip[48];  /* The local end of the latest connection to a member; "" if unknown. */
    struct refusal_limit refusals;
    struct handshake_peer peers[CONFIGURATION_MEMBERS_MAX];
};

/* Record the common options, before any setting of the cluster has overridden them. */
void handshake_init(struct handshake *handshake);
/* Free the module's memory. */
void handshake_release(struct handshake *handshake);
/* Send the HELLO on a new connection if this node has dialed it. */
void handshake_on_opened(struct handshake *handshake, struct connection *connection);
/* Handle a frame on a connection that is not established yet. The connection is closed if the
 * frame is unexpected or the peer is refused. */
void handshake_on_frame(struct handshake *handshake, struct connection *connection,
                        const struct control *control);
/* Refuse and close a connection whose HELLO has another version of the protocol. */
void handshake_on_other_version(struct handshake *handshake, struct connection *connection,
                                unsigned version);
/* Handle WIRE_REFUSED in any state: log the reason once, and close the connection. Stop the node
 * if the reason is its feature level. */
void handshake_on_refused(struct handshake *handshake, struct connection *connection,
                          const struct control *control);
/* Record the process (peer_record.h) of a member that was empty at its handshake, once both nodes
 * have durably stored the cluster. Before that, a crash may lose the boot count without harm. Call
 * this function after the flags of a PING have been handled, and before its content. */
void handshake_on_ping(struct handshake *handshake, const struct connection *connection);
/* Forget the last handshake of a member whose index passes to a new member. */
void handshake_forget_member(struct handshake *handshake, uint16_t member);
/* Write the IP address of a member's cluster-mode listener, or "" if it is unknown. The member may
 * be this node. Clients that cannot resolve host names use this address. */
void handshake_cluster_ip(const struct handshake *handshake, uint16_t member, char out[48]);
