/* tests/lib/gossip_world.h - many members that run nothing but gossip, in virtual time.
 *
 * The production code of gossip/, driven as node/ drives it; network, clocks and processes are a
 * model. One seed decides everything. */
#pragma once

#include "base/heap.h"
#include "base/prng.h"
#include "gossip/gossip.h"

enum { GOSSIP_MS = 1000000, GOSSIP_PROBE_MS = 500 };

struct gossip_node {
    struct gossip_world *world;
    struct gossip *gossip; /* NULL: down. */
    struct heap_item timer;
    uint16_t number;
    uint64_t boot;
    uint64_t paused_until_ns;
    unsigned side; /* Datagrams pass between nodes of one side only. */
    bool deaf, mute;
    uint32_t slow_ms; /* Whatever it sends comes so late. */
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
    bool pushes; /* Every 30 s each node exchanges all it knows with one other. */
    uint64_t push_at_ns;
    /* Of those that start from now on. */
    const char *secret, *cluster;
    struct gossip_timing timing; /* TIMING_DEFAULTS. */
    /* May change, copy or drop (return false) what is sent; NULL: all pass. */
    bool (*on_send)(struct gossip_world *world, uint16_t from, uint16_t to, struct bytes datagram);
    void *context;
    uint64_t sent, bytes;
    uint16_t heard_from; /* Whose datagram is being read. */
    uint64_t found;      /* Bit count * i + j (mod 64): i was told by others where j listens. */
    /* Since the last world_watch. */
    uint16_t watched;
    uint64_t suspected_ns, dead_ns; /* First time that somebody held it to be that; 0: not yet. */
    uint64_t false_deaths;          /* Declared, by each observer that did, of who was up. */
};

void gossip_world_init(struct gossip_world *world, uint16_t count, uint64_t seed);
void gossip_world_release(struct gossip_world *world);
/* A process begins, as the next boot of that node; or ends without a word. */
void gossip_world_start(struct gossip_world *world, uint16_t node);
void gossip_world_start_all(struct gossip_world *world);
void gossip_world_kill(struct gossip_world *world, uint16_t node);
void gossip_world_pause(struct gossip_world *world, uint16_t node, uint64_t ms);
void gossip_world_run(struct gossip_world *world, uint64_t ms);
/* Run until `is_so`, at most `max_ms`. Return how long it took, or UINT64_MAX. */
uint64_t gossip_world_until(struct gossip_world *world, uint64_t max_ms,
                            bool (*is_so)(const struct gossip_world *world));
/* Note when this member is first suspected and declared dead. */
void gossip_world_watch(struct gossip_world *world, uint16_t node);
enum rumor_state gossip_world_state(const struct gossip_world *world, uint16_t observer,
                                    uint16_t node);
/* All that are up hold all that are up to be alive; and those that are down to be dead. */
bool gossip_world_knows_living(const struct gossip_world *world);
bool gossip_world_knows_dead(const struct gossip_world *world);
/* Put a datagram into the network once more, as it is. */
void gossip_world_deliver(struct gossip_world *world, uint16_t from, uint16_t to,
                          struct bytes datagram, uint64_t delay_ns);
