/* quorum/vnode/store.h - loads and saves the object of a key, through the cache.
 *
 * An object is read or changed only while its record is in the cache. After a miss, the caller's
 * waiter runs once the record has been read, and the caller starts again. Concurrent loads of one
 * key share one disk read. Loaded objects live in the step's arena, and their payloads point into
 * the cache, so they are valid until the next save or disk read.
 *
 * A separate payload (record/object.h) takes a second disk read, which a caller avoids with a
 * weaker enum load_need. An object that was loaded without its payload can be saved without it.
 *
 * Partition transfers write past the cache (store_save_uncached). A disk read of such a record
 * starts only when the write is durable. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/map.h"
#include "quorum/env/io.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "quorum/vnode/cache.h"
#include "quorum/vnode/preload.h"
#include "quorum/vnode/undo_hooks.h"

struct group_commit;
struct entries;
struct env;
struct health;
struct message;
struct object;
struct orphan_set;
struct quarantine;
struct summary;
struct vnodes;

/* From this size on, the number of requests no longer bounds the memory of their records. */
enum { STORE_LARGE_SIZE = 64 * 1024 };

enum load_result {
    LOAD_READY,   /* The object is filled in. */
    LOAD_WAITING, /* The waiter will be called. */
};

/* What a caller needs of a record with a separate payload. A record with several versions, or one
 * that is quarantined, is always loaded whole. */
enum load_need {
    LOAD_WHOLE,
    /* The caller may replace the value. The payload is loaded if an undo or a transaction would
     * then have to copy it. */
    LOAD_TO_CHANGE,
    LOAD_METADATA,
};

/* `on_load` is called once, in a later step, with `context` and the waiter itself, which is
 * borrowed. If `err` is OK the record was put into the cache, but an earlier waiter may have caused
 * its eviction: the callback must load it again. */
struct load_waiter {
    void (*on_load)(void *context, const struct load_waiter *waiter, struct bytes key,
                    enum err err);
    void *context;
    uint64_t id;
    uint16_t from;
    enum load_need need;
    const struct message *message; /* May be NULL. The store copies it if the waiter must wait. */
    /* Used by the store. */
    struct load_waiter *next;
    uint64_t span;
    struct arena arena;
};

/* What store_set_hidden has done to a partition. */
struct store_partition {
    bool is_hidden;
    uint32_t generation_min; /* A cache entry or a read of an earlier generation is void. */
};

/* The record cache and the disk reads in flight. */
struct store {
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;
    struct summary *summary;
    struct quarantine *quarantine;
    struct orphan_set *orphans;
    struct health *health;
    struct undo_hooks undo; /* Set by the undo. */
    /* The voter sets these hooks to the functions of txn/commit/kept_value.h. */
    struct entries *entries; /* NULL: the hooks are not set. */
    bool (*is_value_kept)(const struct entries *, struct bytes);
    void (*on_value_change)(struct entries *, struct bytes, const struct object *,
                            const struct object *);

    struct cache cache;
    /* By partition and database; the internal databases share the last column. A cache entry of an
     * earlier generation counts as evicted. */
    uint32_t (*generations)[KEY_DATABASE_ALL + 1];
    struct store_partition *partitions;
    struct buf scratch; /* The record that is being encoded. */
    struct map loads;   /* Chains of struct load, by the upper half of the hash of their keys. */
    uint32_t load_next;
    size_t loads_count;
    uint64_t large_bytes_read;
    struct preloads preloads;
    uint64_t uncached_sequence; /* The last batch with a write that bypassed the cache. */
    uint64_t shrinkage[QUORUM_RANGES_COUNT]; /* See keyspace_shrinkage. */
};

/* Free all memory. Waiters are dropped without a callback. */
void store_release(struct store *store);
/* Initialize the store with an empty cache, on the modules that `health` uses. */
void store_init(struct store *store, struct health *health);
/* Handle the result of disk read `id`: cache the record and call its waiters in order. An unknown
 * id is ignored. */
void store_on_read(struct store *store, uint64_t id, enum err err, struct bytes record);
/* Decode the object of `key`, with range tombstones applied, if its record is cached. Otherwise
 * start a disk read and register `waiter`. With LOAD_READY, `sequence` is the batch that must be
 * durable before the object is revealed. */
enum load_result store_load(struct store *store, struct bytes key, struct load_waiter waiter,
                            struct object *object, uint64_t *sequence);
/* Start a disk read of `key` and register `waiter`. Return false instead if the key is cached. */
bool store_start_load(struct store *store, struct bytes key, const struct load_waiter *waiter);
/* Prefetch the memory that a load of the key with this cache_hash touches first. */
void store_prefetch(const struct store *store, uint64_t hash);
/* Load a cached record like store_load. Return false on a miss, without reading the disk. */
bool store_peek_for(struct store *store, struct bytes key, enum load_need need,
                    struct object *object, uint64_t *sequence);
/* Call store_peek_for with LOAD_WHOLE. */
bool store_peek(struct store *store, struct bytes key, struct object *object, uint64_t *sequence);
/* Return the batch that a read of `key` must wait for, given the `sequence` of its load. That is an
 * earlier one if the only change that is not durable comes from store_save_committed: a recovery
 * would repeat that change when it applies the commit (rule 10 of model/txn_model.py). */
uint64_t store_read_sequence(struct store *store, struct bytes key, uint64_t sequence);
/* Return true if a range tombstone has changed the cached record, so that it should be
 * rewritten. */
bool store_is_stale(struct store *store, struct bytes key);
/* Return true if a disk read of `key` is in flight. The key must not be changed until then, because
 * the read would restore the old record. */
bool store_is_loading(struct store *store, struct bytes key);
/* Return the total size of the records and payloads of STORE_LARGE_SIZE or more that loads have
 * read. */
uint64_t store_large_bytes_read(const struct store *store);
/* Call `visit` for the key of each disk read in flight. It must not load a record. */
void store_for_each_loading(const struct store *store,
                            void (*visit)(void *context, struct bytes key), void *context);
/* Write `object` to the cache and the open batch; an empty object deletes the record. `before` is
 * the object as it was loaded. If store_may_bypass_cache holds, it can also be the description of a
 * string (replica/digest_write.h). The call updates checksums and counts, notifies observers, and
 * may remove implied tombstones from `object`. */
void store_save(struct store *store, struct bytes key, struct object *object,
                const struct object *before);
/* As store_save, if the only change is a version of a transaction that has committed. */
void store_save_committed(struct store *store, struct bytes key, struct object *object,
                          const struct object *before);
/* Return true if store_save_uncached may write `key`: the key is neither cached nor being read, and
 * no range tombstone applies to it. */
bool store_may_bypass_cache(struct store *store, struct bytes key);
/* Save like store_save, but without a cache entry. `before` is the stored object: the caller has
 * read it with a range scan, and guarantees that the key has not changed since. */
void store_save_uncached(struct store *store, struct bytes key, struct object *object,
                         const struct object *before);
/* Tell the undo, the sweep and the observers of a record that a fill has loaded, as a save of a new
 * key would. `object` may lack its separate payload. The fill may still fail. */
void store_on_loaded(struct store *store, struct bytes key, const struct object *object);
/* Like store_on_loaded, once the fill has succeeded, for a verified record without its separate
 * payload. The call also notes dots that the vnode has not applied, and takes up a range tombstone,
 * which the sender must have swept. */
void store_on_filled(struct store *store, struct bytes key, struct bytes record);
/* Return the object of `key` as it is stored, without range tombstones applied, or `fallback` if
 * the record is not in the cache. A separate payload is absent unless it is cached. The arrays are
 * in the step's arena. */
struct object store_stored_object(struct store *store, struct bytes key,
                                  const struct object *fallback);
/* Put a valid record that a range scan returned into the cache. Empty means that the key is absent.
 * The caller guarantees that the key has not changed since the scan. */
void store_cache_scanned(struct store *store, struct bytes key, struct bytes record);
/* Evict the cached records of a partition, in constant time. Bit i of `databases` selects database
 * i, and bit KEY_DATABASE_ALL the internal ones. A record that is not durable stays until it is.
 *
 * A scan misses a record that the disk has silently lost, so whoever deletes or counts the keys
 * that a scan returns must call this function afterwards. The cached copy would otherwise live
 * on. */
void store_invalidate_cache(struct store *store, uint16_t partition, uint32_t databases);
/* Hide the records of a partition while the disk changes them outside any batch, or show them
 * again. Every load of a hidden key finds it absent. Either call voids all that the cache knows of
 * the partition, even if it is not durable, and the reads in flight are repeated. */
void store_set_hidden(struct store *store, uint16_t partition, bool is_hidden);
/* Return true if the records of a partition are hidden. A scan may still return some of them. */
bool store_is_hidden(const struct store *store, uint16_t partition);

/* Discarding quarantined records, so that their keys can be written again. */

/* Return true if `key` is quarantined and not cached, so that its contents are unknown. */
bool store_is_unreadable(struct store *store, struct bytes key);
/* Return true if `key` is unreadable and no other replica exists. A write may then replace it. */
bool store_is_unrecoverable(struct store *store, struct bytes key);
/* Discard the quarantined records of a partition, except those being read, and return their number.
 * The caller has just reset the dot set, or an operator has accepted the loss of the only copy. */
size_t store_discard_partition(struct store *store, uint16_t partition);
/* Rewrite a quarantined record from the cache, or else delete it, in the open batch. */
void store_discard(struct store *store, struct bytes key);

/* Range tombstones. */

/* Return true if a range tombstone under `key` would certainly affect no stored record. */
bool store_has_nothing_to_flush(const struct store *store, struct bytes key);
/* Delete the range tombstones of a partition that has no keys left, even if their records are
 * lost. */
void store_drop_range_tombstones(struct store *store, uint16_t index);
/* Rewrite the corrupt or missing record of a range tombstone from memory; without a record it could
 * never be collected. Return false if the vnode holds no range tombstone under `key`. */
bool store_restore_range_tombstone(struct store *store, struct bytes key);
/* Restore range tombstones from their meta record, whose key is "f", the partition (be16) and the
 * database. Return ERR_MALFORMED for an invalid key, or an error of object_decode. */
MUST_CHECK enum err store_recover_range_tombstone(struct store *store, uint16_t partition,
                                                  uint8_t database, struct bytes record);
