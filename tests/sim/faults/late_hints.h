/* tests/sim/faults/late_hints.h - leaves writes that exist only as hints, on nodes that are away.
 *
 * Random faults rarely do that for long enough, so this fault follows a plan. Two replicas of the
 * workload's slot are killed, and the third one stores sloppy writes. It then loses its disk, while
 * the fallbacks are killed or cut off. They stay away for about as long as it takes to delete the
 * keys and to collect the tombstones. The run's other faults go on meanwhile. */
#pragma once

#include "base/base.h"

struct sim;

/* Schedule the first step, if the run has this fault. */
void late_hints_begin(struct sim *sim);
