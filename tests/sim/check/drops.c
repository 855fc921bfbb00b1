#include "tests/sim/check/drops.h"

#include "keyspace/modules.h"
#include "ring/slot.h"
#include "tests/lib/fakes/memory.h"
#include "tests/sim/sim.h"

static struct vnode_layer *layer_of(struct sim *sim, unsigned node)
{
    return (struct vnode_layer *)&node_keyspace(sim->nodes[node].core)->vnode;
}

void drops_on_deleted(struct sim *sim, unsigned node, struct bytes key)
{
    struct vnode_layer *layer = layer_of(sim, node);
    struct object object;
    uint64_t sequence;

    if (!key_has_slot(key)) {
        return;
    }
    if (!vnode_refuses_requests(&layer->vnodes, (uint16_t)invariants_partition(sim, key))) {
        sim_fail(sim, CHECK_VERSION_LOST, "n%u drops a record of a vnode in use", node + 1);
    }
    if (store_peek_for(&layer->store, key, LOAD_METADATA, &object, &sequence) &&
        !object_is_empty(&object)) {
        sim_fail(sim, CHECK_CONVERGENCE, "n%u still caches a record that it drops", node + 1);
    }
    invariants_on_delete(sim, node, &(struct effect_disk_delete){STORAGE_DATA, key});
}

void drops_on_put(struct sim *sim, unsigned node, struct bytes key)
{
    uint16_t partition = (uint16_t)invariants_partition(sim, key);
    enum drop_state state = drop_state(&layer_of(sim, node)->drops, partition);

    if (state == DROP_DELETING || state == DROP_COMPACTING) {
        sim_fail(sim, CHECK_CONVERGENCE, "n%u writes to a vnode that it is dropping", node + 1);
    }
}

struct remains {
    const struct storage_drop *drop;
    unsigned count;
};

static void count_remains(void *context, struct bytes key, struct bytes value)
{
    struct remains *remains = context;

    (void)value;
    remains->count += memory_is_dropped(remains->drop, key);
}

void drops_on_delivered(struct sim *sim, unsigned node, const struct storage_drop *drop)
{
    uint16_t partition = slot_partition((uint16_t)drop->first_slot, sim->swarm.partitions);
    struct remains remains = {.drop = drop};

    if (sim->nodes[node].core == NULL || drop_is_running(&layer_of(sim, node)->drops, partition)) {
        return;
    }
    memory_for_each(sim->nodes[node].storage, STORAGE_DATA, count_remains, &remains);
    if (remains.count > 0) {
        sim_fail(sim, CHECK_CONVERGENCE, "n%u has ended a drop and still stores %u of its records",
                 node + 1, remains.count);
    }
}
