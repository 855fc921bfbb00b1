/* redis/host/member_counts.h - the size of the cluster, for durations that grow with it.
 *
 * The counts are those of the member table, which includes former members and never shrinks. */
#pragma once

#include "base/base.h"

struct member_counts {
    uint16_t own; /* In the latest configuration of this node. */
    /* Since the monotonic time `common_ns`, the `own` of every member is at least `common`. */
    uint16_t common;
    uint64_t common_ns;
};
