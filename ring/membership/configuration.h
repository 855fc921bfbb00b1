/* ring/membership/configuration.h - the cluster configuration: members, N, R, W, consistency and
 * placement.
 *
 * Configurations are numbered. The voters of configuration e choose configuration e + 1 through
 * Paxos (ring/membership/paxos.h). A configuration holds everything that must be identical on all
 * nodes. Each partition has an epoch: the number of the configuration that last changed its
 * replicas.
 *
 * A former member stays listed until a joining node takes over its entry. Indexes and names are
 * therefore reused, and a member is identified by either of them together with `admitted`
 * (model/member_reuse_model.py).
 *
 *     JOINING ----> ACTIVE -----> LEAVING ----> GONE
 *     listed, not   votes, holds  hands off     holds nothing; its
 *     yet live      partitions    its data      entry can be reused
 *                      |             |            ^
 *                      +-------------+-> REMOVED -+
 *                                        dead; replaced without a handoff
 *
 * The encoded form is both the Paxos value and a record in each member's store. Pure. */
#pragma once

#include "ring/membership/feature_level.h"
#include "ring/region.h"
#include "ring/ring.h"

enum {
    CONFIGURATION_MEMBERS_MAX = 1024, /* At one time; there is no limit over a cluster's life. */
    CONFIGURATION_FORMER_MAX = 8,     /* With this many former members, the table stops growing. */
    CONFIGURATION_REPLICAS_MAX = REGION_REPLICAS_MAX,
    CONFIGURATION_HOLDERS_MAX = 14, /* The old and the new replicas of a partition together. */
    CONFIGURATION_LEAVING_MAX = 14,
    CONFIGURATION_VOTERS_MAX = 7,
    CONFIGURATION_NO_MEMBER = 0xffff,
    CONFIGURATION_GENERATION_MAX = 4095,
};

/* The characters that a member's texts may contain besides ASCII letters and digits. These texts
 * appear unescaped in logs, replies, metrics and web pages. */
#define CONFIGURATION_NAME_CHARACTERS "._-+"
#define CONFIGURATION_RACK_CHARACTERS "._-/"
#define CONFIGURATION_ADDRESS_CHARACTERS "._-:[]%"

enum member_status {
    MEMBER_JOINING,
    MEMBER_ACTIVE,
    MEMBER_LEAVING,
    MEMBER_REMOVED,
    MEMBER_GONE,
};

struct configured_member {
    struct ring_member ring;
    char address[128]; /* Address of the peer port. */
    uint8_t id[16];    /* Node id. */
    uint64_t admitted; /* The configuration that added the member; 0 for an initial member. */
    uint32_t epoch;    /* The store epoch under which the member may vote. */
    enum member_status status;
    uint16_t replaces; /* Index of the member that this one replaces, or CONFIGURATION_NO_MEMBER. */
    uint16_t settled;  /* Weight before the current change began; 0 if not active then. */
};

/* The replication factor and the read and write quorum sizes. */
struct configured_replication {
    uint8_t n, r, w;
    struct region_counts regions; /* If there are any, they determine n, r and w. */
};

/* The replicas of one partition, as member indexes. */
struct configured_set {
    uint8_t count;
    uint8_t r, w; /* Overrides; 0 selects the default of configuration_quorums. */
    uint16_t members[CONFIGURATION_REPLICAS_MAX]; /* In order of preference. */
};

/* The placement of one partition. Reads and writes need a quorum of `new` and, during a joint
 * epoch, of `old` as well. */
struct configured_partition {
    uint64_t epoch;
    struct configured_set old, new; /* `old` is empty except during a joint epoch. */
    uint8_t leaving_count;
    uint16_t leaving[CONFIGURATION_LEAVING_MAX]; /* Former replicas that are handing off. */
    struct configured_set target; /* The recorded target, unless `target_digest` is 0. */
};

struct configuration {
    uint64_t number; /* Configuration 1 is built from `initial-members`. */
    uint8_t cluster_id[16];
    uint8_t bootstrap_hash[16]; /* Hash of the options that the cluster was bootstrapped with. */
    uint8_t n, r, w;
    struct region_counts regions; /* The replicas by region; none if placement ignores regions. */
    struct configured_replication settled; /* N, R and W before the current change began. */
    uint16_t quorum_databases; /* Bit i: database i has consistency = quorum. It never changes. */
    bool paused;               /* Rebalancing is paused: no move starts or copies data. */
    uint32_t copies;           /* Vnodes that are still to be copied. */
    uint32_t grants; /* Count of applied requests other than joins, leaves and removals. */
    uint16_t generation, closed; /* Current and oldest open actor generation (generation.h). */
    uint64_t closed_number;      /* The configuration that last advanced `closed`. */
    /* The adopted level, and the level that every member must support
     * (ring/membership/feature_level.h). */
    uint8_t feature_level, required_level;
    /* Whether the planner uses copysets, and whether it did before the current change began. */
    bool uses_copysets, settled_uses_copysets;
    uint64_t target_digest; /* Of the planner's input for the recorded target (change_target.h). */
    uint16_t members_count;
    uint32_t partitions_count;
    struct configured_member *members;
    struct configured_partition *partitions;
};

/* Return whether a member is a router: it serves clients, but has no partitions, no hints and no
 * vote, so nothing ever waits for it. A member is a router from its admission on, or never. */
static inline bool configured_member_is_router(const struct configured_member *member)
{
    return member->ring.weight == 0;
}

/* Return whether a member is active and not a router, so that it votes and gets partitions. */
static inline bool configured_member_stores(const struct configured_member *member)
{
    return member->status == MEMBER_ACTIVE && !configured_member_is_router(member);
}

/* Return whether a member stores data, and has joined in the change that is in progress. */
static inline bool configured_member_is_new(const struct configured_member *member)
{
    return configured_member_stores(member) && member->settled == 0;
}

/* Return whether a member stores data and is in `region`. NULL stands for all regions. */
static inline bool configured_member_stores_in(const struct configured_member *member,
                                               const char *region)
{
    return configured_member_stores(member) &&
           (region == NULL || bytes_equal(region_of(member->ring.rack), bytes_of(region)));
}

/* Allocate zeroed members and partitions. `partitions_count` must be a valid power of two. */
void configuration_init(struct configuration *configuration, unsigned members_count,
                        uint32_t partitions_count);
/* Free the member and partition arrays and zero the struct. */
void configuration_release(struct configuration *configuration);
/* Make a deep copy with `more` zeroed members appended. The caller releases the copy. */
void configuration_copy(struct configuration *copy, const struct configuration *from,
                        unsigned more);

/* Append the encoding of `configuration` to `out`. */
void configuration_encode(const struct configuration *configuration, struct buf *out);
/* Decode any supported format. The caller releases *out. Return ERR_MALFORMED, leaving *out
 * untouched, if the input is truncated, exceeds a limit or is inconsistent. */
MUST_CHECK enum err configuration_decode(struct bytes bytes, struct configuration *out);

/* List the members that choose the next configuration and return their count. The voters are up to
 * CONFIGURATION_VOTERS_MAX active members, spread over the regions that have replicas, and then
 * over as many racks as possible. Given three such regions, a majority survives the loss of any
 * one. Given N hosts, or three, no host has two voters. */
unsigned configuration_voters(const struct configuration *configuration,
                              uint16_t voters[CONFIGURATION_VOTERS_MAX]);
/* Return the number of racks in `region` whose members store data, or `most` if there are more.
 * NULL stands for all regions. `most` is at most CONFIGURATION_REPLICAS_MAX. */
unsigned configuration_count_racks(const struct configuration *configuration, const char *region,
                                   unsigned most);
/* Return the number of hosts whose members store data, or `most` if there are more. `most` is at
 * most CONFIGURATION_REPLICAS_MAX. */
unsigned configuration_count_hosts(const struct configuration *configuration, unsigned most);
/* Get R and W for a replica set: its overrides if any, majorities if it has fewer than N replicas,
 * and otherwise the configured values. */
void configuration_quorums(const struct configuration *configuration,
                           const struct configured_set *set, uint8_t *r, uint8_t *w);
/* Return the configured N, R, W and counts per region. */
struct configured_replication configuration_replication(const struct configuration *configuration);
/* Return the replication settings that follow from counts per region, of which there must be one.
 */
struct configured_replication configured_replication_of(const struct region_counts *regions);
/* Return the number of members in `region` that store data, or the number of their hosts. */
unsigned configuration_region_size(const struct configuration *configuration, struct bytes region,
                                   bool counts_hosts);
/* Return the counts per region that the members can hold: no region has more replicas than members.
 * The result has no items if no listed region has a member, and placement then ignores regions. */
struct region_counts configuration_attainable_regions(const struct configuration *configuration);
/* Change N, R and W. Each replica set keeps its current R and W until its partition moves. */
void configuration_set_replication(struct configuration *configuration,
                                   struct configured_replication replication);
/* Record the current weights, N, R, W and use of copysets as the baseline that a cancel request
 * restores. */
void configuration_set_baseline(struct configuration *configuration);
/* Return the index of the member named `name`, or -1. */
int configuration_find(const struct configuration *configuration, const char *name);
/* Return the index that a new member named `name` gets, or -1 if the cluster is full. No current
 * member may have the name. The index is that of the former member of that name, if there is one.
 * Otherwise it is members_count, or that of the oldest former member if the table must not grow. */
int configuration_free_index(const struct configuration *configuration, const char *name);
/* Return whether `member` is in `set`. */
bool configured_set_has(const struct configured_set *set, uint16_t member);
/* Return whether `member` is an old, new or leaving replica of the partition. */
bool configured_partition_has(const struct configured_partition *partition, uint16_t member);
