/* tests/sim/scale/place_cache.c - computes the first placement table once for all nodes.
 *
 * Every node of a new cluster computes the same table, which takes a fraction of a second for 1,000
 * members. This program therefore compiles ring/place.c with place_init_regions renamed to
 * place_compute, and this file's place_init_regions returns copies. */
#include "ring/place.h"

#include "tests/sim/scale/scale.h"

#include <string.h>

void place_compute(struct place *place, const struct ring_member *members, unsigned members_count,
                   uint32_t partitions_count, unsigned n, const struct region_counts *regions,
                   const struct place *current);

static struct {
    struct ring_member *members;
    unsigned n;
    struct place place;
} cached;

static void *copy_of(const void *from, size_t size)
{
    return memcpy(mem_alloc(MAX(size, (size_t)1)), from, size);
}

void place_init_regions(struct place *place, const struct ring_member *members,
                        unsigned members_count, uint32_t partitions_count, unsigned n,
                        const struct region_counts *regions, const struct place *current)
{
    const struct place *table = &cached.place;

    if (current != NULL || regions->count > 0) {
        place_compute(place, members, members_count, partitions_count, n, regions, current);
        return;
    }
    if (table->members_count != members_count || table->partitions_count != partitions_count ||
        cached.n != n || memcmp(cached.members, members, members_count * sizeof(*members)) != 0) {
        place_release(&cached.place);
        mem_free(cached.members);
        cached.members = copy_of(members, members_count * sizeof(*members));
        cached.n = n;
        place_compute(&cached.place, members, members_count, partitions_count, n, regions, NULL);
    }
    scale_copy_place(place, table);
}

void scale_copy_place(struct place *place, const struct place *table)
{
    size_t column = table->partitions_count * sizeof(uint16_t);

    *place = *table;
    place->replicas = copy_of(table->replicas, column * table->replicas_count);
    place->fallbacks = copy_of(table->fallbacks, column * table->fallbacks_count);
    place->names = copy_of(table->names, table->members_count * sizeof(table->names[0]));
}
