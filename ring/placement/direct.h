/* ring/placement/direct.h - the step of the planner that changes a table when disk space is short.
 *
 * The other steps may pass load through any member, and give each member its fair share. Here a
 * vnode goes directly from a member with too many to one with too few, whatever partners that
 * adds, and a full member receives nothing:
 *
 *   1. Each vacancy goes to the member with the least load for its share, even beyond that share.
 *      A full member gets it only if the limits of racks and hosts leave no other choice.
 *   2. The member with the most load for its share gives up a vnode, for as long as a move brings
 *      some load closer to its bounds. If the limits forbid that move, one other member may help.
 *
 * For example, A to F are full and hold 32 vnodes each when X joins. Each gives 4 or 5 to X. If A
 * held only 20, it would stay below its share, and the others would keep a little more.
 *
 * Step 2 takes no load out of its bounds, so vnodes do not travel back and forth as members become
 * full in turn. The result is not part of the format. The module is private to
 * ring/placement/place.h. Pure. */
#pragma once

#include "ring/placement/plan.h"

/* Complete `plan`, and widen the bounds of the loads that could not be corrected. `is_full` has an
 * entry for each member of the plan. */
void direct_plan(struct plan *plan, const bool *is_full);
