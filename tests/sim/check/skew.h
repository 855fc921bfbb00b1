/* tests/sim/check/skew.h - checks that every node reports exactly the skewed wall clocks. */
#pragma once

struct sim;

/* Run until the skew reports of all nodes are correct. Fail the run after 10 s. The network must be
 * healed. */
void skew_check(struct sim *sim);
