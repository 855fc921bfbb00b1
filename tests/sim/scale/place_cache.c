/* tests/sim/scale/place_cache.c - computes the first placement table once for all nodes.
 *
 * Every node of a new cluster computes the same table, which takes a fraction of a second for 1,000
 * members. This program therefore compiles ring/placement/place.c with place_init_regions renamed
 * to place_compute, and this file's place_init_regions returns copies. */
#include "ring/placement/place.h"

#include "tests/sim/scale/scale.h"

#include <string.h>

void place_compute(struct place *place, const struct ring_member *members, unsigned members_count,
                   const struct place_rules *rules, const struct place *current);

static struct cached {
    struct ring_member *members;
    unsigned n;
    struct place place;
} tables[2]; /* Without and with copysets. */

static unsigned founders = RING_MEMBERS_MAX;

void scale_set_founders(unsigned count)
{
    founders = count;
}

static void *copy_of(const void *from, size_t size)
{
    return from != NULL ? memcpy(mem_alloc(MAX(size, (size_t)1)), from, size) : NULL;
}

void place_init_regions(struct place *place, const struct ring_member *members,
                        unsigned members_count, const struct place_rules *rules,
                        const struct place *current)
{
    struct cached *cached = &tables[rules->uses_copysets];
    const struct place *table = &cached->place;

    if (current != NULL || rules->regions.count > 0) {
        place_compute(place, members, members_count, rules, current);
        return;
    }
    if (table->members_count != members_count ||
        table->partitions_count != rules->partitions_count || cached->n != rules->n ||
        memcmp(cached->members, members, members_count * sizeof(*members)) != 0) {
        place_release(&cached->place);
        mem_free(cached->members);
        cached->members = copy_of(members, members_count * sizeof(*members));
        cached->n = rules->n;
        place_compute(&cached->place, members, MIN(founders, members_count), rules, NULL);
        while (table->members_count < members_count) {
            struct place before = *table;
            place_compute(&cached->place, members, before.members_count + 1, rules, &before);
            place_release(&before);
        }
    }
    size_t column = table->partitions_count * sizeof(uint16_t);
    *place = *table;
    place->replicas = copy_of(table->replicas, column * table->replicas_count);
    place->names = copy_of(table->names, table->members_count * sizeof(table->names[0]));
}
