#include "node/io/tcp_stream.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

enum {
    OUT_KEEP_SIZE = 4096, /* Buffer memory that an idle stream keeps. */
    KEEPALIVE_S = 60,     /* The idle time before the first probe. */
    PROBE_INTERVAL_S = 30,
    PROBES_MAX = 10,
    ENCRYPT_SIZE = 64 * 1024,          /* The most plaintext that is encrypted for one write. */
    CIPHERTEXT_MAX = 4 * ENCRYPT_SIZE, /* Unsent handshake messages and alerts. */
    ENCRYPT_WRITES_MAX = 64,           /* Per stream and flush. */
};

static void part_free(struct tcp_stream_part *part)
{
    if (part != NULL) {
        list_remove(&part->link);
        refbuf_release(part->share);
        mem_free(part);
    }
}

static void free_parts(struct tcp_stream *stream)
{
    LIST_FOR_SAFE (link, after, &stream->parts) {
        part_free(CONTAINER_OF(link, struct tcp_stream_part, link));
    }
    stream->parts_size = 0;
}

static void put_part(struct tcp_stream *stream, struct refbuf *share, struct bytes bytes)
{
    struct tcp_stream_part *part = mem_alloc_zero(1, sizeof(*part));

    part->share = share;
    part->bytes = bytes;
    list_push_back(&stream->parts, &part->link);
    stream->parts_size += bytes.size;
}

static void move_out_to_part(struct tcp_stream *stream)
{
    if (stream->out.size > 0) {
        struct refbuf *share = refbuf_from_buf(&stream->out);
        put_part(stream, share, buf_bytes(&share->buf));
    }
}

static void on_stream_closed(uv_handle_t *handle)
{
    struct tcp_stream *stream = handle->data;
    buf_release(&stream->out);
    buf_release(&stream->writing);
    buf_release(&stream->ciphertext);
    tls_session_free(stream->tls);
    part_free(stream->writing_part);
    free_parts(stream);
    stream->callbacks->on_released(stream);
}

static void flush_later(struct tcp_stream *stream)
{
    if (!stream->is_closed && list_empty(&stream->flush_link)) {
        list_push_back(&stream->loop->unflushed, &stream->flush_link);
    }
}

static void stream_fail(struct tcp_stream *stream, const char *reason)
{
    if (stream->is_closing) {
        tcp_stream_close(stream);
    } else if (!stream->is_broken && !stream->is_closed) {
        stream->is_broken = true;
        tcp_stream_read(stream, false);
        if (stream->handshake != NULL) {
            stream->handshake->on_done(stream->handshake, reason);
        } else {
            stream->callbacks->on_broken(stream, reason);
        }
    }
}

static bool is_tolerated_reset(const struct tcp_stream *stream, ssize_t error)
{
    return stream->outlives_reset && !stream->is_closing && !stream->is_closed &&
           (error == UV_ECONNRESET || error == UV_EPIPE);
}

static void stream_break(struct tcp_stream *stream, int error)
{
    stream_fail(stream, error == UV_EOF ? "closed" : uv_strerror(error));
}

/* Write the last alert of a TLS session, if the kernel accepts it at once. */
static void write_alert(struct tcp_stream *stream)
{
    uv_buf_t buffer =
        uv_buf_init((char *)stream->ciphertext.data, (unsigned)stream->ciphertext.size);

    if (buffer.len > 0) {
        (void)uv_try_write((uv_stream_t *)&stream->tcp, &buffer, 1);
        buf_clear(&stream->ciphertext);
    }
}

static void decrypt(struct tcp_stream *stream, struct bytes input, struct buf *plaintext)
{
    struct tcp_stream_handshake *handshake = stream->handshake;
    bool was_established = tls_session_is_established(stream->tls);
    enum tls_status status =
        tls_session_receive(stream->tls, input, plaintext, &stream->ciphertext);
    uv_os_fd_t fd;

    if (status == TLS_FAILED) {
        write_alert(stream);
        stream_fail(stream, tls_session_error(stream->tls));
        return;
    }
    if (stream->ciphertext.size > CIPHERTEXT_MAX) {
        stream_fail(stream, "the other side provokes TLS alerts and does not read them");
        return;
    }
    if (status == TLS_CLOSED && uv_fileno((const uv_handle_t *)&stream->tcp, &fd) == 0) {
        (void)shutdown(fd, SHUT_RD); /* The next read reports EOF, once reading is on. */
    }
    if (stream->ciphertext.size > 0 || !was_established) {
        flush_later(stream);
    }
    if (handshake != NULL && tls_session_is_established(stream->tls)) {
        stream->handshake = NULL;
        stream->holds_input = true;
        handshake->on_done(handshake, NULL);
        stream->holds_input = false;
    }
    if (plaintext->size > 0 && !stream->is_closing && !stream->is_closed && !stream->is_broken) {
        stream->callbacks->on_bytes(stream, buf_bytes(plaintext));
    }
}

static void stream_input(struct tcp_stream *stream, struct bytes input)
{
    struct buf first;

    if (stream->tls == NULL) {
        stream->callbacks->on_bytes(stream, input);
    } else if (stream->handshake == NULL) {
        buf_clear(&stream->loop->plaintext);
        decrypt(stream, input, &stream->loop->plaintext);
    } else { /* on_done may end the slice, in which other streams use the shared buffer. */
        buf_init(&first, SIZE_MAX);
        decrypt(stream, input, &first);
        buf_release(&first);
    }
}

static bool reads_on_request(const struct tcp_stream *stream)
{
    return stream->handshake != NULL && stream->handshake->on_readable != NULL;
}

/* Allow one read per stream and iteration. libuv would otherwise read up to 32 times from a fast
 * sender while all others wait. An empty buffer stops it until the next poll. */
static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *out)
{
    (void)suggested;
    struct tcp_stream *stream = handle->data;
    struct loop *loop = stream->loop;
    bool was_read = stream->read_iteration == loop->iterations;
    bool must_wait = reads_on_request(stream);
    stream->read_iteration = loop->iterations;
    *out = uv_buf_init((char *)loop->read_buffer, was_read || must_wait ? 0 : LOOP_READ_SIZE);
}

static void on_read(uv_stream_t *handle, ssize_t size, const uv_buf_t *buffer)
{
    struct tcp_stream *stream = handle->data;
    if (reads_on_request(stream)) {
        tcp_stream_read(stream, false);
        stream->handshake->on_readable(stream->handshake);
        return;
    }
    if (size == UV_ENOBUFS) {
        return; /* on_alloc() refused the read. */
    }
    loop_refresh_clock(stream->loop);
    stream->loop->syscalls_read++;
    if (stream->is_closed) {
        return; /* on_resume has closed it. */
    }
    if ((size == UV_EOF || is_tolerated_reset(stream, size)) && stream->callbacks->on_eof != NULL &&
        !stream->is_closing && stream->handshake == NULL) {
        stream->has_eof = true;
        tcp_stream_read(stream, false);
        stream->callbacks->on_eof(stream);
    } else if (size < 0) {
        stream_break(stream, (int)size);
    } else if (size > 0 && !stream->is_closing) {
        stream_input(stream, (struct bytes){(const uint8_t *)buffer->base, (size_t)size});
    }
}

static void stream_shut_if_done(struct tcp_stream *stream)
{
    if (stream->is_closing && !stream->is_shut && tcp_stream_pending(stream) == 0) {
        stream->is_shut = true;
        if (stream->tls != NULL) {
            tls_session_end(stream->tls, &stream->ciphertext);
            write_alert(stream);
        }
        if (stream->has_eof ||
            uv_shutdown(&stream->shutdown, (uv_stream_t *)&stream->tcp, NULL) != 0) {
            tcp_stream_close(stream);
        }
    }
}

static void stream_drained(struct tcp_stream *stream)
{
    if (stream->is_closing) {
        stream_shut_if_done(stream);
    } else if (stream->handshake == NULL) {
        stream->callbacks->on_drained(stream);
    }
}

static void on_write_error(struct tcp_stream *stream, int error)
{
    if (!is_tolerated_reset(stream, error)) {
        stream_break(stream, error);
        return;
    }
    free_parts(stream);
    buf_clear_shrink(&stream->out, OUT_KEEP_SIZE);
    buf_clear_shrink(&stream->ciphertext, OUT_KEEP_SIZE);
    stream_drained(stream);
}

static void on_write(uv_write_t *write, int status)
{
    struct tcp_stream *stream = write->data;
    stream->is_writing = false;
    buf_clear_shrink(&stream->writing, OUT_KEEP_SIZE);
    part_free(stream->writing_part);
    stream->writing_part = NULL;
    if (status < 0) {
        on_write_error(stream, status);
        return;
    }
    stream_drained(stream);
    flush_later(stream); /* More output may be waiting. */
}

/* Write without blocking. Return the bytes written, or SIZE_MAX if the output is lost. */
static size_t write_now(struct tcp_stream *stream, struct bytes bytes)
{
    uv_buf_t buffer = uv_buf_init((char *)bytes.data, (unsigned)bytes.size);
    int written = uv_try_write((uv_stream_t *)&stream->tcp, &buffer, 1);

    stream->loop->syscalls_write++;
    if (written < 0 && written != UV_EAGAIN) {
        on_write_error(stream, written);
        return SIZE_MAX;
    }
    return written < 0 ? 0 : (size_t)written;
}

/* Let libuv write `bytes`, which must stay valid until on_write(). */
static void write_later(struct tcp_stream *stream, struct bytes bytes)
{
    uv_buf_t buffer = uv_buf_init((char *)bytes.data, (unsigned)bytes.size);

    stream->is_writing = true;
    stream->write.data = stream;
    int result = uv_write(&stream->write, (uv_stream_t *)&stream->tcp, &buffer, 1, on_write);
    if (result != 0) {
        stream->is_writing = false;
        on_write_error(stream, result);
    }
}

/* Write the parts, and return whether the kernel accepted all of them. */
static bool write_parts(struct tcp_stream *stream)
{
    while (!list_empty(&stream->parts)) {
        struct tcp_stream_part *part =
            CONTAINER_OF(stream->parts.next, struct tcp_stream_part, link);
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

/* Encrypt about ENCRYPT_SIZE bytes of the output. Return false if the session has failed. */
static bool encrypt_some(struct tcp_stream *stream)
{
    bool is_ok = true;

    if (stream->out.size > ENCRYPT_SIZE) {
        move_out_to_part(stream); /* A part is consumed without moving its rest. */
    }
    while (is_ok && !list_empty(&stream->parts) && stream->ciphertext.size < ENCRYPT_SIZE) {
        struct tcp_stream_part *part =
            CONTAINER_OF(stream->parts.next, struct tcp_stream_part, link);
        struct bytes piece = {part->bytes.data, MIN(part->bytes.size, (size_t)ENCRYPT_SIZE)};
        is_ok = tls_session_send(stream->tls, piece, &stream->ciphertext);
        part->bytes = (struct bytes){piece.data + piece.size, part->bytes.size - piece.size};
        stream->parts_size -= piece.size;
        part_free(part->bytes.size == 0 ? part : NULL);
    }
    if (is_ok && list_empty(&stream->parts)) {
        is_ok = tls_session_send(stream->tls, buf_bytes(&stream->out), &stream->ciphertext);
        buf_clear_shrink(&stream->out, OUT_KEEP_SIZE);
    }
    return is_ok;
}

static void flush_encrypted(struct tcp_stream *stream)
{
    for (unsigned writes = 0;; writes++) {
        if (tls_session_is_established(stream->tls) && !encrypt_some(stream)) {
            stream_fail(stream, tls_session_error(stream->tls));
            return;
        }
        struct bytes bytes = buf_bytes(&stream->ciphertext);
        if (bytes.size == 0) {
            buf_clear_shrink(&stream->ciphertext, OUT_KEEP_SIZE);
            writes > 0 ? stream_drained(stream) : stream_shut_if_done(stream);
            return;
        }
        size_t done = writes < ENCRYPT_WRITES_MAX ? write_now(stream, bytes) : 0;
        if (done == SIZE_MAX) {
            return;
        }
        if (done < bytes.size) {
            buf_release(&stream->writing);
            stream->writing = stream->ciphertext;
            buf_init(&stream->ciphertext, SIZE_MAX);
            write_later(stream, (struct bytes){bytes.data + done, bytes.size - done});
            return;
        }
        buf_clear(&stream->ciphertext);
    }
}

void tcp_stream_flush(struct tcp_stream *stream)
{
    bool has_parts = !list_empty(&stream->parts);

    if (stream->is_writing || stream->is_broken || stream->is_closed) {
        return;
    }
    if (stream->tls != NULL) {
        flush_encrypted(stream);
        return;
    }
    if (!write_parts(stream)) {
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

void tcp_stream_init(struct tcp_stream *stream, struct loop *loop,
                     const struct tcp_stream_callbacks *callbacks, size_t out_max)
{
    memset(stream, 0, sizeof(*stream));
    stream->loop = loop;
    stream->callbacks = callbacks;
    /* libuv stores buffer sizes in 32 bits. */
    buf_init(&stream->out, MIN(out_max, UINT32_MAX));
    buf_init(&stream->writing, MIN(out_max, UINT32_MAX));
    buf_init(&stream->ciphertext, SIZE_MAX);
    list_init(&stream->parts);
    list_init(&stream->flush_link);
    list_init(&stream->closing_link);
    uv_tcp_init(&loop->uv, &stream->tcp);
    stream->tcp.data = stream;
}

void tcp_stream_start(struct tcp_stream *stream)
{
    static const int INTERVAL_S = PROBE_INTERVAL_S, PROBES = PROBES_MAX;
    uv_os_fd_t fd;

    /* Errors are ignored: a broken connection shows in the next read. */
    uv_tcp_nodelay(&stream->tcp, 1);
    uv_tcp_keepalive(&stream->tcp, 1, KEEPALIVE_S);
    /* With the probes that libuv sets, a gap of ten seconds in the network ends the connection. */
    if (uv_fileno((uv_handle_t *)&stream->tcp, &fd) == 0) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &INTERVAL_S, sizeof(INTERVAL_S));
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &PROBES, sizeof(PROBES));
    }
    tcp_stream_read(stream, true);
}

void tcp_stream_start_tls(struct tcp_stream *stream, struct tls_session *session,
                          struct tcp_stream_handshake *handshake)
{
    stream->tls = session;
    stream->handshake = handshake;
    tcp_stream_start(stream);
    stream_input(stream, (struct bytes){0}); /* The dialer speaks first. */
}

void tcp_stream_continue_handshake(struct tcp_stream *stream)
{
    uv_os_fd_t fd;
    int result = uv_fileno((const uv_handle_t *)&stream->tcp, &fd);

    ASSERT(result == 0 && stream->handshake != NULL);
    tcp_stream_read(stream, true);
    loop_refresh_clock(stream->loop);
    stream->loop->syscalls_read++;
    ssize_t size = read(fd, stream->loop->read_buffer, LOOP_READ_SIZE);
    if (size > 0) {
        stream_input(stream, (struct bytes){stream->loop->read_buffer, (size_t)size});
    } else if (size == 0) {
        stream_break(stream, UV_EOF);
    } else if (errno != EAGAIN && errno != EINTR) {
        stream_break(stream, uv_translate_sys_error(errno));
    }
}

int tcp_stream_fd(const struct tcp_stream *stream)
{
    uv_os_fd_t fd;

    return uv_fileno((const uv_handle_t *)&stream->tcp, &fd) == 0 ? fd : -1;
}

bool tcp_stream_has_hung_up(const struct tcp_stream *stream)
{
    struct pollfd it = {.fd = tcp_stream_fd(stream), .events = POLLRDHUP};

    return poll(&it, 1, 0) > 0;
}

enum err tcp_stream_send(struct tcp_stream *stream, struct bytes bytes)
{
    if (stream->is_broken || stream->is_closed || stream->is_closing) {
        return OK;
    }
    if (tcp_stream_pending(stream) + bytes.size > stream->out.size_max ||
        buf_append(&stream->out, bytes.data, bytes.size) != OK) {
        return ERR_TOO_LARGE;
    }
    flush_later(stream);
    return OK;
}

void tcp_stream_limit(struct tcp_stream *stream, size_t out_max)
{
    stream->out.size_max = MIN(out_max, UINT32_MAX);
}

enum err tcp_stream_send_shared(struct tcp_stream *stream, struct refbuf *share, struct bytes bytes)
{
    ASSERT(refbuf_contains(share, bytes));
    if (stream->is_broken || stream->is_closed || stream->is_closing) {
        return OK;
    }
    if (tcp_stream_pending(stream) + bytes.size > stream->out.size_max) {
        return ERR_TOO_LARGE;
    }
    move_out_to_part(stream);
    put_part(stream, refbuf_retain(share), bytes);
    flush_later(stream);
    return OK;
}

size_t tcp_stream_pending(const struct tcp_stream *stream)
{
    return stream->ciphertext.size + stream->out.size + stream->parts_size +
           uv_stream_get_write_queue_size((const uv_stream_t *)&stream->tcp);
}

/* A buffer stays in memory until its last byte is sent. */
static size_t part_memory(const struct tcp_stream_part *part)
{
    /* The core's reference ends with the step whose effects are being executed. */
    uint32_t users = part->share->references - !list_empty(&part->share->link);

    return part->share->buf.size / MAX(users, 1U);
}

size_t tcp_stream_memory(const struct tcp_stream *stream)
{
    size_t size = stream->ciphertext.size + stream->out.size + stream->writing.size;

    LIST_FOR (link, &stream->parts) {
        size += part_memory(CONTAINER_OF(link, struct tcp_stream_part, link));
    }
    return size + (stream->writing_part != NULL ? part_memory(stream->writing_part) : 0);
}

void tcp_stream_read(struct tcp_stream *stream, bool on)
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

void tcp_stream_read_now(struct tcp_stream *stream)
{
    uv_os_fd_t fd;
    if (!stream->is_reading || stream->holds_input || stream->is_closed ||
        uv_fileno((const uv_handle_t *)&stream->tcp, &fd) != 0) {
        return;
    }
    ssize_t size = read(fd, stream->loop->read_buffer, LOOP_READ_NOW_SIZE);
    stream->loop->syscalls_read++;
    if (size > 0 && !stream->is_closing) { /* The next poll reports EOF and errors. */
        stream_input(stream, (struct bytes){stream->loop->read_buffer, (size_t)size});
    }
}

static void on_closing_timer(uv_timer_t *handle)
{
    struct loop *loop = handle->data;
    uint64_t now_ms = uv_now(&loop->uv);
    while (!list_empty(&loop->closing)) {
        struct tcp_stream *first =
            CONTAINER_OF(loop->closing.next, struct tcp_stream, closing_link);
        if (first->closing_ms > now_ms) {
            uv_timer_start(&loop->closing_timer, on_closing_timer, first->closing_ms - now_ms, 0);
            return;
        }
        tcp_stream_close(first);
    }
}

void tcp_stream_end(struct tcp_stream *stream)
{
    if (stream->is_broken || (stream->tls != NULL && !tls_session_is_established(stream->tls))) {
        tcp_stream_close(stream);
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
    tcp_stream_read(stream, true);
    flush_later(stream); /* The flush also shuts down an empty stream. */
}

void tcp_stream_close(struct tcp_stream *stream)
{
    if (stream->is_closed) {
        return;
    }
    stream->is_closed = true;
    list_remove(&stream->flush_link);
    list_remove(&stream->closing_link);
    uv_close((uv_handle_t *)&stream->tcp, on_stream_closed);
}
