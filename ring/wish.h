/* ring/wish.h - what an operator asks of the members, and what it is in a configuration.
 *
 * A wish says how things are to be and not what to do: so it can be granted twice, and whoever
 * asked can see in any later configuration whether it was. ring/change.h goes on from there. Wishes
 * that agree with each other are granted at once, and become one change; another n while n is being
 * changed, or another share of the same member, waits until that has ended. Pure. */
#pragma once

#include "ring/configuration.h"

enum change_kind {
    CHANGE_NONE, /* Only go on with what has begun. */
    CHANGE_JOIN,
    CHANGE_LEAVE,
    CHANGE_REMOVE,  /* It is dead, and will not come back. */
    CHANGE_PAUSE,   /* Nothing moves until CHANGE_RESUME. */
    CHANGE_RESUME,  /* */
    CHANGE_CANCEL,  /* Back to what there was when no change was under way last. */
    CHANGE_WEIGHTS, /* Members are to have other shares. */
    CHANGE_SHAPE,   /* Another n, r and w. */
};

struct change_wish {
    enum change_kind kind;
    bool follows;      /* It has been agreed: only tell how far it is. */
    bool force;        /* LEAVE, REMOVE: allowed even if fewer than n members remain. */
    uint64_t room;     /* JOIN, to be planned: what its disk has for partitions; 0: not known. */
    char replaces[64]; /* JOIN: the member that leaves for it; empty: nobody. */
    struct configured_member
        member; /* JOIN: all but epoch and standing. LEAVE, REMOVE: the name. */
    uint16_t weights[CONFIGURATION_MEMBERS_MAX]; /* WEIGHTS: of each member; 0: as it is. */
    struct configured_shape shape;               /* SHAPE */
};

/* Why a wish cannot be granted, in words; NULL: it can, or it has been already. */
const char *wish_problem(const struct configuration *now, const struct change_wish *wish);
/* What it has to wait for, in words; NULL: nothing. */
const char *wish_waits(const struct configuration *now, const struct change_wish *wish);
/* Put it into `next`, which has room for one more member. Return false when it was granted already.
 * The wish has no problem, and waits for nothing. */
bool wish_grant(struct configuration *next, const struct change_wish *wish);
/* The configuration is as wished; what that makes necessary may still be under way. */
bool wish_is_granted(const struct configuration *now, const struct change_wish *wish);
