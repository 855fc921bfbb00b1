/* txn/commit/kept_value.c - lets a transaction change the TTL of a separate value without a copy.
 */
#include "txn/commit/kept_value.h"

#include "base/mutant.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/layer.h"

/* Return the item that has locked `key` and relies on the value in its record, or NULL. */
static struct entry_item *find_keeper(const struct entries *entries, struct bytes key)
{
    struct lock *lock = locks_find_write(&entries->layer->locks, key);
    struct entry_item *item = lock != NULL ? CONTAINER_OF(lock, struct entry_item, lock) : NULL;

    return item != NULL && item->it.version.payload_absent ? item : NULL;
}

static bool is_value_kept(const struct entries *entries, struct bytes key)
{
    return find_keeper(entries, key) != NULL;
}

/* Rule 2. Only the item itself changes the record without loading the payload. If the value is then
 * gone, a flush has outranked the item. */
static void on_value_change(struct entries *entries, struct bytes key, const struct object *stored,
                            const struct object *after)
{
    struct entry_item *item = find_keeper(entries, key);
    const struct version *value = item != NULL ? attempt_item_find_value(&item->it, stored) : NULL;

    if (value != NULL && !value->payload_absent &&
        attempt_item_find_value(&item->it, after) == NULL && !MUTANT(kept_value_not_copied)) {
        struct entry *entry = CONTAINER_OF(item->lock.holder, struct entry, holder);
        txn_log_put(&entries->log, entry_add_value(entries, entry, item, value->payload));
    }
}

void kept_values_observe(struct entries *entries)
{
    struct store *store = &entries->layer->store;

    store->entries = entries;
    store->is_value_kept = is_value_kept;
    store->on_value_change = on_value_change;
}

/* After a yes, the lock is the item's own, for which LOAD_TO_CHANGE would load the payload. */
enum load_need kept_value_need(const struct store *store, const struct entry_part *part,
                               const struct attempt_item *it)
{
    bool is_copied = undo_is_copying(&store->undo, partition_of_key(store->env, it->key));

    return part->vote == PART_YES && !is_copied ? LOAD_METADATA : LOAD_TO_CHANGE;
}

/* A range tombstone below the transaction hides the value in `loaded`. */
bool kept_value_take(struct store *store, struct attempt_item *it, const struct object *loaded)
{
    const struct object stored = store_stored_object(store, it->key, loaded);
    const struct version *value = attempt_item_find_value(it, &stored);

    if (value != NULL) {
        version_share_payload(&it->version, value);
    }
    return value != NULL;
}
