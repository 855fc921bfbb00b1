#include "ring/change_target.h"

#include "ring/place.h"

#include <string.h>

/* Build the current table in the form that place_init accepts. Replica sets can differ in size, so
 * short sets are padded with a nameless member that matches no real one. */
static void table_of(const struct configuration *configuration, struct place *table)
{
    unsigned padding = configuration->members_count, replicas_count = 0;

    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        replicas_count = MAX(replicas_count, (unsigned)configuration->partitions[p].new.count);
    }
    *table = (struct place){
        .replicas = mem_alloc_zero((size_t)configuration->partitions_count * replicas_count,
                                   sizeof(uint16_t)),
        .names = mem_alloc_zero(padding + 1, sizeof(table->names[0])),
        .partitions_count = configuration->partitions_count,
        .members_count = padding + 1,
        .replicas_count = replicas_count,
    };
    for (unsigned m = 0; m < padding; m++) {
        memcpy(table->names[m], configuration->members[m].ring.name, sizeof(table->names[m]));
    }
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_set *set = &configuration->partitions[p].new;
        for (unsigned i = 0; i < replicas_count; i++) {
            table->replicas[(size_t)p * replicas_count + i] =
                i < set->count ? set->members[i] : (uint16_t)padding;
        }
    }
}

void change_target(const struct configuration *configuration, struct place *target)
{
    struct ring_member *ring = mem_alloc_zero(configuration->members_count, sizeof(*ring));
    uint16_t *index = mem_alloc_zero(configuration->members_count, sizeof(*index));
    unsigned count = 0;
    struct place table;

    for (uint16_t i = 0; i < configuration->members_count; i++) {
        if (configuration->members[i].status == MEMBER_ACTIVE) {
            index[count] = i;
            ring[count++] = configuration->members[i].ring;
        }
    }
    ASSERT(count > 0);
    table_of(configuration, &table);
    place_init_regions(target, ring, count, configuration->partitions_count, configuration->n,
                       &configuration->regions, &table);
    place_release(&table);
    for (size_t i = 0; i < (size_t)target->partitions_count * target->replicas_count; i++) {
        target->replicas[i] = index[target->replicas[i]];
    }
    for (size_t i = 0; i < (size_t)target->partitions_count * target->fallbacks_count; i++) {
        target->fallbacks[i] = index[target->fallbacks[i]];
    }
    mem_free(ring);
    mem_free(index);
}
