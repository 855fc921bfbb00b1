/* quorum/vnode/undo_hooks.h - tells the undo of a flush how records change.
 *
 * The undo (keyspace/undo/kept_flushes.h) keeps the earlier form of the records that a flush
 * deletes. It is a higher layer, so the modules that change records reach it through these hooks,
 * which it sets in the store. A store without an undo has zeroed hooks. The functions below then do
 * nothing, or return false. All arguments are borrowed. */
#pragma once

#include "base/bytes.h"

struct kept_flushes;
struct object;
struct version;

struct undo_hooks {
    struct kept_flushes *kept; /* The first argument of each hook. NULL: there is no undo. */
    void (*on_versions)(struct kept_flushes *, struct bytes, const struct object *);
    void (*on_change)(struct kept_flushes *, struct bytes, const struct object *,
                      const struct object *);
    void (*on_lost)(struct kept_flushes *, struct bytes);
    void (*on_commit)(struct kept_flushes *, struct bytes, const struct version *);
    void (*on_swept)(struct kept_flushes *, uint16_t);
    void (*on_partition_lost)(struct kept_flushes *, uint16_t);
    bool (*keeps_flush)(const struct kept_flushes *, uint16_t);
    bool (*is_copying)(const struct kept_flushes *, uint16_t);
    bool (*has_foreign_pages)(const struct kept_flushes *, uint16_t, uint8_t);
    bool (*is_running)(const struct kept_flushes *);
};

/* `key` will be saved as `object`, which may have a range tombstone or an implied one. Only a
 * caller that adds dots to the version vector before it saves needs this function: the vector that
 * the undo saves would otherwise claim writes and earlier flushes that the records do not show. */
static inline void undo_on_versions(const struct undo_hooks *undo, struct bytes key,
                                    const struct object *object)
{
    if (undo->kept != NULL) {
        undo->on_versions(undo->kept, key, object);
    }
}

/* The open batch changes the stored form of a record from `stored` to `after`. */
static inline void undo_on_change(const struct undo_hooks *undo, struct bytes key,
                                  const struct object *stored, const struct object *after)
{
    if (undo->kept != NULL) {
        undo->on_change(undo->kept, key, stored, after);
    }
}

/* The record of `key` is deleted unread. An undo must not conclude that the key was absent. */
static inline void undo_on_lost(const struct undo_hooks *undo, struct bytes key)
{
    if (undo->kept != NULL) {
        undo->on_lost(undo->kept, key);
    }
}

/* A transaction's committed `version` is applied. Its timestamp alone tells whether it is below a
 * flush, because a later write may have replaced the implied tombstone. */
static inline void undo_on_commit(const struct undo_hooks *undo, struct bytes key,
                                  const struct version *version)
{
    if (undo->kept != NULL) {
        undo->on_commit(undo->kept, key, version);
    }
}

/* No stored record of the partition is left to which one of its range tombstones applies. */
static inline void undo_on_swept(const struct undo_hooks *undo, uint16_t partition)
{
    if (undo->kept != NULL) {
        undo->on_swept(undo->kept, partition);
    }
}

/* The records of `partition` are deleted unread, so its flushes cannot be kept. */
static inline void undo_on_partition_lost(const struct undo_hooks *undo, uint16_t partition)
{
    if (undo->kept != NULL) {
        undo->on_partition_lost(undo->kept, partition);
    }
}

/* Return true if a flush of `partition` is kept, so that no record may be deleted unseen. */
static inline bool undo_keeps_flush(const struct undo_hooks *undo, uint16_t partition)
{
    return undo->kept != NULL && undo->keeps_flush(undo->kept, partition);
}

/* Return true if a change of a key in `partition` may have to set its stored record aside. */
static inline bool undo_is_copying(const struct undo_hooks *undo, uint16_t partition)
{
    return undo->kept != NULL && undo->is_copying(undo->kept, partition);
}

/* Return true if the partition may have pages of a key in another partition, as it does after a
 * RENAME. `database` is a number or KEY_DATABASE_ALL. */
static inline bool undo_has_foreign_pages(const struct undo_hooks *undo, uint16_t partition,
                                          uint8_t database)
{
    return undo->kept != NULL && undo->has_foreign_pages(undo->kept, partition, database);
}

/* Return true while an operator undoes a flush. That undo waits for the sweep of the flush. */
static inline bool undo_is_running(const struct undo_hooks *undo)
{
    return undo->kept != NULL && undo->is_running(undo->kept);
}
