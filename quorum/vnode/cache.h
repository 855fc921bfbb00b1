/* quorum/vnode/cache.h - a size-bounded, write-through cache of records.
 *
 * A cached entry is authoritative for its key. An entry whose last write is not durable is never
 * evicted, so every reader learns which batch it must wait for. The table uses open addressing, a
 * secret hash seed and CLOCK (second chance) eviction. The cache owns its entries. */
#pragma once

#include "base/bytes.h"

struct cache_entry {
    uint64_t sequence; /* The batch of the last write; 0 if the record came from the disk. */
    uint32_t key_size;
    uint32_t capacity;    /* The size of `data`. */
    uint32_t record_size; /* 0: the key is known to be absent. */
    uint32_t generation;  /* Set by store.c: see store_invalidate_cache. */
    uint32_t verified; /* Set by store.c: when the record was last known to match its checksum. */
    bool referenced;   /* Used since the hand last passed. */
    bool is_decided;   /* See store_read_sequence. cache_put clears it. */
    bool has_payload;  /* The record is metadata, and its payload is at the end of `data`. */
    uint8_t data[];    /* Key, then record. */
};

/* The slot holds the hash, so that a probe does not touch other entries. */
struct cache_slot {
    uint64_t hash;
    struct cache_entry *entry; /* NULL: free. */
};

struct cache {
    struct cache_slot *slots;
    size_t count, capacity;
    uint64_t bytes, bytes_max;
    uint64_t seed;
    size_t hand, steps; /* The CLOCK hand, and its remaining budget: see cache_evict. */
    uint64_t hits, misses;
};

/* Initialize an empty cache that aims to use at most `bytes_max` bytes. */
void cache_init(struct cache *cache, uint64_t bytes_max, uint64_t seed);
/* Change `bytes_max`. Later calls of cache_put evict the excess. */
void cache_set_limit(struct cache *cache, uint64_t bytes_max);
/* Free all entries. */
void cache_release(struct cache *cache);
/* Return the entry for `key`, or NULL. The entry is valid until the next cache_put. */
struct cache_entry *cache_find(struct cache *cache, struct bytes key);
/* Insert or replace a copy of `record`, and return its entry. Evict entries whose sequence is at
 * most `durable` until the cache fits its limit, if possible. A call visits at most twice the
 * table, and on average 64 slots plus work proportional to the record's size. */
struct cache_entry *cache_put(struct cache *cache, struct bytes key, struct bytes record,
                              uint64_t sequence, uint64_t durable);
/* Like cache_put, for metadata and its payload. The payload may be the one in the key's entry, and
 * is then copied only if the metadata has outgrown the entry. */
struct cache_entry *cache_put_with_payload(struct cache *cache, struct bytes key,
                                           struct bytes record, struct bytes payload,
                                           uint64_t sequence, uint64_t durable);
/* Return the hash of `key`, for the two prefetch functions. */
uint64_t cache_hash(const struct cache *cache, struct bytes key);
/* Prefetch the slot for `hash` into the CPU cache. */
void cache_prefetch_slot(const struct cache *cache, uint64_t hash);
/* Prefetch the entry for `hash`, if there is one. The slot should have been prefetched first. */
void cache_prefetch_entry(const struct cache *cache, uint64_t hash);
/* Return the record in an entry, borrowed from it. Empty means that the key is absent. */
struct bytes cache_record(const struct cache_entry *entry);
/* Return the payload of `size` bytes in an entry that has one, borrowed from it. */
struct bytes cache_payload(const struct cache_entry *entry, size_t size);
