#include "tests/sim/check/restart.h"

#include <string.h>

#include "keyspace/modules.h"
#include "quorum/env/placement.h"
#include "ring/slot.h"
#include "tests/lib/fakes/memory.h"
#include "tests/sim/sim.h"

/* What the stored records give. */
struct expected {
    const struct vnode_layer *layer;
    struct arena arena;
    struct content *sums;      /* By slot. */
    struct key_counts *counts; /* By partition. */
    size_t unknown_dots_count;
    /* The checksums and counts describe what was written, so they differ from a damaged disk. */
    bool is_damaged[SLOTS_COUNT];
    uint32_t damaged_partitions; /* A bit mask. */
};

/* Return true if a drop has emptied the summary, so that the records which it has left are void. */
static bool is_being_dropped(const struct vnode_layer *layer, uint16_t partition)
{
    bool is_dropped = vnode_refuses_requests(&layer->vnodes, partition);
    uint32_t slot, end;

    for (partition_slots(layer->env, partition, &slot, &end); is_dropped && slot < end; slot++) {
        is_dropped = summary_slot_digest(&layer->summary, slot) == DIGEST_EMPTY &&
                     !summary_slot_has_residual(&layer->summary, slot);
    }
    return is_dropped;
}

static void add_record(void *context, struct bytes key, struct bytes value)
{
    struct expected *expected = context;
    uint16_t partition = partition_of_key(expected->layer->env, key);
    const struct vnode *vnode = &expected->layer->vnodes.partitions[partition];
    struct object object;
    bool expires = false;

    if (is_being_dropped(expected->layer, partition)) {
        return;
    }
    if (object_decode(value, key, &expected->arena, &object) != OK) {
        expected->is_damaged[key_slot(key)] = true;
        expected->damaged_partitions |= 1U << partition;
        return;
    }
    content_add(&expected->sums[key_slot(key)], summary_checksum(key, &object), 1);
    for (uint32_t i = 0; i < object.versions_count; i++) {
        const struct version *version = &object.versions[i];
        expires = expires || version->expiry_ms != 0;
        expected->unknown_dots_count += !expected->is_damaged[key_slot(key)] &&
                                        !dotset_has(&vnode->vector, version->dot) &&
                                        !dotset_has(&vnode->stored, version->dot);
    }
    if (summary_is_live(key, &object)) {
        expected->counts[partition].keys[key_database(key)]++;
        expected->counts[partition].expires[key_database(key)] += expires;
        expected->counts[partition].bytes[key_database(key)] += object_logical_size(key, &object);
    }
}

/* Return what the node has recovered wrongly, or NULL. */
static const char *find_difference(const struct expected *expected)
{
    const struct summary *summary = &expected->layer->summary;

    for (uint32_t slot = 0; slot < SLOTS_COUNT; slot++) {
        /* Excuse: After a restart, the checksums of damaged or unreliable slots are not checked,
         * nor are the key counts of their partitions. */
        if (!summary->unreliable[slot] && !expected->is_damaged[slot] &&
            memcmp(&summary->sums[slot], &expected->sums[slot], sizeof(struct content)) != 0) {
            return "slot checksums";
        }
    }
    for (uint32_t p = 0; p < summary->env->options.partitions_count; p++) {
        const struct key_counts *is = &summary->counts[p], *wanted = &expected->counts[p];
        if (!summary_has_unreliable(summary, (uint16_t)p) &&
            (expected->damaged_partitions >> p & 1) == 0 &&
            (memcmp(is->keys, wanted->keys, sizeof(is->keys)) != 0 ||
             memcmp(is->bytes, wanted->bytes, sizeof(is->bytes)) != 0 ||
             memcmp(is->expires, wanted->expires, sizeof(is->expires)) != 0)) {
            return "key counts";
        }
    }
    return expected->unknown_dots_count > 0 ? "dots" : NULL;
}

void restart_check(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];

    if (node->has_recovered || !node_has_read_store(sim, index)) {
        return;
    }
    node->has_recovered = true;
    if (memory_keys(node->storage, STORAGE_META) == 0) {
        return;
    }
    struct expected expected = {
        .layer = &node_keyspace(node->core)->vnode,
        .sums = mem_alloc_zero(SLOTS_COUNT, sizeof(struct content)),
        .counts = mem_alloc_zero(sim->swarm.partitions, sizeof(struct key_counts)),
        .damaged_partitions = sim->damage.lost[index],
    };
    for (uint32_t slot = 0; slot < SLOTS_COUNT; slot++) {
        expected.is_damaged[slot] = (sim->damage.lost_slots[slot] >> index & 1) != 0;
    }
    arena_init(&expected.arena, 4096);
    memory_for_each_record(node->storage, &expected.arena, add_record, &expected);
    const char *wrong = find_difference(&expected);
    if (wrong != NULL) {
        sim_fail(sim, CHECK_CONVERGENCE, "the %s that %s has recovered differ from its records",
                 wrong, node->name);
    }
    arena_release(&expected.arena);
    mem_free(expected.sums);
    mem_free(expected.counts);
}
