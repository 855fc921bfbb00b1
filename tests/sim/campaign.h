/* tests/sim/campaign.h - runs seeds in parallel processes for a fixed time.
 *
 * Unless the options select a profile, a shape or further faults, the seeds are divided among all
 * fault profiles by their weights. Each profile then gets a seed even if the time is up. Such a run
 * is the same as one with `--aim`, and its replay command has that option.
 *
 * A progress line is printed every 10 s. A failing seed is appended to a file at once, with the
 * checker's message and the replay command, and is then minimised (tests/sim/minimise.h). */
#pragma once

#include "tests/sim/options.h"

/* Run a campaign, which ends early after five failures. `program` is the name to print in replay
 * commands. Return the exit status: 0 if every seed passed, otherwise 1. */
int campaign_run(const char *program, const struct sim_arguments *arguments);
