/* quorum/env/conditions.h - the conditions that the node reports to the quorum: reachability, disk
 * space and write stalls. */
#pragma once

#include "base/base.h"

/* Whether a member can be reached. */
enum reach {
    REACH_DOWN,    /* There is no connection. */
    REACH_SUSPECT, /* The member is connected but does not respond. */
    REACH_LIVE,    /* The connection works and its send queue is not full. */
};

/* The free disk space of a member. Each level refuses what the previous ones do. */
enum disk_space {
    DISK_SPACE_OK,
    DISK_SPACE_LOW,      /* Commands that add data are refused, except in some scripts. */
    DISK_SPACE_CRITICAL, /* They are refused in all scripts too. */
    DISK_SPACE_FULL,     /* Nothing is stored, not even a delete or a read repair. */
};

/* The write stall state of the local storage engine. */
enum write_stall {
    WRITE_STALL_NONE,
    WRITE_STALL_DELAYED, /* Only a few writes are admitted at a time. */
    WRITE_STALL_STOPPED, /* A write would block or fill the disk, so none is admitted. */
};
