#include "node/io/loop.h"

#include "base/time_units.h"
#include "node/io/tcp_stream.h"

#include <string.h>
#include <time.h>

enum {
    DEFERRED_KEEP_SIZE = 1024, /* Buffer memory that a slot for a deferred event keeps. */
    SLICES_MAX = 10,           /* A slice grows to at most this multiple of LOOP_SLICE_MS. */
    STALE_CLOCK_MS = 100,      /* Read the clock again before input if its value is this old. */
};

static const uint64_t SLICE_NS = LOOP_SLICE_MS * NS_PER_MS;
static const int64_t SPARE_NS_MAX = 20 * NS_PER_MS; /* Older idle or busy time is forgotten. */

/* End the slice that began at `began_ns`, and return the time. */
static uint64_t slice_end(struct loop *loop, uint64_t began_ns)
{
    uint64_t now_ns = uv_hrtime();

    loop->slice_ns_max = MAX(loop->slice_ns_max, now_ns - began_ns);
    loop->is_time_fresh = false;
    if (loop->callbacks.on_slice_end != NULL) {
        loop->callbacks.on_slice_end(loop->callbacks.context);
    }
    return now_ns;
}

bool loop_has_just_resumed(const struct loop *loop)
{
    return loop->resumed_ns == loop->now_ns;
}

static void on_iteration_end(uv_prepare_t *handle)
{
    struct loop *loop = handle->data;
    uint64_t began_ns = loop->is_time_fresh ? loop->now_ns : uv_hrtime();
    loop->iterations++;
    loop->accepted_count = 0;
    uv_idle_stop(&loop->again);
    loop->callbacks.on_iteration_end(loop->callbacks.context);
    loop->polled_ns = slice_end(loop, began_ns);
    int timeout_ms = uv_backend_timeout(&loop->uv);
    loop->poll_max_ns = (uint64_t)MAX(timeout_ms, 0) * NS_PER_MS;
}

static void on_again(uv_idle_t *handle)
{
    (void)handle; /* An active idle handle keeps the poll from blocking. */
}

static void on_after_poll(uv_check_t *handle)
{
    struct loop *loop = handle->data;

    uv_check_stop(handle);
    loop->accepted_count = 0;
    while (loop->postponed_count > 0) {
        struct postponed_accept next = loop->postponed[--loop->postponed_count];
        if (uv_is_closing((uv_handle_t *)next.listener) == 0) {
            next.on_accept(next.listener, 0);
        }
    }
}

bool loop_may_accept(struct loop *loop, uv_stream_t *listener, uv_connection_cb on_accept)
{
    if (loop->accepted_count < LOOP_ACCEPTS_MAX) {
        loop->accepted_count++;
        return true;
    }
    /* libuv does not poll the listener until its connection has been accepted. */
    ASSERT(loop->postponed_count < LOOP_LISTENERS_MAX);
    loop->postponed[loop->postponed_count++] = (struct postponed_accept){listener, on_accept};
    uv_check_start(&loop->after_poll, on_after_poll);
    return false;
}

static void on_deadline(uv_timer_t *handle)
{
    struct loop *loop = handle->data;
    loop->deadline_ms = UINT64_MAX; /* The next on_iteration_end checks the clock. */
}

void loop_init(struct loop *loop, struct loop_callbacks callbacks)
{
    memset(loop, 0, sizeof(*loop));
    loop->callbacks = callbacks;
    loop->deadline_ms = UINT64_MAX;
    loop->now_ns = uv_hrtime();
    loop->read_buffer = mem_alloc(LOOP_READ_SIZE);
    buf_init(&loop->plaintext, SIZE_MAX);
    list_init(&loop->unflushed);
    list_init(&loop->closing);
    int result = uv_loop_init(&loop->uv);
    ASSERT(result == 0);
    uv_prepare_init(&loop->uv, &loop->prepare);
    uv_idle_init(&loop->uv, &loop->again);
    uv_check_init(&loop->uv, &loop->after_poll);
    uv_timer_init(&loop->uv, &loop->deadline);
    uv_timer_init(&loop->uv, &loop->closing_timer);
    loop->prepare.data = loop->again.data = loop->deadline.data = loop->closing_timer.data = loop;
    loop->after_poll.data = loop;
    uv_prepare_start(&loop->prepare, on_iteration_end);
}

void loop_release(struct loop *loop)
{
    while (!list_empty(&loop->closing)) {
        tcp_stream_close(CONTAINER_OF(loop->closing.next, struct tcp_stream, closing_link));
    }
    uv_close((uv_handle_t *)&loop->prepare, NULL);
    uv_close((uv_handle_t *)&loop->again, NULL);
    uv_close((uv_handle_t *)&loop->after_poll, NULL);
    uv_close((uv_handle_t *)&loop->deadline, NULL);
    uv_close((uv_handle_t *)&loop->closing_timer, NULL);
    uv_run(&loop->uv, UV_RUN_DEFAULT);
    int result = uv_loop_close(&loop->uv);
    ASSERT(result == 0);
    for (size_t i = 0; i < loop->deferred_capacity; i++) {
        buf_release(&loop->deferred[i].value);
    }
    mem_free(loop->deferred);
    mem_free(loop->read_buffer);
    buf_release(&loop->plaintext);
}

void loop_run(struct loop *loop)
{
    uv_run(&loop->uv, UV_RUN_DEFAULT);
}

void loop_stop(struct loop *loop)
{
    uv_stop(&loop->uv);
}

/* Add the iteration and the poll that have just ended to the balance of idle and busy time. */
static void count_spare_time(struct loop *loop)
{
    int64_t idle_ns = loop->waits_for_disk ? 0 : (int64_t)(loop->now_ns - loop->polled_ns);
    int64_t busy_ns = (int64_t)(loop->now_ns - loop->woken_ns) - idle_ns;
    int64_t spare_ns = MAX(loop->spare_ns - busy_ns, -SPARE_NS_MAX) + idle_ns;

    loop->spare_ns = MIN(spare_ns, SPARE_NS_MAX);
    loop->woken_before_ns = loop->woken_ns;
    loop->woken_ns = loop->now_ns;
    loop->polled_ns = 0;
}

static void read_clocks(struct loop *loop)
{
    uint64_t due_ns = loop->now_ns + (loop->polled_ns != 0 ? loop->poll_max_ns : 0);
    struct timespec wall;

    clock_gettime(CLOCK_REALTIME, &wall);
    loop->wall_ms = (int64_t)wall.tv_sec * 1000 + wall.tv_nsec / (long)NS_PER_MS;
    loop->now_ns = uv_hrtime();
    loop->is_time_fresh = true;
    if (loop->polled_ns != 0) {
        count_spare_time(loop);
    }
    if (loop->now_ns > due_ns + LOOP_PAUSE_MS * NS_PER_MS && loop->callbacks.on_resume != NULL) {
        loop->resumed_ns = loop->now_ns;
        loop->callbacks.on_resume(loop->callbacks.context);
    }
}

void loop_stamp(struct loop *loop, struct event *event)
{
    if (!loop->is_time_fresh) {
        read_clocks(loop);
    }
    event->spare_us = (uint32_t)((uint64_t)MAX(loop->spare_ns, (int64_t)0) / NS_PER_US);
    event->now_ns = loop->now_ns;
    event->wall_ms = loop->wall_ms;
}

void loop_event(struct loop *loop, struct event *event)
{
    if (loop->is_flushing) {
        loop_defer_event(loop, event->type, 1)->event = *event;
        return;
    }
    loop->overdue_count = 0;
    loop->callbacks.on_event(loop->callbacks.context, event);
    if (uv_hrtime() - loop->now_ns >= MAX(SLICE_NS, loop->on_slice_ns)) {
        loop_slice(loop);
    }
}

void loop_slice(struct loop *loop)
{
    if (loop->is_slicing) {
        return;
    }
    uint64_t now_ns = uv_hrtime();
    uint64_t began_ns = loop->now_ns;
    loop->is_slicing = true;
    loop->is_time_fresh = false;
    loop->callbacks.on_slice(loop->callbacks.context);
    loop->is_slicing = false;
    slice_end(loop, began_ns);
    uint64_t took_ns = uv_hrtime() - now_ns;
    loop->on_slice_ns = MIN(took_ns, SLICES_MAX * SLICE_NS);
}

struct deferred_event *loop_defer_event(struct loop *loop, enum event_type type, size_t value_max)
{
    if (loop->deferred_count == loop->deferred_capacity) {
        size_t capacity = MAX(64, 2 * loop->deferred_capacity);
        loop->deferred = mem_resize(loop->deferred, capacity * sizeof(*loop->deferred));
        for (size_t i = loop->deferred_capacity; i < capacity; i++) {
            buf_init(&loop->deferred[i].value, 1);
        }
        loop->deferred_capacity = capacity;
    }
    struct deferred_event *deferred = &loop->deferred[loop->deferred_count++];
    deferred->event = (struct event){.type = type};
    buf_clear_shrink(&deferred->value, DEFERRED_KEEP_SIZE);
    deferred->value.size_max = value_max;
    return deferred;
}

void loop_cancel_deferred(struct loop *loop)
{
    ASSERT(loop->deferred_count > loop->deferred_next);
    loop->deferred_count--;
}

struct event *loop_next_deferred(struct loop *loop)
{
    if (loop->deferred_next == loop->deferred_count) {
        loop->deferred_next = loop->deferred_count = 0;
        return NULL;
    }
    struct deferred_event *deferred = &loop->deferred[loop->deferred_next++];
    loop->overdue_count = 0;
    if (deferred->value.size > 0) {
        ASSERT(deferred->event.type == EVENT_DISK_READ);
        deferred->event.disk_read.value = buf_bytes(&deferred->value);
    }
    return &deferred->event;
}

void loop_deadline(struct loop *loop, uint64_t deadline_ns)
{
    if (deadline_ns == UINT64_MAX) {
        if (loop->deadline_ms != UINT64_MAX) {
            uv_timer_stop(&loop->deadline);
            loop->deadline_ms = UINT64_MAX;
        }
        return;
    }
    /* libuv's timer would take a millisecond or two. A transaction would wait for that long after
     * each record that it reads from the store. */
    if (loop->overdue_count < LOOP_OVERDUE_MAX && deadline_ns <= uv_hrtime()) {
        loop->overdue_count++;
        loop_again(loop);
        return;
    }
    uint64_t now_ms = uv_now(&loop->uv);
    uint64_t deadline_ms = MAX((deadline_ns + NS_PER_MS - 1) / NS_PER_MS, now_ms + 1);
    if (deadline_ms != loop->deadline_ms) {
        uv_timer_start(&loop->deadline, on_deadline, deadline_ms - now_ms, 0);
        loop->deadline_ms = deadline_ms;
    }
}

void loop_again(struct loop *loop)
{
    uv_idle_start(&loop->again, on_again);
}

void loop_refresh_clock(struct loop *loop)
{
    if (loop->is_time_fresh && uv_hrtime() - loop->now_ns >= STALE_CLOCK_MS * NS_PER_MS) {
        slice_end(loop, loop->now_ns);
    }
    if (!loop->is_time_fresh) {
        read_clocks(loop);
    }
}

void loop_flush(struct loop *loop)
{
    loop->is_flushing = true;
    /* Flush small outputs first. A large write takes as long as several small ones, and its
     * receiver may preempt this process. */
    LIST_FOR_SAFE (link, after, &loop->unflushed) {
        struct tcp_stream *stream = CONTAINER_OF(link, struct tcp_stream, flush_link);
        if (stream->out.size + stream->parts_size <= LOOP_SMALL_WRITE) {
            list_remove(link);
            tcp_stream_flush(stream);
        }
    }
    while (!list_empty(&loop->unflushed)) {
        struct list *first = loop->unflushed.next;
        list_remove(first);
        tcp_stream_flush(CONTAINER_OF(first, struct tcp_stream, flush_link));
    }
    loop->is_flushing = false;
}
