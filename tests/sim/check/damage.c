#include "tests/sim/check/damage.h"

#include "keyspace/membership.h"
#include "keyspace/modules.h"
#include "tests/sim/sim.h"
#include "tests/sim/world/state.h"

void damage_on_corruption(struct sim *sim, unsigned node, struct bytes stored)
{
    sim->damage.corrupt[node] |= 1U << invariants_partition(sim, stored);
}

void damage_on_loss(struct sim *sim, unsigned node, struct bytes stored)
{
    sim->damage.lost[node] |= 1U << invariants_partition(sim, stored);
    sim->damage.lost_slots[key_slot(stored)] |= (uint16_t)(1U << node);
}

static uint32_t on_any_node(const uint32_t partitions[SIM_NODES_MAX])
{
    uint32_t all = 0;

    for (unsigned i = 0; i < SIM_NODES_MAX; i++) {
        all |= partitions[i];
    }
    return all;
}

static uint32_t damaged_partitions(const struct sim *sim)
{
    return on_any_node(sim->damage.corrupt) | on_any_node(sim->damage.lost);
}

bool damage_has_occurred(const struct sim *sim)
{
    return damaged_partitions(sim) != 0 || sim->damage.failing_nodes != 0;
}

bool damage_has_rebuilt_loss(const struct sim *sim, unsigned node)
{
    return (sim->damage.rebuilt[node] & on_any_node(sim->damage.lost)) != 0;
}

void damage_check(struct sim *sim, unsigned node)
{
    struct sim_damage *damage = &sim->damage;
    const struct env *env = state_env(sim, node);

    if (env == NULL) {
        return;
    }
    if (env->stats.scrub_slots_lost > 0 && (damage->corrupt[node] | damage->lost[node]) == 0) {
        sim_fail(sim, CHECK_CONVERGENCE, "n%u reports missing records although its disk lost none",
                 node + 1);
    }
    if (env->stats.scrub_corrupt_vnodes == 0) {
        return;
    }
    const struct keyspace *keyspace = node_keyspace(sim->nodes[node].core);
    for (uint16_t p = 0; p < env->options.partitions_count; p++) {
        if (!keyspace->vnode.health.partitions[p].corrupt &&
            keyspace_transfer_reason(keyspace, p) != TRANSFER_CORRUPT) {
            continue;
        }
        damage->rebuilt[node] |= 1U << p;
        /* Excuse: A replica with an intact disk may be rebuilt if its reads have failed, or if
         * another replica is damaged, because a repair can spread a loss (scrub/verdict.h). */
        if ((damaged_partitions(sim) >> p & 1) == 0 && (damage->failing_nodes >> node & 1) == 0) {
            sim_fail(sim, CHECK_CONVERGENCE,
                     "n%u rebuilds partition %u although none of its records is damaged", node + 1,
                     p);
        }
    }
}
