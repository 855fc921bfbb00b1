/* redis/types/runner.h - a bounded pool of fibers, each of which runs one program at a time.
 *
 * A runner keeps its stack and its scratch memory between programs, so a program that ends without
 * a failure costs no allocation here. Pure. */
#pragma once

#include "base/arena.h"

/* Each fiber takes two of the process's memory mappings. */
enum { RUNNERS_MAX = 4096 };

struct runner;
struct runners;

/* Create an empty pool. */
struct runners *runners_new(void);
/* Free the pool. Runners that are in use can still be released afterwards. */
void runners_free(struct runners *runners);
/* Take a runner that will call `task(context)` in runner_resume. Return NULL if RUNNERS_MAX are in
 * use. */
struct runner *runner_acquire(struct runners *runners, void (*task)(void *context), void *context);
/* Run the task until it returns, which gives true, or until it calls runner_suspend. */
bool runner_resume(struct runner *runner);
/* Return control to the caller of runner_resume. `runner` is a struct runner, and the caller must
 * be its task. */
void runner_suspend(void *runner);
/* Return the runner's scratch memory, which runner_release resets. */
struct arena *runner_arena(struct runner *runner);
/* Give a runner back. A task that has not returned is dropped without unwinding. */
void runner_release(struct runner *runner);
