/* quorum/env/throttle.h - paces partition transfers and large values, so that small requests do not
 * wait for them.
 *
 * This work mostly costs CPU time, and the spare capacity is unknown. An overloaded event loop runs
 * its timers late, so a timer ticks while there is work. A late tick doubles the pause between
 * units of work, and punctual ticks shorten it slowly, as in TCP congestion control (Jacobson,
 * 1988). Clients queue up before the loop is late, so the number of requests in flight sets a
 * minimum pause. Pure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    THROTTLE_TICK_MS = 10,
    THROTTLE_LATE_MS = 3,           /* Less is within the resolution of the loop's timers. */
    THROTTLE_FIRST_MS = 3,          /* The default first pause. */
    THROTTLE_TRANSFER_MS = 25,      /* The first pause of a partition transfer. */
    THROTTLE_OVERLOAD_MS = 4,       /* After a late tick, a pause this long means overload. */
    THROTTLE_MAX_MS = 50,           /* The default longest pause. */
    THROTTLE_TRANSFER_MAX_MS = 100, /* A transfer batch takes a slow CPU about 5 ms. */
    THROTTLE_EASE_TICKS = 10,       /* Punctual ticks until the pause shrinks. */
    THROTTLE_REQUEST_MS = 4,        /* The minimum pause per request in flight. */
    THROTTLE_SMOOTH = 16,           /* Ticks over which the requests are averaged. */
    THROTTLE_KEEP_MS = 1000,        /* Work that resumes within this time keeps its pause. */
    THROTTLE_WORK_UNIT = 200,       /* The keys plus kilobytes that earn one full pause. */
};

/* One stream of work, which runs one unit at a time. */
struct throttle_work {
    size_t work;       /* The size of the last unit, in keys plus kilobytes. */
    uint64_t until_ns; /* The next unit must not start earlier. */
};

/* All zero: idle, with the default limits. */
struct throttle {
    uint32_t first_ms; /* The first pause; 0: THROTTLE_FIRST_MS. */
    uint32_t most_ms;  /* The longest pause; 0: THROTTLE_MAX_MS. */
    uint64_t at_ns;    /* When the next tick is due; 0: idle. */
    uint64_t ended_ns; /* When the throttle became idle. */
    uint32_t rest_ms;  /* The current pause. */
    uint32_t in_time;  /* Punctual ticks since the pause last changed. */
    uint32_t requests; /* The average requests in flight, times THROTTLE_SMOOTH. */
    bool late;         /* A tick has been late since the work began. */
    bool alone;        /* No clients: the pause is at most THROTTLE_FIRST_MS. */
};

/* Adjust the pause when a tick fires or work begins. `requests` is the number in flight. */
void throttle_tick(struct throttle *throttle, uint64_t now_ns, size_t requests);
/* Record that there is no more work. */
void throttle_end(struct throttle *throttle, uint64_t now_ns);
/* Return true if ticks have recently been late, or many requests are in flight. */
bool throttle_is_overloaded(const struct throttle *throttle, uint64_t now_ns);
/* Return the pause that `work` (keys plus kilobytes) requires. */
uint64_t throttle_pause_ns(const struct throttle *throttle, size_t work);
/* Start a unit of work: set `kind->until_ns`, assuming that the unit is as large as the last
 * one. */
void throttle_begin(const struct throttle *throttle, struct throttle_work *kind, uint64_t now_ns);
