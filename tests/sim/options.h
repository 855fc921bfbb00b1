/* tests/sim/options.h - the command line of ringfort-sim: read it, and write one that replays.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/sim/sim.h"

enum { REPLAY_SIZE = 512 };

struct sim_arguments {
    struct sim_run_options run;
    uint64_t runs;
    double minutes; /* 0: not given. */
    unsigned jobs;
    bool runs_given, seed_given, verify, marks, mutants;
    const char *mutant_names;  /* Separated by commas; NULL: all. */
    const char *required_mark; /* The coverage mark of --require, or NULL. */
    const char *failures;      /* Path of the file that failing seeds are appended to. */
};

/* Return false, after saying on stderr what is wrong and what is allowed. */
bool sim_arguments_parse(int argc, char **argv, struct sim_arguments *out);
/* The command that runs this once more, with a trace, without a newline. */
void sim_replay_command(const struct sim_run_options *options, const char *program,
                        char out[REPLAY_SIZE]);
