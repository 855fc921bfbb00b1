#include "tests/sim/faults/net_partition.h"

#include "tests/sim/sim.h"

enum { FLAPS_MAX = 12 };

/* A random permutation of the nodes. */
struct order {
    unsigned nodes[SIM_NODES_MAX];
    unsigned count;
};

static void shuffle(struct sim *sim, struct order *order)
{
    order->count = sim->swarm.shape.nodes;
    for (unsigned i = 0; i < order->count; i++) {
        unsigned at = (unsigned)prng_below(&sim->prng, i + 1);
        order->nodes[i] = order->nodes[at];
        order->nodes[at] = i;
    }
}

/* Block traffic from `from_count` nodes at position `from` to `to_count` nodes at position `to`. */
static void block(struct sim *sim, const struct order *order, unsigned from, unsigned from_count,
                  unsigned to, unsigned to_count)
{
    ASSERT(from + from_count <= order->count);
    ASSERT(to + to_count <= order->count);
    for (unsigned i = from; i < from + from_count; i++) {
        for (unsigned j = to; j < to + to_count; j++) {
            net_block(sim, order->nodes[i], order->nodes[j], true);
        }
    }
}

/* Separate the first `count` nodes from the others. */
static void split(struct sim *sim, const struct order *order, unsigned count)
{
    block(sim, order, 0, count, count, order->count - count);
    block(sim, order, count, order->count - count, 0, count);
}

/* Let each node reach only the nodes within distance `reach` on a ring. */
static void ring(struct sim *sim, const struct order *order, unsigned reach)
{
    for (unsigned i = 0; i < order->count; i++) {
        for (unsigned j = 0; j < order->count; j++) {
            unsigned behind = (j + order->count - i) % order->count;
            if (i != j && MIN(behind, order->count - behind) > reach) {
                net_block(sim, order->nodes[i], order->nodes[j], true);
            }
        }
    }
}

static void isolate_one(struct sim *sim, const struct order *order)
{
    split(sim, order, 1);
}

static void split_minority(struct sim *sim, const struct order *order)
{
    split(sim, order, 1 + (unsigned)prng_below(&sim->prng, (order->count - 1) / 2));
}

static void split_half(struct sim *sim, const struct order *order)
{
    split(sim, order, order->count / 2);
}

static void all_alone(struct sim *sim, const struct order *order)
{
    ring(sim, order, 0);
}

static void bridge(struct sim *sim, const struct order *order)
{
    unsigned left = (order->count - 1) / 2; /* The last node is the bridge. */
    block(sim, order, 0, left, left, order->count - 1 - left);
    block(sim, order, left, order->count - 1 - left, 0, left);
}

static void majorities_ring(struct sim *sim, const struct order *order)
{
    ring(sim, order, (order->count + 1) / 4);
}

static void ring_of_neighbours(struct sim *sim, const struct order *order)
{
    ring(sim, order, 1);
}

/* Block one direction between two random groups of nodes. */
static void one_way(struct sim *sim, const struct order *order)
{
    unsigned mute = 1 + (unsigned)prng_below(&sim->prng, order->count - 1);
    unsigned deaf = 1 + (unsigned)prng_below(&sim->prng, order->count - mute);
    block(sim, order, 0, mute, mute, deaf);
}

static void flap(struct sim *sim, const struct order *order)
{
    sim->flapping.node = order->nodes[0];
    sim->flapping.left = 1 + (unsigned)prng_below(&sim->prng, FLAPS_MAX);
    sim_after(sim, &sim->flapping.event, 0);
}

static const struct {
    const char *name;
    enum mark mark;
    unsigned nodes_min;
    void (*apply)(struct sim *sim, const struct order *order);
} SHAPES[] = {
    {"isolate-one", MARK_ISOLATE_ONE, 2, isolate_one},
    {"split-2-3", MARK_SPLIT_MINORITY, 3, split_minority},
    {"split-brain-half", MARK_SPLIT_HALF, 2, split_half},
    {"all-alone", MARK_ALL_ALONE, 2, all_alone},
    {"bridge", MARK_BRIDGE, 3, bridge},
    {"majorities-ring", MARK_MAJORITIES_RING, 5, majorities_ring},
    {"ring-of-neighbours", MARK_RING_OF_NEIGHBOURS, 4, ring_of_neighbours},
    {"one-way", MARK_ONE_WAY, 2, one_way},
    {"flapping", MARK_FLAPPING, 2, flap},
};

static void flap_run(struct sim *sim, struct sim_event *event)
{
    unsigned node = sim->flapping.node;
    bool cut = !sim->flapping.cut;
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (i != node) {
            net_block(sim, node, i, cut);
            net_block(sim, i, node, cut);
        }
    }
    sim->flapping.cut = cut;
    sim->flapping.left -= !cut;
    if (sim->flapping.left > 0) {
        sim_after(sim, event, around(&sim->prng, sim->swarm.outage_ns / 4));
    }
}

void net_partition_inject(struct sim *sim)
{
    unsigned nodes = sim->swarm.shape.nodes;
    struct order order = {{0}, 0};
    unsigned shape = (unsigned)prng_below(&sim->prng, ARRAY_COUNT(SHAPES));
    if (nodes < 2) {
        return;
    }
    if (nodes < SHAPES[shape].nodes_min) {
        shape = 0;
    }
    if (prng_chance(&sim->prng, 2)) { /* Otherwise the new partition adds to the existing one. */
        net_partition_end(sim);
        net_heal(sim);
    }
    shuffle(sim, &order);
    sim_mark(sim, SHAPES[shape].mark);
    trace_line(&sim->trace, sim->now_ns, "partition: %s, n%u first", SHAPES[shape].name,
               order.nodes[0] + 1);
    sim->flapping.event.run = flap_run;
    SHAPES[shape].apply(sim, &order);
}

void net_partition_end(struct sim *sim)
{
    sim_cancel(sim, &sim->flapping.event);
    sim->flapping.cut = false;
}

void net_partition_on_write(struct sim *sim, unsigned node)
{
    if (!sim->swarm.strands_write || sim->has_stranded || sim->faults_ended) {
        return;
    }
    sim->has_stranded = true;
    trace_line(&sim->trace, sim->now_ns, "partition: n%u is isolated with its write", node + 1);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (i != node) {
            net_block(sim, node, i, true);
            net_block(sim, i, node, true);
        }
    }
}
