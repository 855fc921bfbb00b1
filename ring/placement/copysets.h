/* ring/placement/copysets.h - an index of the copysets and the partners in a plan.
 *
 * A copyset is a set of members that are the replicas of some partition (Cidon et al., USENIX ATC
 * 2013). Two members are partners if they share a partition. The partitions of a copyset can all
 * make the same moves, so a search needs to look at only one of them. The module is private to
 * ring/placement/place.h. Pure. */
#pragma once

#include "base/list.h"
#include "ring/placement/plan.h"

/* Member or partition numbers. */
struct numbers {
    uint16_t *items;
    unsigned count, capacity;
};

/* Other modules may read the fields. */
struct copysets {
    struct plan *plan;
    /* Per member: one partition for each of its copysets, the one that has arrived there last.
     * A partition with a vacancy is in no copyset. */
    struct numbers of[RING_MEMBERS_MAX];
    struct numbers partners[RING_MEMBERS_MAX];
    uint16_t *shared;   /* See copysets_shared. */
    struct list *links; /* Per partition: the circle of the partitions of its copyset. */
};

/* Build the index of `plan`, which must outlive it and may change only through copysets_move. */
void copysets_init(struct copysets *sets, struct plan *plan);
/* Free the index. */
void copysets_release(struct copysets *sets);
/* Call plan_move, and update the index. */
void copysets_move(struct copysets *sets, uint32_t partition, uint16_t from, uint16_t to);

/* Return the number of partitions that two different members both hold. */
static inline unsigned copysets_shared(const struct copysets *sets, unsigned a, unsigned b)
{
    return sets->shared[a * sets->plan->members_count + b];
}
