/* node/io/wake.h - wakes the event loop from another thread, with an eventfd.
 *
 * This replaces uv_async_send(). Before libuv 1.45, the loop spins until the sender has returned
 * from that call. The woken loop often preempts the sender, and a low-priority sender may then not
 * run again for milliseconds. */
#pragma once

#include "base/base.h"

#include <uv.h> /* Last: it defines MIN and MAX unless base/ already has. */

struct wake {
    uv_poll_t poll;
    int fd; /* The eventfd. */
    void (*on_wake)(void *context);
    void *context;
};

/* Register with `loop`, which calls `on_wake` at least once after each wake_send(). Several calls
 * of wake_send() may be coalesced. */
void wake_init(struct wake *wake, uv_loop_t *loop, void (*on_wake)(void *context), void *context);
/* Wake the loop. Thread-safe until wake_close(). The caller should hold no lock that `on_wake`
 * takes. */
void wake_send(const struct wake *wake);
/* Start closing. The memory must stay valid until the loop has run again. */
void wake_close(struct wake *wake);
