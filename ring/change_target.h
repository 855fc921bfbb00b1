/* ring/change_target.h - the partition table that rebalancing moves towards.
 *
 * Without copysets, each step of a change computes the target from the replicas, and comes closer
 * to it. With copysets, a plan from a half-finished change could lead somewhere else. So the
 * configuration records the target, which holds until the members or the rules change. Pure. */
#pragma once

#include "ring/configuration.h"

struct place;

/* Return the recorded target if it still holds. Otherwise compute the placement for the ACTIVE
 * members, of which there must be at least one, staying close to the current table. Only the
 * replicas of *target are valid, and they use the configuration's member indexes. The caller frees
 * *target with place_release. */
void change_target(const struct configuration *configuration, struct place *target);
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
