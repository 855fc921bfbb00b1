/* ring/placement/plan.h - the placement algorithm behind place_init, and its working state.
 *
 * Only ring/placement/place.c uses this module. Members are numbered in name order, so the result
 * does not depend on the input order. The steps are plan_init, plan_keep (if a current table
 * exists), those of ring/placement/layout.h and ring/placement/adjust.h (with copysets) or of
 * ring/placement/direct.h, plan_fill, plan_balance, plan_balance_primaries and plan_release. Pure.
 */
#pragma once

#include "ring/placement/fair_share.h"
#include "ring/placement/place.h"

enum { PLAN_VACANT = UINT16_MAX };

struct plan {
    const struct ring_member **members; /* Sorted by name. */
    struct fair_share share;            /* The failure domains, and the bounds of the loads. */
    struct ring ring;                   /* Built when it is first needed. */
    unsigned members_count;
    uint32_t partitions_count;
    unsigned replicas_count; /* Replicas per partition: min(N, members). */
    uint16_t *replicas;      /* [partition][replica]: member, or PLAN_VACANT. */
    uint16_t *former;        /* Likewise for the current table, in rows of `former_count`. */
    unsigned former_count;
    bool has_copysets; /* Set by the caller. Otherwise every step decides as in version 2.0. */
    uint32_t *loads;   /* Vnodes per member. */
    struct place_budget *budget; /* Set by the caller, or NULL. */
};

/* Start a plan with every vnode vacant. `members` must outlive the plan. */
void plan_init(struct plan *plan, const struct ring_member *members, unsigned members_count,
               uint32_t partitions_count, unsigned n);
/* Free the plan's arrays. */
void plan_release(struct plan *plan);
/* Keep the replicas in `current` that are still members, as far as N and the limits allow. */
void plan_keep(struct plan *plan, const struct place *current);
/* Fill vacant vnodes by walking the ring clockwise from each partition's position. */
void plan_fill(struct plan *plan);
/* Move as few vnodes as possible to bring every load within its bounds. */
void plan_balance(struct plan *plan);
/* Reorder preference lists, as few as possible, to balance the primaries. */
void plan_balance_primaries(struct plan *plan);

/* -- For the steps in other files. */

/* Charge `work` units to the budget. plan_may_move does that itself. Every other loop whose length
 * grows with the cluster must, if it runs within another such loop. */
static inline void plan_charge(const struct plan *plan, uint64_t work)
{
    if (plan->budget != NULL && (plan->budget->work_left -= (int64_t)work) < 0) {
        plan->budget->on_exhausted(plan->budget);
    }
}

/* Return the replicas of `partition`, borrowed from the plan. */
static inline uint16_t *plan_replicas(const struct plan *plan, uint32_t partition)
{
    ASSERT(partition < plan->partitions_count);
    return &plan->replicas[(size_t)partition * plan->replicas_count];
}

/* Return whether `member`, which may be PLAN_VACANT, is among the replicas of `partition`. */
static inline bool plan_holds(const struct plan *plan, uint32_t partition, unsigned member)
{
    const uint16_t *replicas = plan_replicas(plan, partition);
    bool holds = false;

    for (unsigned i = 0; i < plan->replicas_count; i++) {
        holds |= replicas[i] == member;
    }
    return holds;
}

/* Return whether `member` holds `partition` in the current table. */
static inline bool plan_held(const struct plan *plan, uint32_t partition, unsigned member)
{
    bool held = false;

    for (unsigned i = 0; i < plan->former_count; i++) {
        held |= plan->former[(size_t)partition * plan->former_count + i] == member;
    }
    return held;
}

/* Return whether member `to` may take the place of `from`, which is a replica of `partition` or
 * PLAN_VACANT: it is no replica yet, and its rack and its host stay within their limits. */
bool plan_may_move(const struct plan *plan, uint32_t partition, unsigned from, unsigned to);
/* Put `to` in the place of `from`, and update the loads. Either may be PLAN_VACANT. Unless `to` is,
 * plan_may_move must allow the move. */
void plan_move(struct plan *plan, uint32_t partition, unsigned from, unsigned to);
/* Return whether no vnode is vacant, and every load is within its bounds. */
bool plan_is_complete(const struct plan *plan);
