/* base/timers.h - all deadlines of the quorum.
 *
 * A timer fires once, at a time that its owner sets. A task is background work whose next deadline
 * follows from its owner's state, so the owner is asked for it. Due timers run first, earliest
 * first; then due tasks run in the order in which they were added. */
#pragma once

#include "base/heap.h"

enum { TIMERS_TASKS_MAX = 16 };

/* The owner embeds the timer, zeroes it and sets `fire` and `context`. */
struct timer {
    struct heap_item item; /* `item.key` is the deadline in ns. */
    void (*fire)(void *context, struct timer *timer);
    void *context;
};

struct task {
    uint64_t (*deadline_ns)(const void *context); /* UINT64_MAX: there is nothing to do. */
    void (*run)(void *context);
    void *context;
    bool eager; /* Run at every timer event, also before the deadline. */
};

struct timers {
    struct heap heap;
    struct task tasks[TIMERS_TASKS_MAX];
    unsigned tasks_count;
};

/* Initialize without timers or tasks. */
void timers_init(struct timers *timers);
/* Free the heap. The timers in it belong to their owners and do not fire. */
void timers_release(struct timers *timers);
/* Make `timer` fire at `at_ns`, instead of any earlier setting. UINT64_MAX stops it. */
void timer_set(struct timers *timers, struct timer *timer, uint64_t at_ns);
/* Stop `timer`. Nothing happens if it is not set. */
void timer_cancel(struct timers *timers, struct timer *timer);
/* Add a task, for as long as `timers` exists. */
void timers_add_task(struct timers *timers, struct task task);
/* Return the earliest deadline in ns, or UINT64_MAX if there is none. */
uint64_t timers_deadline_ns(const struct timers *timers);
/* Fire the timers and run the tasks that are due at `now_ns`. */
void timers_run(struct timers *timers, uint64_t now_ns);
