/* quorum/vnode/store.h - keys to objects: what is in the cache, what has to be read first, and who
 * waits for it; what is written.
 *
 * An object is only read or changed while its record is in the cache. So whoever needs one
 * registers a waiter when it is not, and begins again when it is. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/map.h"
#include "quorum/record/object.h"
#include "quorum/vnode/cache.h"

struct commit;
struct env;
struct health;
struct message;
struct message_key;
struct orphan_set;
struct quarantine;
struct summary;
struct vnodes;

enum load_result {
    LOAD_READY,   /* The object is filled in. */
    LOAD_WAITING, /* The waiter will be called. */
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
    const struct message *message; /* May be NULL. The store copies it if the waiter must wait. */
    /* Used by the store. */
    struct load_waiter *next;
    struct arena arena;
};

/* The record cache and the disk reads in flight. */
struct store {
    struct env *env;
    struct commit *commit;
    struct vnodes *vnodes;
    struct summary *summary;
    struct quarantine *quarantine;
    struct orphan_set *orphans;
    struct health *health;

    struct cache cache;
    struct buf scratch; /* The record that is being encoded. */
    struct map loads_by_id, loads_by_key;
    uint64_t load_next;
    size_t loads_count;
};

/* Free all memory. Waiters are dropped without a callback. */
void store_release(struct store *store);
void store_init(struct store *store, struct health *health);
/* Handle the result of disk read `id`: cache the record and call its waiters in order. An unknown
 * id is ignored. */
void store_on_read(struct store *store, uint64_t id, enum err err, struct bytes record);
/* A record was read from the disk: whatever is written from now on ranks above it. The bound of the
 * hybrid clock says that as well, but a power failure can take it and leave later commits. */
void store_observe_timestamps(struct store *store, const struct object *object);
/* Decode the object of `key` when its record is in the cache; else register the waiter and read it.
 * `sequence` receives the sequence that must be durable before the object may be revealed. */
enum load_result store_load(struct store *store, struct bytes key, struct load_waiter waiter,
                            struct object *object, uint64_t *sequence);
/* Have those read that are not in memory. */
void store_prefetch_keys(struct store *store, const struct message_key *keys, uint32_t count);
/* As store_load, of the first key. It is read last, so that the others are there when it is. */
enum load_result store_load_first(struct store *store, const struct message_key *keys,
                                  uint32_t count, struct load_waiter waiter, struct object *object);
/* Only if it is in the cache. */
bool store_peek(struct store *store, struct bytes key, struct object *object, uint64_t *sequence);
/* What is stored of it is not what is seen of it: something has been cleared since. */
bool store_is_stale(struct store *store, struct bytes key);
/* A read of it is on its way: whoever changes the key must wait for it, or it brings back the old.
 */
bool store_is_loading(struct store *store, struct bytes key);
/* Put the changed object into cache and open batch; an empty one is deleted. Its sequence is that
 * of the open batch. */
void store_save(struct store *store, struct bytes key, struct object *object,
                const struct object *before);
/* Return the object of `key` as it is stored, without range tombstones applied, or `fallback` if
 * the record is not in the cache. The arrays are in the step's arena. */
struct object store_stored_object(struct store *store, struct bytes key,
                                  const struct object *fallback);
/* Put a valid record that a range scan returned into the cache. Empty means that the key is absent.
 * The caller guarantees that the key has not changed since the scan. */
void store_cache_scanned(struct store *store, struct bytes key, struct bytes record);
