/* tests/sim/faults/forget.h - disks that lose what they had synced, while their node is down.
 *
 * The promise that is checked: no acknowledged write is lost while fewer than W of its owners are
 * damaged and not yet healed, and enough others are whole to heal from. So at most
 * max(1, min(W, R) - 1) nodes are damaged at once, and none where W = 1. A node counts as damaged
 * until it serves again under a higher store epoch. A node whose disk has lost nothing must never
 * say that it forgot. */
#pragma once

#include "node/node.h"

struct sim;

enum forget {
    FORGET_TAIL,   /* The last synced commits; the anchor stays. */
    FORGET_COPY,   /* An older copy of store and anchor: only peers can tell. */
    FORGET_STORE,  /* The whole store; the anchor stays. */
    FORGET_ANCHOR, /* The anchor. */
    FORGET_ALL,    /* Both. */
    FORGETS_COUNT,
};

/* May nodes of this run forget? */
bool forget_is_possible(const struct sim *sim);
/* One more disk may be lost now, as far as what others have lost allows it. */
bool forget_has_room(const struct sim *sim);
/* Kill some node, damage its disk, start it again later; nothing when too many are damaged. */
void forget_strike(struct sim *sim);
/* A disk has just been damaged: are W owners of a partition now, one of which has forgotten? That
 * is more than is promised, though every value may be on another one: nobody may know any more what
 * had replaced a sibling that an older copy brings back. */
void forget_note(struct sim *sim);
/* After every step of a node: what it says of its memory fits what its disk did. */
void forget_check(struct sim *sim, unsigned index);
