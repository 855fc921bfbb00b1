/* ring/placement/layout.h - the step of the planner that gives a table its first copysets.
 *
 * Each member gets one arc of the ring of partitions, as long as its share. The arcs follow each
 * other N times around the ring (the wrap-around rule of McNaughton, 1959):
 *
 *     partitions    0 . . . . . . . . . . . . . . . . . . . Q
 *     first turn    A A A A A A A A A B B B B B B B B B C C C
 *     second turn   C C C C C C D D D D D D D D D E E E E E E
 *     third turn    E E E F F F F F F F F F G G G G G G G G G
 *
 * An arc meets about two others in each other turn, so equal members have about 2(N - 1) partners,
 * or N - 1 if the turns line up. The members of a rack or host are adjacent, so no partition
 * exceeds a limit. Each lane (ring/placement/lanes.h) is laid out by itself.
 *
 * The table of a new cluster is part of the format. The module is private to
 * ring/placement/place.h. Pure. */
#pragma once

#include "ring/placement/plan.h"

/* Replace all replicas of `plan` with the layout. Partitions that have replicas take the positions
 * on the ring where they keep the most. With one lane, the plan is then complete. With several, the
 * rounding of their sizes may leave a load out of bounds. */
void layout_plan(struct plan *plan);
