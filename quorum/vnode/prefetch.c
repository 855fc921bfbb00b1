#include "quorum/vnode/prefetch.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/key.h"
#include "quorum/vnode/layer.h"

static void prefetch_partition(const struct vnode_layer *layer, struct bytes key)
{
    const struct env *env = layer->env;
    uint16_t partition = partition_of_key(env, key);
    const struct vnode *vnode = &layer->vnodes.partitions[partition];

    __builtin_prefetch(&env->replicas[partition]);
    __builtin_prefetch(&env->replicas[partition].epoch);
    __builtin_prefetch(&env->replica_sets[partition]);
    __builtin_prefetch(&env->replica_sets[partition].new);
    __builtin_prefetch(&vnode->lags);
    __builtin_prefetch(&vnode->transfer);
    __builtin_prefetch(&vnode->peers_excluded);
    __builtin_prefetch(&layer->health.partitions[partition].loss);
    __builtin_prefetch(&layer->locks.by_partition[partition]);
    __builtin_prefetch(
        &layer->store.generations[partition][MIN(key_database(key), KEY_DATABASE_ALL)]);
}

/* The cache, the loads and the table of locks have the same hash function. */
void prefetch_to_read(const struct vnode_layer *layer, const struct bytes *keys, uint32_t count)
{
    const struct cache *cache = &layer->store.cache;
    uint64_t hashes[PREFETCH_KEYS_MAX];

    ASSERT(count <= PREFETCH_KEYS_MAX);
    if (count < 2) {
        return; /* A single key has nothing to overlap with. */
    }
    for (uint32_t i = 0; i < count; i++) {
        hashes[i] = cache_hash(cache, keys[i]);
        store_prefetch(&layer->store, hashes[i]);
        map_prefetch(&layer->locks.by_key, hashes[i]);
        prefetch_partition(layer, keys[i]);
    }
    for (uint32_t i = 0; i < count; i++) {
        cache_prefetch_entry(cache, hashes[i]);
    }
}

static void prefetch_summary(const struct summary *summary, struct bytes key, uint16_t partition)
{
    const struct key_counts *counts = &summary->counts[partition];
    uint8_t database = key_database(key);

    summary_prefetch(summary, key);
    __builtin_prefetch(&summary->written[key_slot(key)]);
    __builtin_prefetch(&summary->recounts[partition]);
    if (database < QUORUM_DATABASES) {
        __builtin_prefetch(&counts->keys[database]);
        __builtin_prefetch(&counts->expires[database]);
        __builtin_prefetch(&counts->ends_ms[database]);
        __builtin_prefetch(&counts->bytes[database]);
        __builtin_prefetch(&summary->hidden[partition][database]);
    }
}

void prefetch_to_write(const struct vnode_layer *layer, const struct bytes *keys, uint32_t count)
{
    const struct vnode *vnodes[PREFETCH_KEYS_MAX];

    ASSERT(count <= PREFETCH_KEYS_MAX);
    if (count < 2) {
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        uint16_t partition = partition_of_key(layer->env, keys[i]);
        vnodes[i] = &layer->vnodes.partitions[partition];
        mem_prefetch(vnodes[i], offsetof(struct vnode, held));
        __builtin_prefetch(&vnodes[i]->vector_version);
        prefetch_summary(&layer->summary, keys[i], partition);
    }
    prefetch_to_read(layer, keys, count);
    for (uint32_t i = 0; i < count; i++) {
        __builtin_prefetch(vnodes[i]->vector.intervals);
        buf_prefetch(&vnodes[i]->log.entries);
    }
}

static void on_prefetched(void *context, const struct load_waiter *waiter, struct bytes key,
                          enum err err)
{
    (void)context;
    (void)waiter;
    (void)key;
    (void)err;
}

bool prefetch_record(struct store *store, struct bytes key)
{
    return !key_is_job(key) && !store_is_loading(store, key) && !store_is_unreadable(store, key) &&
           store_start_load(store, key,
                            &(struct load_waiter){.on_load = on_prefetched, .need = LOAD_METADATA});
}
