/* ring/placement/lanes.h - the division of a cluster of equal hosts into lanes.
 *
 * If there are N hosts or more, all with the same number of members, lane i consists of member i of
 * every host. Each lane has an equal part of the partitions, and works like a cluster of its own.
 * Any other cluster is a single lane. The module is private to ring/placement/place.h. Pure. */
#pragma once

#include "ring/placement/plan.h"

struct lanes {
    unsigned count;
    uint16_t of_member[RING_MEMBERS_MAX];
    uint16_t *of_partition;
};

/* Find the lanes of `plan`, and give each partition a lane: if possible, the one with most of its
 * replicas. The vacancies of each partition must come last. `plan` is not retained. */
void lanes_init(struct lanes *lanes, const struct plan *plan);
/* Free the array of the partitions. */
void lanes_release(struct lanes *lanes);
/* Return the number of partitions in `lane`, which is at least 1. */
uint32_t lanes_size(const struct lanes *lanes, const struct plan *plan, unsigned lane);
