/* tests/lib/harnesses/gossip_world.h - simulates a cluster that runs only gossip, in virtual time.
 *
 * The production code of gossip/ runs over a model of the network, clocks and processes. The seed
 * determines every run. */
#pragma once

#include "base/heap.h"
#include "base/prng.h"
#include "gossip/gossip.h"

enum { GOSSIP_MS = 1000000, GOSSIP_PROBE_MS = 500 };

struct gossip_node {
    struct gossip_world *world;
    struct gossip *gossip; /* NULL while the node is down. */
    struct timers *timers; /* Valid while `gossip` is. */
    struct heap_item timer;
    uint16_t number;
    uint64_t boot;
    uint64_t paused_until_ns;
    unsigned side; /* Datagrams pass only between nodes on the same side. */
    bool deaf, mute;
    uint32_t slow_ms; /* Extra delay of every datagram that the node sends. */
    char address[8];
};

struct gossip_world {
    uint16_t count;
    uint64_t now_ns;
    struct prng prng;
    struct heap queue;
    struct roster roster;
    struct gossip_node *nodes;
    uint32_t latency_min_us, latency_max_us;
    uint32_t lost_permille;
    bool pushes; /* Every 30 s, each node exchanges its full state with a random peer. */
    uint64_t push_at_ns;
    /* The cluster name of nodes that start later. */
    const char *cluster;
    /* Optional hook for each datagram. Returning false drops the datagram. */
    bool (*on_send)(struct gossip_world *world, uint16_t from, uint16_t to, struct bytes datagram);
    void *context;
    uint64_t sent, bytes;
    uint16_t delivering_from; /* Sender of the datagram being delivered. */
    uint64_t found; /* Bit (count * i + j) % 64: node i learned j's address from a third node. */
    /* Set by gossip_world_watch. */
    uint16_t watched;
    uint64_t suspected_ns, dead_ns; /* When any node first reported that state, or 0. */
    uint64_t false_deaths;          /* Times that an observer declared a running node dead. */
};

/* Create `count` nodes, all down. */
void gossip_world_init(struct gossip_world *world, uint16_t count, uint64_t seed);

/* Stop all nodes and free the world. */
void gossip_world_release(struct gossip_world *world);
/* Start or restart `node` with a new incarnation. */
void gossip_world_start(struct gossip_world *world, uint16_t node);

/* Start or restart every node. */
void gossip_world_start_all(struct gossip_world *world);

/* Stop `node`, if it is running, without notifying the others. */
void gossip_world_kill(struct gossip_world *world, uint16_t node);

/* Pause `node` for `ms` milliseconds. Its datagrams wait in the socket buffer. */
void gossip_world_pause(struct gossip_world *world, uint16_t node, uint64_t ms);

/* Advance virtual time by `ms` milliseconds. */
void gossip_world_run(struct gossip_world *world, uint64_t ms);
/* Run until `is_so` holds. Return the elapsed milliseconds, or UINT64_MAX after `max_ms`. */
uint64_t gossip_world_until(struct gossip_world *world, uint64_t max_ms,
                            bool (*is_so)(const struct gossip_world *world));
/* Record from now on when `node` is first suspected and first declared dead. */
void gossip_world_watch(struct gossip_world *world, uint16_t node);

/* Return the state of `node` according to `observer`, which must be running. */
enum rumor_state gossip_world_state(const struct gossip_world *world, uint16_t observer,
                                    uint16_t node);
/* Return whether every running node considers every running node alive. */
bool gossip_world_knows_living(const struct gossip_world *world);

/* Return whether every running node considers every stopped node dead. */
bool gossip_world_knows_dead(const struct gossip_world *world);
/* Deliver a copy of `datagram` after `delay_ns`, bypassing all faults. */
void gossip_world_deliver(struct gossip_world *world, uint16_t from, uint16_t to,
                          struct bytes datagram, uint64_t delay_ns);
