#include "tests/sim/faults/clone.h"

#include <string.h>

#include "keyspace/membership.h"
#include "node/wiring.h"
#include "tests/sim/sim.h"

enum { CUT_ONE_IN = 3, CLIENTS_ONE_IN = 3 };
enum { SETTLE_MS = 3000, MEET_MS = 20000, REFUSED_MS = 4000, LOOK_MS = 100 };

unsigned clone_nodes(const struct sim *sim)
{
    return sim->swarm.shape.nodes + sim->clone.made;
}

bool clone_is(const struct sim *sim, unsigned index)
{
    return index == sim->swarm.shape.nodes;
}

unsigned clone_member(const struct sim *sim, unsigned index)
{
    return clone_is(sim, index) ? sim->clone.of : index;
}

bool clone_is_duplicated(const struct sim *sim, unsigned index)
{
    return sim->clone.made && clone_member(sim, index) == sim->clone.of;
}

bool clone_wrote(const struct sim *sim, unsigned index, uint64_t boots, uint64_t committed)
{
    bool since = boots > sim->clone.boots ||
                 (boots == sim->clone.boots && committed >= sim->clone.committed);

    return clone_is_duplicated(sim, index) && (clone_is(sim, index) || since);
}

unsigned clone_reached(struct sim *sim, unsigned index)
{
    unsigned copy = sim->swarm.shape.nodes;

    return clone_is_duplicated(sim, index) && !sim->faults_ended && node_is_up(sim, copy) &&
                   prng_chance(&sim->prng, CLIENTS_ONE_IN)
               ? copy
               : index;
}

/* Block the links between the clone and some random nodes. */
static void cut_some(struct sim *sim, unsigned copy)
{
    for (unsigned i = 0; i < copy; i++) {
        if (prng_chance(&sim->prng, CUT_ONE_IN)) {
            net_block(sim, i, copy, true);
            net_block(sim, copy, i, true);
        }
    }
}

static void note_partitions(struct sim *sim, unsigned of)
{
    for (uint16_t p = 0; p < sim->swarm.partitions; p++) {
        const struct replica_sets *sets =
            keyspace_replica_sets(node_keyspace(sim->nodes[of].core), p);
        if (replica_set_index(&sets->new, (uint16_t)of) >= 0 || members_replicas_change(sim)) {
            excuses_note_lasting(sim, EXCUSE_CLONE, (struct subject){.partitions = 1U << p});
        }
    }
}

static void make(struct sim *sim)
{
    unsigned of = (unsigned)prng_below(&sim->prng, sim->swarm.shape.nodes);
    unsigned copy = sim->swarm.shape.nodes;
    const struct sim_node *original = &sim->nodes[of];

    if (original->core == NULL || original->core->env.state != NODE_SERVING ||
        original->durable == 0 || !data_loss_is_tolerable(sim)) {
        return;
    }
    sim->clone.made = true;
    note_partitions(sim, of);
    sim->clone.of = of;
    sim->clone.boots = original->boots;
    sim->clone.committed = original->written;
    node_init(sim, copy);
    node_name(of, sim->nodes[copy].name, sizeof(sim->nodes[copy].name) - 1);
    (void)strcat(sim->nodes[copy].name, "'");
    buf_init(&sim->nodes[copy].configuration, SIZE_MAX);
    disk_copy(sim, of, copy);
    sim_mark(sim, MARK_CLONE);
    trace_line(&sim->trace, sim->now_ns, "%s, a clone of %s, runs as n%u", sim->nodes[copy].name,
               original->name, copy + 1);
    cut_some(sim, copy);
    if (prng_chance(&sim->prng, 2)) {
        node_crash(sim, of, false /* power */);
        node_start_after(sim, of, around(&sim->prng, sim->swarm.outage_ns));
    }
    node_start_after(sim, copy, around(&sim->prng, sim->swarm.outage_ns));
}

void clone_inject(struct sim *sim)
{
    unsigned copy = sim->swarm.shape.nodes;

    if (!sim->clone.made) {
        make(sim);
    } else if (node_is_up(sim, copy)) {
        node_crash(sim, copy, false /* power */);
        node_start_after(sim, copy, around(&sim->prng, sim->swarm.outage_ns));
    }
}

static bool is_rejected(const struct sim *sim, unsigned index)
{
    const struct node *core = sim->nodes[index].core;

    return core != NULL && link_is_refused(&core->links);
}

static bool goes_on(const struct sim *sim, unsigned index)
{
    const struct node *core = sim->nodes[index].core;

    return core != NULL && core->env.state != NODE_STOPPING && core->env.state != NODE_STOPPED;
}

static bool serves(const struct sim *sim, unsigned index)
{
    const struct node *core = sim->nodes[index].core;

    return core != NULL && core->env.state == NODE_SERVING && !core->durability.rebuilding &&
           !is_rejected(sim, index);
}

/* Check that both processes detect the duplicate within MEET_MS and then stop serving. */
static void check_both_are_refused(struct sim *sim, unsigned copy)
{
    unsigned of = sim->clone.of;
    bool met = false;

    /* Let paused nodes resume, and stopped nodes restart. */
    sim_until(sim, sim_awake_ns(sim) + SETTLE_MS * 1000000ULL);
    for (unsigned waited = 0; waited < MEET_MS && !met; waited += LOOK_MS) {
        sim_until(sim, sim->now_ns + LOOK_MS * 1000000ULL);
        met = is_rejected(sim, of) && is_rejected(sim, copy);
    }
    excuses_end(sim, EXCUSE_CLONE);
    if (!met) {
        sim_fail(sim, CHECK_DUPLICATE_ID,
                 "n%u and its clone ran for %u s without both being rejected", of + 1,
                 MEET_MS / 1000);
    }
    for (unsigned waited = 0; waited < REFUSED_MS; waited += LOOK_MS) {
        sim_until(sim, sim->now_ns + LOOK_MS * 1000000ULL);
        if (!goes_on(sim, of) || !goes_on(sim, copy)) {
            return; /* One process is shutting down, so the other may serve. */
        }
        if (serves(sim, of) || serves(sim, copy)) {
            sim_fail(sim, CHECK_DUPLICATE_ID, "n%u serves although its node id is duplicated",
                     (serves(sim, of) ? of : copy) + 1);
        }
    }
}

void clone_end(struct sim *sim)
{
    unsigned copy = sim->swarm.shape.nodes;

    if (!sim->clone.made) {
        return;
    }
    if (!node_is_up(sim, copy)) {
        node_start(sim, copy);
    }
    check_both_are_refused(sim, copy);
    node_crash(sim, copy, false /* power */);
    sim->nodes[copy].left = true;
}

void clone_release(struct sim *sim)
{
    if (sim->clone.made) {
        buf_release(&sim->nodes[sim->swarm.shape.nodes].configuration);
        node_release(sim, sim->swarm.shape.nodes);
    }
}
