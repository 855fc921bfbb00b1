/* ring/membership/fallbacks.h - chooses the members that store hints for the replicas of a
 * partition.
 *
 * Hinted handoff is from Dynamo, section 4.6, where the fallbacks are the next nodes on the ring.
 * Here they follow from the configuration alone, however the cluster has arrived at it. Any active
 * member that may hold replicas is eligible, unless it is a replica of the partition.
 *
 * A partition has only a few fallbacks, and they must not all fail together. So the regions take
 * turns, and so do the racks of each region. For example, with ten members in each of eu, us and
 * ap, eight fallbacks include two in eu, and eu can still write when it is cut off. Each partition
 * begins with another region, rack and member, which spreads the hints. Pure. */
#pragma once

#include "ring/membership/configuration.h"

/* A range of an array. */
struct fallback_group {
    uint16_t first, count;
};

/* The eligible members of a configuration, grouped by region and rack. */
struct fallback_index {
    const struct configuration *configuration; /* Borrowed. */
    bool has_hosts;                            /* At least N hosts store data. */
    /* By member: the lowest index in its rack, and on its host. */
    uint16_t rack_of[CONFIGURATION_MEMBERS_MAX], host_of[CONFIGURATION_MEMBERS_MAX];
    uint16_t members[CONFIGURATION_MEMBERS_MAX];
    struct fallback_group racks[CONFIGURATION_MEMBERS_MAX];   /* Ranges of `members`. */
    struct fallback_group regions[CONFIGURATION_MEMBERS_MAX]; /* Ranges of `racks`. */
    uint16_t members_count, racks_count, regions_count;
};

/* Fill `index`, which owns no memory and is valid until `configuration` changes. */
void fallbacks_index(const struct configuration *configuration, struct fallback_index *index);
/* Write up to `most` fallbacks of a partition in order of preference, and return their number.
 * Those in racks without a replica come first. Given N hosts, a fallback has a host to itself, so
 * that the copies of a sloppy quorum do not fail together. */
unsigned fallbacks_choose(const struct fallback_index *index, uint32_t partition,
                          uint16_t *fallbacks, unsigned most);
