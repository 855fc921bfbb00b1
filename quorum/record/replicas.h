/* quorum/record/replicas.h - the replicas of one partition in one configuration.
 *
 * A handoff takes two epochs (Lamport, Malkhi, Zhou, Vertical Paxos, PODC 2009;
 * model/move_model.py). In the joint epoch, requests need a quorum of both the old and the new
 * replicas, while each new replica merges the data of enough old ones. In the next epoch only the
 * new replicas count. A former replica stays in `leaving` until the new ones durably hold all of
 * its writes. The node's cluster layer chooses the epochs. Pure. */
#pragma once

#include "base/base.h"

enum {
    REPLICA_SET_MAX = 9,
    REPLICAS_LEAVING_MAX = 14, /* No handoff begins that could exceed this. */
    REPLICAS_FALLBACKS_MAX = 8,
};

enum {
    QUORUM_MEMBER_NONE = 0xffff,
    /* The old and new replicas of a partition together. A larger move takes two steps. */
    QUORUM_REPLICAS_MAX = 14,
};

/* A preference list with its quorum sizes. */
struct replica_set {
    uint8_t count, r, w;               /* `r` and `w` are the defaults for requests. */
    uint16_t members[REPLICA_SET_MAX]; /* Distinct, in order of preference. */
};

/* The configuration of one partition. */
struct replica_sets {
    uint64_t epoch;         /* The configuration that last changed either set; from 1. */
    struct replica_set old; /* Empty unless the epoch is a joint one. */
    struct replica_set new; /* The replicas; in a joint epoch, the future ones. */
    /* Former replicas, in neither set, whose data has not been merged yet. A member is taken off
     * the list, without a new epoch, once it is drained or removed for good. */
    uint8_t leaving_count;
    uint16_t leaving[REPLICAS_LEAVING_MAX];
    /* The members that store hints for replicas that are down (ring/membership/fallbacks.h). None
     * is a replica. The list changes without a new epoch. */
    uint8_t fallbacks_count;
    uint16_t fallbacks[REPLICAS_FALLBACKS_MAX];
    /* Bit i: member i of the authoritative set was removed for good and serves no reads. The mask
     * changes without a new epoch. */
    uint16_t lost;
};

/* Both replica sets of a partition as one list. A "replica index" is a position in this list. */
struct replica_list {
    uint16_t members[QUORUM_REPLICAS_MAX]; /* The new set, then the rest of the old set. */
    uint8_t count;
    int8_t self;       /* This node's replica index, or -1. */
    uint16_t new, old; /* Bit i: replica i is in that set. `old` is 0 unless joint. */
    uint16_t lost;     /* Bit i: replica i was removed for good, and is not awaited. */
    uint16_t local;    /* Bit i: replica i is in this node's region. */
    uint64_t epoch;    /* The configuration that last changed the replicas. */
};

/* Set the quorum sizes of a non-empty set to `r` and `w`, or to majorities if it has fewer than `n`
 * members. */
void replica_set_init_quorums(struct replica_set *set, unsigned n, unsigned r, unsigned w);
/* Return the set that holds all acknowledged writes: the old one in a joint epoch, else the new
 * one. */
const struct replica_set *replica_sets_authoritative(const struct replica_sets *sets);
/* Return the position of `member` in the set, or -1. */
int replica_set_index(const struct replica_set *set, uint16_t member);
/* Return true if all rules of struct replica_sets hold and all members are below
 * `members_count`. */
bool replica_sets_are_valid(const struct replica_sets *sets, unsigned members_count);
/* Return true if `member` is in the `leaving` list. */
bool replica_sets_is_leaving(const struct replica_sets *sets, uint16_t member);

/* Return true in the joint epoch that follows a forced reconfiguration
 * (ring/membership/forced_reconfig.h), in which an acknowledged write may remain on only one
 * replica. */
static inline bool replica_sets_are_recovering(const struct replica_sets *sets)
{
    return sets->old.w == 1 && sets->old.r == sets->old.count;
}

/* Return true if some replica is outside this node's region. */
static inline bool replica_list_spans_regions(const struct replica_list *list)
{
    return ((list->new | list->old) & ~list->local) != 0;
}

/* A mask is a set of replicas of one partition: bit i stands for index i of its replica list. */

/* Return true if the replica with this index is in `mask`. */
static inline bool mask_has(uint32_t mask, unsigned index)
{
    return (mask >> index & 1) != 0;
}

/* Add the replica with this index to `mask`. */
static inline void mask_add(uint32_t *mask, unsigned index)
{
    *mask |= 1U << index;
}

/* Remove the replica with this index from `mask`. */
static inline void mask_remove(uint32_t *mask, unsigned index)
{
    *mask &= ~(1U << index);
}

/* Return the mask that has only the replica with this index. */
static inline uint32_t mask_of(unsigned index)
{
    return 1U << index;
}

/* Return the number of replicas in a bit mask. */
static inline unsigned replica_count(uint32_t mask)
{
    unsigned count = 0;
    for (; mask != 0; mask &= mask - 1) { /* Few bits are set, so the loop beats a library call. */
        count++;
    }
    return count;
}
