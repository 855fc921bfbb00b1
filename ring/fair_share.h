/* ring/fair_share.h - computes how many vnodes each member should hold.
 *
 * Shares are proportional to weight, except that a member holds a partition at most once and a rack
 * at most `rack_limit` times. The excess is divided among the other members in proportion (water
 * filling). The bounds are always feasible: the fractional table that treats all partitions alike
 * meets them, and a flow network with a fractional solution has an integral one. Pure. */
#pragma once

#include "base/base.h"

struct fair_share_input {
    const uint32_t *weights; /* Per member; greater than 0. */
    const uint16_t *racks;   /* Per member; less than racks_count. */
    unsigned members_count, racks_count;
    uint32_t partitions_count;
    unsigned replicas_count; /* Replicas per partition; at most members_count. */
    unsigned rack_limit;     /* Maximum replicas of a partition in one rack. */
};

/* Return the smallest per-rack limit that allows a full replica set: 1 if there are at least as
 * many racks as replicas. input->rack_limit is ignored. */
unsigned fair_share_rack_limit(const struct fair_share_input *input);
/* Set low[m] and high[m] to the fair share of member m in vnodes, rounded down and up. */
void fair_share_bounds(const struct fair_share_input *input, uint32_t *low, uint32_t *high);
