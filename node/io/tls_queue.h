/* node/io/tls_queue.h - the accepted connections of a listener that are in their TLS handshake.
 *
 * The user of a stream sees the connection only after a successful handshake. Until then the queue
 * bounds it in time and number: at the limit, a new connection displaces one from the host that has
 * the most, so a flood displaces its own connections. A failed handshake closes the stream, whose
 * user then receives only on_released.
 *
 * Handshakes get LOOP_SLICE_MS of each iteration, so that a burst of connections cannot delay the
 * established ones. If more arrive than fit, the oldest belong to clients that are about to give
 * up, and serving those first would complete none. So the handshakes that have begun get their own
 * half of the time, the newest connection is served first, and a closed one is not served. */
#pragma once

#include "node/io/log.h"
#include "node/io/tcp_stream.h"

enum { TLS_QUEUE_HOST_BUCKETS = 256 };

struct tls_queue_options {
    const char *kind; /* What connects, for the log: "client" or "peer". */
    uint64_t timeout_ms;
    bool is_urgent; /* Process all handshakes at once, without the limit per iteration. */
    /* A handshake has succeeded. The stream is reading, and its first input follows. */
    void (*on_established)(struct tcp_stream *stream);
};

struct tls_queue {
    struct log *log;
    struct tls_queue_options options;
    struct list handshakes; /* Oldest first. */
    unsigned count;
    unsigned host_counts[TLS_QUEUE_HOST_BUCKETS]; /* Handshakes by the hash of the remote host. */
    uv_timer_t timer;
    uv_idle_t turn; /* Active while a handshake may have input to process. */
    struct log_limit failures;
};

/* Initialise an empty queue. `loop` and `log` are borrowed. */
void tls_queue_init(struct tls_queue *queue, struct loop *loop, struct log *log,
                    struct tls_queue_options options);
/* Start the server side of a handshake on an accepted stream, in place of tcp_stream_start(). Other
 * handshakes are ended so that at most `count_max` (> 0) remain. */
void tls_queue_add(struct tls_queue *queue, struct tcp_stream *stream, struct ssl_ctx_st *context,
                   unsigned count_max);
/* Close all streams that are in the queue. */
void tls_queue_clear(struct tls_queue *queue);
/* Clear the queue and close its handles. Call before loop_release(). */
void tls_queue_close(struct tls_queue *queue);
