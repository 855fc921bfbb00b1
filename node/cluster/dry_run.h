/* node/cluster/dry_run.h - describes what a membership change would do, without making it.
 *
 * The report has a line `copies:` (data to move), the lines `balance:` and `data:`, a line
 * `violates:` for each weakened guarantee, a line `force:` if the change must be forced, and a
 * table of the partitions and bytes per member. */
#pragma once

#include "node/cluster/capacity.h"
#include "node/cluster/progress.h"

/* The module has no state of its own. */
struct dry_run {
    struct node_env *env;
    const struct links *links;
    const struct topology *topology;
    const struct progress_tracker *progress;
    const struct capacity *capacity;
    struct planner *planner;
};

/* Append the report for `request` to `out` and return NULL, or return why the request is invalid.
 * If the planner needs further slices, nothing is appended, and the caller repeats the call in a
 * later step. */
const char *dry_run_report(const struct dry_run *dry_run, const struct change_request *request,
                           struct buf *out);
