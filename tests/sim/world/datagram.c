/* tests/sim/world/datagram.c - a model of UDP between nodes. */
#include "tests/sim/world/conn.h"

#include <string.h>

enum { LOST_ONE_IN = 50, DOUBLED_ONE_IN = 50, REPLAYED_ONE_IN = 200, REPLAY_MAX_S = 20 };

struct sim_datagram {
    struct list link;
    struct sim_event event;
    unsigned from, to;
    size_t size;
    uint8_t data[];
};

static void datagram_free(struct sim *sim, struct sim_datagram *datagram)
{
    sim_cancel(sim, &datagram->event);
    list_remove(&datagram->link);
    mem_free(datagram);
}

static void datagram_run(struct sim *sim, struct sim_event *event)
{
    struct sim_datagram *datagram = CONTAINER_OF(event, struct sim_datagram, event);
    unsigned to = datagram->to;

    if (node_is_up(sim, to) && node_ready_ns(sim, to) > sim->now_ns) {
        sim_at(sim, event, node_ready_ns(sim, to)); /* The datagram waits in the socket buffer. */
        return;
    }
    if (node_is_up(sim, to)) {
        struct event arrived = {.type = EVENT_PEER_UDP,
                                .peer_udp = {.address = sim->nodes[datagram->from].address,
                                             .bytes = {datagram->data, datagram->size}}};
        node_deliver(sim, to, &arrived);
    }
    datagram_free(sim, datagram);
}

static void datagram_post(struct sim *sim, unsigned from, unsigned to, struct bytes bytes,
                          uint64_t delay_ns)
{
    struct sim_datagram *datagram = mem_alloc_zero(1, sizeof(*datagram) + bytes.size);

    datagram->event.run = datagram_run;
    datagram->from = from;
    datagram->to = to;
    datagram->size = bytes.size;
    memcpy(datagram->data, bytes.data, bytes.size);
    list_push_back(&sim->net.datagrams, &datagram->link);
    sim_after(sim, &datagram->event, delay_ns);
}

void net_datagram(struct sim *sim, unsigned from, const char *address, struct bytes bytes)
{
    unsigned to = 0, nodes = clone_nodes(sim);

    while (to < nodes && strcmp(sim->nodes[to].address, address) != 0) {
        to++;
    }
    if (to == nodes || sim->net.blocked[from][to] ||
        (!sim->faults_ended && prng_chance(&sim->prng, LOST_ONE_IN))) {
        return;
    }
    datagram_post(sim, from, to, bytes, delay_draw(&sim->swarm.net, &sim->prng));
    if (prng_chance(&sim->prng, DOUBLED_ONE_IN)) {
        datagram_post(sim, from, to, bytes, delay_draw(&sim->swarm.net, &sim->prng));
    }
    if (prng_chance(&sim->prng, REPLAYED_ONE_IN)) {
        uint64_t delay_ms = prng_below(&sim->prng, REPLAY_MAX_S * 1000);
        datagram_post(sim, from, to, bytes, delay_ms * 1000000);
    }
}

void net_datagrams_release(struct sim *sim)
{
    while (!list_empty(&sim->net.datagrams)) {
        datagram_free(sim, CONTAINER_OF(sim->net.datagrams.next, struct sim_datagram, link));
    }
}
