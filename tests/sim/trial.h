/* tests/sim/trial.h - runs one seed in a child process, so that a crash or hang is a result.
 *
 * The time limit counts CPU time, so a run on a busy machine is not mistaken for a hang. */
#pragma once

#include "tests/sim/sim.h"

enum { TRIAL_HANG_S = 60 };

/* Shared memory that the child writes and the parent reads after the child has exited. */
struct trial {
    struct sim_result result;
    bool done;
};

/* Return `size` zeroed bytes that are shared with child processes. The memory is never freed. */
void *trial_shared(size_t size);
/* Run one seed without output. `result->failed` is CHECK_ASSERTION after a crash and CHECK_HANG
 * after TRIAL_HANG_S seconds. `trial` must come from trial_shared. */
void trial_run(const struct sim_run_options *options, struct trial *trial,
               struct sim_result *result);
/* In a child: discard stderr and disable core dumps. */
void trial_quiet(void);
/* Terminate this process with SIGPROF after TRIAL_HANG_S more seconds of CPU time. */
void trial_watch(void);
/* Map the wait status of a child to CHECK_HANG, CHECK_ASSERTION or CHECK_NONE. */
enum check trial_check_of_status(int status);
