/* redis/session/overload.h - decides whether one queue of admission control is overloaded.
 *
 * If requests wait for longer than their clients do, a first-in, first-out queue serves only
 * requests that nobody wants, and the retries keep it full. As in CoDel (Nichols and Jacobson,
 * "Controlling Queue Delay", 2012), the queue is judged in intervals, and an overloaded one sheds
 * from its head.
 *
 * Unlike in CoDel, a standing queue is not enough: 500 clients that each wait for their reply form
 * one, and no work is wasted on them. An overload begins after three consecutive intervals in which
 *
 *   - at least one client has given up for every four that were served, or
 *   - requests have waited for the request timeout, and more clients wait than ever before.
 *
 * The caller also begins one when a request reaches the limit on its wait.
 *
 * An overload ends after a second in which nothing was shed. Shedding hides the signs above, so it
 * also ends five seconds after the last of them. If they return soon, one interval begins it
 * again. All times are monotonic. Pure. */
#pragma once

#include "base/base.h"

/* A zeroed struct is a queue without overload. */
struct overload {
    struct overload_interval {
        uint64_t began_ns;       /* 0 until the first sample. */
        uint32_t results_before; /* The results_count of that sample. */
        uint32_t served_count, gave_up_count;
        uint64_t waited_ns; /* The sum over the clients that gave up. */
    } interval;
    uint32_t bad_intervals;
    uint32_t queued_peak, demand_peak; /* The demand includes the running operations. */
    uint64_t client_timeout_ns;        /* After which the clients of this overload give up. */
    uint64_t signs_until_ns, shed_until_ns;
};

/* The state of a queue when it admits a request, or when a client gives up. */
struct overload_sample {
    uint64_t now_ns, timeout_ns;
    uint64_t waited_ns; /* Since the request arrived. */
    uint32_t queued_count, running_count, window;
    uint32_t results_count; /* The operations that have ended at this node. Wraps around. */
    bool is_first; /* No other request of the client has been admitted since this one arrived. */
};

/* Return true if the queue is overloaded. */
bool overload_is_active(const struct overload *overload, uint64_t now_ns);
/* Return how long a request may wait while the queue is overloaded. */
uint64_t overload_wait_max_ns(const struct overload *overload);
/* Return how long an admitted request should take at most while the queue is overloaded. */
uint64_t overload_run_max_ns(const struct overload *overload);

/* Begin or prolong an overload, whose clients are taken to give up after `client_timeout_ns`. */
void overload_begin(struct overload *overload, uint64_t now_ns, uint64_t client_timeout_ns);
/* Record an admission. */
void overload_on_admitted(struct overload *overload, const struct overload_sample *sample);
/* Record that a client has left while it waited, in the queue or for its result. */
void overload_on_gave_up(struct overload *overload, const struct overload_sample *sample);
/* Record that a request has been shed. */
void overload_on_shed(struct overload *overload, uint64_t now_ns);
/* Record that a request has found the queue empty. */
void overload_on_empty(struct overload *overload, uint64_t now_ns);
