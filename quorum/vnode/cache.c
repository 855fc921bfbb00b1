/* quorum/vnode/cache.c - a size-bounded, write-through cache of records. */
#include "quorum/vnode/cache.h"

#include "base/hash.h"

#include <string.h>

/* The hand moves by a large stride. Moving slot by slot would leave the table empty behind the hand
 * and crowded ahead of it, where linear probing degrades. An odd stride visits every slot. */
enum { CACHE_SLOTS_MIN = 1024, CACHE_EVICT_STEPS = 64, CACHE_ROUND = 32, CACHE_STRIDE = 0x9e3779b };
/* A put earns one step of the hand per this many bytes. An entry has at least 80 bytes and the
 * table at most 8/3 slots per entry, so B bytes occupy at most B/30 slots. Two rounds over them
 * free all that can be freed, which is 15 bytes per step. */
enum { CACHE_BYTES_PER_STEP = 8 };
enum { METADATA_GROWTH = 64 }; /* The room for metadata to grow in front of its payload. */
enum {
    PREFETCH_SLOTS_SIZE = 128, /* A probe may cross into the next cache line. */
    PREFETCH_ENTRY_SIZE = 256, /* The header, a short key and the start of the record. */
    PREFETCH_STEPS = 8, /* The hand fetches entries this far ahead, and slots twice as far. */
};

void cache_init(struct cache *cache, uint64_t bytes_max, uint64_t seed)
{
    *cache = (struct cache){.bytes_max = bytes_max, .seed = seed};
}

void cache_set_limit(struct cache *cache, uint64_t bytes_max)
{
    cache->bytes_max = bytes_max;
}

void cache_release(struct cache *cache)
{
    for (size_t i = 0; i < cache->capacity; i++) {
        mem_free(cache->slots[i].entry);
    }
    mem_free(cache->slots);
    *cache = (struct cache){0};
}

struct bytes cache_record(const struct cache_entry *entry)
{
    ASSERT(entry->key_size + entry->record_size <= entry->capacity);
    return (struct bytes){entry->data + entry->key_size, entry->record_size};
}

struct bytes cache_payload(const struct cache_entry *entry, size_t size)
{
    ASSERT(entry->has_payload);
    ASSERT(entry->key_size + entry->record_size + size <= entry->capacity);
    return (struct bytes){entry->data + entry->capacity - size, size};
}

/* Return the slot of `key`, or the free slot where it belongs. The table is never full. */
static struct cache_slot *cache_slot(const struct cache *cache, uint64_t hash, struct bytes key)
{
    size_t at = (size_t)hash & (cache->capacity - 1);

    ASSERT(cache->count < cache->capacity);
    while (cache->slots[at].entry != NULL) {
        const struct cache_entry *entry = cache->slots[at].entry;
        if (cache->slots[at].hash == hash && entry->key_size == key.size &&
            memcmp(entry->data, key.data, key.size) == 0) {
            break;
        }
        at = (at + 1) & (cache->capacity - 1);
    }
    return &cache->slots[at];
}

struct cache_entry *cache_find(struct cache *cache, struct bytes key)
{
    struct cache_entry *entry = NULL;

    if (cache->count > 0) {
        entry = cache_slot(cache, hash_seeded(key, cache->seed), key)->entry;
    }
    if (entry == NULL) {
        cache->misses++;
        return NULL;
    }
    cache->hits++;
    entry->referenced = true;
    return entry;
}

uint64_t cache_hash(const struct cache *cache, struct bytes key)
{
    return hash_seeded(key, cache->seed);
}

void cache_prefetch_slot(const struct cache *cache, uint64_t hash)
{
    if (cache->count > 0) {
        mem_prefetch(&cache->slots[(size_t)hash & (cache->capacity - 1)], PREFETCH_SLOTS_SIZE);
    }
}

void cache_prefetch_entry(const struct cache *cache, uint64_t hash)
{
    if (cache->count == 0) {
        return;
    }
    size_t at = (size_t)hash & (cache->capacity - 1);
    while (cache->slots[at].entry != NULL) {
        if (cache->slots[at].hash == hash) {
            mem_prefetch(cache->slots[at].entry, PREFETCH_ENTRY_SIZE);
            return;
        }
        at = (at + 1) & (cache->capacity - 1);
    }
}

/* Make room for one more entry. The table also shrinks, because the hand would otherwise pass
 * hundreds of free slots per eviction once large records have replaced small ones. */
static void cache_resize(struct cache *cache)
{
    struct cache_slot *old = cache->slots;
    size_t old_capacity = cache->capacity;

    if ((cache->count + 1) * 4 > old_capacity * 3) {
        cache->capacity = MAX((size_t)CACHE_SLOTS_MIN, old_capacity * 2);
    } else if (cache->count * 8 < old_capacity && old_capacity > CACHE_SLOTS_MIN) {
        cache->capacity = old_capacity / 2;
    } else {
        return;
    }
    cache->slots = mem_alloc_zero(cache->capacity, sizeof(cache->slots[0]));
    cache->steps = 2 * cache->capacity; /* Rehashing has already cost as much as two rounds. */
    for (size_t i = 0; i < old_capacity; i++) {
        if (old[i].entry != NULL) {
            size_t at = (size_t)old[i].hash & (cache->capacity - 1);
            while (cache->slots[at].entry != NULL) {
                at = (at + 1) & (cache->capacity - 1);
            }
            cache->slots[at] = old[i];
        }
    }
    mem_free(old);
    ASSERT((cache->capacity & (cache->capacity - 1)) == 0);
}

static size_t cache_entry_size(const struct cache_entry *entry)
{
    return sizeof(*entry) + entry->capacity + sizeof(struct cache_slot);
}

/* Remove the entry at `hole` and keep its probe sequence unbroken (Knuth, volume 3, 6.4,
 * algorithm R). */
static void cache_remove_at(struct cache *cache, size_t hole)
{
    size_t mask = cache->capacity - 1;

    ASSERT(cache->count > 0);
    ASSERT(cache->bytes >= cache_entry_size(cache->slots[hole].entry));
    cache->bytes -= cache_entry_size(cache->slots[hole].entry);
    mem_free(cache->slots[hole].entry);
    cache->slots[hole].entry = NULL;
    cache->count--;
    for (size_t at = (hole + 1) & mask; cache->slots[at].entry != NULL; at = (at + 1) & mask) {
        size_t home = (size_t)cache->slots[at].hash & mask;
        bool stays = hole <= at ? (hole < home && home <= at) : (hole < home || home <= at);
        if (!stays) {
            cache->slots[hole] = cache->slots[at];
            cache->slots[at].entry = NULL;
            hole = at;
        }
    }
}

/* Each step of the hand would miss the CPU cache twice, so the later steps are fetched now. */
static void cache_prefetch_hand(const struct cache *cache)
{
    size_t mask = cache->capacity - 1, ahead = (size_t)PREFETCH_STEPS * CACHE_STRIDE;

    mem_prefetch(&cache->slots[(cache->hand + 2 * ahead) & mask], sizeof(struct cache_slot));
    mem_prefetch(cache->slots[(cache->hand + ahead) & mask].entry, sizeof(struct cache_entry));
}

/* Evict entries other than `keep` until the cache fits its limit. Each put earns steps, which
 * accumulate up to two rounds of the table. A few large records can thus evict many small ones at
 * once, while a cache full of non-durable entries is not scanned by every put. */
static void cache_evict(struct cache *cache, const struct cache_entry *keep, uint64_t durable)
{
    size_t earned = CACHE_EVICT_STEPS + keep->capacity / CACHE_BYTES_PER_STEP;

    cache->steps = MIN(cache->steps + earned, 2 * cache->capacity);
    for (; cache->steps > 0 && cache->bytes > cache->bytes_max; cache->steps--) {
        cache->hand &= cache->capacity - 1;
        cache_prefetch_hand(cache);
        struct cache_entry *entry = cache->slots[cache->hand].entry;
        /* Second chances end at 1/8 over the limit, or a hot cache would grow without bound. */
        bool spared = cache->bytes - cache->bytes_max <= cache->bytes_max / 8;
        if (entry == NULL || entry == keep || entry->sequence > durable) {
            cache->hand += CACHE_STRIDE;
        } else if (entry->referenced && spared) {
            entry->referenced = false;
            cache->hand += CACHE_STRIDE;
        } else {
            cache_remove_at(cache, cache->hand);
            cache->hand += CACHE_STRIDE;
        }
    }
}

static struct cache_entry *cache_entry_new(struct bytes key, size_t record_size)
{
    size_t capacity = (key.size + record_size + CACHE_ROUND - 1) / CACHE_ROUND * CACHE_ROUND;
    struct cache_entry *entry = mem_alloc(sizeof(*entry) + capacity);

    ASSERT(capacity <= UINT32_MAX);
    entry->sequence = 0;
    entry->key_size = (uint32_t)key.size;
    entry->capacity = (uint32_t)capacity;
    entry->record_size = 0;
    entry->referenced = true;
    memcpy(entry->data, key.data, key.size);
    return entry;
}

static struct cache_entry *put(struct cache *cache, struct bytes key, struct bytes record,
                               struct bytes payload, uint64_t sequence, uint64_t durable)
{
    uint64_t hash = hash_seeded(key, cache->seed);

    cache_resize(cache);
    struct cache_slot *slot = cache_slot(cache, hash, key);
    struct cache_entry *entry = slot->entry, *outgrown = NULL;
    size_t needed = key.size + record.size + payload.size;
    bool fits = entry != NULL && needed <= entry->capacity && entry->capacity <= needed * 4 + 64;
    if (!fits) {
        struct cache_entry *fresh = cache_entry_new(
            key, record.size + (payload.size > 0 ? METADATA_GROWTH + payload.size : 0));
        fresh->sequence = entry != NULL ? entry->sequence : 0;
        if (entry != NULL) {
            cache->bytes -= cache_entry_size(entry);
            outgrown = entry;
        } else {
            cache->count++;
        }
        *slot = (struct cache_slot){hash, fresh};
        entry = fresh;
        cache->bytes += cache_entry_size(entry);
    }
    ASSERT(needed <= entry->capacity);
    if (record.size > 0) {
        memmove(entry->data + key.size, record.data, record.size);
    }
    uint8_t *end = entry->data + entry->capacity - payload.size;
    if (payload.size > 0 && payload.data != end) {
        memmove(end, payload.data, payload.size);
    }
    if (outgrown != NULL) {
        mem_free(outgrown);
    }
    entry->has_payload = false;
    entry->record_size = (uint32_t)record.size;
    entry->sequence = MAX(entry->sequence, sequence);
    entry->is_decided = false;
    entry->referenced = true;
    cache_evict(cache, entry, durable);
    return entry;
}

struct cache_entry *cache_put(struct cache *cache, struct bytes key, struct bytes record,
                              uint64_t sequence, uint64_t durable)
{
    return put(cache, key, record, (struct bytes){NULL, 0}, sequence, durable);
}

struct cache_entry *cache_put_with_payload(struct cache *cache, struct bytes key,
                                           struct bytes record, struct bytes payload,
                                           uint64_t sequence, uint64_t durable)
{
    struct cache_entry *entry = put(cache, key, record, payload, sequence, durable);

    entry->has_payload = true;
    return entry;
}
