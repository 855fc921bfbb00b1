/* quorum/record/dotset.h - a set of dots, as intervals per actor: a bitmapped version vector.
 *
 * A vnode's clock holds the dots whose delta was applied there (Goncalves et al., DottedDB, 2017,
 * section 3: node-wide dot-based clock). Normally each actor is one interval 1..counter; a delta
 * that is still on its way leaves a gap. Pure; a clock owns its memory.
 *
 * A clock can be *closed* for all generations before one: it holds every dot of their actors, and
 * lists none of them. Actor 0, which is nobody, has the interval 1..generation then, so that such a
 * clock is told, stored and joined as any other set of dots. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

/* The identity of one write, unique in its partition. Counters begin at 1, have no gaps and end at
 * DOT_COUNTER_MAX, so that one more than a counter is a number. What comes from outside is
 * checked where it is decoded. */
struct dot {
    uint64_t actor, counter;
};

#define DOT_COUNTER_MAX (UINT64_MAX - 1)

/* The dots (actor, first) .. (actor, last). */
struct dotset_interval {
    uint64_t actor, first, last;
};

struct dotset {
    struct dotset_interval *intervals; /* By actor, then first; disjoint and never adjacent. */
    uint32_t count, capacity;
};

/* A dot's issuer as a number of a member, from 1: an actor is 20 bits of it, 12 of the generation
 * in which it began (ring/generation.h), and 32 random ones. */
static inline uint64_t dot_issuer(struct dot dot)
{
    return dot.actor >> 44;
}

enum { ACTOR_GENERATION_BITS = 12, ACTOR_GENERATION_MAX = (1 << ACTOR_GENERATION_BITS) - 1 };

static inline unsigned actor_generation(uint64_t actor)
{
    return (unsigned)(actor >> 32) & ACTOR_GENERATION_MAX;
}

static inline bool dot_equal(struct dot a, struct dot b)
{
    return a.actor == b.actor && a.counter == b.counter;
}

/* By actor, then counter. Return <0, 0 or >0. */
static inline int dot_compare(struct dot a, struct dot b)
{
    if (a.actor != b.actor) {
        return a.actor < b.actor ? -1 : 1;
    }
    return a.counter < b.counter ? -1 : a.counter > b.counter;
}

void dotset_init(struct dotset *clock);
void dotset_release(struct dotset *clock);
void dotset_copy(struct dotset *to, const struct dotset *from);
bool dotset_has(const struct dotset *clock, struct dot dot);
/* Return false when the dot was there already. */
bool dotset_add(struct dotset *clock, struct dot dot);
void dotset_add_interval(struct dotset *clock, struct dotset_interval interval);
/* Take out a dot; nothing happens where it is not there. */
void dotset_remove(struct dotset *clock, struct dot dot);
/* Hold every dot of the actors that began in an earlier generation. */
void dotset_close(struct dotset *clock, unsigned generation);
/* The highest generation for which that was done, 0: for none. */
unsigned dotset_closed(const struct dotset *clock);
/* Both have the same dots of earlier generations. */
bool dotset_equal_before(const struct dotset *a, const struct dotset *b, unsigned generation);
/* Take in every dot of `other`. */
void dotset_join(struct dotset *clock, const struct dotset *other);
/* Keep only what `other` holds too. */
void dotset_intersect(struct dotset *clock, const struct dotset *other);
/* True when `clock` holds every dot of `other`. */
bool dotset_covers(const struct dotset *clock, const struct dotset *other);
bool dotset_equal(const struct dotset *a, const struct dotset *b);
/* How many dots `clock` holds that `other` does not. */
uint64_t dotset_missing_count(const struct dotset *clock, const struct dotset *other);
/* The highest counter of an actor, 0 when it has none. */
uint64_t dotset_last(const struct dotset *clock, uint64_t actor);
/* XXH3-64 of the canonical encoding: equal sets have equal digests. */
uint64_t dotset_digest(const struct dotset *clock);

/* Canonical: varint count of actors, then per actor its number (8 bytes), varint count of
 * intervals, then varint gap and varint length - 1 of each interval, counted from the end of the
 * one before. */
void dotset_encode(const struct dotset *clock, struct buf *out);
/* Replace the contents of an initialised clock. Return ERR_MALFORMED, leaving it empty, for
 * anything that is not canonical. `intervals_max` bounds the memory a peer can make us take. */
MUST_CHECK enum err dotset_decode(struct dotset *clock, struct reader *in, uint32_t intervals_max);
