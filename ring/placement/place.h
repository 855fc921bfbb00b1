/* ring/placement/place.h - replica placement by consistent hashing: gives every partition its
 * preference list, and every member its virtual nodes.
 *
 * The scheme is consistent hashing with Q equal partitions (Dynamo, sections 4.3 and 6.2, strategy
 * 3) and bounded loads (Mirrokni, Thorup and Zadimoghaddam, 2018). A virtual node, or vnode, is
 * one member's copy of one partition. docs/internals/placement.md has examples. Every table
 * guarantees:
 *
 *   - Each partition has exactly min(N, members) distinct replicas.
 *   - The per-host limit on a partition's replicas is as low as possible: one, given N hosts.
 *   - Subject to that, so is the per-rack limit: one, given N racks. With fewer racks a partition
 *     may skip one: N = 4 on three racks may be 2 + 2 + 0.
 *   - Each member's load is its fair share (ring/placement/fair_share.h), rounded to a whole vnode.
 *   - Primaries (first replicas) are balanced in the same proportions.
 *   - Starting from a current table, only the vnodes needed to meet these rules move. A search of
 *     small tables found one extra move in about 1 of 4,000 changes, mostly of a rack or weight and
 *     never of a join.
 *
 * With copysets (ring/placement/layout.h, ring/placement/adjust.h), the last rule gives way to
 * another: a member shares partitions with few others. A table that meets the rules is still its
 * own successor.
 *
 * Without them, a clockwise walk of the ring gives the initial assignment. A minimum-cost flow
 * (ring/placement/flow.h) then corrects the loads that are out of bounds. Pure and integer-only, so
 * every node computes the same table, regardless of the order of `members`. */
#pragma once

#include "ring/region.h"
#include "ring/ring.h"

enum { PLACE_N_MAX = 16 };

struct place {
    uint16_t *replicas; /* [partition][replica] member indexes, in preference order. */
    char (*names)[64];  /* Member names, for matching in a later place_init. */
    uint32_t partitions_count;
    unsigned members_count;
    unsigned replicas_count; /* Per partition. */
    bool uses_copysets;      /* As in its rules, even if the cluster is too small to have any. */
};

/* Lets a caller interrupt a long computation. A unit of work is about one visit of a member or a
 * replica. The units are counted, not timed, so the interruptions are deterministic. */
struct place_budget {
    int64_t work_left;
    void (*on_exhausted)(struct place_budget *budget); /* Must raise `work_left`. */
};

struct place_rules {
    uint32_t partitions_count;
    unsigned n;
    struct region_counts regions;
    bool uses_copysets;
    /* NULL, or for each member whether its disk is full. The table is then that of
     * ring/placement/direct.h, which keeps the limits of hosts and racks, but neither few partners
     * nor exact shares. */
    const bool *is_full;
    struct place_budget *budget; /* May be NULL. It does not affect the table. */
};

/* Compute a table without copysets, which the caller releases. `members` has 1..RING_MEMBERS_MAX
 * unique names and is not retained; the table refers to members by their index in it. Members with
 * weight 0 get nothing, and at least one must have more. `n` is 1..PLACE_N_MAX. `current` is NULL,
 * or a table with the same partition count from which to move as little as possible. Its members
 * are matched by name, and its N may differ. */
void place_init(struct place *place, const struct ring_member *members, unsigned members_count,
                uint32_t partitions_count, unsigned n, const struct place *current);
/* Like place_init, but give each region its own number of replicas: run the algorithm for each
 * region, and let the regions take turns in each preference list. A region without members gets
 * nothing. If no region in `regions` has a member, place `n`
 * replicas regardless of regions. With `uses_copysets`, each region that is large enough has
 * copysets: those of `current` if that uses copysets, and otherwise new ones. */
void place_init_regions(struct place *place, const struct ring_member *members,
                        unsigned members_count, const struct place_rules *rules,
                        const struct place *current);
/* Free the table's arrays. */
void place_release(struct place *place);

/* Return the number of replicas per partition: min(N, members). */
unsigned place_replicas_count(const struct place *place);
/* Return the replicas of `partition` in preference order, borrowed from the table. */
const uint16_t *place_replicas(const struct place *place, uint32_t partition);
/* Return whether `member` is a replica of `partition`. */
bool place_is_replica(const struct place *place, uint32_t partition, unsigned member);
/* Return the position of `member` in the preference list of `partition`, or -1. */
int place_index_of(const struct place *place, uint32_t partition, unsigned member);
/* Count the partitions that each member holds (`loads`) and is primary for (`primaries`, which may
 * be NULL). Both arrays have members_count entries. */
void place_loads(const struct place *place, uint32_t *loads, uint32_t *primaries);
