/* redis/tracking/cached_keys.c - the keys that a node's clients cache, and the readers of each. */
#include "redis/tracking/cached_keys.h"

#include <string.h>

enum { OVERHEAD_SIZE = 64 }; /* A key's places in the map and the heap, and the allocator's. */

static uint64_t size_of(const struct cached_key *entry)
{
    return sizeof(*entry) + OVERHEAD_SIZE + entry->key.size +
           (uint64_t)entry->readers_capacity * sizeof(uint64_t);
}

static uint64_t map_key(const struct cached_keys *keys, uint64_t hash)
{
    return hash * (keys->seed | 1);
}

static void free_entry(struct cached_key *entry)
{
    list_remove(&entry->link);
    mem_free(entry->readers);
    mem_free(entry);
}

void cached_keys_init(struct cached_keys *keys, uint64_t seed)
{
    *keys = (struct cached_keys){.seed = seed};
    list_init(&keys->all);
    list_init(&keys->garbage);
    heap_init(&keys->expiries);
}

void cached_keys_release(struct cached_keys *keys)
{
    cached_keys_clear(keys);
    (void)cached_keys_collect(keys, SIZE_MAX);
}

struct cached_key *cached_keys_find(const struct cached_keys *keys, uint64_t hash)
{
    return map_get(&keys->by_hash, map_key(keys, hash));
}

struct cached_key *cached_keys_add(struct cached_keys *keys, struct bytes key, uint64_t hash)
{
    (void)cached_keys_collect(keys, 2); /* The garbage shrinks faster than the table grows. */
    struct cached_key *entry = mem_alloc(sizeof(*entry) + key.size);

    *entry =
        (struct cached_key){.hash = hash, .key = {memcpy(entry + 1, key.data, key.size), key.size}};
    void *before = map_set(&keys->by_hash, map_key(keys, hash), entry);
    ASSERT(before == NULL);
    list_push_back(&keys->all, &entry->link);
    keys->count++;
    keys->size += size_of(entry);
    return entry;
}

/* Return the index of the first reader that is not below `reader`. */
static uint32_t position_of(const struct cached_key *entry, uint64_t reader)
{
    uint32_t low = 0, high = entry->readers_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (entry->readers[middle] < reader) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

bool cached_key_has_reader(const struct cached_key *entry, uint64_t reader)
{
    uint32_t at = position_of(entry, reader);

    return at < entry->readers_count && entry->readers[at] == reader;
}

/* Drop the former clients, and leave room for as many readers again as remain. */
static void make_room(struct cached_keys *keys, struct cached_key *entry, const struct map *present)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < entry->readers_count; i++) {
        if (map_get(present, entry->readers[i]) != NULL) {
            entry->readers[kept++] = entry->readers[i];
        }
    }
    keys->readers_count -= entry->readers_count - kept;
    keys->size -= size_of(entry);
    entry->readers_count = kept;
    entry->readers_capacity = MAX(2 * kept, 1U);
    entry->readers = mem_resize(entry->readers, entry->readers_capacity * sizeof(uint64_t));
    keys->size += size_of(entry);
}

void cached_keys_add_reader(struct cached_keys *keys, struct cached_key *entry, uint64_t reader,
                            const struct map *present)
{
    list_remove(&entry->link);
    list_push_back(&keys->all, &entry->link);
    if (cached_key_has_reader(entry, reader)) {
        return;
    }
    if (entry->readers_count == entry->readers_capacity) {
        make_room(keys, entry, present);
    }
    uint32_t at = position_of(entry, reader);
    memmove(entry->readers + at + 1, entry->readers + at,
            (entry->readers_count - at) * sizeof(uint64_t));
    entry->readers[at] = reader;
    entry->readers_count++;
    keys->readers_count++;
}

void cached_keys_expire_by(struct cached_keys *keys, struct cached_key *entry, uint64_t at_ns)
{
    if (entry->expiry.place == 0 || at_ns < entry->expiry.key) {
        heap_remove(&keys->expiries, &entry->expiry);
        heap_insert(&keys->expiries, &entry->expiry, at_ns);
    }
}

struct cached_key *cached_keys_first_expiry(const struct cached_keys *keys)
{
    struct heap_item *first = heap_first(&keys->expiries);

    return first != NULL ? CONTAINER_OF(first, struct cached_key, expiry) : NULL;
}

struct cached_key *cached_keys_oldest(const struct cached_keys *keys)
{
    return list_empty(&keys->all) ? NULL : CONTAINER_OF(keys->all.next, struct cached_key, link);
}

void cached_keys_remove(struct cached_keys *keys, struct cached_key *entry)
{
    (void)map_remove(&keys->by_hash, map_key(keys, entry->hash));
    heap_remove(&keys->expiries, &entry->expiry);
    keys->count--;
    keys->readers_count -= entry->readers_count;
    keys->size -= size_of(entry);
    free_entry(entry);
}

void cached_keys_clear(struct cached_keys *keys)
{
    if (!list_empty(&keys->all)) {
        struct list *first = keys->all.next, *last = keys->all.prev;
        first->prev = keys->garbage.prev;
        first->prev->next = first;
        last->next = &keys->garbage;
        keys->garbage.prev = last;
        list_init(&keys->all);
    }
    map_release(&keys->by_hash);
    heap_release(&keys->expiries);
    heap_init(&keys->expiries);
    keys->count = keys->readers_count = keys->size = 0;
}

bool cached_keys_collect(struct cached_keys *keys, size_t count)
{
    for (; count > 0 && !list_empty(&keys->garbage); count--) {
        free_entry(CONTAINER_OF(keys->garbage.next, struct cached_key, link));
    }
    return !list_empty(&keys->garbage);
}
