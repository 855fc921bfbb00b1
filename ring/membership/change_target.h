/* ring/membership/change_target.h - the partition table that rebalancing moves towards.
 *
 * Without copysets, each step of a change computes the target from the replicas, and comes closer
 * to it. With copysets, a plan from a half-finished change could lead somewhere else. So the
 * configuration records the target, which holds until the members or the rules change.
 *
 * The usual target ignores disk space, and with copysets a join also moves partitions between old
 * members. If those moves do not fit, a direct target (ring/placement/direct.h) takes its place.
 * That one holds only while it has moves to begin, and none of them leads to a full member. The
 * usual target is then tried again, so loads that had to stay uneven are corrected once there is
 * space.
 *
 * In a large cluster, computing a target takes too long for one step of the event loop. A planner
 * therefore computes it on a fiber, one slice in each call, and keeps the latest results. It works
 * on one target at a time, which bounds its memory. Pure. */
#pragma once

#include "ring/membership/configuration.h"
#include "ring/placement/place.h"

enum {
    PLANNER_SLICE_WORK = 1 << 20, /* In the units of struct place_budget: a few milliseconds. */
    PLANNER_RESULTS_MAX = 4,
};

/* The owner sets the first field and zeroes the rest. */
struct planner {
    uint32_t slice_work;
    uint64_t deferrals; /* The calls of change_target that have returned false. */
    uint64_t shortages; /* The calls of change_target_fit in which the usual target did not fit. */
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

/* A target that takes disk space into account. */
struct fitted_target {
    struct place table; /* As from change_target. The caller frees it. */
    bool is_direct;
    /* Not 0 if the table falls short of what the operator has asked for, such as a share for a new
     * member that is itself full. The number is that of the copies that the usual target needs. */
    uint32_t awaited_copies;
};

/* Like change_target, but choose a direct target if the usual one does not fit. `room` says for
 * each member how many more partitions fit on its disk, including those now moving to it. NULL
 * means that all disks have room. */
bool change_target_fit(const struct configuration *configuration, const uint32_t *room,
                       struct planner *planner, struct fitted_target *target);
/* Record the result of change_target_fit for `configuration` in it. The record is encoded only if
 * the configuration uses copysets. */
void change_target_record(struct configuration *configuration, const struct fitted_target *target);
/* Write each member's fair share of partitions, rounded up, to `fair`, which must be zeroed and
 * have an entry for each member. Return the number of members that have a share. */
unsigned change_target_shares(const struct configuration *configuration, uint32_t *fair);

/* With a smaller share, one partition more or less changes a member's load by over an eighth. */
enum { CHANGE_TARGET_SHARE_MIN = 8 };

/* Return the member with the smallest fair share, and set `*share`, if that is below
 * CHANGE_TARGET_SHARE_MIN and is not all partitions. Otherwise return -1. */
int change_target_find_small_share(const struct configuration *configuration, uint32_t *share);
