/* ring/change_target.h - the partition table that rebalancing moves towards.
 *
 * Without copysets, each step of a change computes the target from the replicas, and comes closer
 * to it. With copysets, a plan from a half-finished change could lead somewhere else. So the
 * configuration records the target, which holds until the members or the rules change.
 *
 * In a large cluster, computing a target takes too long for one step of the event loop. A planner
 * therefore computes it on a fiber, one slice in each call, and keeps the latest results. It works
 * on one target at a time, which bounds its memory. Pure. */
#pragma once

#include "ring/configuration.h"
#include "ring/place.h"

enum {
    PLANNER_SLICE_WORK = 1 << 20, /* In the units of struct place_budget: a few milliseconds. */
    PLANNER_RESULTS_MAX = 4,
};

/* The owner sets the first field and zeroes the rest. */
struct planner {
    uint32_t slice_work;
    uint64_t deferrals; /* The calls of change_target that have returned false. */
    struct planning *running;
    struct planned {
        uint64_t digest; /* Of the input; 0 if the entry is unused. */
        struct place target;
    } results[PLANNER_RESULTS_MAX];
    unsigned oldest;
};

/* Free the planner's memory. A running computation is first finished. */
void planner_release(struct planner *planner);

/* Set *target to the recorded target if that still holds. Otherwise compute the placement for the
 * ACTIVE members, of which there must be at least one, staying close to the current table. Only the
 * replicas of *target are valid, and they use the configuration's member indexes. The caller frees
 * *target with place_release.
 *
 * Return false, leaving *target untouched, if `planner` needs further slices: the caller repeats
 * the call in a later step. If `planner` is NULL, the call does all the work and returns true. */
bool change_target(const struct configuration *configuration, struct planner *planner,
                   struct place *target);
/* Record the result of change_target for `configuration` in it. The record is encoded only if the
 * configuration uses copysets. */
void change_target_record(struct configuration *configuration, const struct place *target);
/* Write each member's fair share of partitions, rounded up, to `fair`, which must be zeroed and
 * have an entry for each member. Return the number of members that have a share. */
unsigned change_target_shares(const struct configuration *configuration, uint32_t *fair);

/* With a smaller share, one partition more or less changes a member's load by over an eighth. */
enum { CHANGE_TARGET_SHARE_MIN = 8 };

/* Return the member with the smallest fair share, and set `*share`, if that is below
 * CHANGE_TARGET_SHARE_MIN and is not all partitions. Otherwise return -1. */
int change_target_find_small_share(const struct configuration *configuration, uint32_t *share);
