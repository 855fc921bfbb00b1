/* quorum/env/throttle.h - limits the rate of background work by the latency of clients.
 *
 * Work on one node can delay the clients of any node, so the throttle has two halves:
 *
 *     a node with background work  -- "working", every second -->  all members
 *     halves its rate              <--  "slow", per window   ---   a member with slow clients
 *
 * Every node keeps a baseline: the mean and the 99th percentile of its clients' latency without
 * background work. A window is slow if the percentile has doubled, or the mean has risen by a
 * quarter: clients that wait for each reply have then lost a fifth of their rate. The rate of the
 * work then halves, down to background-min-rate. After any other window in which work had to wait,
 * it grows by a constant (Chiu and Jain, 1989). A node that serves no requests, and delays none,
 * has no limit.
 *
 * Some windows are slow without any work, and each would halve the rate. So a node measures the
 * share of such windows, and ignores twice as many, unless many come in a row.
 *
 * Work can last for days, and the load changes meanwhile. So a node repeats both measurements every
 * few minutes, and holds the work at its minimum for them (compare the periodic slowdown of
 * LEDBAT++). Between these probes the baseline can only fall. Slow windows at the minimum rate do
 * not prove that the load has grown, because the compactions that work causes outlast it.
 *
 * A unit of work is one key of a scan, or one kilobyte. Each stream of work gets the whole rate, so
 * that none can starve another. Pure. */
#pragma once

#include "base/timers.h"

struct env;
struct histogram;
struct message;

enum {
    THROTTLE_WINDOW_MS = 100,
    THROTTLE_INCREASE = 1000, /* Units per second that one window adds to the rate. */
    /* The units of a key that is looked up. Beyond the cache, each costs a disk read. */
    THROTTLE_LOOKUP_UNITS = 10,
};

/* One kind of work, such as sending chunks. All zero: nothing has been done yet. */
struct throttle_stream {
    int64_t debt;     /* Work that the rate has yet to pay for, in millionths of a unit. */
    uint64_t paid_ns; /* When `debt` was last reduced. */
    uint64_t units;   /* The size of the last step. */
};

/* The requests that have ended in some interval. */
struct latency_sum {
    uint64_t count, total_us;
};

/* Only throttle.c uses the fields. */
struct throttle {
    struct timer timer; /* Ends each window, while any member has background work. */

    /* This node's background work. */
    uint64_t rate;         /* Units per second. background-min-rate applies if it is more. */
    uint64_t worked_ns;    /* When the last step began; 0: never. */
    uint64_t announced_ns; /* When the members were last told about the work. */
    uint64_t slowed_ns;    /* When a window was last slow on any member; 0: never. */
    bool has_waited;       /* The rate has delayed a step in this window. */
    bool has_decreased;    /* The rate was halved in this window. */

    /* This node's clients. */
    uint64_t working_until_ns; /* Until then some member counts as working. */
    uint64_t mean_us, p99_us;  /* The baseline; 0: unknown. */
    struct latency_sum window;
    uint64_t window_late;        /* The requests of the window that were far above `p99_us`. */
    struct latency_sum period;   /* The samples for the next update of the baseline. */
    struct histogram *histogram; /* Of `period`. */
    uint64_t period_end_ns;
    bool period_had_work; /* Work above the minimum rate may have delayed its requests. */

    /* The slow windows that work does not cause. */
    uint64_t window_end_ns; /* The end of a window without work; UINT64_MAX during work. */
    uint32_t slow_in_row;
    uint32_t noise;          /* Their share of all windows with requests, in millionths. */
    uint32_t allowance;      /* The slow windows that may be ignored now, in millionths. */
    uint32_t probe_left;     /* The windows that remain of a measurement during work. */
    int64_t probe_period;    /* The number of the wall clock's period at the last window. */
    uint32_t worked_windows; /* Since the work began or was last measured. */
    bool has_reported;       /* One of them was slow. */
};

/* Initialize env->throttle, without a baseline or a limit. */
void throttle_init(struct env *env);
/* Free its memory. */
void throttle_release(struct env *env);

/* Record that a client's request has ended after `took_us` microseconds. */
void throttle_on_latency(struct env *env, uint64_t took_us);
/* Handle a MESSAGE_THROTTLE. */
void throttle_on_message(struct env *env, uint16_t from, const struct message *message);

/* Return true if `stream` may begin a step now. Otherwise set `retry_ns` to the time at which to
 * ask again, which is at most one window away. */
bool throttle_permits(struct env *env, struct throttle_stream *stream, uint64_t *retry_ns);
/* Record that a step begins. It is charged as if it were as large as the last one. */
void throttle_begin(struct env *env, struct throttle_stream *stream);
/* Correct that charge, now that the step is known to have `units`. A failed step need not end. */
void throttle_end(struct throttle_stream *stream, uint64_t units);
/* Record a step of work that a client awaits, which therefore has no rate. Return true if any
 * member has had a slow window lately. The steps should then be small. */
bool throttle_delays_clients(struct env *env);
/* Return the units that one step should have, at most `units_max`. Steps shrink with the rate,
 * because a client that arrives during a step waits for all of it. */
uint32_t throttle_step_units(const struct env *env, uint32_t units_max);
/* Return the keys that one step should look up, at most `keys_max`. */
uint32_t throttle_step_lookups(const struct env *env, uint32_t keys_max);
/* Return the current limit in units per second, or 0 if there is no limit or no work. */
uint64_t throttle_rate(const struct env *env);
