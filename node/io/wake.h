/* node/io/wake.h - a thread has something for the loop.
 *
 * Shell. libuv has uv_async_send for this, and its loop then waits, spinning, until the thread has
 * returned from that call (before 1.45). But who is woken takes the processor from who wakes it,
 * and a thread that gives way to all others gets it back milliseconds later. Here the loop looks
 * only at what has been written. */
#pragma once

#include "base/base.h"

#include <uv.h> /* Last: it brings the system's MIN and MAX, which then give way to ours. */

struct wake {
    uv_poll_t poll;
    int fd; /* Counts the calls that the loop has not seen. */
    void (*on_wake)(void *context);
    void *context;
};

/* `on_wake` is called in the loop, once or more after the last wake_send. */
void wake_init(struct wake *wake, uv_loop_t *loop, void (*on_wake)(void *context), void *context);
/* From any thread, until wake_close. Hold no lock that on_wake takes. */
void wake_send(const struct wake *wake);
/* The memory may go once the loop has run. */
void wake_close(struct wake *wake);
