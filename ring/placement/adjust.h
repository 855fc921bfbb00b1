/* ring/placement/adjust.h - the step of the planner that changes a table, and keeps the partners
 * few.
 *
 * A join changes the share of every member. If the new member took a vnode from each, it would
 * become a partner of all. So load travels between partners instead, at the price of more copies:
 *
 *   1. Vacate the replicas that are outside their lane (ring/placement/lanes.h). If some members
 * need load, also vacate whole partitions whose replicas all have too much.
 *   2. Fill the vacancies, if possible with partners of the other replicas. Whole partitions go
 *      to a new copyset of the neediest members. If there are fewer than N, others complete it.
 *   3. Balance the loads along cheapest paths (Dijkstra, 1959), where copies and new partners
 *      have a cost. That depends on the earlier moves, so ring/placement/flow.h cannot do this.
 *   4. Separate a member with too many partners from the least important ones, and return to
 *      step 2.
 *
 *     before X joins    ABC  DEF  ...
 *     after step 2      ABC  DEF  ...  XCF              XCF has partitions from all copysets.
 *     after step 3      ABC  DEF  ...  XCF  ABX  DEX    C and F have passed as many on to X.
 *
 * That copies 2N - 1 vnodes for every N that X receives. A leave, and a join to one of exactly N
 * racks, frees no whole partitions. Its copies grow with the length of the paths.
 *
 * A member may have 4(N - 1) partners, or more if its share is well above the average. The method
 * is a heuristic, and gives the shares precedence over that limit. Its result is not part of the
 * format. The module is private to ring/placement/place.h. Pure. */
#pragma once

#include "ring/placement/plan.h"

/* Fill all vacancies of `plan`, which has at least two replicas per partition, and move vnodes
 * towards the bounds of the loads. The search is limited, so plan_balance must follow. */
void adjust_plan(struct plan *plan);
