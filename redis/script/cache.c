#include "redis/script/cache.h"

#include "base/hash.h"
#include "base/time_units.h"

/* The name and the value follow this struct. */
struct entry {
    struct list link;
    uint64_t hash;
    struct bytes name;
    struct script_copy copy;
};

static size_t size_of(struct bytes name, struct bytes value)
{
    return sizeof(struct entry) + name.size + value.size;
}

static void drop(struct script_cache *cache, struct entry *entry)
{
    cache->size -= size_of(entry->name, entry->copy.value);
    map_remove(&cache->by_name, entry->hash);
    list_remove(&entry->link);
    mem_free(entry);
}

void script_cache_init(struct script_cache *cache, uint64_t seed)
{
    *cache = (struct script_cache){.seed = seed};
    map_init(&cache->by_name);
    list_init(&cache->entries);
}

void script_cache_release(struct script_cache *cache)
{
    LIST_FOR_SAFE (item, after, &cache->entries) {
        drop(cache, CONTAINER_OF(item, struct entry, link));
    }
    ASSERT(cache->size == 0);
    map_release(&cache->by_name);
}

const struct script_copy *script_cache_get(struct script_cache *cache, struct bytes name)
{
    struct entry *entry = map_get(&cache->by_name, hash_seeded(name, cache->seed));

    if (entry == NULL || !bytes_equal(entry->name, name)) {
        return NULL;
    }
    list_remove(&entry->link);
    list_push_back(&cache->entries, &entry->link);
    return &entry->copy;
}

void script_cache_remove(struct script_cache *cache, struct bytes name)
{
    struct entry *entry = map_get(&cache->by_name, hash_seeded(name, cache->seed));

    if (entry != NULL) {
        drop(cache, entry);
    }
}

bool script_cache_put(struct script_cache *cache, struct bytes name, const struct script_copy *copy)
{
    size_t size = size_of(name, copy->value);

    ASSERT(name.size > 0);
    script_cache_remove(cache, name);
    if (size > SCRIPT_CACHE_SIZE / 2) {
        return false;
    }
    while (cache->size + size > SCRIPT_CACHE_SIZE) {
        drop(cache, CONTAINER_OF(cache->entries.next, struct entry, link));
    }
    struct entry *entry = mem_alloc(size);
    uint8_t *data = (uint8_t *)(entry + 1);
    *entry = (struct entry){.hash = hash_seeded(name, cache->seed),
                            .name = {memcpy(data, name.data, name.size), name.size},
                            .copy = *copy};
    entry->copy.value.data = data + name.size;
    if (copy->value.size > 0) {
        memcpy(data + name.size, copy->value.data, copy->value.size);
    }
    map_set(&cache->by_name, entry->hash, entry);
    list_push_back(&cache->entries, &entry->link);
    cache->size += size;
    return true;
}

/* Each member that uses a script reads it once per lease. With two milliseconds for each member,
 * its replicas serve at most 500 reads per second. */
static uint64_t lease_ns(unsigned members_count)
{
    enum { LEASE_MIN_MS = 100 };

    return MAX(2 * members_count, (unsigned)LEASE_MIN_MS) * NS_PER_MS;
}

uint64_t script_lease_end_ns(const struct member_counts *counts, uint64_t began_ns)
{
    return began_ns + lease_ns(counts != NULL && began_ns > counts->common_ns ? counts->common : 0);
}

uint64_t script_lease_wait_ns(const struct member_counts *counts)
{
    uint64_t longest_ns = lease_ns(counts != NULL ? counts->own : 0);

    return longest_ns + longest_ns / 10; /* The clocks may run at different rates. */
}
