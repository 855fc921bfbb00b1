/* tests/sim/world/net.h - a model of TCP and UDP between nodes, and of TCP from clients.
 *
 * A connection has two streams. Each stream delivers its bytes in order, with random delays and
 * splits. A blocked direction stalls until it is unblocked or the connection times out. An end may
 * notice a lost connection at once, much later, or only when it sends. Between regions, every write
 * and every datagram first takes the fixed delay of that pair of regions. A thin link sends the
 * writes of each direction one after another, at its bandwidth.
 *
 *   end 0 (dialed) --- streams[0] ---> end 1 (accepted)
 *                  <-- streams[1] ---- */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "node/node.h"
#include "tests/sim/faults/swarm.h"

struct sim;

enum { NO_NODE = SIM_NODES_MAX };

struct sim_net {
    struct map ends; /* Id of an open end -> its connection. */
    struct list conns;
    struct list dials;                                    /* Connection attempts in progress. */
    struct list datagrams;                                /* Datagrams in flight. */
    bool blocked[SIM_NODES_MAX][SIM_NODES_MAX];           /* [from][to] */
    uint64_t busy_until_ns[SIM_NODES_MAX][SIM_NODES_MAX]; /* Of thin links. */
    uint64_t slow_until_ns;
    unsigned slow_factor;
    unsigned flushes_count; /* How often the word FLUSHDB is in what the clients have sent. */
};

/* Initialise a network without connections. */
void net_init(struct sim_net *net);

/* Free all connections, connection attempts and datagrams. */
void net_release(struct sim *sim);

/* Connect node `from` to `address`. The node later gets EVENT_PEER_OPEN or EVENT_PEER_FAILED. */
void net_dial(struct sim *sim, unsigned from, uint16_t member, const char *address);

/* Send a copy of `bytes` from end `id`. An end that is not open is ignored. */
void net_send(struct sim *sim, uint64_t id, struct bytes bytes);

/* Return the index of the node at the other end of `id`, or NO_NODE if `id` is not open. */
unsigned net_far_end(struct sim *sim, uint64_t id);

/* Close end `id`, if it is open. Bytes that were already sent still arrive. */
void net_close(struct sim *sim, uint64_t id);
/* Close the end `id` of a client like net_close, and return when the close reaches the machine of
 * the node. The node learns of it even if it does not read, and later finds the end of the stream.
 * With `is_orderly`, the close looks like a half-close until a reply provokes a reset. */
uint64_t net_hang_up(struct sim *sim, uint64_t id, bool is_orderly);
/* Send a copy of a UDP datagram, which may be lost, duplicated, delayed or replayed much later. */
void net_datagram(struct sim *sim, unsigned from, const char *address, struct bytes bytes);

/* Free all datagrams in flight. */
void net_datagrams_release(struct sim *sim);
/* Stop (`on`) or resume reading at end `id`. */
void net_pause(struct sim *sim, uint64_t id, bool on);

/* Connect a client to a node and return the id of the client's end. The client later gets
 * client_on_open or client_on_closed. */
uint64_t net_connect(struct sim *sim, unsigned client, unsigned node,
                     enum listener_mode listener_mode);

/* Close all connections of `node`. With `silent`, the machine is off and the other ends get no
 * reset. */
void net_node_gone(struct sim *sim, unsigned node, bool silent);

/* Block (`on`) or unblock the traffic from node `from` to node `to`. A split of the regions keeps
 * its links blocked. */
void net_block(struct sim *sim, unsigned from, unsigned to, bool on);

/* Unblock all links and end any latency spike. */
void net_heal(struct sim *sim);
/* Deliver the bytes in flight soon, and let every end notice a lost connection within a second. */
void net_settle(struct sim *sim);

/* Reset a random connection between nodes, if there is one. */
void net_reset_one(struct sim *sim);

/* Break a random connection between nodes so that only one end notices at once. */
void net_half_open_one(struct sim *sim);

/* Stall one direction of a random connection between nodes until `until_ns`. */
void net_stall_one(struct sim *sim, uint64_t until_ns);
/* Return whether no client bytes are in flight to any node, including those of closed clients, and
 * no starting node may be holding the commands of a closed client. */
bool net_clients_quiet(const struct sim *sim);
