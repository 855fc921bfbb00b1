/* base/timers.h - all deadlines of a node, in one heap.
 *
 * A timer fires once, at a monotonic time that its owner sets. A run fires the due timers in the
 * order of their ranks. Within a rank the earliest comes first, then the one that was set first.
 *
 * A timer that is set during a run, for a time that has come, fires in that run only if its rank is
 * still ahead. Otherwise it waits for the next run, so work that repeats lets other events pass.
 *
 * Each timer is set in a group, which stands for one layer. A group is entered before its timers
 * fire and left afterwards, as for any other event. It has its own heap until it joins another
 * group, so a layer can run by itself in a test, or hold its timers back until it has started. */
#pragma once

#include "base/heap.h"

/* The time of a step: monotonic ns and Unix ms. */
struct now {
    uint64_t ns;
    int64_t wall_ms;
};

/* The owner embeds the timer, zeroes it and sets `fire`, `context` and optionally `rank`. */
struct timer {
    void (*fire)(void *context, struct timer *timer);
    void *context;
    uint8_t rank;   /* Added to that of the group. */
    uint64_t at_ns; /* The latest setting. */
    struct heap_item item;
    struct heap *heap; /* The heap that holds `item`, or NULL if the timer is not set. */
    struct timers *group;
};

struct timers_options {
    /* These surround consecutive timers of the group. Both are NULL, or neither. */
    void (*enter)(void *context, struct now now);
    void (*leave)(void *context);
    void *context;
    uint8_t rank;
    bool repeats; /* The rank counts as still ahead while its own timers fire. */
    /* If not NULL, this is called before each timer of the group's own heap fires. */
    void (*on_fire)(void *context, unsigned rank);
};

/* Create a group without timers. Free it with timers_free. */
struct timers *timers_new(struct timers_options options);
/* Free a group, which must be stopped if it has joined another one. No timer fires. */
void timers_free(struct timers *timers);
/* Move the present and future timers of `timers` to the heap of `parent`, which must outlive it. */
void timers_join(struct timers *timers, struct timers *parent);
/* Cancel all timers of the group, and ignore later settings. The owners may then free their timers
 * without cancelling them. */
void timers_stop(struct timers *timers);

/* Make `timer` fire at `at_ns`, instead of any earlier setting. UINT64_MAX cancels it. */
void timer_set(struct timers *timers, struct timer *timer, uint64_t at_ns);
/* Like timer_set, but do nothing if the timer fires by `at_ns` anyway. */
void timer_set_by(struct timers *timers, struct timer *timer, uint64_t at_ns);
/* Stop `timer`. Nothing happens if it is not set. */
void timer_cancel(struct timers *timers, struct timer *timer);

/* Return when `timer` fires, or UINT64_MAX if it is not set. */
static inline uint64_t timer_at_ns(const struct timer *timer)
{
    return timer->heap != NULL ? timer->at_ns : UINT64_MAX;
}

/* The remaining functions apply to the whole heap that the group uses. */

/* Return the earliest deadline, or UINT64_MAX if there is none. Not during timers_run. */
uint64_t timers_deadline_ns(const struct timers *timers);
/* Fire the timers that are due at `now`. Calls must not be nested. */
void timers_run(struct timers *timers, struct now now);
/* Return the time of the current timers_run. */
uint64_t timers_now_ns(const struct timers *timers);

/* Return the time that has at least passed on another node's monotonic clock while `elapsed_ns`
 * passed on this one, or the reverse. The rates of two such clocks differ by less than 0.2%. */
static inline uint64_t timers_least_elapsed_ns(uint64_t elapsed_ns)
{
    return elapsed_ns - elapsed_ns / 512;
}
