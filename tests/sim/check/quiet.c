#include "tests/sim/check/quiet.h"

#include "base/time_units.h"
#include "node/wiring.h"
#include "tests/sim/sim.h"

enum { REST_MS = 8000, NOTICE_MS = 3000, SKEW_MS = 5000 };

enum victim_state { VICTIM_HEALTHY, VICTIM_PAUSED, VICTIM_SKEWED };

static void check_node(struct sim *sim, const struct sim_node *node, enum victim_state state)
{
    const struct node *core = node->core;

    for (uint16_t i = 0; i < core->members.count && sim->failed == CHECK_NONE; i++) {
        enum victim_state expected = i == sim->swarm.victim ? state : VICTIM_HEALTHY;
        uint64_t steady_ms = node_env_since_ms(&core->env, core->links.peers[i].changed_ns);
        if (link_is_up(&core->links, i) != (expected != VICTIM_PAUSED) ||
            (i != sim->swarm.victim && steady_ms < NOTICE_MS)) {
            sim_fail(sim, CHECK_GOSSIP, "%s has misjudged %s, which is %s", node->name,
                     sim->nodes[i].name, expected == VICTIM_PAUSED ? "paused" : "running");
        } else if (core->clock_skew.clocks[i].skewed != (expected == VICTIM_SKEWED)) {
            sim_fail(sim, CHECK_SKEW, "%s has missed a jump of the clock of %s", node->name,
                     sim->nodes[i].name);
        }
    }
}

static void expect_after(struct sim *sim, uint64_t ms, enum victim_state state)
{
    sim_until(sim, sim->now_ns + ms * NS_PER_MS);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (i != sim->swarm.victim && sim->nodes[i].core != NULL) {
            check_node(sim, &sim->nodes[i], state);
        }
    }
}

void quiet_check(struct sim *sim)
{
    struct sim_node *victim = &sim->nodes[sim->swarm.victim];

    if (!sim->swarm.checks_quiet_links || sim->failed != CHECK_NONE) {
        return;
    }
    expect_after(sim, REST_MS, VICTIM_HEALTHY);
    node_pause(sim, victim->index, sim->now_ns + (NOTICE_MS + 1) * NS_PER_MS);
    expect_after(sim, NOTICE_MS, VICTIM_PAUSED);
    expect_after(sim, NOTICE_MS, VICTIM_HEALTHY);
    victim->wall_offset_ms -= SKEW_MS;
    expect_after(sim, NOTICE_MS, VICTIM_SKEWED);
    victim->wall_offset_ms += SKEW_MS;
    expect_after(sim, NOTICE_MS, VICTIM_HEALTHY);
}
