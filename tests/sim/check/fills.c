#include "tests/sim/check/fills.h"

#include "keyspace/modules.h"
#include "ring/slot.h"
#include "tests/lib/fakes/memory.h"
#include "tests/sim/sim.h"

static const struct keyspace *keyspace_of(const struct sim *sim, unsigned node)
{
    return node_keyspace(sim->nodes[node].core);
}

static uint16_t partition_of(const struct sim *sim, const struct fill_piece *piece)
{
    return slot_partition((uint16_t)piece->first_slot, sim->swarm.partitions);
}

/* The records of one partition. */
struct visit {
    struct sim *sim;
    unsigned node;
    const struct fill_piece *piece;
    struct arena arena;
    unsigned count;
    struct content sum;
    bool has_unreadable;
};

static bool is_inside(const struct visit *visit, struct bytes key)
{
    return key_has_slot(key) && key_slot(key) >= visit->piece->first_slot &&
           key_slot(key) < visit->piece->end_slot;
}

static void count_record(void *context, struct bytes key, struct bytes value)
{
    struct visit *visit = context;

    (void)value;
    visit->count += is_inside(visit, key);
}

void fills_on_load(struct sim *sim, unsigned node, const struct fill_piece *piece)
{
    uint16_t partition = partition_of(sim, piece);
    struct storage *storage = sim->nodes[node].storage;
    struct visit visit = {.piece = piece};
    uint8_t name[3] = {'g'};

    be16_set(name + 1, partition);
    if (!store_is_hidden(&keyspace_of(sim, node)->vnode.store, partition)) {
        sim_fail(sim, CHECK_CONVERGENCE, "n%u loads records into a vnode in use", node + 1);
    }
    if (!memory_is_durable(storage, STORAGE_META, (struct bytes){name, sizeof(name)})) {
        sim_fail(sim, CHECK_CONVERGENCE, "n%u loads records that a restart would not drop",
                 node + 1);
    }
    memory_for_each(storage, STORAGE_DATA, count_record, &visit);
    if (piece->is_first && piece->records.size > 0 && visit.count > 0) {
        sim_fail(sim, CHECK_CONVERGENCE, "n%u begins to fill a vnode that has %u records", node + 1,
                 visit.count);
    }
}

static void take_record(void *context, struct bytes key, struct bytes value)
{
    struct visit *visit = context;
    struct object object;

    if (!is_inside(visit, key)) {
        return;
    }
    if (object_decode_metadata(value, key, &visit->arena, &object) != OK) {
        visit->has_unreadable = true;
        return;
    }
    content_add(&visit->sum, summary_checksum(key, &object), 1);
    invariants_on_put(visit->sim, visit->node, &(struct effect_disk_put){STORAGE_DATA, key, value});
}

static void check_back_pressure(struct sim *sim, unsigned node, const struct fill_report *report)
{
    enum { IN_FLIGHT_MAX = 3 }; /* A fill has two pieces with the worker, and one in flight. */
    unsigned *count = &sim->nodes[node].pieces_while_behind;

    if (*count > 0 ? report->records_count > 0 : report->store_is_behind) {
        ++*count;
    }
    if (*count > IN_FLIGHT_MAX * sim->swarm.partitions) {
        sim_fail(sim, CHECK_BACK_PRESSURE, "n%u has loaded %u pieces into a store that is behind",
                 node + 1, *count);
    }
}

void fills_deliver(struct sim *sim, unsigned node, const struct fill_piece *piece,
                   const struct fill_report *report)
{
    const struct keyspace *keyspace = keyspace_of(sim, node);
    const struct quorum_stats before = keyspace->env.stats;
    struct visit visit = {.sim = sim, .node = node, .piece = piece};

    check_back_pressure(sim, node, report);
    node_deliver(sim, node, &(struct event){.type = EVENT_DISK_LOAD, .disk_load = report});
    if (sim->nodes[node].core == NULL) {
        return;
    }
    if (keyspace->env.stats.fills_failed > before.fills_failed) {
        sim_mark(sim, MARK_FILL_FAILED);
    }
    if (keyspace->env.stats.fills_completed == before.fills_completed) {
        return;
    }
    uint16_t partition = partition_of(sim, piece);
    sim_mark(sim, vnode_has_lost_data(&keyspace->vnode.vnodes, partition) ? MARK_REBUILD_FILLED
                                                                          : MARK_JOIN_FILLED);
    arena_init(&visit.arena, 1024);
    memory_for_each(sim->nodes[node].storage, STORAGE_DATA, take_record, &visit);
    arena_release(&visit.arena);
    if (!visit.has_unreadable && !sim->swarm.faults[FAULT_CORRUPTION] &&
        contents_checksum(&visit.sum, 1) !=
            summary_partition_checksum(&keyspace->vnode.summary, partition)) {
        sim_fail(sim, CHECK_CONVERGENCE, "the fill of n%u has stored other records than it counts",
                 node + 1);
    }
}
