/* quorum/env/throttle.h - divides a node's time between partition transfers and client requests.
 *
 * A transfer mostly costs CPU time, and the spare capacity is unknown. An overloaded event loop
 * runs its timers late, so a timer ticks while there is work. A late tick doubles the pause between
 * units of work, and punctual ticks shorten it slowly, as in TCP congestion control (Jacobson,
 * 1988). Clients queue up before the loop is late, so the load sets a minimum pause.
 *
 * The pause has an upper limit, which guarantees transfers THROTTLE_WORK_UNIT keys or kilobytes per
 * THROTTLE_MAX_MS under any load. A node without clients does not pause. Pure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    THROTTLE_TICK_MS = 10,
    THROTTLE_LATE_MS = 3,      /* Less is within the resolution of the loop's timers. */
    THROTTLE_FIRST_MS = 25,    /* The first pause. */
    THROTTLE_MAX_MS = 100,     /* The longest pause. */
    THROTTLE_EASE_TICKS = 10,  /* Punctual ticks until the pause shrinks. */
    THROTTLE_REQUEST_MS = 4,   /* The minimum pause per request of the load. */
    THROTTLE_SMOOTH = 16,      /* Ticks over which the load is averaged. */
    THROTTLE_KEEP_MS = 1000,   /* Work that resumes within this time keeps its pause. */
    THROTTLE_WORK_UNIT = 4000, /* The keys plus kilobytes that earn one full pause. */
};

/* One stream of work, which runs one unit at a time. */
struct throttle_work {
    size_t work;       /* The size of the last unit, in keys plus kilobytes. */
    uint64_t until_ns; /* The next unit must not start earlier. */
};

/* All zero: idle. */
struct throttle {
    uint64_t at_ns;    /* When the next tick is due; 0: idle. */
    uint64_t ended_ns; /* When the throttle became idle. */
    uint32_t rest_ms;  /* The current pause. */
    uint32_t in_time;  /* Punctual ticks since the pause last changed. */
    uint32_t requests; /* The average load, times THROTTLE_SMOOTH. */
    bool alone;        /* The node has no clients. */
};

/* Adjust the pause when a tick fires or work begins. `requests` is the load: the requests that are
 * in flight or were served since the last tick. `alone` means that the node has no clients. */
void throttle_tick(struct throttle *throttle, uint64_t now_ns, size_t requests, bool alone);
/* Record that there is no more work. */
void throttle_end(struct throttle *throttle, uint64_t now_ns);
/* Return the pause that `work` (keys plus kilobytes) requires. */
uint64_t throttle_pause_ns(const struct throttle *throttle, size_t work);
/* Start a unit of work: set `kind->until_ns`, assuming that the unit is as large as the last
 * one. */
void throttle_begin(const struct throttle *throttle, struct throttle_work *kind, uint64_t now_ns);
