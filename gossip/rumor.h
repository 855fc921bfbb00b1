/* gossip/rumor.h - a statement about one member's liveness, and the rule for merging two.
 *
 * A higher incarnation overrides a lower one. Within an incarnation, SUSPECT overrides ALIVE and
 * DEAD overrides both (SWIM, section 4.2). Only the member itself raises its incarnation. Unlike in
 * SWIM, a rumor lists its accusers, so that every node can count independent reports. Merging is
 * idempotent, commutative and associative, so reordered and duplicate messages are harmless.
 *
 * An incarnation consists of a 10-bit store epoch, a 24-bit boot count and a 28-bit refutation
 * count. A restarted process therefore overrides all rumors about its predecessors without using a
 * wall clock. Pure; nothing is allocated. */
#pragma once

#include "gossip/roster.h"

struct buf;
struct reader;

enum rumor_state {
    RUMOR_ALIVE,
    RUMOR_SUSPECT,
    RUMOR_DEAD,
    RUMOR_LEFT, /* The member announced a graceful shutdown. */
};

enum {
    RUMOR_ACCUSERS_MAX = 4, /* The first accuser and three confirmations. */
    RUMOR_SIZE_MIN = 1 + ROSTER_ID_SIZE + 8,
    RUMOR_SIZE_MAX = RUMOR_SIZE_MIN + RUMOR_ACCUSERS_MAX * ROSTER_ID_SIZE,
};

struct rumor {
    uint64_t incarnation;
    uint16_t member;
    uint8_t state;
    uint8_t accusers_count;
    uint16_t accusers[RUMOR_ACCUSERS_MAX]; /* Member numbers, in ascending order. */
};

/* Merge `received` into `known`, which must be about the same member. Return whether `known`
 * changed. */
bool rumor_merge(struct rumor *known, const struct rumor *received);
/* Add an accuser. If the list is full, the lowest member numbers are kept. */
void rumor_add_accuser(struct rumor *rumor, uint16_t accuser);

/* Return the first incarnation of a process. `epoch` and `boot` saturate at their field widths. */
uint64_t rumor_incarnation(uint64_t epoch, uint64_t boot);
/* The highest valid incarnation. The limit is far above any first incarnation and prevents
 * wraparound. */
#define RUMOR_INCARNATION_MAX ((uint64_t)1 << 63)
/* Return whether the rumor's incarnation is valid and at most 64 store epochs above `known`. A
 * `known` of 0 allows any valid incarnation. */
bool rumor_is_plausible(const struct rumor *received, uint64_t known);

/* Append the encoding of `rumor`, at most RUMOR_SIZE_MAX bytes, to `out`. */
void rumor_put(struct buf *out, const struct roster *roster, const struct rumor *rumor);
/* Decode one rumor. An unknown member becomes ROSTER_NONE, and unknown accusers are dropped. Return
 * false if the input is malformed. */
MUST_CHECK bool rumor_get(struct reader *in, const struct roster *roster, struct rumor *out);
