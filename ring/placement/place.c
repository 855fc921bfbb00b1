#include "ring/placement/place.h"

#include "ring/placement/adjust.h"
#include "ring/placement/direct.h"
#include "ring/placement/layout.h"
#include "ring/placement/plan.h"

#include <string.h>

enum { COPYSETS_MEMBERS_MIN = 6 }; /* In a smaller cluster, no member has over four partners. */

/* Choose the replicas of all partitions. `is_full` is NULL, or has the plan's order. */
static void run_plan(struct plan *plan, bool uses_copysets, const bool *is_full,
                     const struct place *current)
{
    plan->has_copysets =
        uses_copysets && plan->replicas_count > 1 &&
        plan->members_count >= MAX(2 * plan->replicas_count, (unsigned)COPYSETS_MEMBERS_MIN);

    if (current != NULL) {
        plan_keep(plan, current);
    }
    if (is_full != NULL) {
        direct_plan(plan, is_full);
    } else if (plan->has_copysets && (current == NULL || !current->uses_copysets)) {
        layout_plan(plan);
    }
    if (plan->has_copysets && !plan_is_complete(plan)) {
        adjust_plan(plan);
    }
    plan_fill(plan);
    plan_balance(plan);
    plan_balance_primaries(plan);
}

/* Place `n` replicas regardless of regions. */
static void place_members(struct place *place, const struct ring_member *members,
                          unsigned members_count, const struct place_rules *rules, unsigned n,
                          const struct place *current)
{
    uint32_t partitions_count = rules->partitions_count;
    struct ring_member *storing = mem_alloc_zero(members_count, sizeof(*storing));
    uint16_t *index = mem_alloc_zero(members_count, sizeof(*index));
    unsigned storing_count = 0;
    struct plan plan;

    for (unsigned m = 0; m < members_count; m++) {
        if (members[m].weight > 0) {
            index[storing_count] = (uint16_t)m;
            storing[storing_count++] = members[m];
        }
    }
    plan_init(&plan, storing, storing_count, partitions_count, n);
    plan.budget = rules->budget;
    bool *is_full = NULL;
    if (rules->is_full != NULL) {
        is_full = mem_alloc_zero(storing_count, sizeof(*is_full));
        for (unsigned m = 0; m < storing_count; m++) {
            is_full[m] = rules->is_full[index[plan.members[m] - storing]];
        }
    }
    run_plan(&plan, rules->uses_copysets, is_full, current);
    mem_free(is_full);

    size_t vnodes = (size_t)partitions_count * plan.replicas_count;
    *place = (struct place){
        .replicas = mem_alloc_zero(vnodes, sizeof(uint16_t)),
        .names = mem_alloc_zero(members_count, sizeof(place->names[0])),
        .partitions_count = partitions_count,
        .members_count = members_count,
        .replicas_count = plan.replicas_count,
        .uses_copysets = rules->uses_copysets,
    };
    for (size_t i = 0; i < vnodes; i++) {
        place->replicas[i] = index[plan.members[plan.replicas[i]] - storing];
    }
    for (unsigned m = 0; m < members_count; m++) {
        memcpy(place->names[m], members[m].name, sizeof(place->names[m]));
    }
    plan_release(&plan);
    mem_free(index);
    mem_free(storing);
}

void place_init(struct place *place, const struct ring_member *members, unsigned members_count,
                uint32_t partitions_count, unsigned n, const struct place *current)
{
    place_members(place, members, members_count,
                  &(struct place_rules){.partitions_count = partitions_count}, n, current);
}

/* Place the replicas of one region. Return false, leaving *place untouched, if it has no member. */
static bool place_region(struct place *place, const struct ring_member *members,
                         unsigned members_count, const struct place_rules *rules,
                         const struct region_count *region, const struct place *current)
{
    struct ring_member *local = mem_alloc_zero(members_count, sizeof(*local));
    bool has_member = false;

    for (unsigned m = 0; m < members_count; m++) {
        local[m] = members[m];
        if (!bytes_equal(region_of(members[m].rack), bytes_of(region->name))) {
            local[m].weight = 0;
        }
        has_member = has_member || local[m].weight > 0;
    }
    if (has_member) {
        place_members(place, local, members_count, rules, region->n, current);
    }
    mem_free(local);
    return has_member;
}

void place_init_regions(struct place *place, const struct ring_member *members,
                        unsigned members_count, const struct place_rules *rules,
                        const struct place *current)
{
    uint32_t partitions_count = rules->partitions_count;
    struct place parts[REGION_REPLICAS_MAX];
    unsigned count = 0, total = 0;

    for (unsigned i = 0; i < rules->regions.count; i++) {
        if (place_region(&parts[count], members, members_count, rules, &rules->regions.items[i],
                         current)) {
            total += parts[count++].replicas_count;
        }
    }
    if (count == 0) {
        place_members(place, members, members_count, rules, rules->n, current);
        return;
    }
    uint16_t *replicas = mem_alloc_zero((size_t)partitions_count * total, sizeof(uint16_t));
    size_t at = 0;
    for (uint32_t p = 0; p < partitions_count; p++) {
        for (unsigned turn = 0; turn < total * count; turn++) {
            const struct place *part = &parts[(p + turn) % count];
            if (turn / count < part->replicas_count) {
                replicas[at++] = place_replicas(part, p)[turn / count];
            }
        }
    }
    ASSERT(at == (size_t)partitions_count * total);
    *place = parts[0];
    mem_free(place->replicas);
    place->replicas = replicas;
    place->replicas_count = total;
    for (unsigned i = 1; i < count; i++) {
        place_release(&parts[i]);
    }
}

void place_release(struct place *place)
{
    mem_free(place->replicas);
    mem_free(place->names);
    *place = (struct place){0};
}

unsigned place_replicas_count(const struct place *place)
{
    return place->replicas_count;
}

const uint16_t *place_replicas(const struct place *place, uint32_t partition)
{
    ASSERT(partition < place->partitions_count);
    return &place->replicas[(size_t)partition * place->replicas_count];
}

int place_index_of(const struct place *place, uint32_t partition, unsigned member)
{
    const uint16_t *replicas = place_replicas(place, partition);

    for (unsigned i = 0; i < place->replicas_count; i++) {
        if (replicas[i] == member) {
            return (int)i;
        }
    }
    return -1;
}

bool place_is_replica(const struct place *place, uint32_t partition, unsigned member)
{
    return place_index_of(place, partition, member) >= 0;
}

void place_loads(const struct place *place, uint32_t *loads, uint32_t *primaries)
{
    memset(loads, 0, place->members_count * sizeof(loads[0]));
    if (primaries != NULL) {
        memset(primaries, 0, place->members_count * sizeof(primaries[0]));
    }
    for (uint32_t p = 0; p < place->partitions_count; p++) {
        const uint16_t *replicas = place_replicas(place, p);
        ASSERT(place->replicas_count > 0);
        for (unsigned i = 0; i < place->replicas_count; i++) {
            ASSERT(replicas[i] < place->members_count);
            loads[replicas[i]]++;
        }
        if (primaries != NULL) {
            primaries[replicas[0]]++;
        }
    }
}
