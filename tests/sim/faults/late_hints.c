#include "tests/sim/faults/late_hints.h"

#include "base/time_units.h"
#include "node/wiring.h"
#include "quorum/env/env.h"
#include "ring/slot.h"
#include "tests/sim/faults/data_loss.h"
#include "tests/sim/sim.h"
#include "tests/sim/world/state.h"

static const uint64_t POLL_NS = 20 * NS_PER_MS;

static bool serves(const struct sim *sim, unsigned node)
{
    return node_is_up(sim, node) && sim->nodes[node].core->env.state == NODE_SERVING;
}

/* Return the replicas of the workload's slot, or NULL if no node serves. */
static const struct replica_list *find_replicas(struct sim *sim)
{
    uint16_t slot = slot_of(bytes_of(sim->workload.keys[0].name));

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (serves(sim, i)) {
            return &state_env(sim, i)->replicas[slot_partition(slot, sim->swarm.partitions)];
        }
    }
    return NULL;
}

static void kill_for(struct sim *sim, unsigned node, uint64_t down_ns)
{
    node_crash(sim, node, false /* power */);
    node_start_after(sim, node, down_ns);
}

/* The faults of the run may heal the links earlier. */
static void cut_off(struct sim *sim, unsigned node)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (i != node) {
            net_block(sim, i, node, true);
            net_block(sim, node, i, true);
        }
    }
}

static void lose_coordinator(struct sim *sim, struct sim_event *event)
{
    const struct replica_list *found = find_replicas(sim);

    if (found == NULL || sim->workload.once_count < sim->swarm.once_max ||
        !serves(sim, found->members[sim->swarm.seed % found->count])) {
        sim_after(sim, event, POLL_NS);
        return;
    }
    const struct replica_list replicas = *found; /* Its owner may be killed. */
    bool cuts = prng_chance(&sim->prng, 4);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        bool has_hints = node_is_up(sim, i) && hints_are_stored(sim, i);
        if (has_hints && cuts) {
            cut_off(sim, i);
        } else if (has_hints) {
            kill_for(sim, i, (5000 + prng_below(&sim->prng, 6000)) * NS_PER_MS);
        }
    }
    data_loss_inject_at(sim, replicas.members[sim->swarm.seed % replicas.count],
                        prng_chance(&sim->prng, 2) ? DATA_LOSS_ALL : DATA_LOSS_STORE);
    for (unsigned i = 0; i < replicas.count; i++) {
        if (!node_is_up(sim, replicas.members[i])) {
            node_start_after(sim, replicas.members[i], around(&sim->prng, 100 * NS_PER_MS));
        }
    }
}

static void kill_replicas(struct sim *sim, struct sim_event *event)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (!serves(sim, i)) {
            sim_after(sim, event, POLL_NS);
            return;
        }
    }
    const struct replica_list replicas = *find_replicas(sim);
    for (unsigned i = 0; i < replicas.count; i++) {
        if (i != sim->swarm.seed % replicas.count) {
            kill_for(sim, replicas.members[i], sim->swarm.load_ns / 2);
        }
    }
    event->run = lose_coordinator;
    sim_after(sim, event, POLL_NS);
}

void late_hints_begin(struct sim *sim)
{
    if (sim->swarm.has_late_hints) {
        sim->late_hints.run = kill_replicas;
        sim_after(sim, &sim->late_hints, 10 * POLL_NS);
    }
}
