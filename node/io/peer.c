#include "node/io/peer.h"

#include "config/address.h"
#include "node/io/socket.h"
#include "node/tls/context.h"
#include "node/tls/psk.h"

#include <fcntl.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* A connection closes if its data is unacknowledged for this multiple of peer-alive-ms. */
enum { USER_TIMEOUT_FACTOR = 4 };

/* Closing connections that may stay open while new ones are accepted. */
enum { CLOSING_MAX = 16 };

enum { HANDSHAKE_TIMEOUT_MS = 2000 };

struct peer {
    struct tcp_stream stream;
    struct peer_set *set;
    uint64_t id;
    bool is_blocked, is_closing, has_input;
    size_t excess; /* The bytes of the large sends since the queue was last short. */
    struct list closing_link;
    char address[128];
};

/*   resolving --> connecting --> done        (`done` once the event is sent)
 *                   ^     |
 *                   +-----+ next address     (the lookup and each address have PEER_CONNECT_MS)
 *
 * The struct is freed when no callback of libuv can refer to it any more. */
struct dial {
    struct peer_set *set;
    struct peer *peer; /* The stream that connects; NULL between attempts. */
    struct list link;
    uint16_t member;
    char address[128];
    struct resolved found;
    unsigned tried, refused; /* Counts of the addresses in `found`. */
    uv_connect_t connect;
    uv_timer_t deadline;
    unsigned references; /* Pending callbacks: the connect, and the close of the timer. */
    bool is_done;
};

static struct peer *peer_of(struct tcp_stream *stream)
{
    return CONTAINER_OF(stream, struct peer, stream);
}

static void on_bytes(struct tcp_stream *stream, struct bytes bytes)
{
    struct peer *peer = peer_of(stream);
    struct event event = {.type = EVENT_PEER_BYTES, .peer_bytes = {.id = peer->id, .bytes = bytes}};

    if (!peer->has_input && stream->tls == NULL && tls_is_record(bytes)) {
        log_limited(peer->set->log, &peer->set->handshakes.failures, LOG_WARNING,
                    "refused peer %s: it uses TLS, but this node has no secret-file",
                    peer->address);
    }
    peer->has_input = true;
    loop_event(stream->loop, &event);
}

static void on_broken(struct tcp_stream *stream, const char *reason)
{
    struct peer *peer = peer_of(stream);
    struct peer_set *set = peer->set;

    if (stream->tls != NULL && tls_session_error(stream->tls) != NULL) {
        log_limited(set->log, &set->tls_failures, LOG_WARNING,
                    "closed the TLS connection with peer %s: %s", peer->address, reason);
    } else if (stream->tls != NULL && !tls_session_is_established(stream->tls)) {
        log_limited(set->log, &set->tls_failures, LOG_WARNING,
                    "peer %s ended the TLS handshake (%s): it has stopped, or has no secret-file",
                    peer->address, reason);
    } else {
        log_line(set->log, LOG_DEBUG, "peer connection %s: %s", peer->address, reason);
    }
    (void)map_remove(&peer->set->peers, peer->id);
    bool has_wrong_secret = stream->tls != NULL && tls_session_error(stream->tls) != NULL &&
                            !tls_session_is_established(stream->tls);
    struct event event = {.type = EVENT_PEER_CLOSED, .peer_closed = {peer->id, has_wrong_secret}};
    loop_event(stream->loop, &event);
    tcp_stream_close(stream);
}

static void on_drained(struct tcp_stream *stream)
{
    struct peer *peer = peer_of(stream);
    if (peer->is_blocked &&
        tcp_stream_pending(stream) < peer->set->options->peer_queue_max_bytes / 2) {
        peer->is_blocked = false;
        peer->excess = 0;
        struct event event = {.type = EVENT_PEER_BLOCKED,
                              .peer_blocked = {.id = peer->id, .blocked = false}};
        loop_event(stream->loop, &event);
    }
}

static void closing_remove(struct peer *peer)
{
    if (peer->is_closing) {
        peer->is_closing = false;
        list_remove(&peer->closing_link);
        peer->set->closing_count--;
    }
}

static void on_released(struct tcp_stream *stream)
{
    struct peer *peer = peer_of(stream);
    closing_remove(peer);
    ASSERT(peer->set->open_count > 0);
    peer->set->open_count--;
    mem_free(peer);
}

static const struct tcp_stream_callbacks STREAM_CALLBACKS = {on_bytes, on_broken, NULL, on_drained,
                                                             on_released};

static struct peer *peer_new(struct peer_set *set)
{
    struct peer *peer = mem_alloc_zero(1, sizeof(*peer));
    peer->set = set;
    peer->id = set->id_next++;
    tcp_stream_init(&peer->stream, set->loop, &STREAM_CALLBACKS, UINT32_MAX);
    set->open_count++;
    return peer;
}

/* Limit TCP's retransmissions. With its exponential backoff, a one-minute network partition would
 * last almost two minutes, whereas the core dials again within two seconds. */
static void set_user_timeout(struct peer *peer)
{
    unsigned limit_ms = USER_TIMEOUT_FACTOR * peer->set->options->peer_alive_ms;
    uv_os_fd_t fd;

    if (uv_fileno((const uv_handle_t *)&peer->stream.tcp, &fd) == 0) {
        int result = setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &limit_ms, sizeof(limit_ms));
        MAYBE(result != 0); /* The default timeout then applies. */
    }
}

static void peer_opened(struct peer *peer, uint16_t member)
{
    (void)map_set(&peer->set->peers, peer->id, peer);
    set_user_timeout(peer);
    char local[64];
    socket_local_address(&peer->stream, local);
    struct event event = {
        .type = EVENT_PEER_OPEN,
        .peer_open = {
            .id = peer->id, .member = member, .address = peer->address, .local_address = local}};
    loop_event(peer->set->loop, &event);
}

static void on_handshake_done(struct tcp_stream *stream)
{
    peer_opened(peer_of(stream), MEMBER_NONE);
}

static void on_accept(uv_stream_t *handle, int status)
{
    struct peer_set *set = handle->data;
    if (status != 0) {
        log_line(set->log, LOG_ERROR, "a peer could not be accepted: %s", uv_strerror(status));
        return;
    }
    if (!loop_may_accept(set->loop, handle, on_accept)) {
        return;
    }
    while (set->closing_count > CLOSING_MAX) { /* A refused peer need not close its side. */
        struct peer *oldest = CONTAINER_OF(set->closing.next, struct peer, closing_link);
        closing_remove(oldest);
        tcp_stream_close(&oldest->stream);
    }
    struct peer *peer = peer_new(set);
    int result = uv_accept(handle, (uv_stream_t *)&peer->stream.tcp);
    if (result != 0 || set->peers.count + set->closing_count >= set->open_max) {
        log_line(set->log, LOG_ERROR, "a peer connection was rejected: %s",
                 result != 0 ? uv_strerror(result) : "too many peer connections");
        tcp_stream_close(&peer->stream);
        return;
    }
    char address[64];
    socket_remote_address(&peer->stream, address);
    snprintf(peer->address, sizeof(peer->address), "%s", address);
    if (set->tls != NULL) {
        tls_queue_add(&set->handshakes, &peer->stream, set->tls, PEER_UNAUTHENTICATED_MAX);
    } else {
        tcp_stream_start(&peer->stream);
        peer_opened(peer, MEMBER_NONE);
    }
    /* libuv accepts many connections before it reads, and those could displace a member. */
    tcp_stream_read_now(&peer->stream);
}

/* --- Dialing ---------------------------------------------------------------------------------- */

static void dial_unref(struct dial *dial)
{
    ASSERT(dial->references > 0);
    if (--dial->references == 0) {
        mem_free(dial);
    }
}

static void on_deadline_closed(uv_handle_t *handle)
{
    dial_unref(handle->data);
}

static void dial_drop_stream(struct dial *dial)
{
    if (dial->peer != NULL) {
        tcp_stream_close(&dial->peer->stream);
        dial->peer = NULL;
    }
}

/* Report the outcome once. A connect in flight is cancelled; its callback comes later. */
static void dial_end(struct dial *dial, const char *failure)
{
    ASSERT(!dial->is_done);
    dial->is_done = true;
    list_remove(&dial->link);
    uv_close((uv_handle_t *)&dial->deadline, on_deadline_closed);
    if (failure == NULL) {
        struct ssl_ctx_st *tls = dial->set->tls;
        if (tls != NULL) { /* The core's handshake timeout also covers the TLS handshake. */
            tcp_stream_start_tls(&dial->peer->stream, tls_session_connect(tls, NULL), NULL);
        } else {
            tcp_stream_start(&dial->peer->stream);
        }
        peer_opened(dial->peer, dial->member);
        return;
    }
    log_line(dial->set->log, LOG_DEBUG, "peer %s cannot be reached: %s", dial->address, failure);
    dial_drop_stream(dial);
    /* Defer the event: this may run inside the step that requested the dial. */
    struct event *event = &loop_defer_event(dial->set->loop, EVENT_PEER_FAILED, 1)->event;
    event->peer_failed.member = dial->member;
    event->peer_failed.reason = failure;
    event->peer_failed.refused = dial->refused > 0 && dial->refused == dial->found.count;
}

static void on_deadline(uv_timer_t *handle)
{
    struct dial *dial = handle->data;

    if (dial->found.count == 0) {
        dial_end(dial, "the name lookup is still in flight"); /* A later dial uses its answer. */
    } else {
        dial_drop_stream(dial); /* on_connect follows with UV_ECANCELED. */
    }
}

static void on_connect(uv_connect_t *request, int status);

/* Connect to the next address, or end the dial with the last attempt's `status`. */
static void dial_next(struct dial *dial, int status)
{
    while (dial->tried < dial->found.count) {
        const struct sockaddr *to = (const struct sockaddr *)&dial->found.addresses[dial->tried++];
        dial_drop_stream(dial);
        dial->peer = peer_new(dial->set);
        memcpy(dial->peer->address, dial->address, sizeof(dial->address));
        status = uv_tcp_connect(&dial->connect, &dial->peer->stream.tcp, to, on_connect);
        if (status == 0) {
            dial->references++;
            uv_timer_start(&dial->deadline, on_deadline, PEER_CONNECT_MS, 0);
            return;
        }
    }
    dial_end(dial, status == UV_ECANCELED ? "no answer in time" : uv_strerror(status));
}

static void on_connect(uv_connect_t *request, int status)
{
    struct dial *dial = request->data;

    dial->refused += status == UV_ECONNREFUSED;
    if (!dial->is_done && status == 0) {
        dial_end(dial, NULL);
    } else if (!dial->is_done) {
        dial_next(dial, status);
    }
    dial_unref(dial);
}

static void dial_resolve(struct dial *dial)
{
    char address[OPTIONS_TEXT_MAX];

    (void)address_map(dial->set->options->peer_address_map, dial->address, address);
    resolver_find(&dial->set->resolver, address, RESOLVER_CONNECT, &dial->found);
    if (dial->found.count > 0) {
        dial_next(dial, 0);
    } else if (dial->found.failure != NULL) {
        dial_end(dial, dial->found.failure);
    }
}

static void on_resolved(void *context)
{
    struct peer_set *set = context;

    LIST_FOR_SAFE (item, after, &set->dials) {
        struct dial *dial = CONTAINER_OF(item, struct dial, link);
        if (dial->found.count == 0) {
            dial_resolve(dial);
        }
    }
}

void peer_set_dial(struct peer_set *set, uint16_t member, const char *address)
{
    struct dial *dial = mem_alloc_zero(1, sizeof(*dial));
    dial->set = set;
    dial->member = member;
    snprintf(dial->address, sizeof(dial->address), "%s", address);
    list_push_back(&set->dials, &dial->link);
    uv_timer_init(&set->loop->uv, &dial->deadline);
    dial->deadline.data = dial->connect.data = dial;
    dial->references = 1;
    uv_timer_start(&dial->deadline, on_deadline, PEER_CONNECT_MS, 0);
    dial_resolve(dial);
}

/* --- The set of connections ------------------------------------------------------------------- */

void peer_set_init(struct peer_set *set, struct loop *loop, struct log *log,
                   const struct options *options, unsigned open_max)
{
    memset(set, 0, sizeof(*set));
    set->loop = loop;
    set->log = log;
    set->options = options;
    set->open_max = open_max;
    set->id_next = 1;
    map_init(&set->peers);
    list_init(&set->dials);
    resolver_init(&set->resolver, loop, on_resolved, set);
    list_init(&set->closing);
    set->tls = options->secret_size > 0 ? psk_context_new(options) : NULL;
    tls_queue_init(&set->handshakes, loop, log,
                   (struct tls_queue_options){.kind = "peer",
                                              .timeout_ms = HANDSHAKE_TIMEOUT_MS,
                                              .is_urgent = true,
                                              .on_established = on_handshake_done});
}

enum err peer_set_listen(struct peer_set *set)
{
    const char *address = set->options->peer_listen;
    if (address[0] == '\0') {
        return OK;
    }
    uv_tcp_init(&set->loop->uv, &set->listener);
    set->listener.data = set;
    set->is_listening = true;
    int result = socket_listen(set->loop, &set->listener, address, on_accept);
    if (result != 0) {
        log_line(set->log, LOG_ERROR, "peer-listen %s cannot be opened: %s", address,
                 uv_strerror(result));
        return ERR_IO;
    }
    return OK;
}

void peer_set_send(struct peer_set *set, uint64_t id, struct bytes bytes)
{
    struct peer *peer = map_get(&set->peers, id);
    if (peer == NULL) {
        return;
    }
    /* A large send does not count toward the limit, or a record above it could never be delivered.
     * The core sends no further records once it knows that the connection is blocked. */
    size_t queue_max = set->options->peer_queue_max_bytes;
    peer->excess += bytes.size > queue_max ? bytes.size : 0;
    if (tcp_stream_pending(&peer->stream) + bytes.size > 2 * queue_max + peer->excess ||
        tcp_stream_send(&peer->stream, bytes) != OK) {
        log_line(set->log, LOG_WARNING,
                 "peer connection %s closed: more than twice peer-queue-max-bytes unsent",
                 peer->address);
        (void)map_remove(&set->peers, id);
        tcp_stream_close(&peer->stream);
        loop_defer_event(set->loop, EVENT_PEER_CLOSED, 1)->event.peer_closed.id = id;
        return;
    }
    if (!peer->is_blocked && tcp_stream_pending(&peer->stream) > queue_max) {
        peer->is_blocked = true;
        struct deferred_event *deferred = loop_defer_event(set->loop, EVENT_PEER_BLOCKED, 1);
        deferred->event.peer_blocked.id = id;
        deferred->event.peer_blocked.blocked = true;
    }
}

void peer_set_read_now(struct peer_set *set)
{
    uint64_t *ids = mem_alloc((set->peers.count + 1) * sizeof(*ids));
    size_t count = 0;

    MAP_FOR (i, &set->peers) {
        ids[count++] = set->peers.slots[i].key;
    }
    for (size_t i = 0; i < count; i++) { /* The input of one peer may close another. */
        struct peer *peer = map_get(&set->peers, ids[i]);
        if (peer != NULL) {
            tcp_stream_read_now(&peer->stream);
        }
    }
    mem_free(ids);
}

void peer_set_end(struct peer_set *set, uint64_t id)
{
    struct peer *peer = map_remove(&set->peers, id);
    if (peer != NULL) {
        peer->is_closing = true;
        list_push_back(&set->closing, &peer->closing_link);
        set->closing_count++;
        tcp_stream_end(&peer->stream);
    }
}

void peer_set_drop(struct peer_set *set, uint64_t id)
{
    struct peer *peer = map_remove(&set->peers, id);
    if (peer != NULL) {
        tcp_stream_close(&peer->stream);
    }
}

void peer_set_close(struct peer_set *set)
{
    if (set->is_listening) {
        set->is_listening = false;
        uv_close((uv_handle_t *)&set->listener, NULL);
    }
    while (!list_empty(&set->dials)) {
        dial_end(CONTAINER_OF(set->dials.next, struct dial, link), "this node is stopping");
    }
    resolver_close(&set->resolver);
    tls_queue_close(&set->handshakes);
    tls_context_free(set->tls);
    set->tls = NULL;
    MAP_FOR (i, &set->peers) {
        struct peer *peer = set->peers.slots[i].value;
        tcp_stream_close(&peer->stream);
    }
}

void peer_set_release(struct peer_set *set)
{
    ASSERT(set->open_count == 0);
    map_release(&set->peers);
}
