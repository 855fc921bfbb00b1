#include "tests/sim/faults/data_loss.h"

#include <inttypes.h>

#include "keyspace/membership.h"
#include "keyspace/recovery.h"
#include "node/wiring.h"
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
    if (sim->swarm.layout.count > 0) {
        return 1; /* A regional write is on two disks. */
    }
    /* A cluster has smaller replica sets while it has fewer nodes than N. The leaves may end before
     * the first join. */
    unsigned changing = sim->swarm.late + sim->swarm.leavers;
    bool is_small = changing > 0 && sim->swarm.shape.nodes < sim->swarm.shape.n + changing;
    return w < 2 ? 0 : is_small ? 1 : MAX(MIN(w, r), 2U) - 1;
}

bool data_loss_is_possible(const struct sim *sim)
{
    return damaged_max(sim) > 0;
}

static unsigned corrupt_count(const struct sim *sim)
{
    unsigned count = sim->clone.made;
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        count += sim->nodes[i].damaged;
    }
    return count;
}

bool data_loss_is_tolerable(const struct sim *sim)
{
    const bool *faults = sim->swarm.faults;
    /* Reserve one replica for corruption. */
    unsigned corrupt = faults[FAULT_DATA_LOSS] && faults[FAULT_CORRUPTION];
    return corrupt_count(sim) + corrupt < damaged_max(sim);
}

/* Return whether the peers are certain to detect a rollback to `copy`. Every peer must be up and
 * remember a later commit, and no enabled fault may erase that record. */
static bool peers_detect_rollback(const struct sim *sim, unsigned index,
                                  const struct peer_record *copy)
{
    const bool *faults = sim->swarm.faults;
    if (effective(sim, sim->swarm.shape.r) < 2 || sim->swarm.layout.count > 0 ||
        faults[FAULT_POWER] || faults[FAULT_POWER_ALL] || faults[FAULT_DISK_COMMIT]) {
        return false;
    }
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct node *core = sim->nodes[i].core;
        if (i == index) {
            continue;
        }
        if (core == NULL || core->env.state != NODE_SERVING ||
            (core->records.items[index].dirty && faults[FAULT_KILL]) ||
            !peer_record_is_rollback(&core->records.items[index], copy)) {
            return false;
        }
    }
    return true;
}

static const enum mark MARKS[DATA_LOSS_KINDS] = {
    [DATA_LOSS_TAIL] = MARK_DATA_LOSS_TAIL,   [DATA_LOSS_ROLLBACK] = MARK_DATA_LOSS_ROLLBACK,
    [DATA_LOSS_STORE] = MARK_DATA_LOSS_STORE, [DATA_LOSS_MARKER] = MARK_DATA_LOSS_MARKER,
    [DATA_LOSS_ALL] = MARK_DATA_LOSS_ALL,
};

void data_loss_inject(struct sim *sim)
{
    if (sim->swarm.wipes_last_node) {
        data_loss_inject_at(sim, sim->swarm.shape.nodes - 1, DATA_LOSS_ALL);
        return;
    }
    unsigned index = (unsigned)prng_below(&sim->prng, sim->swarm.shape.nodes);

    data_loss_inject_at(sim, index, (enum data_loss)prng_below(&sim->prng, DATA_LOSS_KINDS));
}

void data_loss_inject_at(struct sim *sim, unsigned index, enum data_loss kind)
{
    struct sim_node *node = &sim->nodes[index];
    bool serves = node->core != NULL && node->state == MACHINE_UP &&
                  node->core->env.state == NODE_SERVING && !node->core->durability.rebuilding;

    if (node->damaged || !serves || !regions_can_lose(sim, index) || !members_can_lose_one(sim) ||
        !data_loss_is_tolerable(sim)) {
        return;
    }
    node->damaged = true;
    excuses_on_data_loss(sim);
    node->damaged_epoch = keyspace_store_epoch(node_keyspace(node->core), (uint16_t)index);
    node_crash(sim, index, false /* power */);
    struct peer_record copy = {.known = true, .run_id = 1};
    kind = disk_lose_data(sim, index, kind, &copy);
    if (kind == DATA_LOSS_ROLLBACK && !peers_detect_rollback(sim, index, &copy)) {
        /* Now the node detects the loss itself. */
        kind = disk_lose_data(sim, index, DATA_LOSS_MARKER, &copy);
    }
    trace_line(&sim->trace, sim->now_ns, "n%u: data loss of kind %u, back to commit %" PRIu64,
               index + 1, (unsigned)kind, copy.commit);
    sim_mark(sim, MARKS[kind]);
    node->applied_max = node->durable_max = 0;
    tombstones_on_loss(sim, index, 0);
    node_start_after(sim, index, around(&sim->prng, sim->swarm.outage_ns));
    data_loss_update(sim);
}

bool data_loss_has_unsynced(const struct sim *sim, unsigned index)
{
    const struct commit_marker *marker = disk_marker(sim, index);

    return marker != NULL && marker->unsynced;
}

/* Return whether every acknowledged write survives if node `index` loses its unsynced commits. */
static bool others_keep_writes(const struct sim *sim, unsigned index)
{
    for (unsigned p = 0; p < sim->swarm.partitions; p++) {
        if (members_have_one_copy(sim, p)) {
            return false;
        }
    }
    return regions_can_lose(sim, index) &&
           corrupt_count(sim) - sim->nodes[index].damaged < damaged_max(sim);
}

bool data_loss_allows_power_loss(const struct sim *sim, unsigned index)
{
    return sim->swarm.loses_plain_writes || others_keep_writes(sim, index);
}

void data_loss_on_reboot(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];

    sim_mark(sim, MARK_UNSYNCED_LOST);
    if (!others_keep_writes(sim, index)) {
        sim_mark(sim, MARK_UNSYNCED_LOST_TOGETHER);
        for (unsigned i = 0; i < sim->workload.keys_count; i++) {
            const struct sim_key *key = &sim->workload.keys[i];
            if (key->class == KEY_PLAIN) {
                excuses_note_lasting(sim, EXCUSE_POWER_LOST_TOGETHER,
                                     subject_of_name(sim, key->name));
            }
        }
    }
    node->damaged = true;
    node->damaged_epoch = disk_marker(sim, index)->epoch;
    node->rebuilt_sequence = 0;
    excuses_on_data_loss(sim);
    data_loss_update(sim);
}

void data_loss_update(struct sim *sim)
{
    for (unsigned p = 0; p < sim->swarm.partitions; p++) {
        unsigned damaged_last = 0;
        bool forgot = false, damaged;
        for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
            if (state_knows(sim, i, (uint16_t)p, &damaged)) {
                sim->damaged_last[p] =
                    (uint16_t)((sim->damaged_last[p] & ~(1U << i)) | (unsigned)damaged << i);
            }
            forgot = forgot || sim->nodes[i].damaged;
            damaged_last += sim->nodes[i].damaged || (sim->damaged_last[p] >> i & 1) != 0;
        }
        if (forgot && damaged_last >= effective(sim, sim->swarm.shape.w)) {
            excuses_note_lasting(sim, EXCUSE_DISKS_LOST_TOGETHER,
                                 (struct subject){.partitions = 1U << p});
        }
    }
}

void data_loss_check(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    const struct node *core = node->core;
    if (core == NULL || core->env.state < NODE_BOOTSTRAPPING || clone_is_duplicated(sim, index)) {
        return;
    }
    bool rebuilding = core->durability.rebuilding;
    if (rebuilding && !node->damaged) {
        sim_fail(sim, CHECK_DATA_LOSS, "%s reports data loss although its disk is intact: %s",
                 node->name, core->durability.reason);
    }
    if (rebuilding && !node->rebuilding) {
        sim_mark(sim, MARK_DATA_LOSS_DETECTED);
    }
    node->rebuilding = rebuilding;
    /* The node may learn only later which partitions it holds, if its configuration was lost
     * too. */
    if (!node->damaged || rebuilding || core->env.state != NODE_SERVING ||
        core->identity.phase != PHASE_SERVING ||
        keyspace_store_epoch(core->env.keyspace, (uint16_t)index) <= node->damaged_epoch ||
        keyspace_has_lost_data(core->env.keyspace)) {
        node->rebuilt_sequence = 0;
        return;
    }
    if (node->rebuilt_sequence == 0) {
        node->rebuilt_sequence = keyspace_sequence(core->env.keyspace);
    }
    if (node->durable >= node->rebuilt_sequence) { /* An earlier crash restarts the rebuild. */
        node->damaged = false;
        node->rebuilt_sequence = 0;
        sim_mark(sim, MARK_DATA_LOSS_REBUILT);
        trace_line(&sim->trace, sim->now_ns, "%s: rebuilt", node->name);
    }
}
