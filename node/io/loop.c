/* node/io/loop.c - turns first, then streams. */
#include "node/io/loop.h"

#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum {
    OUT_KEEP_SIZE = 4096,   /* An idle stream keeps so much memory at most. */
    LATER_KEEP_SIZE = 1024, /* So does a place in the queue of events. */
    KEEPALIVE_S = 60,
    LISTEN_BACKLOG = 1024,
    BETWEEN_MOST = 10, /* Slices that callbacks may go on for, when what is between them is long. */
    STOOD_MS = 100,    /* A process that got no time for so long looks at the clock again. */
    MISSED_MS = 500,   /* Whoever comes so late to a deadline has stood still, */
    WOKE_MS = 1000,    /* and for so long reads what was sent meanwhile. */
};

static const uint64_t SLICE_NS = LOOP_SLICE_MS * 1000000ULL;

/* What began with the clock being read is over. */
static void slice_end(struct loop *loop, uint64_t began_ns)
{
    uint64_t now_ns = uv_hrtime();

    loop->slice_ns_max = MAX(loop->slice_ns_max, now_ns - began_ns);
    loop->is_time_fresh = false;
    if (now_ns - began_ns >= MISSED_MS * 1000000ULL) {
        loop->woke_ms = now_ns / 1000000;
    }
}

bool loop_woke(struct loop *loop)
{
    uint64_t now_ms = uv_now(&loop->uv);

    if (loop->deadline_ms < now_ms && now_ms - loop->deadline_ms >= MISSED_MS) {
        loop->woke_ms = now_ms;
    }
    return loop->woke_ms != 0 && now_ms < loop->woke_ms + WOKE_MS;
}

static void on_turn(uv_prepare_t *handle)
{
    struct loop *loop = handle->data;
    uint64_t began_ns = loop->is_time_fresh ? loop->now_ns : uv_hrtime();
    loop->turns++;
    uv_idle_stop(&loop->again);
    loop->owner.on_turn(loop->owner.context);
    slice_end(loop, began_ns);
}

static void on_again(uv_idle_t *handle)
{
    (void)handle; /* That it is active keeps the poll from blocking. */
}

static void on_deadline(uv_timer_t *handle)
{
    struct loop *loop = handle->data;
    (void)loop_woke(loop);
    loop->deadline_ms = UINT64_MAX; /* on_turn, which always follows, looks at the clock. */
}

static void on_ending(uv_timer_t *handle);

void loop_init(struct loop *loop, struct loop_owner owner)
{
    memset(loop, 0, sizeof(*loop));
    loop->owner = owner;
    loop->deadline_ms = UINT64_MAX;
    loop->read_buffer = mem_alloc(LOOP_READ_SIZE);
    list_init(&loop->unflushed);
    list_init(&loop->ending);
    int result = uv_loop_init(&loop->uv);
    ASSERT(result == 0);
    uv_prepare_init(&loop->uv, &loop->turn);
    uv_idle_init(&loop->uv, &loop->again);
    uv_timer_init(&loop->uv, &loop->deadline);
    uv_timer_init(&loop->uv, &loop->ending_timer);
    loop->turn.data = loop->again.data = loop->deadline.data = loop->ending_timer.data = loop;
    uv_prepare_start(&loop->turn, on_turn);
}

void loop_release(struct loop *loop)
{
    while (!list_empty(&loop->ending)) {
        stream_close(CONTAINER_OF(loop->ending.next, struct stream, ending_link));
    }
    uv_close((uv_handle_t *)&loop->turn, NULL);
    uv_close((uv_handle_t *)&loop->again, NULL);
    uv_close((uv_handle_t *)&loop->deadline, NULL);
    uv_close((uv_handle_t *)&loop->ending_timer, NULL);
    uv_run(&loop->uv, UV_RUN_DEFAULT);
    int result = uv_loop_close(&loop->uv);
    ASSERT(result == 0);
    for (size_t i = 0; i < loop->later_capacity; i++) {
        buf_release(&loop->later[i].value);
    }
    mem_free(loop->later);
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
        loop_event_later(loop, event->type, 1)->event = *event;
        return;
    }
    loop->owner.on_event(loop->owner.context, event);
    if (uv_hrtime() - loop->now_ns >= MAX(SLICE_NS, loop->between_ns)) {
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
    loop->owner.on_slice(loop->owner.context);
    loop->is_slicing = false;
    slice_end(loop, began_ns);
    loop->between_ns = MIN(uv_hrtime() - now_ns, BETWEEN_MOST * SLICE_NS);
}

struct loop_later *loop_event_later(struct loop *loop, enum event_type type, size_t value_max)
{
    if (loop->later_count == loop->later_capacity) {
        size_t capacity = MAX(64, 2 * loop->later_capacity);
        loop->later = mem_resize(loop->later, capacity * sizeof(*loop->later));
        for (size_t i = loop->later_capacity; i < capacity; i++) {
            buf_init(&loop->later[i].value, 1);
        }
        loop->later_capacity = capacity;
    }
    struct loop_later *later = &loop->later[loop->later_count++];
    later->event = (struct event){.type = type};
    buf_clear_shrink(&later->value, LATER_KEEP_SIZE);
    later->value.size_max = value_max;
    return later;
}

void loop_event_undo(struct loop *loop)
{
    ASSERT(loop->later_count > loop->later_next);
    loop->later_count--;
}

struct event *loop_event_next(struct loop *loop)
{
    if (loop->later_next == loop->later_count) {
        loop->later_next = loop->later_count = 0;
        return NULL;
    }
    struct loop_later *later = &loop->later[loop->later_next++];
    if (later->value.size > 0) {
        ASSERT(later->event.type == EVENT_DISK_READ);
        later->event.disk_read.value = buf_bytes(&later->value);
    }
    return &later->event;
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

/* --- streams ---------------------------------------------------------------------------------- */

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
    stream->owner->on_released(stream);
}

static void stream_break(struct stream *stream, int error)
{
    if (stream->is_ending) {
        stream_close(stream);
    } else if (!stream->is_broken && !stream->is_closed) {
        stream->is_broken = true;
        stream_read(stream, false);
        stream->owner->on_broken(stream, error == UV_EOF ? "closed" : uv_strerror(error));
    }
}

/* One read in a turn: from who sends more than that libuv would read 32 times, and all others wait
 * for it. Without a buffer it stops, and the next poll tells of the rest. */
static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *out)
{
    (void)suggested;
    struct stream *stream = handle->data;
    struct loop *loop = stream->loop;
    bool had_its_turn = stream->read_in == loop->turns;
    stream->read_in = loop->turns;
    *out = uv_buf_init((char *)loop->read_buffer, had_its_turn ? 0 : LOOP_READ_SIZE);
}

/* Nothing that was sent while this process stood still may seem to have come before. */
static void look_at_clock(struct loop *loop)
{
    if (loop->is_time_fresh && uv_hrtime() - loop->now_ns >= STOOD_MS * 1000000ULL) {
        slice_end(loop, loop->now_ns);
    }
}

static void on_read(uv_stream_t *handle, ssize_t size, const uv_buf_t *buffer)
{
    struct stream *stream = handle->data;
    if (size == UV_ENOBUFS) {
        return; /* It has had its turn. */
    }
    look_at_clock(stream->loop);
    stream->loop->syscalls_read++;
    if (size == UV_EOF && stream->owner->on_ended != NULL && !stream->is_ending) {
        stream->has_ended = true;
        stream_read(stream, false);
        stream->owner->on_ended(stream);
    } else if (size < 0) {
        stream_break(stream, (int)size);
    } else if (size > 0 && !stream->is_ending) {
        stream->owner->on_bytes(stream,
                                (struct bytes){(const uint8_t *)buffer->base, (size_t)size});
    }
}

static void stream_shut_if_done(struct stream *stream)
{
    if (stream->is_ending && !stream->is_shut && stream_pending(stream) == 0) {
        stream->is_shut = true;
        if (stream->has_ended ||
            uv_shutdown(&stream->shutdown, (uv_stream_t *)&stream->tcp, NULL) != 0) {
            stream_close(stream);
        }
    }
}

static void stream_drained(struct stream *stream)
{
    if (stream->is_ending) {
        stream_shut_if_done(stream);
    } else {
        stream->owner->on_drained(stream);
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
    if (!stream->is_closed && list_empty(&stream->flush_link)) { /* The turn has not ended. */
        list_push_back(&stream->loop->unflushed, &stream->flush_link);
    }
}

/* Write at once what the kernel takes. Return how much that was; SIZE_MAX: the stream is broken. */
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

/* libuv writes these, which stay where they are, and says so. */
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

/* Return whether all parts have left. */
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

/* Write at once what the kernel takes; libuv keeps the rest. */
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
    /* What is small first: a large write takes as long as several of them, and its receiver may be
     * given the processor at once. */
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

void stream_init(struct stream *stream, struct loop *loop, const struct stream_owner *owner,
                 size_t out_max)
{
    memset(stream, 0, sizeof(*stream));
    stream->loop = loop;
    stream->owner = owner;
    /* libuv counts a buffer in 32 bits. */
    buf_init(&stream->out, MIN(out_max, UINT32_MAX));
    buf_init(&stream->writing, MIN(out_max, UINT32_MAX));
    list_init(&stream->parts);
    list_init(&stream->flush_link);
    list_init(&stream->ending_link);
    uv_tcp_init(&loop->uv, &stream->tcp);
    stream->tcp.data = stream;
}

void stream_start(struct stream *stream)
{
    /* Both only matter for speed and for dead hosts: a failure shows in the next read. */
    uv_tcp_nodelay(&stream->tcp, 1);
    uv_tcp_keepalive(&stream->tcp, 1, KEEPALIVE_S);
    stream_read(stream, true);
}

enum err stream_send(struct stream *stream, struct bytes bytes)
{
    if (stream->is_broken || stream->is_closed || stream->is_ending) {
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

enum err stream_share(struct stream *stream, struct refbuf *share, struct bytes bytes)
{
    ASSERT(refbuf_contains(share, bytes));
    if (stream->is_broken || stream->is_closed || stream->is_ending) {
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

size_t stream_weight(const struct stream *stream)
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
        (on && (stream->is_broken || stream->has_ended))) {
        return;
    }
    stream->is_reading = on;
    if (!on) {
        uv_read_stop((uv_stream_t *)&stream->tcp);
    } else if (uv_read_start((uv_stream_t *)&stream->tcp, on_alloc, on_read) != 0) {
        stream->is_reading = false; /* The next write shows that the connection is gone. */
    }
}

void stream_look(struct stream *stream)
{
    uv_os_fd_t fd;
    if (!stream->is_reading || uv_fileno((const uv_handle_t *)&stream->tcp, &fd) != 0) {
        return;
    }
    ssize_t size = read(fd, stream->loop->read_buffer, LOOP_LOOK_SIZE);
    stream->loop->syscalls_read++;
    if (size > 0 && !stream->is_ending) { /* Ends and failures are told by the next poll, too. */
        stream->owner->on_bytes(stream, (struct bytes){stream->loop->read_buffer, (size_t)size});
    }
}

static void on_ending(uv_timer_t *handle)
{
    struct loop *loop = handle->data;
    uint64_t now_ms = uv_now(&loop->uv);
    while (!list_empty(&loop->ending)) {
        struct stream *first = CONTAINER_OF(loop->ending.next, struct stream, ending_link);
        if (first->ending_ms > now_ms) {
            uv_timer_start(&loop->ending_timer, on_ending, first->ending_ms - now_ms, 0);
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
    if (stream->is_ending || stream->is_closed) {
        return;
    }
    struct loop *loop = stream->loop;
    stream->is_ending = true;
    stream->ending_ms = uv_now(&loop->uv) + STREAM_END_MS;
    if (list_empty(&loop->ending)) {
        uv_timer_start(&loop->ending_timer, on_ending, STREAM_END_MS, 0);
    }
    list_push_back(&loop->ending, &stream->ending_link);
    stream_read(stream, true);
    if (list_empty(&stream->flush_link)) { /* So that a stream with nothing to write is shut too. */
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
    list_remove(&stream->ending_link);
    uv_close((uv_handle_t *)&stream->tcp, on_stream_closed);
}

/* IPv4 stays so where a socket for both took it. */
static void address_text(const struct sockaddr_storage *address, char text[64])
{
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)address;
    const struct sockaddr_in *v4 = (const struct sockaddr_in *)address;
    char host[48];

    if (address->ss_family != AF_INET6) {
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
        address_text(&address, text);
    }
}

void stream_own_address(const struct stream *stream, char text[64])
{
    struct sockaddr_storage address;
    int size = sizeof(address);

    snprintf(text, 64, "%s", "unknown");
    if (uv_tcp_getsockname(&stream->tcp, (struct sockaddr *)&address, &size) == 0) {
        address_text(&address, text);
    }
}

/* Whether this host has the address, whichever ports are taken. */
static bool is_local(const struct addrinfo *address)
{
    int fd = socket(address->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);

    if (fd < 0) {
        return false;
    }
    bool is = bind(fd, address->ai_addr, address->ai_addrlen) == 0 || errno == EADDRINUSE;
    (void)close(fd);
    return is;
}

int loop_address(struct loop *loop, const char *address, struct sockaddr_storage *out)
{
    char host[128];
    char service[8];
    uint16_t port;
    if (!options_address(address, host, &port)) {
        return UV_EINVAL;
    }
    snprintf(service, sizeof(service), "%u", port);
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    uv_getaddrinfo_t resolve;
    int result = uv_getaddrinfo(&loop->uv, &resolve, NULL, host, service, &hints);
    if (result == 0) {
        const struct addrinfo *found = resolve.addrinfo;
        while (found->ai_next != NULL && !is_local(found)) {
            found = found->ai_next;
        }
        memcpy(out, found->ai_addr, found->ai_addrlen);
        uv_freeaddrinfo(resolve.addrinfo);
    }
    return result;
}

static bool can_bind(const struct sockaddr_storage *address, int type)
{
    static const int on = 1;
    bool is_v6 = address->ss_family == AF_INET6;
    socklen_t size = is_v6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
    int fd = socket(address->ss_family, type | SOCK_CLOEXEC, 0);

    if (fd < 0) {
        return false;
    }
    if (type == SOCK_STREAM) { /* As libuv does. */
        (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    }
    bool can = bind(fd, (const struct sockaddr *)address, size) == 0 &&
               (type != SOCK_STREAM || listen(fd, 1) == 0);
    (void)close(fd);
    return can;
}

bool loop_is_free(struct loop *loop, const char *address)
{
    struct sockaddr_storage found;

    return loop_address(loop, address, &found) == 0 && can_bind(&found, SOCK_STREAM) &&
           can_bind(&found, SOCK_DGRAM);
}

int loop_listen(struct loop *loop, uv_tcp_t *listener, const char *address,
                uv_connection_cb on_accept)
{
    struct sockaddr_storage found;
    int result = loop_address(loop, address, &found);
    if (result == 0) {
        result = uv_tcp_bind(listener, (const struct sockaddr *)&found, 0);
    }
    return result != 0 ? result : uv_listen((uv_stream_t *)listener, LISTEN_BACKLOG, on_accept);
}
