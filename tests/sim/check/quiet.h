/* tests/sim/check/quiet.h - in the end nobody asks anybody for anything any more. */
#pragma once

struct sim;

/* Replicas are alike and nobody reads or writes: then no record is read, and nothing but what tells
 * that all are alive goes from node to node. */
void quiet_run(struct sim *sim);
