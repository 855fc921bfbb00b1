#include "tests/sim/faults/forget.h"

#include <inttypes.h>

#include "node/env/state.h"
#include "tests/sim/check/tombstones.h"
#include "tests/sim/sim.h"
#include "tests/sim/world/state.h"

static unsigned effective(const struct sim *sim, unsigned count)
{
    return MIN(count, MIN(sim->swarm.shape.n, sim->swarm.shape.nodes));
}

static unsigned damaged_max(const struct sim *sim)
{
    unsigned r = effective(sim, sim->swarm.shape.r), w = effective(sim, sim->swarm.shape.w);
    return w < 2 ? 0 : MAX(MIN(w, r), 2U) - 1;
}

bool forget_is_possible(const struct sim *sim)
{
    return damaged_max(sim) > 0;
}

static unsigned damaged_count(const struct sim *sim)
{
    unsigned count = sim->clone.made;
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        count += sim->nodes[i].damaged;
    }
    return count;
}

bool forget_has_room(const struct sim *sim)
{
    const bool *faults = sim->swarm.faults;
    /* Reserve one replica for corruption. */
    unsigned rotten = faults[FAULT_FORGET] && faults[FAULT_ROT];
    return damaged_count(sim) + rotten < damaged_max(sim);
}

/* Return whether the peers are certain to detect a rollback to `copy`. Every peer must be up and
 * remember a later commit, and no enabled fault may erase that record. */
static bool peers_can_tell(const struct sim *sim, unsigned index, const struct recall *copy)
{
    const bool *faults = sim->swarm.faults;
    if (effective(sim, sim->swarm.shape.r) < 2 || faults[FAULT_POWER] || faults[FAULT_POWER_ALL] ||
        faults[FAULT_DISK_COMMIT]) {
        return false;
    }
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct node *core = sim->nodes[i].core;
        if (i == index) {
            continue;
        }
        if (core == NULL || core->state != NODE_SERVING ||
            (core->members[index].recall.dirty && faults[FAULT_KILL]) ||
            !recall_forgot(&core->members[index].recall, copy)) {
            return false;
        }
    }
    return true;
}

static const enum mark MARKS[FORGETS_COUNT] = {
    [FORGET_TAIL] = MARK_FORGET_TAIL,   [FORGET_COPY] = MARK_FORGET_COPY,
    [FORGET_STORE] = MARK_FORGET_STORE, [FORGET_ANCHOR] = MARK_FORGET_ANCHOR,
    [FORGET_ALL] = MARK_FORGET_ALL,
};

void forget_strike(struct sim *sim)
{
    unsigned index = (unsigned)prng_below(&sim->prng, sim->swarm.shape.nodes);
    enum forget kind = (enum forget)prng_below(&sim->prng, FORGETS_COUNT);
    struct sim_node *node = &sim->nodes[index];
    bool serves = node->core != NULL && node->state == MACHINE_UP &&
                  node->core->state == NODE_SERVING && !node->core->memory.rebuilding;

    if (node->damaged || !serves || !members_can_lose_one(sim) || !forget_has_room(sim)) {
        return;
    }
    node->damaged = true;
    sim->forgotten++;
    node->damaged_epoch = quorum_epoch_of(node_quorum(node->core), (uint16_t)index);
    node_crash(sim, index, false /* power */);
    struct recall copy = {.known = true, .run_id = 1};
    kind = disk_forget(sim, index, kind, &copy);
    if (kind == FORGET_COPY && !peers_can_tell(sim, index, &copy)) {
        /* Now the node detects the loss itself. */
        kind = disk_forget(sim, index, FORGET_ANCHOR, &copy);
    }
    trace_line(&sim->trace, sim->now_ns, "n%u: data loss of kind %u, back to commit %" PRIu64,
               index + 1, (unsigned)kind, copy.commit);
    sim_mark(sim, MARKS[kind]);
    node->applied_max = node->durable_max = 0;
    tombstones_on_loss(sim, index, 0);
    node_start_after(sim, index, around(&sim->prng, sim->swarm.outage_ns));
    forget_note(sim);
}

void forget_note(struct sim *sim)
{
    for (unsigned p = 0; p < sim->swarm.partitions; p++) {
        unsigned ill = 0;
        bool forgot = false, damaged;
        for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
            if (state_knows(sim, i, (uint16_t)p, &damaged)) {
                sim->ill[p] = (uint16_t)((sim->ill[p] & ~(1U << i)) | (unsigned)damaged << i);
            }
            forgot = forgot || sim->nodes[i].damaged;
            ill += sim->nodes[i].damaged || (sim->ill[p] >> i & 1) != 0;
        }
        sim->beyond_help[p] =
            sim->beyond_help[p] || (forgot && ill >= effective(sim, sim->swarm.shape.w));
    }
}

void forget_check(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    const struct node *core = node->core;
    if (core == NULL || core->state < NODE_FORMING || clone_has_two(sim, index)) {
        return;
    }
    bool rebuilding = core->memory.rebuilding;
    uint32_t epoch = quorum_epoch_of(core->quorum, (uint16_t)index);
    if (rebuilding && !node->damaged) {
        sim_fail(sim, CHECK_AMNESIA, "%s reports data loss although its disk is intact: %s",
                 node->name, core->memory.words);
    }
    if (rebuilding && !node->rebuilding) {
        sim_mark(sim, MARK_AMNESIAC);
    }
    node->rebuilding = rebuilding;
    /* The node may learn only later which partitions it holds, if its configuration was lost
     * too. */
    if (!node->damaged || rebuilding || core->state != NODE_SERVING ||
        epoch <= node->damaged_epoch || core->phase != PHASE_SERVING ||
        quorum_is_amnesiac(core->quorum)) {
        node->healed_sequence = 0;
        return;
    }
    if (node->healed_sequence == 0) {
        node->healed_sequence = quorum_sequence(core->quorum);
    }
    if (node->durable >= node->healed_sequence) { /* An earlier crash restarts the rebuild. */
        node->damaged = false;
        node->healed_sequence = 0;
        sim_mark(sim, MARK_HEALED);
        trace_line(&sim->trace, sim->now_ns, "%s: rebuilt", node->name);
    }
}
