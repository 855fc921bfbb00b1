#include "ring/membership/change_target.h"

#include "base/fiber.h"
#include "base/hash.h"
#include "ring/placement/fair_share.h"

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
        .uses_copysets = configuration->settled_uses_copysets,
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

/* `is_full` is NULL for the usual target. For a direct one, it has an entry for each member. */
static void compute_target(const struct configuration *configuration, const bool *is_full,
                           struct place_budget *budget, struct place *target)
{
    struct ring_member *ring = mem_alloc_zero(configuration->members_count, sizeof(*ring));
    uint16_t *index = mem_alloc_zero(configuration->members_count, sizeof(*index));
    bool active_is_full[CONFIGURATION_MEMBERS_MAX];
    unsigned count = 0;
    struct place table;

    for (uint16_t i = 0; i < configuration->members_count; i++) {
        if (configuration->members[i].status == MEMBER_ACTIVE) {
            index[count] = i;
            active_is_full[count] = is_full != NULL && is_full[i];
            ring[count++] = configuration->members[i].ring;
        }
    }
    ASSERT(count > 0);
    table_of(configuration, &table);
    const struct place_rules rules = {.partitions_count = configuration->partitions_count,
                                      .n = configuration->n,
                                      .regions = configuration->regions,
                                      .uses_copysets = configuration->uses_copysets,
                                      .is_full = is_full != NULL ? active_is_full : NULL,
                                      .budget = budget};
    place_init_regions(target, ring, count, &rules, &table);
    place_release(&table);
    for (size_t i = 0; i < (size_t)target->partitions_count * target->replicas_count; i++) {
        target->replicas[i] = index[target->replicas[i]];
    }
    mem_free(ring);
    mem_free(index);
}

/* Return a digest, which is never 0, of all that the planner reads besides the current table and
 * the disks. It is even for a direct target. */
static uint64_t digest_input(const struct configuration *configuration, bool is_direct)
{
    struct buf text;

    buf_init(&text, SIZE_MAX);
    buf_printf(&text, "%d %u", configuration->uses_copysets, configuration->n);
    for (unsigned i = 0; i < configuration->regions.count; i++) {
        const struct region_count *region = &configuration->regions.items[i];
        buf_printf(&text, " %s=%u", region->name, region->n);
    }
    for (unsigned i = 0; i < configuration->members_count; i++) {
        const struct ring_member *member = &configuration->members[i].ring;
        if (configured_member_stores(&configuration->members[i])) {
            buf_printf(&text, "\n%u %s %s %u", i, member->name, member->rack, member->weight);
        }
    }
    uint64_t digest = hash_xxh3(buf_bytes(&text));
    buf_release(&text);
    return is_direct ? (digest | 1) << 1 : digest | 1;
}

static bool record_is_direct(const struct configuration *configuration)
{
    return configuration->target_digest != 0 && configuration->target_digest % 2 == 0;
}

/* Add to counts[m] the moves to member m that have yet to begin for `target`. Return their sum. */
static uint32_t count_pending(const struct configuration *configuration, const struct place *target,
                              uint32_t *counts)
{
    uint32_t sum = 0;

    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const uint16_t *replicas = place_replicas(target, p);
        for (unsigned i = 0; i < target->replicas_count; i++) {
            if (!configured_set_has(&configuration->partitions[p].new, replicas[i])) {
                counts[replicas[i]]++;
                sum++;
            }
        }
    }
    return sum;
}

/* The record comes from a peer or from the disk. If it named a member that is leaving, that member
 * could be retired, and the next configuration would be malformed. */
static bool record_holds(const struct configuration *configuration)
{
    bool holds = configuration->target_digest ==
                 digest_input(configuration, record_is_direct(configuration));

    for (uint32_t p = 0; p < configuration->partitions_count && holds; p++) {
        const struct configured_set *set = &configuration->partitions[p].target;
        for (unsigned i = 0; i < set->count && holds; i++) {
            holds = configured_member_stores(&configuration->members[set->members[i]]);
        }
    }
    return holds;
}

static void target_init(struct place *target, uint32_t partitions_count, unsigned replicas_count)
{
    *target = (struct place){
        .replicas = mem_alloc_zero(partitions_count, replicas_count * sizeof(uint16_t)),
        .partitions_count = partitions_count,
        .replicas_count = replicas_count,
    };
}

/* -- Planning in slices. */

enum { STACK_SIZE = 1024 * 1024 }; /* A path through all members is followed recursively. */

struct planning {
    struct fiber *fiber;
    struct place_budget budget;
    struct configuration input;
    bool *is_full; /* Owned; as for compute_target. */
    struct planned result;
    bool is_done;
};

/* Return a digest, which is never 0, of all that compute_target reads. */
static uint64_t digest_input_and_table(const struct configuration *configuration,
                                       const bool *is_full)
{
    struct place table;

    table_of(configuration, &table);
    uint64_t disks = 0;
    if (is_full != NULL) {
        disks = hash_xxh3((struct bytes){(const uint8_t *)is_full, configuration->members_count});
    }
    const uint64_t rest[] = {digest_input(configuration, is_full != NULL), disks,
                             table.uses_copysets, table.members_count, table.replicas_count};
    size_t size = sizeof(uint16_t) * table.partitions_count * table.replicas_count;
    uint64_t digest = hash_xxh3_2((struct bytes){(const uint8_t *)rest, sizeof(rest)},
                                  (struct bytes){(const uint8_t *)table.replicas, size});
    place_release(&table);
    return digest | 1;
}

static void end_slice(struct place_budget *budget)
{
    fiber_suspend(CONTAINER_OF(budget, struct planning, budget)->fiber);
}

static void run_planning(void *context)
{
    struct planning *planning = context;

    compute_target(&planning->input, planning->is_full, &planning->budget,
                   &planning->result.target);
    planning->is_done = true;
    fiber_suspend(planning->fiber);
}

static struct planning *planning_new(const struct configuration *configuration, const bool *is_full,
                                     uint64_t digest)
{
    struct planning *planning = mem_alloc_zero(1, sizeof(*planning));

    planning->fiber = fiber_new(STACK_SIZE, run_planning, planning);
    planning->budget.on_exhausted = end_slice;
    planning->result.digest = digest;
    configuration_copy(&planning->input, configuration, 0);
    if (is_full != NULL) {
        size_t size = configuration->members_count * sizeof(*is_full);
        planning->is_full = memcpy(mem_alloc(size), is_full, size);
    }
    return planning;
}

static void run_slice(struct planner *planner)
{
    struct planning *planning = planner->running;

    ASSERT(planner->slice_work > 0);
    planning->budget.work_left = planner->slice_work;
    fiber_resume(planning->fiber);
    if (planning->is_done) {
        place_release(&planner->results[planner->oldest].target);
        planner->results[planner->oldest] = planning->result;
        planner->oldest = (planner->oldest + 1) % PLANNER_RESULTS_MAX;
        planner->running = NULL;
        fiber_free(planning->fiber);
        configuration_release(&planning->input);
        mem_free(planning->is_full);
        mem_free(planning);
    }
}

static bool copy_result(const struct planner *planner, uint64_t digest, struct place *target)
{
    for (unsigned i = 0; i < PLANNER_RESULTS_MAX; i++) {
        const struct place *found = &planner->results[i].target;
        if (planner->results[i].digest == digest) {
            target_init(target, found->partitions_count, found->replicas_count);
            memcpy(target->replicas, found->replicas,
                   sizeof(uint16_t) * found->partitions_count * found->replicas_count);
            return true;
        }
    }
    return false;
}

/* The caller that started the running computation may not call again. Every call therefore
 * continues that computation, even if it needs another target. */
static bool plan_in_slices(const struct configuration *configuration, const bool *is_full,
                           struct planner *planner, struct place *target)
{
    if (planner == NULL) {
        compute_target(configuration, is_full, NULL, target);
        return true;
    }
    uint64_t digest = digest_input_and_table(configuration, is_full);
    if (copy_result(planner, digest, target)) {
        return true;
    }
    if (planner->running == NULL) {
        planner->running = planning_new(configuration, is_full, digest);
    }
    run_slice(planner);
    bool is_ready = copy_result(planner, digest, target);
    planner->deferrals += !is_ready;
    return is_ready;
}

void planner_release(struct planner *planner)
{
    while (planner->running != NULL) {
        run_slice(planner);
    }
    for (unsigned i = 0; i < PLANNER_RESULTS_MAX; i++) {
        place_release(&planner->results[i].target);
    }
    *planner = (struct planner){0};
}

/* -- The target and the shares. */

/* Return whether a direct target has moves to begin, and none of them leads to a full member. */
static bool can_continue(const struct configuration *configuration, const struct place *target,
                         const uint32_t *room)
{
    uint32_t pending[CONFIGURATION_MEMBERS_MAX] = {0};

    if (count_pending(configuration, target, pending) == 0) {
        return false;
    }
    for (unsigned m = 0; m < configuration->members_count; m++) {
        if (pending[m] > 0 && room != NULL && room[m] == 0) {
            return false;
        }
    }
    return true;
}

/* Set *target to the recorded target. Return false, with nothing to free, if none holds. */
static bool read_record(const struct configuration *configuration, const uint32_t *room,
                        struct place *target)
{
    if (!record_holds(configuration)) {
        return false;
    }
    unsigned count = configuration->partitions[0].target.count;
    target_init(target, configuration->partitions_count, count);
    for (size_t p = 0; p < configuration->partitions_count; p++) {
        memcpy(&target->replicas[p * count], configuration->partitions[p].target.members,
               count * sizeof(uint16_t));
    }
    if (record_is_direct(configuration) && !can_continue(configuration, target, room)) {
        place_release(target);
        return false;
    }
    return true;
}

/* Return whether the usual target in `fitted` must give way to a direct one. If so, also decide
 * whether the change must still wait for the usual one afterwards. */
static bool needs_direct(const struct configuration *configuration, const uint32_t *room,
                         struct fitted_target *fitted)
{
    uint32_t pending[CONFIGURATION_MEMBERS_MAX] = {0};
    uint32_t copies = count_pending(configuration, &fitted->table, pending);
    bool is_reshaping = configuration->uses_copysets && !configuration->settled_uses_copysets;
    bool fits = true, has_joiner = false, is_awaited = is_reshaping;

    for (unsigned m = 0; m < configuration->members_count; m++) {
        const struct configured_member *member = &configuration->members[m];
        fits &= pending[m] <= room[m];
        has_joiner |= configured_member_is_new(member);
        if (configured_member_stores(member)) {
            bool must_grow = member->ring.weight > member->settled;
            bool must_shrink = member->ring.weight < member->settled;
            is_awaited |= must_shrink || (must_grow && pending[m] > room[m]);
        }
    }
    /* Reshaping changes no load, so a direct target would do nothing for it. */
    if (fits || (is_reshaping && !has_joiner)) {
        return false;
    }
    fitted->awaited_copies = is_awaited ? copies : 0;
    return true;
}

bool change_target_fit(const struct configuration *configuration, const uint32_t *room,
                       struct planner *planner, struct fitted_target *target)
{
    struct fitted_target fitted = {0};

    if (read_record(configuration, room, &fitted.table)) {
        fitted.is_direct = record_is_direct(configuration);
    } else if (!plan_in_slices(configuration, NULL, planner, &fitted.table)) {
        return false;
    }
    if (room != NULL && !fitted.is_direct && needs_direct(configuration, room, &fitted)) {
        bool is_full[CONFIGURATION_MEMBERS_MAX] = {false};
        for (unsigned m = 0; m < configuration->members_count; m++) {
            is_full[m] = room[m] == 0;
        }
        place_release(&fitted.table);
        fitted.is_direct = true;
        if (planner != NULL) {
            planner->shortages++;
        }
        if (!plan_in_slices(configuration, is_full, planner, &fitted.table)) {
            return false;
        }
    }
    *target = fitted;
    return true;
}

bool change_target(const struct configuration *configuration, struct planner *planner,
                   struct place *target)
{
    struct fitted_target fitted;

    if (!change_target_fit(configuration, NULL, planner, &fitted)) {
        return false;
    }
    *target = fitted.table;
    return true;
}

void change_target_record(struct configuration *configuration, const struct fitted_target *target)
{
    const struct place *table = &target->table;

    ASSERT(table->replicas_count <= CONFIGURATION_REPLICAS_MAX);
    configuration->target_digest = digest_input(configuration, target->is_direct);
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        struct configured_set *set = &configuration->partitions[p].target;
        *set = (struct configured_set){.count = (uint8_t)table->replicas_count};
        memcpy(set->members, place_replicas(table, p), set->count * sizeof(uint16_t));
    }
}

/* Write to `fair` the fair shares of `n` replicas among the members of `region`, or among all
 * members if that is NULL. Return the number of these members. */
static unsigned share_among(const struct configuration *configuration, const char *region,
                            unsigned n, uint32_t *fair)
{
    const struct ring_member *members[CONFIGURATION_MEMBERS_MAX] = {NULL};
    uint16_t indexes[CONFIGURATION_MEMBERS_MAX];
    unsigned count = 0;
    struct fair_share share;

    ASSERT(configuration->members_count <= CONFIGURATION_MEMBERS_MAX);
    for (uint16_t i = 0; i < configuration->members_count; i++) {
        if (configured_member_stores_in(&configuration->members[i], region)) {
            indexes[count] = i;
            members[count++] = &configuration->members[i].ring;
        }
    }
    fair_share_init(&share, members, count, configuration->partitions_count, MIN(n, count));
    for (unsigned m = 0; m < count; m++) {
        fair[indexes[m]] = share.high[m];
    }
    fair_share_release(&share);
    return count;
}

unsigned change_target_shares(const struct configuration *configuration, uint32_t *fair)
{
    const struct region_counts regions = configuration_attainable_regions(configuration);
    unsigned count = 0;

    for (unsigned i = 0; i < regions.count; i++) {
        count += share_among(configuration, regions.items[i].name, regions.items[i].n, fair);
    }
    return count > 0 ? count : share_among(configuration, NULL, configuration->n, fair);
}

int change_target_find_small_share(const struct configuration *configuration, uint32_t *share)
{
    uint32_t fair[CONFIGURATION_MEMBERS_MAX] = {0};
    uint32_t least = MIN(configuration->partitions_count, (uint32_t)CHANGE_TARGET_SHARE_MIN);
    int found = -1;

    (void)change_target_shares(configuration, fair);
    for (int i = 0; i < configuration->members_count; i++) {
        if (fair[i] > 0 && fair[i] < least) {
            *share = least = fair[i];
            found = i;
        }
    }
    return found;
}
