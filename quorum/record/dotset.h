/* quorum/record/dotset.h - the version vector, Ringfort's vector clock: a set of dots, stored as
 * intervals per actor, that can have gaps.
 *
 * Dynamo (section 4.4) stores a vector clock with each version. Here a version has one dot, and a
 * vnode has one set of all dots that it has applied (Goncalves et al., DottedDB, SRDS 2017, section
 * 3). Normally each actor has the single interval 1..counter. A write in flight leaves a gap.
 *
 * Actor GC closes a set for all generations before g: the set then contains every dot of their
 * actors without listing any. The reserved actor 0 records this as the interval 1..g, so a closed
 * set is encoded and joined like any other.
 *
 * Pure. A dot set owns its memory. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

/* The identity of one write, unique in its partition. Counters start at 1, have no gaps and end at
 * DOT_COUNTER_MAX, so counter + 1 never overflows. Decoders enforce this range. */
struct dot {
    uint64_t actor, counter;
};

#define DOT_COUNTER_MAX (UINT64_MAX - 1)
/* No actor issues this many dots. If a faulty peer named the receiver's own actor with a higher
 * counter, the receiver would run out of counters. */
#define DOT_COUNTER_ISSUED_MAX (DOT_COUNTER_MAX - (1ULL << 48))

enum { DOTSET_INTERVALS_MAX = 65536 }; /* In a message. */

/* The dots (actor, first) .. (actor, last). */
struct dotset_interval {
    uint64_t actor, first, last;
};

struct dotset {
    struct dotset_interval *intervals; /* Sorted; disjoint and never adjacent. */
    uint32_t count, capacity;
};

/* Return the member that issued a dot, numbered from 1. An actor consists of that number (20 bits),
 * its generation (12 bits, ring/membership/generation.h) and 32 random bits. */
static inline uint64_t dot_issuer(struct dot dot)
{
    return dot.actor >> 44;
}

enum { ACTOR_GENERATION_BITS = 12, ACTOR_GENERATION_MAX = (1 << ACTOR_GENERATION_BITS) - 1 };

/* No member has the number 0, and the last generation is never closed. No vnode therefore has a dot
 * of this actor. */
#define ACTOR_OF_NO_MEMBER ((uint64_t)ACTOR_GENERATION_MAX << 32)

/* Return the generation in which an actor was created. */
static inline unsigned actor_generation(uint64_t actor)
{
    return (unsigned)(actor >> 32) & ACTOR_GENERATION_MAX;
}

/* Return true if both dots identify the same write. */
static inline bool dot_equal(struct dot a, struct dot b)
{
    return a.actor == b.actor && a.counter == b.counter;
}

/* Order dots by actor, then by counter. Return <0, 0 or >0. */
static inline int dot_compare(struct dot a, struct dot b)
{
    if (a.actor != b.actor) {
        return a.actor < b.actor ? -1 : 1;
    }
    return a.counter < b.counter ? -1 : a.counter > b.counter;
}

/* Initialize an empty set. A zeroed struct is empty too. */
void dotset_init(struct dotset *set);
/* Free the memory. The set is empty and usable afterwards. */
void dotset_release(struct dotset *set);
/* Replace the contents of `to`, which must be initialized. */
void dotset_copy(struct dotset *to, const struct dotset *from);
/* Return true if the set contains `dot`. Every set contains the dots of actor 0. */
bool dotset_has(const struct dotset *set, struct dot dot);
/* Add a dot. Return false if the set already contained it. */
bool dotset_add(struct dotset *set, struct dot dot);
/* Add all dots of a non-empty interval. */
void dotset_add_interval(struct dotset *set, struct dotset_interval interval);
/* Remove a dot if it is listed. A dot of a closed generation stays. */
void dotset_remove(struct dotset *set, struct dot dot);
/* Add every dot of all actors that are older than `generation`. */
void dotset_close(struct dotset *set, unsigned generation);
/* Return the highest generation that was passed to dotset_close, or 0. */
unsigned dotset_closed(const struct dotset *set);
/* Return true if both sets have the same dots of actors older than `generation`. */
bool dotset_equal_before(const struct dotset *a, const struct dotset *b, unsigned generation);
/* Add every dot of `other` (set union). */
void dotset_join(struct dotset *set, const struct dotset *other);
/* Keep only the dots that `other` contains too. */
void dotset_intersect(struct dotset *set, const struct dotset *other);
/* Keep only the listed dots that `other` lacks. The result is closed for no generation. */
void dotset_subtract(struct dotset *set, const struct dotset *other);
/* Return true if `set` contains every dot of `other`. */
bool dotset_covers(const struct dotset *set, const struct dotset *other);
/* Return true if both sets contain the same dots. */
bool dotset_equal(const struct dotset *a, const struct dotset *b);
/* Return the number of dots that `set` lists and `other` lacks. */
uint64_t dotset_missing_count(const struct dotset *set, const struct dotset *other);
/* Return the highest listed counter of an actor, or 0. */
uint64_t dotset_last(const struct dotset *set, uint64_t actor);
/* Return the XXH3-64 of the encoding. Equal sets have equal digests. */
uint64_t dotset_digest(const struct dotset *set);

/* Append the canonical encoding: the number of actors (varint), then per actor its id (be64) and
 * number of intervals (varint), then per interval the gap after the previous one and the length
 * minus 1 (varints). */
void dotset_encode(const struct dotset *set, struct buf *out);
/* Replace the contents of an initialized set. Return ERR_MALFORMED, and leave the set empty, if the
 * input is not canonical or has more than `intervals_max` intervals. */
MUST_CHECK enum err dotset_decode(struct dotset *set, struct reader *in, uint32_t intervals_max);

/* The first distinct actors of a sequence of dot sets. Zero is the state before the first set. */
struct actor_table {
    uint64_t actors[127];
    uint8_t count;
};

/* Append a dot set like dotset_encode, but write each actor as one byte: its position in `table`
 * plus 1, or 0 followed by the actor (be64), which then joins the table if there is room. The dot
 * sets of one node have mostly the same actors, so this takes a third of the space. */
void dotset_pack(const struct dotset *set, struct actor_table *table, struct buf *out);
/* Decode the result of dotset_pack like dotset_decode. */
MUST_CHECK enum err dotset_unpack(struct dotset *set, struct actor_table *table, struct reader *in,
                                  uint32_t intervals_max);
