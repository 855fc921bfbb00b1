/* tests/sim/mutants.h - every checker must have failed once: run seeds against each known bug.
 *
 * Only the program ringfort-sim-mutants holds the bugs; ringfort-sim runs it in its own place. */
#pragma once

struct sim_arguments;

/* Run each mutant (or those named) until a check notices it, on several processes, and print a
 * table. All are given an equal share of a part of the time first; those that are still alive then
 * share the rest. Return an exit status: 0 when all were killed, 1 when one survived, 2 when a name
 * is unknown. */
int mutants_run(char **argv, const struct sim_arguments *arguments);
