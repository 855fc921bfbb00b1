#include "node/io/loop.h"

#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum {
    OUT_KEEP_SIZE = 4096,      /* Buffer memory that an idle stream keeps. */
    DEFERRED_KEEP_SIZE = 1024, /* Buffer memory that a slot for a deferred event keeps. */
    KEEPALIVE_S = 60,
    SLICES_MAX = 10,       /* A slice grows to at most this multiple of LOOP_SLICE_MS. */
    STALE_CLOCK_MS = 100,  /* Read the clock again before input if its value is this old. */
    PAUSE_MS = 500,        /* A delay of this length means that the process was paused. */
    AFTER_PAUSE_MS = 1000, /* For this long after a pause, input may be stale. */
};

static const uint64_t SLICE_NS = LOOP_SLICE_MS * 1000000ULL;

/* End the slice that began at `began_ns`, and detect a pause. */
static void slice_end(struct loop *loop, uint64_t began_ns)
{
    uint64_t now_ns = uv_hrtime();

    loop->slice_ns_max = MAX(loop->slice_ns_max, now_ns - began_ns);
    loop->is_time_fresh = false;
    if (now_ns - began_ns >= PAUSE_MS * 1000000ULL) {
        loop->resumed_ms = now_ns / 1000000;
    }
}

bool loop_was_paused(struct loop *loop)
{
    uint64_t now_ms = uv_now(&loop->uv);

    if (loop->deadline_ms < now_ms && now_ms - loop->deadline_ms >= PAUSE_MS) {
        loop->resumed_ms = now_ms;
    }
    return loop->resumed_ms != 0 && now_ms < loop->resumed_ms + AFTER_PAUSE_MS;
}

static void on_iteration_end(uv_prepare_t *handle)
{
    struct loop *loop = handle->data;
    uint64_t began_ns = loop->is_time_fresh ? loop->now_ns : uv_hrtime();
    loop->iterations++;
    uv_idle_stop(&loop->again);
    loop->callbacks.on_iteration_end(loop->callbacks.context);
    slice_end(loop, began_ns);
}

static void on_again(uv_idle_t *handle)
{
    (void)handle; /* An active idle handle keeps the poll from blocking. */
}

static void on_deadline(uv_timer_t *handle)
{
    struct loop *loop = handle->data;
    (void)loop_was_paused(loop);
    loop->deadline_ms = UINT64_MAX; /* The next on_iteration_end checks the clock. */
}

static void on_closing_timer(uv_timer_t *handle);

void loop_init(struct loop *loop, struct loop_callbacks callbacks)
{
    memset(loop, 0, sizeof(*loop));
    loop->callbacks = callbacks;
    loop->deadline_ms = UINT64_MAX;
    loop->read_buffer = mem_alloc(LOOP_READ_SIZE);
    list_init(&loop->unflushed);
    list_init(&loop->closing);
    int result = uv_loop_init(&loop->uv);
    ASSERT(result == 0);
    uv_prepare_init(&loop->uv, &loop->prepare);
    uv_idle_init(&loop->uv, &loop->again);
    uv_timer_init(&loop->uv, &loop->deadline);
    uv_timer_init(&loop->uv, &loop->closing_timer);
    loop->prepare.data = loop->again.data = loop->deadline.data = loop->closing_timer.data = loop;
    uv_prepare_start(&loop->prepare, on_iteration_end);
}

void loop_release(struct loop *loop)
{
    while (!list_empty(&loop->closing)) {
        stream_close(CONTAINER_OF(loop->closing.next, struct stream, closing_link));
    }
    uv_close((uv_handle_t *)&loop->prepare, NULL);
    uv_close((uv_handle_t *)&loop->again, NULL);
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
}

void loop_run(struct loop *loop)
{
    uv_run(&loop->uv, UV_RUN_DEFAULT);
}

void loop_stop(struct loop *loop)
{
    uv_stop(&loop->uv);
}

void loop_stamp(struct loop *loop, struct event *event)
{
    if (!loop->is_time_fresh) {
        struct timespec wall;
        clock_gettime(CLOCK_REALTIME, &wall);
        loop->wall_ms = (int64_t)wall.tv_sec * 1000 + wall.tv_nsec / 1000000;
        loop->now_ns = uv_hrtime();
        loop->is_time_fresh = true;
    }
    event->now_ns = loop->now_ns;
    event->wall_ms = loop->wall_ms;
}

void loop_event(struct loop *loop, struct event *event)
{
    if (loop->is_flushing) {
        loop_defer_event(loop, event->type, 1)->event = *event;
        return;
    }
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
    loop->on_slice_ns = MIN(uv_hrtime() - now_ns, SLICES_MAX * SLICE_NS);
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
    uint64_t now_ms = uv_now(&loop->uv);
    uint64_t deadline_ms = MAX((deadline_ns + 999999) / 1000000, now_ms + 1);
    if (deadline_ms != loop->deadline_ms) {
        uv_timer_start(&loop->deadline, on_deadline, deadline_ms - now_ms, 0);
        loop->deadline_ms = deadline_ms;
    }
}

void loop_again(struct loop *loop)
{
    uv_idle_start(&loop->again, on_again);
}

/* --- Streams ---------------------------------------------------------------------------------- */

static void part_free(struct stream_part *part)
{
    if (part != NULL) {
        list_remove(&part->link);
        refbuf_release(part->share);
        mem_free(part);
    }
}

static void on_stream_closed(uv_handle_t *handle)
{
    struct stream *stream = handle->data;
    buf_release(&stream->out);
    buf_release(&stream->writing);
    part_free(stream->writing_part);
    LIST_FOR_SAFE (link, after, &stream->parts) {
        part_free(CONTAINER_OF(link, struct stream_part, link));
    }
    stream->callbacks->on_released(stream);
}

static void stream_break(struct stream *stream, int error)
{
    if (stream->is_closing) {
        stream_close(stream);
    } else if (!stream->is_broken && !stream->is_closed) {
        stream->is_broken = true;
        stream_read(stream, false);
        stream->callbacks->on_broken(stream, error == UV_EOF ? "closed" : uv_strerror(error));
    }
}

/* Allow one read per stream and iteration. libuv would otherwise read up to 32 times from a fast
 * sender while all others wait. An empty buffer stops it until the next poll. */
static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *out)
{
    (void)suggested;
    struct stream *stream = handle->data;
    struct loop *loop = stream->loop;
    bool was_read = stream->read_iteration == loop->iterations;
    stream->read_iteration = loop->iterations;
    *out = uv_buf_init((char *)loop->read_buffer, was_read ? 0 : LOOP_READ_SIZE);
}

/* Make sure that input which arrived during a pause does not get a timestamp from before it. */
static void refresh_clock(struct loop *loop)
{
    if (loop->is_time_fresh && uv_hrtime() - loop->now_ns >= STALE_CLOCK_MS * 1000000ULL) {
        slice_end(loop, loop->now_ns);
    }
}

static void on_read(uv_stream_t *handle, ssize_t size, const uv_buf_t *buffer)
{
    struct stream *stream = handle->data;
    if (size == UV_ENOBUFS) {
        return; /* on_alloc() refused a second read. */
    }
    refresh_clock(stream->loop);
    stream->loop->syscalls_read++;
    if (size == UV_EOF && stream->callbacks->on_eof != NULL && !stream->is_closing) {
        stream->has_eof = true;
        stream_read(stream, false);
        stream->callbacks->on_eof(stream);
    } else if (size < 0) {
        stream_break(stream, (int)size);
    } else if (size > 0 && !stream->is_closing) {
        stream->callbacks->on_bytes(stream,
                                    (struct bytes){(const uint8_t *)buffer->base, (size_t)size});
    }
}

static void stream_shut_if_done(struct stream *stream)
{
    if (stream->is_closing && !stream->is_shut && stream_pending(stream) == 0) {
        stream->is_shut = true;
        if (stream->has_eof ||
            uv_shutdown(&stream->shutdown, (uv_stream_t *)&stream->tcp, NULL) != 0) {
            stream_close(stream);
        }
    }
}

static void stream_drained(struct stream *stream)
{
    if (stream->is_closing) {
        stream_shut_if_done(stream);
    } else {
        stream->callbacks->on_drained(stream);
    }
}

static void on_write(uv_write_t *write, int status)
{
    struct stream *stream = write->data;
    stream->is_writing = false;
    buf_clear_shrink(&stream->writing, OUT_KEEP_SIZE);
    part_free(stream->writing_part);
    stream->writing_part = NULL;
    if (status < 0) {
        stream_break(stream, status);
        return;
    }
    stream_drained(stream);
    if (!stream->is_closed && list_empty(&stream->flush_link)) { /* More output may be waiting. */
        list_push_back(&stream->loop->unflushed, &stream->flush_link);
    }
}

/* Write without blocking. Return the bytes written, or SIZE_MAX if the stream broke. */
static size_t write_now(struct stream *stream, struct bytes bytes)
{
    uv_buf_t buffer = uv_buf_init((char *)bytes.data, (unsigned)bytes.size);
    int written = uv_try_write((uv_stream_t *)&stream->tcp, &buffer, 1);

    stream->loop->syscalls_write++;
    if (written < 0 && written != UV_EAGAIN) {
        stream_break(stream, written);
        return SIZE_MAX;
    }
    return written < 0 ? 0 : (size_t)written;
}

/* Let libuv write `bytes`, which must stay valid until on_write(). */
static void write_later(struct stream *stream, struct bytes bytes)
{
    uv_buf_t buffer = uv_buf_init((char *)bytes.data, (unsigned)bytes.size);

    stream->is_writing = true;
    stream->write.data = stream;
    int result = uv_write(&stream->write, (uv_stream_t *)&stream->tcp, &buffer, 1, on_write);
    if (result != 0) {
        stream->is_writing = false;
        stream_break(stream, result);
    }
}

/* Write the parts, and return whether the kernel accepted all of them. */
static bool write_parts(struct stream *stream)
{
    while (!list_empty(&stream->parts)) {
        struct stream_part *part = CONTAINER_OF(stream->parts.next, struct stream_part, link);
        struct bytes bytes = part->bytes;
        size_t done = write_now(stream, bytes);
        if (done == SIZE_MAX) {
            return false;
        }
        stream->parts_size -= bytes.size;
        if (done < bytes.size) {
            list_remove(&part->link);
            stream->writing_part = part;
            write_later(stream, (struct bytes){bytes.data + done, bytes.size - done});
            return false;
        }
        part_free(part);
    }
    return true;
}

/* Write what the kernel accepts now, and leave the rest to libuv. */
static void stream_flush(struct stream *stream)
{
    bool has_parts = !list_empty(&stream->parts);

    if (stream->is_writing || stream->is_broken || stream->is_closed || !write_parts(stream)) {
        return;
    }
    if (stream->out.size == 0) {
        has_parts ? stream_drained(stream) : stream_shut_if_done(stream);
        return;
    }
    size_t done = write_now(stream, buf_bytes(&stream->out));
    if (done == SIZE_MAX) {
        return;
    }
    if (done == stream->out.size) {
        buf_clear_shrink(&stream->out, OUT_KEEP_SIZE);
        stream_drained(stream);
        return;
    }
    struct buf empty = stream->writing;
    stream->writing = stream->out;
    stream->out = empty;
    write_later(stream, (struct bytes){stream->writing.data + done, stream->writing.size - done});
}

void loop_flush(struct loop *loop)
{
    loop->is_flushing = true;
    /* Flush small outputs first. A large write takes as long as several small ones, and its
     * receiver may preempt this process. */
    LIST_FOR_SAFE (link, after, &loop->unflushed) {
        struct stream *stream = CONTAINER_OF(link, struct stream, flush_link);
        if (stream->out.size + stream->parts_size <= LOOP_SMALL_WRITE) {
            list_remove(link);
            stream_flush(stream);
        }
    }
    while (!list_empty(&loop->unflushed)) {
        struct list *first = loop->unflushed.next;
        list_remove(first);
        stream_flush(CONTAINER_OF(first, struct stream, flush_link));
    }
    loop->is_flushing = false;
}

void stream_init(struct stream *stream, struct loop *loop, const struct stream_callbacks *callbacks,
                 size_t out_max)
{
    memset(stream, 0, sizeof(*stream));
    stream->loop = loop;
    stream->callbacks = callbacks;
    /* libuv stores buffer sizes in 32 bits. */
    buf_init(&stream->out, MIN(out_max, UINT32_MAX));
    buf_init(&stream->writing, MIN(out_max, UINT32_MAX));
    list_init(&stream->parts);
    list_init(&stream->flush_link);
    list_init(&stream->closing_link);
    uv_tcp_init(&loop->uv, &stream->tcp);
    stream->tcp.data = stream;
}

void stream_start(struct stream *stream)
{
    /* Errors are ignored: a broken connection shows in the next read. */
    uv_tcp_nodelay(&stream->tcp, 1);
    uv_tcp_keepalive(&stream->tcp, 1, KEEPALIVE_S);
    stream_read(stream, true);
}

enum err stream_send(struct stream *stream, struct bytes bytes)
{
    if (stream->is_broken || stream->is_closed || stream->is_closing) {
        return OK;
    }
    if (stream_pending(stream) + bytes.size > stream->out.size_max ||
        buf_append(&stream->out, bytes.data, bytes.size) != OK) {
        return ERR_TOO_LARGE;
    }
    if (list_empty(&stream->flush_link)) {
        list_push_back(&stream->loop->unflushed, &stream->flush_link);
    }
    return OK;
}

void stream_limit(struct stream *stream, size_t out_max)
{
    stream->out.size_max = MIN(out_max, UINT32_MAX);
}

static void put_part(struct stream *stream, struct refbuf *share, struct bytes bytes)
{
    struct stream_part *part = mem_alloc_zero(1, sizeof(*part));

    part->share = share;
    part->bytes = bytes;
    list_push_back(&stream->parts, &part->link);
    stream->parts_size += bytes.size;
}

enum err stream_send_shared(struct stream *stream, struct refbuf *share, struct bytes bytes)
{
    ASSERT(refbuf_contains(share, bytes));
    if (stream->is_broken || stream->is_closed || stream->is_closing) {
        return OK;
    }
    if (stream_pending(stream) + bytes.size > stream->out.size_max) {
        return ERR_TOO_LARGE;
    }
    if (stream->out.size > 0) {
        struct refbuf *before = refbuf_from_buf(&stream->out);
        put_part(stream, before, buf_bytes(&before->buf));
    }
    put_part(stream, refbuf_retain(share), bytes);
    if (list_empty(&stream->flush_link)) {
        list_push_back(&stream->loop->unflushed, &stream->flush_link);
    }
    return OK;
}

size_t stream_pending(const struct stream *stream)
{
    return stream->out.size + stream->parts_size +
           uv_stream_get_write_queue_size((const uv_stream_t *)&stream->tcp);
}

size_t stream_memory(const struct stream *stream)
{
    size_t size = stream_pending(stream);

    LIST_FOR (link, &stream->parts) {
        const struct stream_part *part = CONTAINER_OF(link, struct stream_part, link);
        size -= part->bytes.size - part->bytes.size / part->share->references;
    }
    return size;
}

void stream_read(struct stream *stream, bool on)
{
    if (on == stream->is_reading || stream->is_closed ||
        (on && (stream->is_broken || stream->has_eof))) {
        return;
    }
    stream->is_reading = on;
    if (!on) {
        uv_read_stop((uv_stream_t *)&stream->tcp);
    } else if (uv_read_start((uv_stream_t *)&stream->tcp, on_alloc, on_read) != 0) {
        stream->is_reading = false; /* The next write shows that the connection is gone. */
    }
}

void stream_read_now(struct stream *stream)
{
    uv_os_fd_t fd;
    if (!stream->is_reading || uv_fileno((const uv_handle_t *)&stream->tcp, &fd) != 0) {
        return;
    }
    ssize_t size = read(fd, stream->loop->read_buffer, LOOP_READ_NOW_SIZE);
    stream->loop->syscalls_read++;
    if (size > 0 && !stream->is_closing) { /* The next poll reports EOF and errors. */
        stream->callbacks->on_bytes(stream,
                                    (struct bytes){stream->loop->read_buffer, (size_t)size});
    }
}

static void on_closing_timer(uv_timer_t *handle)
{
    struct loop *loop = handle->data;
    uint64_t now_ms = uv_now(&loop->uv);
    while (!list_empty(&loop->closing)) {
        struct stream *first = CONTAINER_OF(loop->closing.next, struct stream, closing_link);
        if (first->closing_ms > now_ms) {
            uv_timer_start(&loop->closing_timer, on_closing_timer, first->closing_ms - now_ms, 0);
            return;
        }
        stream_close(first);
    }
}

void stream_end(struct stream *stream)
{
    if (stream->is_broken) {
        stream_close(stream);
    }
    if (stream->is_closing || stream->is_closed) {
        return;
    }
    struct loop *loop = stream->loop;
    stream->is_closing = true;
    stream->closing_ms = uv_now(&loop->uv) + STREAM_END_MS;
    if (list_empty(&loop->closing)) {
        uv_timer_start(&loop->closing_timer, on_closing_timer, STREAM_END_MS, 0);
    }
    list_push_back(&loop->closing, &stream->closing_link);
    stream_read(stream, true);
    if (list_empty(&stream->flush_link)) { /* The flush also shuts down an empty stream. */
        list_push_back(&loop->unflushed, &stream->flush_link);
    }
}

void stream_close(struct stream *stream)
{
    if (stream->is_closed) {
        return;
    }
    stream->is_closed = true;
    list_remove(&stream->flush_link);
    list_remove(&stream->closing_link);
    uv_close((uv_handle_t *)&stream->tcp, on_stream_closed);
}

void loop_address_text(const struct sockaddr *address, char text[64])
{
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)address;
    const struct sockaddr_in *v4 = (const struct sockaddr_in *)address;
    char host[48];

    if (address->sa_family != AF_INET6) {
        uv_ip4_name(v4, host, sizeof(host));
        snprintf(text, 64, "%s:%u", host, ntohs(v4->sin_port));
        return;
    }
    uv_ip6_name(v6, host, sizeof(host));
    bool is_v4 = IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr);
    snprintf(text, 64, is_v4 ? "%s:%u" : "[%s]:%u", host + (is_v4 ? strlen("::ffff:") : 0),
             ntohs(v6->sin6_port));
}

void stream_address(const struct stream *stream, char text[64])
{
    struct sockaddr_storage address;
    int size = sizeof(address);

    snprintf(text, 64, "%s", "unknown");
    if (uv_tcp_getpeername(&stream->tcp, (struct sockaddr *)&address, &size) == 0) {
        loop_address_text((const struct sockaddr *)&address, text);
    }
}

void stream_local_address(const struct stream *stream, char text[64])
{
    struct sockaddr_storage address;
    int size = sizeof(address);

    snprintf(text, 64, "%s", "unknown");
    if (uv_tcp_getsockname(&stream->tcp, (struct sockaddr *)&address, &size) == 0) {
        loop_address_text((const struct sockaddr *)&address, text);
    }
}
