/* tests/sim/scale/target_cache.h - plans the moves of a configuration once for all nodes.
 *
 * The program compiles ring/change_target.c with change_target renamed to change_target_compute,
 * and this module's change_target returns copies. It also keeps the planner's time apart from that
 * of the steps that call it. */
#pragma once

#include "base/base.h"

struct target_costs {
    uint64_t calls, cpu_ns; /* Of all calls of change_target. */
    uint64_t longest_ns;
};

/* Return the costs since the start of the program. */
struct target_costs target_cache_costs(void);
