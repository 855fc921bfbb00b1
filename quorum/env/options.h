/* quorum/env/options.h - what the quorum needs from its node, besides the options of
 * config/table.h. */
#pragma once

#include "base/budget.h"
#include "base/timers.h"
#include "quorum/env/io.h"
#include "ring/placement/place.h"

struct quorum_options {
    uint16_t self; /* This node's member index. */
    uint16_t members_count;
    bool is_router; /* This node is never a replica. */
    uint32_t partitions_count;
    uint64_t actor;            /* Must be durable before the first write. */
    uint64_t hlc;              /* At least every timestamp that this node has issued or applied. */
    uint64_t hash_seed;        /* Random; seeds hash tables and request ids. */
    const struct place *place; /* The initial placement; read only during initialization. */
    struct budget *budget;     /* Borrowed. The memory of transactions; NULL: no limit. */
    struct timers *timers;     /* The node's, borrowed. NULL: the quorum has a heap of its own. */
    /* The times of traces and the duration of programs, on which safety never depends. The default
     * of `clock_ns` is `now`, the time of the node's step, and the default of that is the time of
     * the last call. */
    uint64_t (*clock_ns)(void);
    const struct now *now;
    struct quorum_io io;
};
