/* ring/plan.h - the placement algorithm behind place_init, and its working state.
 *
 * Only ring/place.c uses this module. Members are numbered in name order, so the result does not
 * depend on the input order. The steps are plan_init, plan_keep (if a current table exists),
 * plan_fill, plan_balance, plan_balance_primaries, plan_fallbacks and plan_release. Pure. */
#pragma once

#include "ring/fair_share.h"

struct place;

enum { PLAN_VACANT = UINT16_MAX };

struct plan {
    const struct ring_member **members; /* Sorted by name. */
    struct fair_share share;            /* The failure domains, and the bounds of the loads. */
    struct ring ring;
    unsigned members_count;
    uint32_t partitions_count;
    unsigned replicas_count;      /* Replicas per partition: min(N, members). */
    uint16_t *replicas;           /* [partition][replica]: member, or PLAN_VACANT. */
    bool *owns, *owned;           /* [partition][member]: in this plan; in the current table. */
    uint8_t *used[DOMAIN_MEMBER]; /* [rack or host level][partition][domain]: replicas so far. */
    uint32_t *loads;              /* Vnodes per member. */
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
/* Return the number of fallbacks per partition, at most PLACE_FALLBACKS_MAX. */
unsigned plan_fallbacks_count(const struct plan *plan);
/* Write fallbacks[partition][plan_fallbacks_count()]. */
void plan_fallbacks(const struct plan *plan, uint16_t *fallbacks);
