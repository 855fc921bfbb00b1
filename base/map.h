/* base/map.h - a hash table from 64-bit keys to pointers, with open addressing and linear probing.
 *
 * The caller owns the values. MAP_FOR visits entries in slot order, which is arbitrary, so the
 * behaviour of pure code must not depend on it. */
#pragma once

#include "base/base.h"

struct map_slot {
    uint64_t key;
    void *value; /* NULL if the slot is free. */
};

struct map {
    struct map_slot *slots;
    size_t count, capacity; /* Capacity is 0 or a power of two. */
};

/* Initialise an empty map. */
void map_init(struct map *map);
/* Free the table, but not the values. */
void map_release(struct map *map);
/* Return the value of `key`, or NULL if the key is absent. */
void *map_get(const struct map *map, uint64_t key);
/* Set `key` to `value`, which must not be NULL. Return the previous value, or NULL. */
void *map_set(struct map *map, uint64_t key, void *value);
/* Make room for `more` further keys at once, instead of doubling the table several times. */
void map_reserve(struct map *map, size_t more);
/* Remove `key`. Return its value, or NULL if the key was absent. */
void *map_remove(struct map *map, uint64_t key);

/* Prefetch the slot of `key` for a later map_get. */
void map_prefetch(const struct map *map, uint64_t key);

#define MAP_FOR(index, map)                                                                        \
    for (size_t index = 0; index < (map)->capacity; index++)                                       \
        if ((map)->slots[index].value != NULL)
