/* base/recent_map.h - a map of numbers that forgets its oldest entries.
 *
 * There are two generations. When the newer one is full, the older one is dropped, so the map holds
 * at least the last `capacity` entries and at most twice as many. Pure. */
#pragma once

#include "base/map.h"

struct recent_map {
    struct map generations[2]; /* The newer one first. */
    uint64_t highest[2];       /* Their highest values. */
    uint64_t forgotten; /* The highest value of the generation that was dropped last, or 0. */
    size_t capacity;
};

/* Initialize an empty map, which allocates nothing yet. */
void recent_map_init(struct recent_map *map, size_t capacity);
/* Free the map. */
void recent_map_release(struct recent_map *map);
/* Drop the older generation, and begin a new one. */
void recent_map_age(struct recent_map *map);
/* Set `key` to `value`, which is not 0. */
void recent_map_set(struct recent_map *map, uint64_t key, uint64_t value);
/* Return the value of `key`, or 0 if it has none or has been forgotten. */
uint64_t recent_map_get(const struct recent_map *map, uint64_t key);
