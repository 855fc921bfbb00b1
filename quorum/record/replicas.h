/* quorum/record/replicas.h - who owns one partition, in one configuration; model/move_model.py.
 *
 * A partition moves in two steps, each with an epoch of its own. In the joint epoch reads need R
 * of the old AND R of the new owners, writes W of both, while every newcomer joins the full states
 * of enough old ones (Vertical Paxos: Lamport, Malkhi, Zhou, PODC 2009). In the next one the new
 * owners are alone; who is none any more stays in `leaving` until they hold durably all that it
 * has applied. Epochs are chosen elsewhere, one after the other; here they are obeyed. Pure. */
#pragma once

#include "base/base.h"

enum {
    REPLICA_SET_MAX = 7,
    REPLICAS_LEAVING_MAX = 14, /* Nobody begins a move that could make them more. */
    REPLICAS_FALLBACKS_MAX = 8,
};

enum {
    QUORUM_MEMBER_NONE = 0xffff,
    QUORUM_REPLICAS_MAX = 2 * REPLICA_SET_MAX, /* Of one partition, while it moves. */
};

struct replica_set {
    uint8_t count, r, w;               /* R and W where a request names none. */
    uint16_t members[REPLICA_SET_MAX]; /* Distinct, in order of preference. */
};

struct replica_sets {
    uint64_t epoch;         /* The configuration that last changed either set; from 1. */
    struct replica_set old; /* count 0: no move is on. */
    struct replica_set new; /* The owners, or those that are to be. */
    /* Owners once, in neither set, whose state the owners have not joined yet. Members go from this
     * list without a new epoch: when they have drained, or are given up. */
    uint8_t leaving_count;
    uint16_t leaving[REPLICAS_LEAVING_MAX];
    /* Who stands in for owners that are down (ring/place.h), none of them an owner. They change
     * without a new epoch. */
    uint8_t fallbacks_count;
    uint16_t fallbacks[REPLICAS_FALLBACKS_MAX];
    /* Bit i: this one of the old owners, or where there are none of the new, was given up for good,
     * and answers no read any more. This changes without a new epoch, too. */
    uint8_t lost;
};

/* The owners of a partition, as every message needs them. */
struct replica_list {
    uint16_t members[QUORUM_REPLICAS_MAX]; /* The new owners, then the old ones that are none. */
    uint8_t count;
    int8_t self;       /* Our place among them, -1: none. */
    uint16_t new, old; /* Bit i: member i is in that set; old is 0 where no move is on. */
    uint16_t lost;     /* Given up for good, so that nobody waits for them. */
    uint64_t epoch;    /* The configuration that last changed the replicas. */
};

/* R and W of a set for a configured n, r, w: while there are fewer members than n, majorities. */
void replica_set_init_quorums(struct replica_set *set, unsigned n, unsigned r, unsigned w);
/* The owners that know all that counts: while a partition moves, the old ones. */
const struct replica_set *replica_sets_authoritative(const struct replica_sets *owners);
/* Place of a member in the set, -1 where it is in none. */
int replica_set_index(const struct replica_set *set, uint16_t member);
/* Every rule that the fields above name; members are below `members_count`. */
bool replica_sets_are_valid(const struct replica_sets *owners, unsigned members_count);
bool replica_sets_is_leaving(const struct replica_sets *owners, uint16_t member);

/* Return the number of replicas in a bit mask. */
static inline unsigned replica_count(uint32_t mask)
{
    unsigned count = 0;
    for (; mask != 0; mask &= mask - 1) { /* A few: less than a call that counts all 32. */
        count++;
    }
    return count;
}
