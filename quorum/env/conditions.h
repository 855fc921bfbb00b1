/* quorum/env/conditions.h - the conditions that the node reports to the quorum: reachability, disk
 * space and write stalls. */
#pragma once

#include "base/base.h"

enum reach {
    REACH_GONE,
    REACH_SILENT, /* It is connected, and does not answer just now. */
    REACH_LIVE,   /* Its connection is usable, its queue not full. */
};

/* What a member's disk has room for. */
enum room {
    ROOM_ENOUGH,
    ROOM_SHORT, /* Deletes and repairs. */
    ROOM_NONE,
};

/* How far this node's store has fallen behind its writes. */
enum strain {
    STRAIN_NONE,
    STRAIN_DELAYED, /* It slows writes down: few are admitted at a time. */
    STRAIN_STOPPED, /* It would block the next one: none are. */
};
