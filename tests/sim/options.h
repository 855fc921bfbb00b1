/* tests/sim/options.h - parses the command line of ringfort-sim and formats replay commands. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "tests/sim/sim.h"

enum { REPLAY_SIZE = 512 };

struct sim_arguments {
    struct sim_run_options run;
    uint64_t runs;
    double minutes; /* 0 if --minutes was not given. */
    unsigned jobs;
    bool runs_given, seed_given, aim_given, verify, marks, mutants;
    const char *mutant_names;  /* Comma-separated; NULL selects all mutants. */
    const char *required_mark; /* The coverage mark of --require, or NULL. */
    const char *manual;        /* The directory of --excuses, or NULL. */
    const char *failures;      /* Path of the file that failing seeds are appended to. */
};

/* Parse the command line. Strings in `out` point into `argv`. On a usage error, print the problem
 * and the usage text to stderr and return false. */
bool sim_arguments_parse(int argc, char **argv, struct sim_arguments *out);
/* Write the command that repeats this run with tracing to `out`, without a newline. */
void sim_replay_command(const struct sim_run_options *options, const char *program,
                        char out[REPLAY_SIZE]);
