/* quorum/env/placement.c - the replicas of each partition. */
#include "quorum/env/placement.h"

#include "base/coverage.h"
#include "base/mutant.h"
#include "quorum/env/options.h"
#include "ring/slot.h"

#include <string.h>

/* Effective n, r, w for the members there are. */
static void update_quorum_sizes(struct env *env)
{
    const struct quorum_options *options = &env->options;

    env->n = options->n;
    env->r = options->r;
    env->w = options->w;
    if (env->replicas_max < options->n) {
        env->n = env->replicas_max;
        env->r = env->w = (uint8_t)(env->n / 2 + 1);
    }
    ASSERT(env->n > 0);
    ASSERT(env->n <= QUORUM_REPLICAS_MAX);
}

/* The new owners first, in order of preference, then the old ones that are none of them. */
static void holders_fill(struct env *env, uint16_t partition)
{
    const struct replica_sets *owners = &env->replica_sets[partition];
    struct replica_list *holders = &env->replicas[partition];

    env->newest_epoch = MAX(env->newest_epoch, owners->epoch);
    *holders = (struct replica_list){.self = -1, .epoch = owners->epoch};
    for (unsigned i = 0; i < owners->new.count; i++) {
        holders->members[i] = owners->new.members[i];
    }
    holders->count = owners->new.count;
    holders->new = (uint16_t)((1U << holders->count) - 1);
    for (unsigned i = 0; i < owners->old.count; i++) {
        int place = replica_set_index(&owners->new, owners->old.members[i]);
        if (place < 0) {
            place = holders->count++;
            holders->members[place] = owners->old.members[i];
        }
        holders->old |= (uint16_t)(1U << place);
    }
    const struct replica_set *knowing = replica_sets_authoritative(owners);
    for (int i = 0; i < holders->count; i++) {
        if (holders->members[i] == env->options.self) {
            holders->self = (int8_t)i;
        }
        int place = replica_set_index(knowing, holders->members[i]);
        bool lost =
            place >= 0 && (owners->lost >> place & 1) != 0 && !MUTANT(rebuild_waits_for_removed);
        holders->lost |= (uint16_t)(lost << i);
    }
}

/* Before any configuration was chosen: the table that every node computes for itself. */
static void owners_from_place(struct env *env, uint16_t partition)
{
    const struct quorum_options *options = &env->options;
    struct replica_sets *owners = &env->replica_sets[partition];
    unsigned count;

    owners->epoch = 1;
    owners->new.count = (uint8_t)place_replicas_count(options->place);
    memcpy(owners->new.members, place_replicas(options->place, partition),
           owners->new.count * sizeof(owners->new.members[0]));
    replica_set_init_quorums(&owners->new, options->n, options->r, options->w);
    const uint16_t *fallbacks = place_fallbacks(options->place, partition, &count);
    owners->fallbacks_count = (uint8_t)count;
    memcpy(owners->fallbacks, fallbacks, count * sizeof(fallbacks[0]));
    ASSERT(replica_sets_are_valid(owners, options->members_count));
}

void placement_init(struct env *env)
{
    uint32_t partitions = env->options.partitions_count;

    _Static_assert((int)REPLICAS_FALLBACKS_MAX >= (int)PLACE_FALLBACKS_MAX, "all of them fit");
    env->replicas_max = (uint8_t)MIN(env->options.members_count, QUORUM_REPLICAS_MAX);
    update_quorum_sizes(env);
    env->replicas = mem_alloc_zero(partitions, sizeof(env->replicas[0]));
    env->replica_sets = mem_alloc_zero(partitions, sizeof(env->replica_sets[0]));
    env->replica_changes = 1;
    for (uint32_t p = 0; p < partitions; p++) {
        owners_from_place(env, (uint16_t)p);
        holders_fill(env, (uint16_t)p);
    }
}

void placement_release(struct env *env)
{
    mem_free(env->replicas);
    mem_free(env->replica_sets);
}

uint16_t partition_of_key(const struct env *env, struct bytes key)
{
    return slot_partition(key_slot(key), env->options.partitions_count);
}

void placement_set_initial(struct env *env, uint16_t partition, const struct replica_sets *owners)
{
    ASSERT(!env->serving);
    ASSERT(owners->epoch == env->replica_sets[partition].epoch);
    ASSERT(replica_sets_are_valid(owners, env->options.members_count));
    COVERAGE_MARK(start_during_set_n, owners->new.count != env->replica_sets[partition].new.count);
    env->replica_sets[partition] = *owners;
    holders_fill(env, partition);
}

const struct replica_sets *placement_replica_sets(const struct env *env, uint16_t partition)
{
    ASSERT(partition < env->options.partitions_count);
    return &env->replica_sets[partition];
}

void placement_set_quorum_sizes(struct env *env, uint8_t n, uint8_t r, uint8_t w,
                                uint8_t owners_max)
{
    ASSERT(r <= n);
    ASSERT(w <= n);
    ASSERT(owners_max > 0);
    env->replicas_max = owners_max;
    env->options.n = n;
    env->options.r = r;
    env->options.w = w;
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
    const struct replica_list *holders = &env->replicas[partition];

    return holders->self >= 0 && (holders->new >> holders->self & 1) != 0;
}

bool placement_is_old_replica(const struct env *env, uint16_t partition)
{
    const struct replica_list *holders = &env->replicas[partition];

    return holders->self >= 0 && (holders->old >> holders->self & 1) != 0;
}

void placement_set(struct env *env, uint16_t partition, const struct replica_sets *replicas)
{
    env->replica_sets[partition] = *replicas;
    env->replica_changes++;
    holders_fill(env, partition);
}

bool placement_shrink_leaving(struct env *env, uint16_t partition,
                              const struct replica_sets *update)
{
    struct replica_sets *known = &env->replica_sets[partition];
    uint8_t before = known->leaving_count, kept = 0;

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

    known->fallbacks_count = update->fallbacks_count;
    memcpy(known->fallbacks, update->fallbacks, sizeof(known->fallbacks));
    if (known->lost == update->lost) {
        return false;
    }
    known->lost = update->lost;
    holders_fill(env, partition);
    return true;
}

void partition_slots(const struct env *env, uint16_t partition, uint32_t *first, uint32_t *end)
{
    uint32_t partitions = env->options.partitions_count;

    *first = slot_partition_first(partition, partitions);
    *end = *first + SLOTS_COUNT / partitions;
}
