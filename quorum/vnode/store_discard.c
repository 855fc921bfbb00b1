/* quorum/vnode/store_discard.c - discards quarantined records, so that their keys can be written
 * again. */
#include "quorum/vnode/store_discard.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/observer.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"

bool store_is_unreadable(struct store *store, struct bytes key)
{
    return store->quarantine->records.count > 0 && quarantine_has(store->quarantine, key) &&
           cache_find(&store->cache, key) == NULL;
}

bool store_is_unrecoverable(struct store *store, struct bytes key)
{
    return store_is_unreadable(store, key) &&
           !placement_has_other_copy(store->env, partition_of_key(store->env, key));
}

/* Rewrite the record from the cache, whose copy is still valid, or else delete it. */
static void rewrite_or_delete(struct store *store, struct bytes key)
{
    struct env *env = store->env;
    struct cache_entry *entry = cache_find(&store->cache, key);
    struct bytes record = {NULL, 0};

    ASSERT(key_has_slot(key));
    if (entry != NULL) {
        record = arena_copy_bytes(&env->step, cache_record(entry));
        struct object cached;
        object_init(&cached);
        if (record.size > 0) {
            enum err err = object_decode(record, key, &env->step, &cached);
            ASSERT(err == OK);
        }
        vnodes_notify_discard(store->vnodes, key, &cached);
    } else {
        vnodes_notify_discard(store->vnodes, key, NULL);
        summary_on_lost(store->summary, key);
        /* The scrub recomputes the checksum. */
        vnodes_notify_suspect(store->vnodes, partition_of_key(env, key));
    }
    (void)cache_put(&store->cache, key, record, store->commit->sequence, store->commit->durable);
    commit_put(store->commit, QUORUM_FAMILY_DATA, key, record.size > 0 ? &record : NULL);
    summary_note_written(store->summary, key);
}

void store_discard(struct store *store, struct bytes key)
{
    rewrite_or_delete(store, key);
    quarantine_remove(store->quarantine, key);
}

size_t store_discard_partition(struct store *store, uint16_t partition)
{
    size_t count, discarded = 0;
    const struct bytes *keys = quarantine_keys(store->quarantine, partition, &count);

    ASSERT(partition < store->env->options.partitions_count);
    for (size_t i = 0; i < count; i++) {
        if (!store_is_loading(store, keys[i])) {
            store_discard(store, keys[i]);
            discarded++;
        }
    }
    return discarded;
}
