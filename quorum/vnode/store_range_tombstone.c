/* quorum/vnode/store_range_tombstone.c - writes range tombstones to the store, and restores them.
 */
#include "quorum/vnode/store_range_tombstone.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

void store_save_range_tombstone(struct store *store, struct bytes key, const struct object *object,
                                struct bytes record)
{
    uint16_t index = partition_of_key(store->env, key);
    uint8_t name[4] = {'f', 0, 0, key_database(key)};

    ASSERT(key_is_range_tombstone(key));
    ASSERT(object_is_empty(object) == (record.size == 0));
    be16_set(name + 1, index);
    commit_put(store->commit, QUORUM_FAMILY_META, (struct bytes){name, sizeof(name)},
               record.size > 0 ? &record : NULL);
    if (range_tombstones_replace(store->vnodes, key, object, store->commit->sequence)) {
        summary_on_range_tombstone(store->summary, index, key_database(key));
    }
}

void store_drop_range_tombstones(struct store *store, uint16_t index)
{
    const struct vnode *partition = &store->vnodes->partitions[index];
    uint16_t slot = (uint16_t)slot_partition_first(index, store->env->options.partitions_count);
    struct object none;

    ASSERT(index < store->env->options.partitions_count);
    object_init(&none);
    while (partition->range_tombstones_held > 0) {
        uint8_t database = partition->range_tombstones[0].database;
        store_save(store, key_encode_range_tombstone(&store->env->step, database, slot), &none,
                   &none);
    }
}

bool store_restore_range_tombstone(struct store *store, struct bytes key)
{
    struct env *env = store->env;

    if (!key_is_range_tombstone(key)) {
        return false;
    }
    const struct vnode *partition = &store->vnodes->partitions[partition_of_key(env, key)];
    struct object object = {
        .versions = ARENA_ARRAY(&env->step, struct version, partition->range_tombstones_held)};

    for (uint32_t i = 0; i < partition->range_tombstones_held; i++) {
        const struct range_tombstone *range = &partition->range_tombstones[i];
        if (range->database == key_database(key)) {
            object.versions[object.versions_count++] = range_tombstone_version(range, &env->step);
        }
    }
    if (object.versions_count == 0) {
        return false;
    }
    const struct object before = object;
    store_save(store, key, &object, &before);
    return true;
}

enum err store_recover_range_tombstone(struct store *store, uint16_t partition, uint8_t database,
                                       struct bytes record)
{
    struct env *env = store->env;
    struct object object;

    if (partition >= env->options.partitions_count || database > KEY_DATABASE_ALL) {
        return ERR_MALFORMED;
    }
    uint32_t slot = slot_partition_first(partition, env->options.partitions_count);
    struct bytes key = key_encode_range_tombstone(&env->step, database, (uint16_t)slot);
    enum err err = object_decode(record, key, &env->step, &object);
    if (err == OK && range_tombstones_replace(store->vnodes, key, &object, 0)) {
        summary_on_range_tombstone(store->summary, partition, database);
        vnode_note_tombstone(&store->vnodes->partitions[partition], key, true);
    }
    return err;
}
