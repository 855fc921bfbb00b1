/* tests/sim/campaign.h - seeds for some minutes on several processes, as anyone can run it.
 *
 * Every 10 s a line says how far it is. A failing seed is appended to a file at once, with the
 * checker's words, then made small (tests/sim/minimise.h); the command that replays it is printed.
 */
#pragma once

#include "tests/sim/options.h"

/* Return an exit status: 0 when every seed passed. Ends early after a few failures. */
int campaign_run(const char *program, const struct sim_arguments *arguments);
