/* quorum/record/tally.c - decides whether a set of replicas is a quorum: R or W of the N. */
#include "quorum/record/tally.h"

#include "base/mutant.h"

struct tally tally_of_count(struct tally tally, unsigned count)
{
    for (unsigned i = 0; i < 2; i++) {
        tally.needed[i] = (uint8_t)MIN(count, replica_count(tally.sets[i]));
    }
    return tally;
}

struct tally tally_of_as_many(struct tally tally, uint32_t mask)
{
    for (unsigned i = 0; i < 2; i++) {
        tally.needed[i] = (uint8_t)replica_count(tally.sets[i] & mask);
    }
    return tally;
}

struct tally tally_of_majority(struct tally tally)
{
    for (unsigned i = 0; i < 2; i++) {
        unsigned size = replica_count(tally.sets[i]);
        tally.needed[i] = (uint8_t)(size > 0 ? tally_majority_size(size) : 0);
    }
    return tally;
}

struct tally tally_of_authoritative_majority(const struct replica_list *list)
{
    return tally_of_majority((struct tally){.sets = {list->old != 0 ? list->old : list->new}});
}

struct tally tally_blocking(struct tally tally)
{
    for (unsigned i = 0; i < 2; i++) {
        if (tally.sets[i] != 0) {
            tally.needed[i] = (uint8_t)(replica_count(tally.sets[i]) - tally.needed[i] + 1);
        }
    }
    return tally;
}

struct tally tally_in_region(struct tally global, uint32_t region, unsigned count)
{
    for (unsigned i = 0; i < 2; i++) {
        unsigned size = replica_count(global.sets[i] & region);
        if (size > 0) {
            global.sets[i] &= MUTANT(region_counts_any_replica) ? UINT16_MAX : (uint16_t)region;
            global.needed[i] = (uint8_t)(count == 0 ? tally_majority_size(size) : MIN(count, size));
        }
    }
    return global;
}

struct tally tally_of_regional_read(struct tally global, const struct replica_sets *sets,
                                    uint32_t region, unsigned count)
{
    bool needs_all = replica_sets_are_recovering(sets) && !MUTANT(region_recovers_by_majority);

    return tally_in_region(global, region, needs_all ? REPLICA_SET_MAX : count);
}

struct tally tally_with_region(struct tally global, uint32_t region)
{
    for (unsigned i = 0; i < 2; i++) {
        unsigned size = replica_count(global.sets[i] & region);
        if (size > 0 && !MUTANT(region_flush_any_quorum)) {
            unsigned needed = replica_count(global.sets[i]) - (size - 1) / 2;
            global.needed[i] = (uint8_t)MAX(global.needed[i], needed);
        }
    }
    return global;
}

struct tally tally_sloppy(struct tally need, uint32_t ready, uint32_t copies, unsigned fallbacks)
{
    for (unsigned i = 0; i < 2; i++) {
        unsigned available = replica_count(ready & need.sets[i]) + fallbacks;
        unsigned outside = replica_count(copies & tally_members(need) & ~(uint32_t)need.sets[i]);
        if (available < need.needed[i]) {
            unsigned stand_ins = MIN(need.needed[i] - available, outside);
            need.needed[i] = (uint8_t)(need.needed[i] - stand_ins);
        }
    }
    return need;
}

struct tally_count tally_count(struct tally tally, uint32_t mask, unsigned spare)
{
    struct tally_count count = {0};

    for (unsigned i = 0; i < 2 && tally.sets[i] != 0 && count.got >= count.needed; i++) {
        count.needed = tally.needed[i];
        count.got = MIN(replica_count(mask & tally.sets[i]) + spare, replica_count(tally.sets[i]));
    }
    return count;
}

bool tally_is_possible(struct tally tally, uint32_t mask, unsigned spare)
{
    if (spare == 0) {
        return tally_is_met(tally, mask);
    }
    struct tally_count count = tally_count(tally, mask, spare);
    return count.got >= count.needed;
}

/* Return how many of the sets contain `bit` and still need a replica beyond `chosen`. */
static unsigned sets_needing(struct tally tally, uint32_t chosen, uint32_t bit)
{
    unsigned count = 0;

    ASSERT((chosen & bit) == 0);
    for (unsigned i = 0; i < 2; i++) {
        uint32_t set = tally.sets[i];
        count += (bit & set) != 0 && replica_count(chosen & set) < tally.needed[i];
    }
    return count;
}

uint32_t tally_choose(struct tally tally, uint32_t chosen, uint32_t candidates, unsigned start)
{
    uint32_t added = 0;

    ASSERT(tally_members(tally) != 0);
    unsigned count = 32 - (unsigned)__builtin_clz(tally_members(tally));
    candidates &= ~chosen;
    for (unsigned sets = tally.sets[1] != 0 ? 2 : 1; sets > 0; sets--) {
        for (unsigned i = 0; i < count; i++) {
            unsigned replica = (start + i) % count;
            if (mask_has(candidates, replica) && !mask_has(added, replica) &&
                sets_needing(tally, chosen | added, mask_of(replica)) >= sets) {
                mask_add(&added, replica);
            }
        }
    }
    return added;
}

uint32_t tally_translate(uint32_t mask, const struct replica_list *before,
                         const struct replica_list *now)
{
    uint32_t moved = 0;

    for (unsigned i = 0; i < before->count; i++) {
        if (!mask_has(mask, i)) {
            continue;
        }
        for (unsigned j = 0; j < now->count; j++) {
            if (before->members[i] == now->members[j]) {
                mask_add(&moved, j);
            }
        }
    }
    return moved;
}
