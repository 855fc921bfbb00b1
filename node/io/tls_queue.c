#include "node/io/tls_queue.h"

#include "base/hash.h"
#include "base/time_units.h"
#include "node/io/socket.h"

#include <string.h>

struct entry {
    struct tcp_stream_handshake handshake;
    struct tls_queue *queue;
    struct tcp_stream *stream;
    struct list link;
    uint64_t deadline_ms; /* In uv_now() time. */
    unsigned host_bucket;
    bool is_readable; /* The handshake waits for its turn. */
    char address[64];
};

static void entry_free(struct entry *entry)
{
    list_remove(&entry->link);
    entry->queue->count--;
    entry->queue->host_counts[entry->host_bucket]--;
    mem_free(entry);
}

static void entry_fail(struct entry *entry, const char *reason)
{
    struct tls_queue *queue = entry->queue;

    /* A connection that has sent nothing is usually a health check. */
    if (tls_session_has_input(entry->stream->tls)) {
        log_limited(queue->log, &queue->failures, LOG_WARNING,
                    "refused %s %s in the TLS handshake: %s", queue->options.kind, entry->address,
                    reason);
    }
    tcp_stream_close(entry->stream);
    entry_free(entry);
}

static void on_done(struct tcp_stream_handshake *handshake, const char *failure)
{
    struct entry *entry = CONTAINER_OF(handshake, struct entry, handshake);
    struct tls_queue *queue = entry->queue;
    struct tcp_stream *stream = entry->stream;

    if (failure != NULL) {
        entry_fail(entry, failure);
        return;
    }
    entry_free(entry);
    queue->options.on_established(stream);
}

static void on_timer(uv_timer_t *timer)
{
    struct tls_queue *queue = timer->data;
    uint64_t now_ms = uv_now(timer->loop);

    LIST_FOR_SAFE (item, after, &queue->handshakes) {
        struct entry *entry = CONTAINER_OF(item, struct entry, link);
        if (entry->deadline_ms > now_ms) {
            uv_timer_start(timer, on_timer, entry->deadline_ms - now_ms, 0);
            return;
        }
        entry_fail(entry, "it took too long");
    }
}

/* Choose among the waiting handshakes that have begun, or among those that have not: from the host
 * that has the fewest, the newest. Return NULL if none waits. */
static struct entry *choose_next(const struct tls_queue *queue, bool has_begun)
{
    struct entry *next = NULL;

    LIST_FOR (item, &queue->handshakes) {
        struct entry *entry = CONTAINER_OF(item, struct entry, link);
        if (!entry->is_readable || tls_session_has_input(entry->stream->tls) != has_begun) {
            continue;
        }
        if (next == NULL ||
            queue->host_counts[entry->host_bucket] <= queue->host_counts[next->host_bucket]) {
            next = entry;
        }
    }
    return next;
}

/* Serve handshakes of one kind for half a slice. Return whether more may be waiting. */
static bool serve(struct tls_queue *queue, bool has_begun)
{
    uint64_t end_ns = uv_hrtime() + LOOP_SLICE_MS * NS_PER_MS / 2;

    do {
        struct entry *entry = choose_next(queue, has_begun);
        if (entry == NULL) {
            return false;
        }
        entry->is_readable = false;
        /* Later in the handshake, a client may already have sent requests and half-closed. */
        if (!has_begun && tcp_stream_has_hung_up(entry->stream)) {
            entry_fail(entry, "closed");
        } else {
            tcp_stream_continue_handshake(entry->stream);
        }
    } while (uv_hrtime() < end_ns);
    return true;
}

static void on_turn(uv_idle_t *turn)
{
    bool has_more_begun = serve(turn->data, true /* has_begun */);
    bool has_more_new = serve(turn->data, false /* has_begun */);

    if (!has_more_begun && !has_more_new) {
        uv_idle_stop(turn);
    }
}

static void on_readable(struct tcp_stream_handshake *handshake)
{
    struct entry *entry = CONTAINER_OF(handshake, struct entry, handshake);

    entry->is_readable = true;
    uv_idle_start(&entry->queue->turn, on_turn);
}

/* Choose from the host that has the most handshakes, if possible one that has sent nothing, and of
 * those the oldest. */
static struct entry *choose_victim(const struct tls_queue *queue)
{
    struct entry *victim = NULL;
    unsigned victim_rank = 0;

    LIST_FOR (item, &queue->handshakes) {
        struct entry *entry = CONTAINER_OF(item, struct entry, link);
        unsigned rank =
            2 * queue->host_counts[entry->host_bucket] + !tls_session_has_input(entry->stream->tls);
        if (rank > victim_rank) {
            victim = entry;
            victim_rank = rank;
        }
    }
    ASSERT(victim != NULL);
    return victim;
}

void tls_queue_add(struct tls_queue *queue, struct tcp_stream *stream, struct ssl_ctx_st *context,
                   unsigned count_max)
{
    while (queue->count >= count_max) {
        entry_fail(choose_victim(queue), "too many handshakes are in progress");
    }
    struct entry *entry = mem_alloc_zero(1, sizeof(*entry));
    entry->handshake.on_done = on_done;
    entry->handshake.on_readable = queue->options.is_urgent ? NULL : on_readable;
    entry->queue = queue;
    entry->stream = stream;
    entry->deadline_ms = uv_now(queue->timer.loop) + queue->options.timeout_ms;
    socket_remote_address(stream, entry->address);
    const char *port = strrchr(entry->address, ':');
    struct bytes host = {(const uint8_t *)entry->address,
                         port == NULL ? 0 : (size_t)(port - entry->address)};
    entry->host_bucket = (unsigned)(hash_xxh3(host) % TLS_QUEUE_HOST_BUCKETS);
    queue->host_counts[entry->host_bucket]++;
    list_push_back(&queue->handshakes, &entry->link);
    if (queue->count++ == 0) {
        uv_timer_start(&queue->timer, on_timer, queue->options.timeout_ms, 0);
    }
    tcp_stream_start_tls(stream, tls_session_accept(context), &entry->handshake);
}

void tls_queue_init(struct tls_queue *queue, struct loop *loop, struct log *log,
                    struct tls_queue_options options)
{
    *queue = (struct tls_queue){.log = log, .options = options};
    list_init(&queue->handshakes);
    uv_timer_init(&loop->uv, &queue->timer);
    queue->timer.data = queue;
    uv_idle_init(&loop->uv, &queue->turn);
    queue->turn.data = queue;
}

void tls_queue_clear(struct tls_queue *queue)
{
    LIST_FOR_SAFE (item, after, &queue->handshakes) {
        struct entry *entry = CONTAINER_OF(item, struct entry, link);
        tcp_stream_close(entry->stream);
        entry_free(entry);
    }
}

void tls_queue_close(struct tls_queue *queue)
{
    tls_queue_clear(queue);
    uv_close((uv_handle_t *)&queue->timer, NULL);
    uv_close((uv_handle_t *)&queue->turn, NULL);
}
