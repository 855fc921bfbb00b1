/* node/io/loop.h - the libuv event loop, with its clock and its deadline.
 *
 * In each iteration, libuv's callbacks pass events to on_event, which executes their effects. Then
 * on_iteration_end runs, and the output of the iteration leaves with one write per stream
 * (stream.h). All callbacks run in the thread of loop_run().
 *
 * One poll can produce thousands of callbacks, which take seconds on a busy machine. The loop
 * therefore divides them into slices and calls on_slice after LOOP_SLICE_MS. If on_slice takes
 * longer than that, the next slice is as long, so that the callbacks get half of the time.
 *
 * If the clock has advanced by over LOOP_PAUSE_MS more than a poll could wait, the process was
 * paused. The time from loop_init() to the first event counts too, because the ports are open while
 * the store is recovered. */
#pragma once

#include "base/list.h"
#include "node/env/event.h"

#include <uv.h> /* Last: it defines MIN and MAX unless base/ already has. */

struct loop;

struct loop_callbacks {
    void *context;
    /* Process an event, which is borrowed for the call. */
    void (*on_event)(void *context, struct event *event);
    /* Commit the open batch and flush the output. Called before every poll. */
    void (*on_iteration_end)(void *context);
    /* Do urgent work between two callbacks of a long iteration. No event is borrowed at this point.
     * The function may close handles but must not stop the loop. */
    void (*on_slice)(void *context);
    /* A slice or an iteration has ended. May be NULL. */
    void (*on_slice_end)(void *context);
    /* A pause has ended, and no event has been delivered since. The function may close streams and
     * defer events. May be NULL. */
    void (*on_resume)(void *context);
};

/* An event that arose while effects were executed. It is queued because steps do not nest. */
struct deferred_event {
    struct event event;
    struct buf value; /* Storage for event.disk_read.value; the memory is reused. */
};

/* A listener whose connection is accepted after the poll. */
struct postponed_accept {
    uv_stream_t *listener;
    uv_connection_cb on_accept;
};

enum { LOOP_LISTENERS_MAX = 8 };

struct loop {
    uv_loop_t uv;
    struct loop_callbacks callbacks;
    uv_prepare_t prepare;
    uv_idle_t again;       /* While this is active, the poll does not block. */
    uv_check_t after_poll; /* Active while `postponed` has entries. */
    struct postponed_accept postponed[LOOP_LISTENERS_MAX];
    unsigned postponed_count;
    unsigned accepted_count; /* Connections accepted in this poll. */
    uv_timer_t deadline;
    uint64_t deadline_ms;   /* Expiry of `deadline` in uv_now() time, or UINT64_MAX. */
    uint64_t resumed_ns;    /* End of the last pause of this process, or 0. */
    unsigned overdue_count; /* Deadlines that had already passed, since the last event. */
    uv_timer_t closing_timer;
    struct list closing;   /* Streams after tcp_stream_end(), earliest deadline first. */
    struct list unflushed; /* Streams with output since the last flush. */
    struct deferred_event *deferred;
    size_t deferred_count, deferred_capacity, deferred_next;
    bool is_time_fresh, is_flushing, is_slicing;
    uint64_t now_ns;
    int64_t wall_ms;
    uint64_t woken_ns, polled_ns; /* The end of the last poll, and the start of the next or 0. */
    uint64_t poll_max_ns;         /* The timeout of the poll that begins at `polled_ns`. */
    uint64_t woken_before_ns;     /* The end of the poll before the last. */
    int64_t spare_ns;             /* The balance of idle and busy time; see loop_stamp. */
    bool waits_for_disk;          /* Set by on_iteration_end: the next poll is not idle time. */
    uint64_t on_slice_ns;         /* Duration of the last on_slice. */
    uint64_t iterations;          /* Number of iterations started. */
    uint64_t slice_ns_max;        /* Duration of the longest slice so far. */
    uint64_t syscalls_read, syscalls_write; /* System calls on streams. */
    struct buf plaintext;                   /* The decrypted input; shared by all streams. */
    uint8_t *read_buffer;                   /* Shared by all streams. */
};

enum {
    LOOP_READ_SIZE = 64 * 1024,
    LOOP_READ_NOW_SIZE = 16 * 1024,
    LOOP_SMALL_WRITE = 16 * 1024, /* Output up to this size is flushed first. */
    LOOP_SLICE_MS = 10,
    LOOP_PAUSE_MS = 2000,
    LOOP_OVERDUE_MAX = 8,
    LOOP_ACCEPTS_MAX = 256,
    STREAM_END_MS = 1000
};

/* Initialise the loop. The struct must not move afterwards. */
void loop_init(struct loop *loop, struct loop_callbacks callbacks);
/* Run the remaining close callbacks and free the loop. All other handles must be closed or
 * closing. */
void loop_release(struct loop *loop);
/* Run until loop_stop() is called. */
void loop_run(struct loop *loop);
/* Make loop_run() return after the current iteration. */
void loop_stop(struct loop *loop);
/* Set the times of `event`. The clocks are read only once per slice. The spare time is by how
 * much the loop has lately waited longer than it has worked, up to 20 ms. */
void loop_stamp(struct loop *loop, struct event *event);
/* Pass an event to on_event; not allowed while effects are executed. The slice may end in this
 * call, so it must be the last action of a callback. During loop_flush() the event is deferred and
 * must not borrow memory: its output could otherwise be sent before its write batch is
 * committed. */
void loop_event(struct loop *loop, struct event *event);
/* End the slice now, which writes pending output. Allowed wherever loop_event() is. */
void loop_slice(struct loop *loop);
/* Queue an event for delivery in this iteration, and return it for the caller to fill in. Its value
 * buffer is empty and holds up to `value_max` bytes. The pointer is valid until the next call. */
struct deferred_event *loop_defer_event(struct loop *loop, enum event_type type, size_t value_max);
/* Remove the most recently deferred event, which must not have been delivered. */
void loop_cancel_deferred(struct loop *loop);
/* Take the oldest deferred event, or return NULL. It is valid until the next loop_defer_event(). */
struct event *loop_next_deferred(struct loop *loop);
/* Run an iteration at the monotonic time `deadline_ns`, rounded up to a millisecond and at least
 * one millisecond from now. UINT64_MAX cancels the deadline. A deadline that has passed starts the
 * next iteration at once, but only LOOP_OVERDUE_MAX times between two events, so that a timer which
 * is always due does not occupy a core. */
void loop_deadline(struct loop *loop, uint64_t deadline_ns);
/* Return whether the current slice is the first after a pause, so that its input is from before. */
bool loop_has_just_resumed(const struct loop *loop);
/* Read the clocks if this slice has not done so, or if they are stale. This detects a pause, so it
 * must precede the use of a client's input. */
void loop_refresh_clock(struct loop *loop);
/* Return whether `on_accept`, the caller, may accept the listener's connection now. libuv 1.44
 * accepts until the backlog is empty, so a flood of connections would keep a poll from ever ending.
 * After LOOP_ACCEPTS_MAX connections the result is false, and the caller must return. It is called
 * again after the poll, unless the listener has been closed. At most LOOP_LISTENERS_MAX listeners
 * may use this function. */
bool loop_may_accept(struct loop *loop, uv_stream_t *listener, uv_connection_cb on_accept);
/* Run another iteration without blocking in the poll. */
void loop_again(struct loop *loop);
/* Write the pending output of all streams. */
void loop_flush(struct loop *loop);
