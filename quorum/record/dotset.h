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
 * CLOCK_COUNTER_MAX, so that one more than a counter is a number. What comes from outside is
 * checked where it is decoded. */
struct dot {
    uint64_t actor, counter;
};

#define CLOCK_COUNTER_MAX (UINT64_MAX - 1)

/* The dots (actor, first) .. (actor, last). */
struct clock_interval {
    uint64_t actor, first, last;
};

struct clock {
    struct clock_interval *intervals; /* By actor, then first; disjoint and never adjacent. */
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

void clock_init(struct clock *clock);
void clock_release(struct clock *clock);
void clock_copy(struct clock *to, const struct clock *from);
bool clock_has(const struct clock *clock, struct dot dot);
/* Return false when the dot was there already. */
bool clock_add(struct clock *clock, struct dot dot);
void clock_add_interval(struct clock *clock, struct clock_interval interval);
/* Take out a dot; nothing happens where it is not there. */
void clock_remove(struct clock *clock, struct dot dot);
/* Hold every dot of the actors that began in an earlier generation. */
void clock_close(struct clock *clock, unsigned generation);
/* The highest generation for which that was done, 0: for none. */
unsigned clock_closed(const struct clock *clock);
/* Both have the same dots of earlier generations. */
bool clock_equal_before(const struct clock *a, const struct clock *b, unsigned generation);
/* Take in every dot of `other`. */
void clock_join(struct clock *clock, const struct clock *other);
/* Keep only what `other` holds too. */
void clock_intersect(struct clock *clock, const struct clock *other);
/* True when `clock` holds every dot of `other`. */
bool clock_covers(const struct clock *clock, const struct clock *other);
bool clock_equal(const struct clock *a, const struct clock *b);
/* How many dots `clock` holds that `other` does not. */
uint64_t clock_missing_count(const struct clock *clock, const struct clock *other);
/* The highest counter of an actor, 0 when it has none. */
uint64_t clock_last(const struct clock *clock, uint64_t actor);
/* XXH3-64 of the canonical encoding: equal sets have equal digests. */
uint64_t clock_digest(const struct clock *clock);

/* Canonical: varint count of actors, then per actor its number (8 bytes), varint count of
 * intervals, then varint gap and varint length - 1 of each interval, counted from the end of the
 * one before. */
void clock_encode(const struct clock *clock, struct buf *out);
/* Replace the contents of an initialised clock. Return ERR_MALFORMED, leaving it empty, for
 * anything that is not canonical. `intervals_max` bounds the memory a peer can make us take. */
MUST_CHECK enum err clock_decode(struct clock *clock, struct reader *in, uint32_t intervals_max);
