/* tests/sim/faults/wall.h - whoever has a wrong wall clock is named by everybody, and nobody else
 * is.
 */
#pragma once

struct sim;

/* All nodes are connected. Wait until they agree with what their clocks are; fail after a while. */
void wall_check(struct sim *sim);
