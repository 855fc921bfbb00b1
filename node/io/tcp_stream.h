/* node/io/tcp_stream.h - TCP connections in the event loop, with or without TLS.
 *
 * A stream queues its output up to a limit, and loop_flush() writes it. Input is read once per
 * iteration into a buffer that all streams of the loop share. */
#pragma once

#include "base/refbuf.h"
#include "node/io/loop.h"
#include "node/tls/session.h"

struct tcp_stream;

struct tcp_stream_callbacks {
    /* Input has arrived; `bytes` is borrowed for the call. */
    void (*on_bytes)(struct tcp_stream *stream, struct bytes bytes);
    /* The connection was closed or has failed. Called once, and not after tcp_stream_end() or
     * tcp_stream_close(). The user must call tcp_stream_close(). */
    void (*on_broken)(struct tcp_stream *stream, const char *reason);
    /* The other side has shut down its sending half. The user calls tcp_stream_end() after its last
     * output. If this is NULL, on_broken is called instead. */
    void (*on_eof)(struct tcp_stream *stream);
    /* tcp_stream_pending() has decreased. Never called while effects are executed. */
    void (*on_drained)(struct tcp_stream *stream);
    /* The stream is closed, and its memory may be freed. */
    void (*on_released)(struct tcp_stream *stream);
};

/* Output that refers to a refcounted buffer instead of being copied. */
struct tcp_stream_part {
    struct list link;
    struct refbuf *share;
    struct bytes bytes;
};

/* Receives the outcome of a TLS handshake in place of the stream's callbacks. */
struct tcp_stream_handshake {
    /* Called once, unless the stream is closed first. `failure` is NULL on success; otherwise the
     * callee must call tcp_stream_close(). */
    void (*on_done)(struct tcp_stream_handshake *handshake, const char *failure);
    /* Input or its end has arrived, and the stream has stopped reading. The callee later calls
     * tcp_stream_continue_handshake(). If this is NULL, input is processed as it arrives. */
    void (*on_readable)(struct tcp_stream_handshake *handshake);
};

/* A TCP connection, embedded in the struct of its user. With TLS, output is encrypted only when the
 * kernel is ready for it, so the queue and its limits work as they do without TLS. */
struct tcp_stream {
    uv_tcp_t tcp;
    struct loop *loop;
    const struct tcp_stream_callbacks *callbacks;
    struct list parts; /* Output that has not been passed to libuv yet. */
    size_t parts_size;
    struct buf out;                         /* Copied output that follows `parts`. */
    struct buf writing;                     /* The copied output that `write` is sending. */
    struct tcp_stream_part *writing_part;   /* The part that `write` is sending, or NULL. */
    struct tls_session *tls;                /* NULL without TLS. */
    struct tcp_stream_handshake *handshake; /* Borrowed until it is done; otherwise NULL. */
    struct buf ciphertext;                  /* TLS records that precede `parts`. */
    uv_write_t write;
    uv_shutdown_t shutdown;
    struct list flush_link, closing_link;
    uint64_t closing_ms;     /* Deadline of a closing stream, in uv_now() time. */
    uint64_t read_iteration; /* The iteration of the last read. */
    bool is_reading, is_writing, is_closing, is_shut, is_broken, is_closed;
    bool holds_input; /* Decrypted input waits for a callback, so no more may be read. */
    bool has_eof;     /* The other side has shut down its sending half. */
    /* The user may set this after the handshake. A reset then does not break the stream: the output
     * is discarded, and on_eof follows the input that has arrived. */
    bool outlives_reset;
};

/* Initialise an unconnected stream; the caller then accepts or connects stream->tcp. `out_max`
 * limits the unsent bytes. */
void tcp_stream_init(struct tcp_stream *stream, struct loop *loop,
                     const struct tcp_stream_callbacks *callbacks, size_t out_max);
/* Enable TCP_NODELAY and keepalive on a connected stream, and start reading. */
void tcp_stream_start(struct tcp_stream *stream);
/* Start like tcp_stream_start(), with TLS. The stream takes `session`, and holds back all output
 * until the handshake is complete. If `handshake` is NULL, a failure is reported to on_broken. */
void tcp_stream_start_tls(struct tcp_stream *stream, struct tls_session *session,
                          struct tcp_stream_handshake *handshake);
/* Process the input that on_readable has announced, and resume reading. This may call on_done. */
void tcp_stream_continue_handshake(struct tcp_stream *stream);
/* Return the socket, or -1 if the stream has none. */
int tcp_stream_fd(const struct tcp_stream *stream);
/* Return whether the other side has closed or reset the connection, even behind unread input. */
bool tcp_stream_has_hung_up(const struct tcp_stream *stream);
/* Copy `bytes` to the output, which is written by loop_flush(). Return ERR_TOO_LARGE, and queue
 * nothing, if the output would exceed its limit. A broken or closing stream discards the bytes. */
MUST_CHECK enum err tcp_stream_send(struct tcp_stream *stream, struct bytes bytes);
/* Send like tcp_stream_send(), but take a reference to the buffer that contains `bytes` instead of
 * copying them. */
MUST_CHECK enum err tcp_stream_send_shared(struct tcp_stream *stream, struct refbuf *share,
                                           struct bytes bytes);
/* Write what the kernel accepts now, and leave the rest to libuv. Only for loop_flush(). */
void tcp_stream_flush(struct tcp_stream *stream);
/* Change the limit of unsent bytes. */
void tcp_stream_limit(struct tcp_stream *stream, size_t out_max);
/* Return the bytes of output that the kernel has not accepted yet. */
size_t tcp_stream_pending(const struct tcp_stream *stream);
/* Return the memory held by unsent output. A shared buffer is divided equally among its users. */
size_t tcp_stream_memory(const struct tcp_stream *stream);
/* Start or stop reading. */
void tcp_stream_read(struct tcp_stream *stream, bool on);
/* Read up to LOOP_READ_NOW_SIZE bytes without waiting for the next poll, unless reading is
 * stopped. */
void tcp_stream_read_now(struct tcp_stream *stream);
/* Close gracefully: send the output, then wait for the other side to close, for at most
 * STREAM_END_MS in total. Input is read and discarded, because closing with unread input would
 * reset the connection and could lose the last reply. */
void tcp_stream_end(struct tcp_stream *stream);
/* Close now and discard the output. Idempotent. */
void tcp_stream_close(struct tcp_stream *stream);
