/* quorum/record/tally.h - decides whether a set of replicas is a quorum: R or W of the N.
 *
 * A replica mask has bit i set for replica i of the partition's struct replica_list. While a
 * partition moves, it has a new and an old replica set, and a quorum is needed in both
 * (model/move_model.py). Pure; owns no memory.
 *
 * Every quorum of replicas is counted here: a caller collects a mask, builds a struct tally, and
 * asks tally_is_met. A mask cannot count a replica twice, and a tally ignores the members outside
 * its sets. For voters that are in no replica list, tally_of_list numbers them by their position.
 */
#pragma once

#include "quorum/record/replicas.h"

/* A quorum. Index 0 of each pair is for the new replica set, and index 1 for the old one. */
struct tally {
    uint16_t sets[2];  /* Replica masks. The old set is empty unless the partition moves. */
    uint8_t needed[2]; /* 0 for an empty set. */
};

/* How many replicas one set needs, and how many it has. */
struct tally_count {
    unsigned needed, got;
};

/* Return the least number that is more than half of `count`. */
static inline unsigned tally_majority_size(unsigned count)
{
    return count / 2 + 1;
}

/* Return true if `mask` has enough replicas of each set. */
static inline bool tally_is_met(struct tally tally, uint32_t mask)
{
    return replica_count(mask & tally.sets[0]) >= tally.needed[0] &&
           replica_count(mask & tally.sets[1]) >= tally.needed[1];
}

/* Return the mask of the replicas that count toward the quorum. */
static inline uint32_t tally_members(struct tally tally)
{
    return (uint32_t)tally.sets[0] | tally.sets[1];
}

/* Return the quorum that is met when both `a` and `b` are. They must have the same sets. */
static inline struct tally tally_max(struct tally a, struct tally b)
{
    a.needed[0] = MAX(a.needed[0], b.needed[0]);
    a.needed[1] = MAX(a.needed[1], b.needed[1]);
    return a;
}

/* Return the quorum of `needed` among the `count` members of a single list, such as a struct
 * replica_set. Bit i of a mask then stands for position i. An empty list needs nobody. */
static inline struct tally tally_of_list(unsigned count, unsigned needed)
{
    ASSERT(count <= QUORUM_REPLICAS_MAX);
    return (struct tally){{(uint16_t)(mask_of(count) - 1)}, {(uint8_t)(count > 0 ? needed : 0)}};
}

/* Return true if `mask` has a majority of such a list. An empty list has none. */
static inline bool tally_is_majority(unsigned count, uint32_t mask)
{
    return count > 0 && tally_is_met(tally_of_list(count, tally_majority_size(count)), mask);
}

/* Return the quorum of the default W of each set. */
static inline struct tally tally_of_w(const struct replica_list *list,
                                      const struct replica_sets *sets)
{
    return (struct tally){{list->new, list->old}, {sets->new.w, sets->old.w}};
}

/* Return the quorum that serves both reads and writes with the default R and W of each set. */
static inline struct tally tally_of_r_and_w(const struct replica_list *list,
                                            const struct replica_sets *sets)
{
    return tally_max(tally_of_w(list, sets), (struct tally){.needed = {sets->new.r, sets->old.r}});
}

/* Return the quorum of a majority of the set that holds all acknowledged writes. A replica that is
 * joining does not count. */
struct tally tally_of_authoritative_majority(const struct replica_list *list);
/* Return the quorum of `count` replicas in each set of `tally`, or of all in a smaller set. */
struct tally tally_of_count(struct tally tally, unsigned count);
/* Return the quorum of as many replicas in each set of `tally` as `mask` has there. */
struct tally tally_of_as_many(struct tally tally, uint32_t mask);
/* Return the quorum of a majority in each set of `tally`. */
struct tally tally_of_majority(struct tally tally);
/* Return the smallest quorum that overlaps every quorum of `tally` in each set. For example, if
 * `tally` needs two of four replicas, the result needs three. */
struct tally tally_blocking(struct tally tally);
/* Return the regional quorum for the replicas in the mask `region`: `count` of them in each set, or
 * all if they are fewer, or their majority if `count` is 0. A set that has none of them keeps the
 * quorum of `global`. This is the quorum of a regional request, also during a move (rules 1 and 2
 * of model/region_model.py). */
struct tally tally_in_region(struct tally global, uint32_t region, unsigned count);
/* Return tally_in_region for a read of a partition with these sets. After a forced reconfiguration,
 * that is all replicas in `region` (rule 7 of model/region_model.py). */
struct tally tally_of_regional_read(struct tally global, const struct replica_sets *sets,
                                    uint32_t region, unsigned count);
/* Return `global`, raised until any replicas that meet it include a majority of `region`. */
struct tally tally_with_region(struct tally global, uint32_t region);
/* Return the quorum of a sloppy write, given the masks of the `ready` replicas and of those that
 * have `copies`, and the number of usable fallbacks. It is `need` unless the partition moves.
 *
 * During a move, the members that would be fallbacks can all be replicas. If one set has too few
 * ready replicas and fallbacks, the copies outside that set therefore make up the difference. For
 * example, a partition moves from A, B, C to A, B, D, and A and B are down. C and D then suffice
 * for W = 2. They need no hints, because anti-entropy and the handoff pass on their writes. */
struct tally tally_sloppy(struct tally need, uint32_t ready, uint32_t copies, unsigned fallbacks);
/* Count the replicas in `mask`, and up to `spare` fallbacks in place of the others. Return the
 * count of the first set that falls short, or of the last set if the quorum is met. */
struct tally_count tally_count(struct tally tally, uint32_t mask, unsigned spare);
/* Return true if the replicas in `mask` and up to `spare` fallbacks can form the quorum. */
bool tally_is_possible(struct tally tally, uint32_t mask, unsigned spare);
/* Return the `candidates` to add to `chosen` so that it meets the quorum, as far as they suffice.
 * Replicas that count in both sets come first. Ties go to the next index from `start`. */
uint32_t tally_choose(struct tally tally, uint32_t chosen, uint32_t candidates, unsigned start);
/* Translate a replica mask from the placement `before` to `now`. Former replicas are dropped. */
uint32_t tally_translate(uint32_t mask, const struct replica_list *before,
                         const struct replica_list *now);
