/* redis/tracking/cached_keys.h - the keys that a node's clients cache, and the readers of each.
 *
 * A reader is the id of a tracking client (tracking.h). The ids of former clients stay until their
 * key is removed or needs more room, so a disconnection costs nothing here. Pure. */
#pragma once

#include "base/heap.h"
#include "base/list.h"
#include "base/map.h"
#include "quorum/record/key_state.h"

/* The owner of the table writes `state`, and may read the other fields. */
struct cached_key {
    struct list link;
    struct heap_item expiry;
    uint64_t hash; /* hash_xxh3 of `key`. */
    struct key_state state;
    struct bytes key;  /* Encoded. */
    uint64_t *readers; /* In ascending order. */
    uint32_t readers_count, readers_capacity;
};

/* The owner may read the counts. */
struct cached_keys {
    uint64_t seed;
    struct map by_hash;
    struct list all;     /* The key that was read longest ago comes first. */
    struct list garbage; /* The keys of cached_keys_clear that are not freed yet. */
    struct heap expiries;
    uint64_t count, readers_count;
    uint64_t size; /* An estimate in bytes of the memory of `all`. */
};

/* Initialize an empty table. `seed` is secret. */
void cached_keys_init(struct cached_keys *keys, uint64_t seed);
/* Free all memory. */
void cached_keys_release(struct cached_keys *keys);
/* Return the key with this hash, or NULL. */
struct cached_key *cached_keys_find(const struct cached_keys *keys, uint64_t hash);
/* Add a copy of `key`, without readers. No key in the table may have its hash. */
struct cached_key *cached_keys_add(struct cached_keys *keys, struct bytes key, uint64_t hash);
/* Record a read by `reader`. Readers that are not keys of the map `present` may be dropped. */
void cached_keys_add_reader(struct cached_keys *keys, struct cached_key *entry, uint64_t reader,
                            const struct map *present);
/* Return true if `reader` has read the key. */
bool cached_key_has_reader(const struct cached_key *entry, uint64_t reader);
/* Record that the key expires at the monotonic time `at_ns`, unless an earlier time is known. */
void cached_keys_expire_by(struct cached_keys *keys, struct cached_key *entry, uint64_t at_ns);
/* Return the key that expires first, at `expiry.key`, or NULL if none expires. */
struct cached_key *cached_keys_first_expiry(const struct cached_keys *keys);
/* Return the key that was read longest ago, or NULL. */
struct cached_key *cached_keys_oldest(const struct cached_keys *keys);
/* Remove a key, and free it. */
void cached_keys_remove(struct cached_keys *keys, struct cached_key *entry);
/* Remove all keys in constant time. cached_keys_collect frees them. */
void cached_keys_clear(struct cached_keys *keys);
/* Free up to `count` keys that cached_keys_clear has removed. Return true if more are left. */
bool cached_keys_collect(struct cached_keys *keys, size_t count);
