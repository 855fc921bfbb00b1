/* txn/commit/absence.c - identifies the delete that made a key absent, for WATCH. */
#include "txn/commit/absence.h"

#include "base/hash.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/key.h"
#include "quorum/vnode/vnodes.h"

enum { SLOTS = 32768 };

/* The last tombstone that was collected among the keys of one slot of the table. */
struct txn_absence_slot {
    uint64_t hash;
    struct rank rank;
    uint64_t collected_ns;
    /* When the tombstone that this key has displaced was collected; 0: none. */
    uint64_t evicted_ns;
};

static uint64_t hash_of(const struct txn_absences *absences, struct bytes key)
{
    return hash_seeded(key, absences->env->options.hash_seed);
}

static void on_collected(void *context, struct bytes key, const struct version *version,
                         int64_t wall_ms)
{
    struct txn_absences *absences = context;
    struct rank rank = rank_of(version);

    /* Only the deletes that WATCH must notice are remembered. A tombstone of the lowest rank has
     * deleted nothing. A tombstone that stands for a flush (VERSION_IMPLIED) can be on a key that
     * was absent already, and would fail an EXEC although that key has not changed. */
    if (key_is_internal(key) || key_is_range_tombstone(key) ||
        (version->flags & VERSION_IMPLIED) != 0 || rank_compare(rank, RANK_BOTTOM) <= 0) {
        return;
    }
    if (absences->slots == NULL) {
        absences->slots = mem_alloc_zero(SLOTS, sizeof(absences->slots[0]));
    }
    /* A flush counts from its own time, so its long sweep fails no later WATCH of other keys. */
    const struct now now = absences->env->now;
    uint64_t age_ms = (uint64_t)MAX(now.wall_ms - wall_ms, (int64_t)0);
    uint64_t at_ns = age_ms < now.ns / NS_PER_MS ? now.ns - age_ms * NS_PER_MS : 1;
    uint64_t hash = hash_of(absences, key);
    struct txn_absence_slot *slot = &absences->slots[hash % SLOTS];
    if (slot->hash != hash) {
        *slot = (struct txn_absence_slot){.hash = hash,
                                          .evicted_ns = MAX(slot->evicted_ns, slot->collected_ns)};
    }
    slot->rank = rank_max(slot->rank, rank);
    slot->collected_ns = MAX(slot->collected_ns, at_ns);
}

static void forget_partition(void *context, uint16_t partition)
{
    struct txn_absences *absences = context;

    ASSERT(partition < absences->env->options.partitions_count);
    if (absences->vnodes->partitions[partition].vector.count > 0) {
        absences->since_ns[partition] = absences->env->now.ns;
    }
}

void txn_absences_serve(struct txn_absences *absences)
{
    for (uint32_t i = 0; i < absences->env->options.partitions_count; i++) {
        forget_partition(absences, (uint16_t)i);
    }
}

/* Return the latest time that any member's wall clock can have shown at `at_ns`; 0 stays 0. */
static int64_t latest_wall_ms(const struct env *env, uint64_t at_ns)
{
    int64_t age_ms = (int64_t)((env->now.ns - MIN(at_ns, env->now.ns)) / NS_PER_MS);

    return at_ns == 0 ? 0 : env->now.wall_ms - age_ms + env->config->max_clock_drift_ms;
}

void txn_absences_describe(const struct txn_absences *absences, const struct object *object,
                           struct txn_record *record)
{
    const struct env *env = absences->env;
    struct rank rank = RANK_BOTTOM;

    ASSERT(!record->live);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if ((version->flags & VERSION_IMPLIED) == 0) {
            rank = rank_max(rank, rank_of(version));
        }
    }
    record->collected_ms = INT64_MAX;
    if (rank_compare(rank, RANK_BOTTOM) == 0) {
        uint64_t hash = hash_of(absences, record->key);
        uint64_t since_ns = absences->since_ns[partition_of_key(env, record->key)];
        const struct txn_absence_slot slot =
            absences->slots != NULL ? absences->slots[hash % SLOTS] : (struct txn_absence_slot){0};
        bool known = slot.hash == hash && slot.collected_ns > since_ns;
        rank = known ? slot.rank : (struct rank){0};
        record->collected_ms =
            latest_wall_ms(env, known ? slot.collected_ns : MAX(slot.evicted_ns, since_ns));
    }
    record->stamp = txn_stamp_absent(
        &(struct txn_stamp){rank.timestamp, rank.origin, rank.revision, 0}, env->now.wall_ms);
}

void txn_absences_init(struct txn_absences *absences, struct vnodes *vnodes)
{
    *absences = (struct txn_absences){.env = vnodes->env, .vnodes = vnodes};
    absences->since_ns = mem_alloc_zero(vnodes->env->options.partitions_count, sizeof(uint64_t));
    vnodes_observe(vnodes, (struct vnode_observer){.context = absences,
                                                   .on_collected = on_collected,
                                                   .on_rebuilt = forget_partition});
}

void txn_absences_release(struct txn_absences *absences)
{
    mem_free(absences->slots);
    mem_free(absences->since_ns);
}
