/* ring/placement/fair_share.h - the failure domains of a cluster, and how many vnodes each member
 * should hold.
 *
 * Racks contain hosts (ring/host.h), which contain members. Each domain may hold a limited number
 * of the replicas of a partition. The limit of a host is as low as possible, and after that the
 * limit of a rack.
 *
 * A host's share is proportional to its weight, however many members it has. What exceeds a limit
 * is divided among the other members in proportion (water filling). The bounds are always feasible:
 * the fractional table that treats all partitions alike meets them, and a flow network with a
 * fractional solution has an integral one. Pure. */
#pragma once

#include "ring/ring.h"

enum domain_level { DOMAIN_RACK, DOMAIN_HOST, DOMAIN_MEMBER, DOMAIN_LEVELS_COUNT };

/* The failure domains of one level. */
struct domains {
    uint16_t *of; /* Per member: its domain, numbered in the order of first appearance. */
    unsigned count;
    unsigned limit; /* Maximum replicas of a partition in one domain. */
};

struct fair_share {
    struct domains domains[DOMAIN_LEVELS_COUNT];
    uint32_t *low, *high; /* Per member: its share in vnodes, rounded down and up. */
};

/* Compute the domains and shares of `members_count` members, whose weights are greater than 0.
 * `replicas_count` is the number of replicas per partition, from 1 to `members_count`. `members` is
 * not retained. */
void fair_share_init(struct fair_share *share, const struct ring_member *const *members,
                     unsigned members_count, uint32_t partitions_count, unsigned replicas_count);
/* Free the arrays. */
void fair_share_release(struct fair_share *share);
