#include "tests/sim/check/fallbacks.h"

#include <string.h>

#include "keyspace/membership.h"
#include "node/wiring.h"
#include "ring/membership/fallbacks.h"
#include "tests/sim/sim.h"

void fallbacks_check(struct sim *sim, unsigned node)
{
    const struct node *core = sim->nodes[node].core;
    if (core == NULL || core->env.state != NODE_SERVING) {
        return;
    }
    const struct configuration *latest = &core->topology.latest;
    if (latest->number > 1 && core->topology.applied < latest->number) {
        return;
    }
    struct fallback_index index;
    fallbacks_index(latest, &index);
    for (uint32_t p = 0; p < latest->partitions_count; p++) {
        const struct replica_sets *known = keyspace_replica_sets(node_keyspace(core), (uint16_t)p);
        uint16_t implied[REPLICAS_FALLBACKS_MAX];
        unsigned count = fallbacks_choose(&index, p, implied, REPLICAS_FALLBACKS_MAX);
        /* Excuse: If the simulator moves replicas itself, only the number of fallbacks is checked,
         * and only until the partition moves. */
        if (replica_moves_enabled(sim) && known->epoch > 1) {
            continue; /* The simulator has chosen these replicas, without a configuration. */
        }
        bool is_same = known->fallbacks_count == count;
        if (is_same && !replica_moves_enabled(sim)) { /* That module has an order of its own. */
            is_same = memcmp(known->fallbacks, implied, count * sizeof(implied[0])) == 0;
        }
        if (!is_same) {
            sim_fail(sim, CHECK_HINT,
                     "the %u fallbacks that n%u knows for partition %u are not the %u of its "
                     "configuration",
                     known->fallbacks_count, node + 1, p, count);
            return;
        }
    }
}
