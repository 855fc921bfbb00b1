/* tests/sim/mutants.h - mutation testing: checks that the simulator detects each known bug.
 *
 * The mutants (tests/mutants/list.h) are compiled only into ringfort-sim-mutants. With --mutants,
 * ringfort-sim executes that program instead. */
#pragma once

struct sim_arguments;

/* Run seeds against each selected mutant, in parallel processes, until a check fails, and print a
 * table. The search is limited by seeds and not by time, so its result is the same on any machine.
 * Return the exit status: 0 if all were killed, 1 if one survived, 2 if a name is unknown. */
int mutants_run(char **argv, const struct sim_arguments *arguments);
