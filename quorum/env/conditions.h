/* quorum/env/conditions.h - the conditions that the node reports to the quorum: reachability, disk
 * space and write stalls. */
#pragma once

#include "base/base.h"

enum reach {
    REACH_DOWN,
    REACH_SUSPECT, /* It is connected, and does not answer just now. */
    REACH_LIVE,    /* Its connection is usable, its queue not full. */
};

/* What a member's disk has room for. */
enum disk_space {
    DISK_SPACE_OK,
    DISK_SPACE_LOW, /* Deletes and repairs. */
    DISK_SPACE_FULL,
};

/* How far this node's store has fallen behind its writes. */
enum write_stall {
    WRITE_STALL_NONE,
    WRITE_STALL_DELAYED, /* It slows writes down: few are admitted at a time. */
    WRITE_STALL_STOPPED, /* It would block the next one: none are. */
};
