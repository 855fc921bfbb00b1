/* quorum/env/placement.c - the replicas of each partition. */
#include "quorum/env/placement.h"

#include "base/coverage.h"
#include "base/mutant.h"
#include "quorum/env/options.h"
#include "quorum/record/tally.h"
#include "ring/slot.h"

#include <string.h>

/* Compute the effective N, R and W for the current number of replicas. */
static void update_quorum_sizes(struct env *env)
{
    env->n = (uint8_t)env->config->n;
    env->r = (uint8_t)env->config->r;
    env->w = (uint8_t)env->config->w;
    if (env->replicas_max < env->config->n) {
        env->n = env->replicas_max;
        env->r = env->w = (uint8_t)tally_majority_size(env->n);
    }
    ASSERT(env->n > 0);
    ASSERT(env->n <= QUORUM_REPLICAS_MAX);
}

/* Derive a partition's replica list from its sets: the new set, then the rest of the old one. */
static void build_replica_list(struct env *env, uint16_t partition)
{
    const struct replica_sets *sets = &env->replica_sets[partition];
    struct replica_list *list = &env->replicas[partition];

    env->newest_epoch = MAX(env->newest_epoch, sets->epoch);
    env->status_changes++;
    *list = (struct replica_list){.self = -1, .epoch = sets->epoch};
    for (unsigned i = 0; i < sets->new.count; i++) {
        list->members[i] = sets->new.members[i];
    }
    list->count = sets->new.count;
    list->new = (uint16_t)((1U << list->count) - 1);
    for (unsigned i = 0; i < sets->old.count; i++) {
        int place = replica_set_index(&sets->new, sets->old.members[i]);
        if (place < 0) {
            place = list->count++;
            list->members[place] = sets->old.members[i];
        }
        list->old |= (uint16_t)mask_of((unsigned)place);
    }
    const struct replica_set *authoritative = replica_sets_authoritative(sets);
    for (int i = 0; i < list->count; i++) {
        if (list->members[i] == env->options.self) {
            list->self = (int8_t)i;
        }
        int place = replica_set_index(authoritative, list->members[i]);
        if (place >= 0 && mask_has(sets->lost, (unsigned)place) &&
            !MUTANT(rebuild_waits_for_removed)) {
            list->lost |= (uint16_t)mask_of((unsigned)i);
        }
        if (!env->members[list->members[i]].is_remote) {
            list->local |= (uint16_t)mask_of((unsigned)i);
        }
    }
    ASSERT(list->count <= QUORUM_REPLICAS_MAX);
    ASSERT((list->new | list->old) == (1 << list->count) - 1);
}

/* Set the replicas of the first epoch, which every node computes for itself. The node supplies
 * the fallbacks later. */
static void sets_from_place(struct env *env, uint16_t partition)
{
    const struct quorum_options *options = &env->options;
    struct replica_sets *sets = &env->replica_sets[partition];

    sets->epoch = 1;
    sets->new.count = (uint8_t)place_replicas_count(options->place);
    memcpy(sets->new.members, place_replicas(options->place, partition),
           sets->new.count * sizeof(sets->new.members[0]));
    replica_set_init_quorums(&sets->new, (uint8_t)env->config->n, (uint8_t)env->config->r,
                             (uint8_t)env->config->w);
    ASSERT(replica_sets_are_valid(sets, options->members_count));
}

void placement_init(struct env *env)
{
    uint32_t partitions = env->options.partitions_count;

    env->replicas_max = (uint8_t)MIN(env->options.members_count, QUORUM_REPLICAS_MAX);
    update_quorum_sizes(env);
    env->replicas = mem_alloc_zero(partitions, sizeof(env->replicas[0]));
    env->replica_sets = mem_alloc_zero(partitions, sizeof(env->replica_sets[0]));
    env->replica_changes = 1;
    for (uint32_t p = 0; p < partitions; p++) {
        sets_from_place(env, (uint16_t)p);
        build_replica_list(env, (uint16_t)p);
    }
}

void placement_release(struct env *env)
{
    mem_free(env->replicas);
    mem_free(env->replica_sets);
}

void placement_set_racks(struct env *env, const char *const *racks)
{
    if (members_set_racks(env, racks)) {
        for (uint32_t p = 0; p < env->options.partitions_count; p++) {
            build_replica_list(env, (uint16_t)p);
        }
    }
}

uint16_t placement_region_mask(const struct env *env, uint16_t partition, uint16_t member)
{
    const struct replica_list *list = &env->replicas[partition];
    uint32_t mask = 0;

    if (!env->members[member].is_remote) {
        return list->local;
    }
    for (unsigned i = 0; i < list->count; i++) {
        const char *region = member_region(env, list->members[i]);
        if (strcmp(region, member_region(env, member)) == 0) {
            mask_add(&mask, i);
        }
    }
    return (uint16_t)mask;
}

/* Only a database with consistency quorum can count the replicas of one region. */
static bool has_regional_quorums(const struct env *env, const struct replica_list *list)
{
    return list->local != (list->new | list->old) && options_quorum_databases(env->config) != 0;
}

bool placement_keeps_regional_quorums(const struct env *env, uint16_t partition)
{
    const struct replica_list *list = &env->replicas[partition];
    unsigned count = has_regional_quorums(env, list) ? list->count : 0;

    for (unsigned i = 0; i < count; i++) {
        uint32_t region = placement_region_mask(env, partition, list->members[i]);
        if (replica_count(region & list->old) != replica_count(region & list->new)) {
            return MUTANT(only_n_compared);
        }
    }
    return true;
}

uint32_t placement_regional_sources(const struct env *env, uint16_t partition, uint32_t merged,
                                    uint32_t unable)
{
    const struct replica_list *list = &env->replicas[partition];
    uint32_t authoritative = list->old != 0 ? list->old : list->new, sources = 0;
    unsigned count = has_regional_quorums(env, list) ? list->count : 0;

    for (unsigned i = 0; i < count; i++) {
        uint32_t region = placement_region_mask(env, partition, list->members[i]);
        bool is_removed = (region & list->new) == 0 && !MUTANT(removed_region_ignored);
        bool is_own = region == list->local && !MUTANT(copy_from_any_region);
        region &= authoritative;
        struct tally majority = tally_of_majority((struct tally){.sets = {(uint16_t)region}});
        if ((is_own || is_removed) && !tally_is_met(tally_blocking(majority), merged)) {
            sources |= region;
        }
    }
    return sources & ~(merged | unable | list->lost);
}

uint16_t partition_of_key(const struct env *env, struct bytes key)
{
    return slot_partition(key_slot(key), env->options.partitions_count);
}

void placement_set_initial(struct env *env, uint16_t partition, const struct replica_sets *sets)
{
    ASSERT(!env->serving);
    ASSERT(sets->epoch == env->replica_sets[partition].epoch);
    ASSERT(replica_sets_are_valid(sets, env->options.members_count));
    COVERAGE_MARK(start_during_set_n, sets->new.count != env->replica_sets[partition].new.count);
    placement_set(env, partition, sets);
}

const struct replica_sets *placement_replica_sets(const struct env *env, uint16_t partition)
{
    ASSERT(partition < env->options.partitions_count);
    return &env->replica_sets[partition];
}

void placement_set_quorum_sizes(struct env *env, uint8_t replicas_max)
{
    ASSERT(env->config->r <= env->config->n);
    ASSERT(env->config->w <= env->config->n);
    ASSERT(replicas_max > 0);
    env->replicas_max = replicas_max;
    update_quorum_sizes(env);
}

const struct replica_set *placement_authoritative_set(const struct env *env, uint16_t partition)
{
    return replica_sets_authoritative(&env->replica_sets[partition]);
}

unsigned placement_other_copies(const struct env *env, uint16_t partition)
{
    const struct replica_set *set = placement_authoritative_set(env, partition);
    unsigned self = replica_set_index(set, env->options.self) >= 0;

    return set->count - self - (unsigned)__builtin_popcount(env->replicas[partition].lost);
}

bool placement_has_other_copy(const struct env *env, uint16_t partition)
{
    return placement_other_copies(env, partition) > 0;
}

bool placement_is_new_replica(const struct env *env, uint16_t partition)
{
    const struct replica_list *list = &env->replicas[partition];

    return list->self >= 0 && mask_has(list->new, (unsigned)list->self);
}

bool placement_is_old_replica(const struct env *env, uint16_t partition)
{
    const struct replica_list *list = &env->replicas[partition];

    return list->self >= 0 && mask_has(list->old, (unsigned)list->self);
}

void placement_set(struct env *env, uint16_t partition, const struct replica_sets *replicas)
{
    ASSERT(partition < env->options.partitions_count);
    ASSERT(replica_sets_are_valid(replicas, env->options.members_count));
    env->replica_sets[partition] = *replicas;
    env->replica_changes++;
    build_replica_list(env, partition);
}

bool placement_shrink_leaving(struct env *env, uint16_t partition,
                              const struct replica_sets *update)
{
    struct replica_sets *known = &env->replica_sets[partition];
    uint8_t before = known->leaving_count, kept = 0;

    ASSERT(update->epoch == known->epoch);
    env->status_changes++;
    for (unsigned i = 0; i < before; i++) {
        if (replica_sets_is_leaving(update, known->leaving[i])) {
            known->leaving[kept++] = known->leaving[i];
        }
    }
    known->leaving_count = kept;
    return kept != before;
}

bool placement_update(struct env *env, uint16_t partition, const struct replica_sets *update)
{
    struct replica_sets *known = &env->replica_sets[partition];

    ASSERT(update->epoch == known->epoch);
    known->fallbacks_count = update->fallbacks_count;
    memcpy(known->fallbacks, update->fallbacks, sizeof(known->fallbacks));
    if (known->lost == update->lost) {
        return false;
    }
    known->lost = update->lost;
    build_replica_list(env, partition);
    return true;
}

void partition_slots(const struct env *env, uint16_t partition, uint32_t *first, uint32_t *end)
{
    uint32_t partitions = env->options.partitions_count;

    *first = slot_partition_first(partition, partitions);
    *end = *first + SLOTS_COUNT / partitions;
    ASSERT(*end <= SLOTS_COUNT);
}
