#include "base/recent_map.h"

static_assert(sizeof(void *) == sizeof(uint64_t), "a value is stored as a pointer");

void recent_map_init(struct recent_map *map, size_t capacity)
{
    *map = (struct recent_map){.capacity = capacity};
    map_init(&map->generations[0]);
    map_init(&map->generations[1]);
}

void recent_map_release(struct recent_map *map)
{
    map_release(&map->generations[0]);
    map_release(&map->generations[1]);
}

void recent_map_age(struct recent_map *map)
{
    map_release(&map->generations[1]);
    map->generations[1] = map->generations[0];
    map_init(&map->generations[0]);
    map->forgotten = map->highest[1];
    map->highest[1] = map->highest[0];
    map->highest[0] = 0;
}

void recent_map_set(struct recent_map *map, uint64_t key, uint64_t value)
{
    if (map->generations[0].count >= map->capacity) {
        recent_map_age(map);
    }
    (void)map_set(&map->generations[0], key, (void *)(uintptr_t)value);
    map->highest[0] = MAX(map->highest[0], value);
}

uint64_t recent_map_get(const struct recent_map *map, uint64_t key)
{
    const void *value = map_get(&map->generations[0], key);

    return (uintptr_t)(value != NULL ? value : map_get(&map->generations[1], key));
}
