/* ring/ring.h - the hash ring of consistent hashing, with the tokens of each member.
 *
 * Each member has tokens on a ring of 2^64 positions, in proportion to its weight (Karger et al.
 * 1997; Dynamo, section 4.2). Tokens depend only on names and weights, so every node computes the
 * same ring. Replicas are chosen in ring/placement/place.h, which needs no tokens for copysets.
 * Pure. */
#pragma once

#include "base/bytes.h"

enum {
    RING_MEMBERS_MAX = 1024,
    RING_WEIGHT_MAX = 1000,
    RING_TOKENS_PER_MEMBER = 64, /* For the member with the greatest weight. */
};

struct ring_member {
    char name[64];   /* Unique and NUL-terminated. */
    char rack[64];   /* A path such as "dc1/r2", compared as a whole; may be empty. */
    unsigned weight; /* Up to RING_WEIGHT_MAX. A router has 0, and is on no ring. */
};

struct ring_token {
    uint64_t position;
    uint16_t member; /* Index into the array passed to ring_init. */
};

struct ring {
    struct ring_token *tokens; /* Sorted by position, then by member. */
    uint32_t tokens_count;
};

/* Build the ring for 1..RING_MEMBERS_MAX members, sorted by name. `members` is not retained. */
void ring_init(struct ring *ring, const struct ring_member *const *members, unsigned members_count);
/* Free the tokens. */
void ring_release(struct ring *ring);
/* Return the index of the first token at or clockwise after `position`. */
uint32_t ring_first(const struct ring *ring, uint64_t position);
