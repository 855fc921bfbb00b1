#include "redis/types/runner.h"

#include "base/fiber.h"

enum { STACK_SIZE = 512 * 1024, ARENA_BLOCK_SIZE = 16 * 1024, IDLE_MAX = 32 };

struct runner {
    struct runners *pool;
    struct fiber *fiber;
    struct arena arena;
    void (*task)(void *context); /* NULL once the task has returned. */
    void *context;
};

struct runners {
    struct runner *idle[IDLE_MAX];
    unsigned idle_count, used_count;
    bool is_freed; /* The last runner_release frees the pool. */
};

struct runners *runners_new(void)
{
    return mem_alloc_zero(1, sizeof(struct runners));
}

static void runner_free(struct runner *runner)
{
    fiber_free(runner->fiber);
    arena_release(&runner->arena);
    mem_free(runner);
}

void runners_free(struct runners *runners)
{
    while (runners->idle_count > 0) {
        runner_free(runners->idle[--runners->idle_count]);
    }
    runners->is_freed = true;
    if (runners->used_count == 0) {
        mem_free(runners);
    }
}

static void run_tasks(void *state)
{
    struct runner *runner = state;

    for (;;) {
        runner->task(runner->context);
        runner->task = NULL;
        fiber_suspend(runner->fiber);
    }
}

struct runner *runner_acquire(struct runners *runners, void (*task)(void *context), void *context)
{
    struct runner *runner;

    if (runners->used_count == RUNNERS_MAX) {
        return NULL;
    }
    if (runners->idle_count > 0) {
        runner = runners->idle[--runners->idle_count];
    } else {
        runner = mem_alloc_zero(1, sizeof(*runner));
        runner->pool = runners;
        runner->fiber = fiber_new(STACK_SIZE, run_tasks, runner);
        arena_init(&runner->arena, ARENA_BLOCK_SIZE);
    }
    runners->used_count++;
    runner->task = task;
    runner->context = context;
    return runner;
}

bool runner_resume(struct runner *runner)
{
    ASSERT(runner->task != NULL);
    fiber_resume(runner->fiber);
    return runner->task == NULL;
}

void runner_suspend(void *runner)
{
    fiber_suspend(((struct runner *)runner)->fiber);
}

struct arena *runner_arena(struct runner *runner)
{
    return &runner->arena;
}

void runner_release(struct runner *runner)
{
    struct runners *runners = runner->pool;

    ASSERT(runners->used_count > 0);
    runners->used_count--;
    if (runner->task == NULL && !runners->is_freed && runners->idle_count < IDLE_MAX) {
        arena_reset(&runner->arena);
        runners->idle[runners->idle_count++] = runner;
        return;
    }
    runner_free(runner);
    if (runners->is_freed) {
        runners_free(runners);
    }
}
