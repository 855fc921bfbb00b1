/* tests/sim/trial.h - one run in a process of its own: a crash or a hang is a verdict too.
 *
 * Time is that of the processor: a run that waits for its turn on a busy machine does not hang. */
#pragma once

#include "tests/sim/sim.h"

enum { TRIAL_HANG_S = 60 };

/* Written by the child, in shared memory; read by the parent after its end. */
struct trial {
    struct sim_result result;
    bool done;
};

/* Memory that this process and its children share, zeroed; never released. */
void *trial_shared(size_t size);
/* Run it, silently; `result->failed` is CHECK_ASSERTION after a crash, CHECK_HANG when it did not
 * end within TRIAL_HANG_S. `trial` is shared. */
void trial_run(const struct sim_run_options *options, struct trial *trial,
               struct sim_result *result);
/* In a child: say nothing on stderr, leave no core. */
void trial_quiet(void);
/* From now on this process has TRIAL_HANG_S, then it dies. */
void trial_watch(void);
/* What a child's end means when it has not told its verdict. */
enum check trial_check_of_status(int status);
