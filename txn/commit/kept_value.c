/* txn/commit/kept_value.c - lets a transaction change the TTL of a value without sending it. */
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

/* The record of `key` is changing from `stored` to `after`. If that removes a value that an item
 * keeps, copy the value into the log (rule 2 in kept_value.h).
 *
 * Every other writer of such a key has loaded the payload first. If it is not loaded, the change is
 * the item's own. If the value is gone after that, a flush has outranked the item, and no copy is
 * needed. */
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

/* LOAD_TO_CHANGE loads the payload of a key whose value is kept, so that it can be copied. After a
 * yes, the item that keeps the value is this one, which needs no copy. The metadata is then enough,
 * unless the undo of a flush may have to copy the record. */
enum load_need kept_value_need(const struct store *store, const struct entry_part *part,
                               const struct attempt_item *it)
{
    bool is_copied = undo_is_copying(&store->undo, partition_of_key(store->env, it->key));

    return part->vote == PART_YES && !is_copied ? LOAD_METADATA : LOAD_TO_CHANGE;
}

/* `loaded` has the flushes applied, so a flush that ranks below the transaction would hide the
 * value there. The value is therefore taken from the record as it is stored. */
bool kept_value_take(struct store *store, struct attempt_item *it, const struct object *loaded)
{
    const struct object stored = store_stored_object(store, it->key, loaded);
    const struct version *value = attempt_item_find_value(it, &stored);

    if (value != NULL) {
        version_share_payload(&it->version, value);
    }
    return value != NULL;
}

uint32_t kept_value_checksum(const struct attempt_item *it)
{
    return (uint32_t)version_payload_hash(&it->version);
}

bool kept_value_is_issued(const struct entry_item *item, const struct attempt_item *it)
{
    return item->issued_checksum == 0 || item->issued_checksum == kept_value_checksum(it) ||
           MUTANT(kept_value_not_compared);
}
