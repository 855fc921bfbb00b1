/* tests/lib/harnesses/planned.h - runs the planner to its end, for the checks of a test. */
#pragma once

#include "ring/membership/change.h"

/* Return the vnodes that `configuration` must still copy to reach its target. */
static inline uint32_t planned_copies_left(const struct configuration *configuration)
{
    struct place target;

    (void)change_target(configuration, NULL, &target);
    uint32_t left = change_copies_left(configuration, &target);
    place_release(&target);
    return left;
}
