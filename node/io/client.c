#include "node/io/client.h"

#include "base/time_units.h"
#include "config/replica_port.h"
#include "node/io/socket.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    BACKLOG_DIVISOR = 8, /* All backlogs may use this fraction of maxmemory-clients. */
    BACKLOG_CHECK_MS = 100,
    WAITING_MS = 500, /* A paused client that gets no reply for this long is read again. */
    /* Waiting clients are read only while all backlogs hold less than this. During an overload
     * every client waits, and more input would only take memory. */
    WAITING_BYTES_MAX = 16 << 20,
    BACKLOG_TIMEOUTS = 60, /* A stuck client is closed after this many request timeouts. */
    HANDSHAKE_TIMEOUT_MS = 10000,
    HANDSHAKES_MIN = 16, /* TLS handshakes in progress, if file descriptors are scarce. */
    HANDSHAKES_MAX = 1024,
    HANG_UPS_PER_CALL = 64,
};

struct client {
    struct tcp_stream stream;
    struct client_set *set;
    uint64_t id;
    enum listener_mode listener_mode;
    char address[64];
    struct list closing_link; /* In set->closing. */
    bool is_paused;           /* The core has paused reading. */
    bool is_overflowing;      /* Reading is paused because too many replies are unsent. */
    uint64_t above_soft_ns;   /* Start of the time above pubsub-output-soft-bytes, or 0. */
    uint64_t message_bytes;   /* Extra output limit for the pub/sub messages that are queued. */

    struct list backlog_link; /* In set->backlogged. */
    struct buf backlog;       /* Requests that arrived while the client was stuck or waiting. */
    size_t backlog_at;        /* Bytes of `backlog` that the core has received. */
    size_t last_pending;      /* Unsent reply bytes at the last check. */
    size_t last_backlog;      /* The size of `backlog` at the last check. */
    uint64_t next_check_ms;   /* Time of the next check. */
    bool is_stuck;            /* The client read no reply between two checks. */
    uint64_t progress_ms;     /* When the core last paused the client, or replied during a pause. */
    bool is_waiting;          /* The client is paused, and WAITING_MS have passed since then. */
    uint64_t full_since_ns;   /* Start of the time for which the backlog has been full, or 0. */
    bool has_eof;             /* EOF follows the backlog. */
    bool has_hung_up;         /* The core has been told of a close or a reset. */
};

static struct client *client_of(struct tcp_stream *stream)
{
    return CONTAINER_OF(stream, struct client, stream);
}

static uint64_t pause_bytes(const struct client_set *set)
{
    return options_pause_bytes(set->options, set->open_count);
}

static void backlog_unwatch(struct client *client)
{
    list_remove(&client->backlog_link);
    client->is_stuck = client->is_waiting = false;
}

/* Close the connection now, with the input that the core has not received. */
static void client_drop(struct client *client)
{
    struct client_set *set = client->set;

    (void)map_remove(&set->clients, client->id);
    backlog_unwatch(client);
    tcp_stream_close(&client->stream);
    loop_defer_event(set->loop, EVENT_CLIENT_CLOSED, 1)->event.client_closed.id = client->id;
    loop_again(set->loop);
}

/* Close the connection now, and log the reason. */
static void client_abort(struct client *client, const char *why)
{
    log_line(client->set->log, LOG_WARNING, "client %s closed: %s", client->address, why);
    client_drop(client);
}

/* The log counts the repetitions of this line, so it names no client. */
static void log_stale_input(struct client_set *set)
{
    log_line(set->log, LOG_INFO,
             "a client connection was closed, because its commands had waited while this node was "
             "paused or starting, and could undo later writes");
}

/* --- The backlog of a client that reads no replies, or gets none ------------------------------ */

static void backlog_on_timer(uv_timer_t *timer);
static void report_hang_ups(struct client_set *set);

/* Return whether input is read into the backlog, although the core takes none.
 *
 * A stuck client may read no reply until it has sent its whole pipeline. A waiting client may have
 * closed its connection, and TCP delivers that close only after all earlier input. A client that
 * gets replies need not be read for that, because a closed socket answers a reply with a reset. */
static bool reads_ahead(const struct client *client)
{
    return client->is_stuck || client->is_waiting;
}

static bool backlog_has_space(const struct client *client)
{
    const struct client_set *set = client->set;
    uint64_t limit = set->options->clients_max_bytes;

    return client->backlog.size < set->options->max_request_bytes / 2 &&
           (limit == 0 || set->backlog_bytes < limit / BACKLOG_DIVISOR);
}

/* Start or stop reading from the socket, as the client's state requires. */
static void update_reading(struct client *client)
{
    bool accepts = !client->is_paused && !client->is_overflowing;

    if (accepts && (client->backlog.size > 0 || client->has_eof)) {
        uv_timer_start(&client->set->backlog_timer, backlog_on_timer, 0, 0);
        accepts = false;
    }
    bool wants_more =
        client->is_stuck || (client->is_waiting && client->set->backlog_bytes < WAITING_BYTES_MAX);
    tcp_stream_read(&client->stream, accepts || (wants_more && backlog_has_space(client)));
}

static void backlog_free(struct client *client)
{
    ASSERT(client->set->backlog_bytes >= client->backlog.size);
    client->set->backlog_bytes -= client->backlog.size;
    buf_release(&client->backlog);
    client->backlog_at = 0;
}

/* Pass the next part of the backlog, or the EOF after it, to the core. */
static void backlog_deliver(struct client *client)
{
    struct client_set *set = client->set;
    uint64_t id = client->id;
    size_t size = MIN(client->backlog.size - client->backlog_at, (size_t)LOOP_READ_SIZE);
    struct event event = {.type = EVENT_CLIENT_EOF, .client_eof = {.id = id}};

    loop_refresh_clock(set->loop);
    if (client->stream.is_closed) {
        return; /* client_set_on_resume has closed it. */
    }
    if (size > 0) {
        event.type = EVENT_CLIENT_BYTES;
        event.client_bytes =
            (struct connection_bytes){id, {client->backlog.data + client->backlog_at, size}};
        client->backlog_at += size;
    } else {
        client->has_eof = false;
    }
    loop_event(set->loop, &event);
    if (map_get(&set->clients, id) == client) {
        if (client->backlog_at == client->backlog.size) {
            backlog_free(client);
        }
        update_reading(client);
    }
}

/* Return whether the client has been deadlocked for too long: it reads nothing, has more to send,
 * and its backlog is full. */
static bool backlog_timed_out(struct client *client, size_t pending)
{
    uint64_t now_ns = uv_hrtime();
    bool waits = pending >= client->last_pending && !backlog_has_space(client) &&
                 socket_has_input(tcp_stream_fd(&client->stream));

    if (!waits || client->full_since_ns == 0) {
        client->full_since_ns = waits ? now_ns : 0;
    }
    return waits && now_ns - client->full_since_ns >=
                        client->set->options->request_timeout_ms * (BACKLOG_TIMEOUTS * NS_PER_MS);
}

static void backlog_check(struct client *client)
{
    size_t pending = tcp_stream_pending(&client->stream);
    uint64_t now_ms = uv_now(&client->set->loop->uv);

    if (!client->is_overflowing) {
        if (client->is_paused) {
            client->is_waiting = now_ms >= client->progress_ms + WAITING_MS;
            update_reading(client);
        } else if (client->backlog.size == 0 && !client->has_eof) {
            list_remove(&client->backlog_link);
        } else {
            backlog_deliver(client);
        }
        return;
    }
    if (now_ms < client->next_check_ms) {
        return; /* The timer fired for another client. */
    }
    client->next_check_ms = now_ms + BACKLOG_CHECK_MS;
    if (backlog_timed_out(client, pending)) {
        client_abort(client, "its pipeline exceeds the buffer limits, and it reads no replies "
                             "(max-request-bytes, maxmemory-clients)");
        return;
    }
    client->is_stuck = client->is_stuck || pending >= client->last_pending;
    /* The core takes a report as a sign that the client is not stalled. */
    bool has_changed =
        pending != client->last_pending || client->backlog.size != client->last_backlog;
    client->last_pending = pending;
    client->last_backlog = client->backlog.size;
    update_reading(client);
    if (has_changed && pending > 0) {
        struct event event = {
            .type = EVENT_CLIENT_BLOCKED,
            .client_blocked = {.id = client->id,
                               .unsent_bytes =
                                   tcp_stream_memory(&client->stream) + client->backlog.size}};
        loop_event(client->set->loop, &event);
    }
}

static void backlog_on_timer(uv_timer_t *timer)
{
    struct client_set *set = timer->data;
    struct list seen;

    report_hang_ups(set); /* The core must know of a close before it gets older requests. */
    list_init(&seen);
    while (!list_empty(&set->backlogged)) {
        struct list *link = set->backlogged.next;
        list_remove(link);
        list_push_back(&seen, link);
        backlog_check(CONTAINER_OF(link, struct client, backlog_link));
    }
    while (!list_empty(&seen)) {
        struct list *link = seen.next;
        list_remove(link);
        list_push_back(&set->backlogged, link);
    }
    if (!list_empty(&set->backlogged) && !uv_is_active((const uv_handle_t *)timer)) {
        uv_timer_start(timer, backlog_on_timer, BACKLOG_CHECK_MS, 0);
    }
}

static void backlog_set_init(struct client_set *set)
{
    list_init(&set->backlogged);
    uv_timer_init(&set->loop->uv, &set->backlog_timer);
    set->backlog_timer.data = set;
}

static void backlog_init(struct client *client)
{
    list_init(&client->backlog_link);
    buf_init(&client->backlog, SIZE_MAX);
}

/* Start checking a client that has just been paused, or has just begun to overflow. */
static void backlog_watch(struct client *client)
{
    struct client_set *set = client->set;

    if (list_empty(&client->backlog_link)) {
        list_push_back(&set->backlogged, &client->backlog_link);
    }
    if (!uv_is_active((const uv_handle_t *)&set->backlog_timer)) {
        uv_timer_start(&set->backlog_timer, backlog_on_timer, BACKLOG_CHECK_MS, 0);
    }
}

/* Restore the back-pressure on a client for which the core has done something. */
static void backlog_on_progress(struct client *client)
{
    client->progress_ms = uv_now(&client->set->loop->uv);
    client->is_waiting = false;
    update_reading(client);
}

/* Add `bytes` to the backlog if the client is stuck or waiting. Return whether they were added. */
static bool backlog_append(struct client *client, struct bytes bytes)
{
    if (reads_ahead(client)) {
        client->set->backlog_bytes += bytes.size;
        if (client->backlog_at > client->backlog.size / 2) {
            client->set->backlog_bytes -= client->backlog_at;
            buf_consume(&client->backlog, client->backlog_at);
            client->backlog_at = 0;
        }
        buf_put_bytes(&client->backlog, bytes);
        update_reading(client);
    }
    return reads_ahead(client);
}

static bool backlog_append_eof(struct client *client)
{
    client->has_eof = reads_ahead(client);
    return client->has_eof;
}

/* --- Clients that leave ----------------------------------------------------------------------- */

static void report_hang_up(struct client *client, bool is_reset)
{
    struct loop *loop = client->set->loop;
    int fd = tcp_stream_fd(&client->stream);
    uint64_t idle_ns = socket_idle_ns(fd);
    uint64_t age_ns = socket_silent_ns(fd, 0 /* unknown_ns */);

    if (is_reset) {
        /* The kernel records no time for a reset, but the previous poll would have reported it. */
        uint64_t unpolled_ns = uv_hrtime() - loop->woken_before_ns;
        age_ns = MIN(age_ns, unpolled_ns);
    } else {
        /* A reset may follow. A keepalive probe must not provoke it while the commands still run.
         */
        struct epoll_event errors = {.events = EPOLLONESHOT, .data.u64 = client->id};
        (void)epoll_ctl(client->set->hang_ups_fd, EPOLL_CTL_MOD, fd, &errors);
        (void)uv_tcp_keepalive(&client->stream.tcp, 0, 0);
    }
    struct event event = {
        .type = EVENT_CLIENT_HUNG_UP,
        .client_hung_up = {.id = client->id, .age_ns = age_ns, .is_reset = is_reset}};
    /* After an orderly close, the time until the reset says nothing about the client. */
    if (!client->has_hung_up) {
        event.client_hung_up.silent_ns = idle_ns - MIN(age_ns, idle_ns);
    }
    client->has_hung_up = true;
    loop_event(loop, &event);
}

/* Tell the core of all closes and resets that have arrived. Each is reported once. */
static void report_hang_ups(struct client_set *set)
{
    struct epoll_event ready[HANG_UPS_PER_CALL];
    int count;

    do {
        count = epoll_wait(set->hang_ups_fd, ready, HANG_UPS_PER_CALL, 0 /* timeout */);
        for (int i = 0; i < count; i++) {
            loop_refresh_clock(set->loop);
            struct client *client = map_get(&set->clients, ready[i].data.u64);
            if (client != NULL) {
                report_hang_up(client, (ready[i].events & (EPOLLERR | EPOLLHUP)) != 0);
            }
        }
    } while (count == HANG_UPS_PER_CALL);
}

static void on_hang_ups(uv_poll_t *poll, int status, int events)
{
    MAYBE(status == 0);
    MAYBE(events != 0);
    report_hang_ups(poll->data);
}

/* Begin to watch a connection that the core knows. Its client may have left long ago, while the
 * connection waited to be accepted, so the core learns of that before it gets any request. */
static void watch_for_hang_up(struct client *client)
{
    struct epoll_event event = {.events = EPOLLRDHUP | EPOLLONESHOT, .data.u64 = client->id};
    uv_os_fd_t fd;

    if (uv_fileno((const uv_handle_t *)&client->stream.tcp, &fd) != 0 ||
        epoll_ctl(client->set->hang_ups_fd, EPOLL_CTL_ADD, fd, &event) != 0) {
        client_abort(client,
                     "the kernel cannot watch more connections (fs.epoll.max_user_watches)");
        return;
    }
    report_hang_ups(client->set);
}

/* Create the epoll instance. Return 0 or a libuv error. */
static int hang_ups_start(struct client_set *set)
{
    int fd = epoll_create1(EPOLL_CLOEXEC);

    if (fd < 0) {
        return uv_translate_sys_error(errno);
    }
    int result = uv_poll_init(&set->loop->uv, &set->hang_ups, fd);
    if (result != 0) {
        (void)close(fd);
        return result;
    }
    set->hang_ups_fd = fd;
    set->hang_ups.data = set;
    return uv_poll_start(&set->hang_ups, UV_READABLE, on_hang_ups);
}

static void hang_ups_stop(struct client_set *set)
{
    if (set->hang_ups_fd >= 0) {
        uv_close((uv_handle_t *)&set->hang_ups, NULL);
        (void)close(set->hang_ups_fd);
        set->hang_ups_fd = -1;
    }
}

/* --- Connections ------------------------------------------------------------------------------ */

/* Acknowledge a partial request at once. A client without TCP_NODELAY holds back the rest until the
 * first part is acknowledged (Nagle's algorithm), and Linux delays that ACK by 40 ms. To save
 * system calls, skip reads that end in a newline, as complete requests do, and reads that fill the
 * buffer, where more data is already waiting. */
static void ack_partial_request(const struct tcp_stream *stream, struct bytes bytes)
{
    uv_os_fd_t fd;
    const int on = 1;

    if (bytes.size < LOOP_READ_SIZE && bytes.data[bytes.size - 1] != '\n' &&
        uv_fileno((const uv_handle_t *)&stream->tcp, &fd) == 0) {
        /* Only an optimisation. */
        (void)setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &on, sizeof(on));
    }
}

static void on_broken(struct tcp_stream *stream, const char *reason)
{
    struct client *client = client_of(stream);
    log_line(client->set->log, LOG_DEBUG, "client %s: %s", client->address, reason);
    (void)map_remove(&client->set->clients, client->id);
    backlog_unwatch(client);
    struct event event = {.type = EVENT_CLIENT_CLOSED, .client_closed = {.id = client->id}};
    loop_event(stream->loop, &event);
    tcp_stream_close(stream);
}

static void on_bytes(struct tcp_stream *stream, struct bytes bytes)
{
    struct client *client = client_of(stream);

    if (loop_has_just_resumed(stream->loop)) {
        log_stale_input(client->set);
        client_drop(client);
        return;
    }
    ack_partial_request(stream, bytes);
    if (backlog_append(client, bytes)) {
        return;
    }
    struct event event = {.type = EVENT_CLIENT_BYTES,
                          .client_bytes = {.id = client->id, .bytes = bytes}};
    loop_event(stream->loop, &event);
}

static void on_eof(struct tcp_stream *stream)
{
    struct client *client = client_of(stream);
    if (backlog_append_eof(client)) {
        return;
    }
    struct event event = {.type = EVENT_CLIENT_EOF, .client_eof = {.id = client->id}};
    loop_event(stream->loop, &event);
}

static void on_drained(struct tcp_stream *stream)
{
    struct client *client = client_of(stream);
    if (client->is_overflowing && tcp_stream_pending(stream) < pause_bytes(client->set) / 2) {
        client->is_overflowing = client->is_stuck = false;
        update_reading(client);
        struct event event = {.type = EVENT_CLIENT_BLOCKED, .client_blocked = {.id = client->id}};
        loop_event(stream->loop, &event);
    }
}

static void closing_remove(struct client *client)
{
    client->set->closing_count -= !list_empty(&client->closing_link);
    list_remove(&client->closing_link);
}

static size_t files_used(const struct client_set *set)
{
    return set->clients.count + set->closing_count + set->handshakes.count;
}

/* Close lingering connections if descriptors run short. The core limits only open connections, and
 * those that it has closed linger for STREAM_END_MS. */
static void close_lingering(struct client_set *set)
{
    if (files_used(set) < set->open_max) {
        return;
    }
    loop_slice(set->loop); /* Their last replies are written first. */
    for (int pass = 0; pass < 2 && files_used(set) >= set->open_max; pass++) {
        LIST_FOR_SAFE (item, after, &set->closing) {
            struct client *client = CONTAINER_OF(item, struct client, closing_link);
            if (pass == 1 || tcp_stream_pending(&client->stream) == 0) {
                closing_remove(client);
                tcp_stream_close(&client->stream);
            }
        }
    }
}

static void on_released(struct tcp_stream *stream)
{
    struct client *client = client_of(stream);
    ASSERT(client->set->open_count > 0);
    client->set->open_count--;
    closing_remove(client);
    backlog_free(client);
    mem_free(client);
}

static const struct tcp_stream_callbacks STREAM_CALLBACKS = {on_bytes, on_broken, on_eof,
                                                             on_drained, on_released};

/* Pass a connection to the core. */
static void client_open(struct tcp_stream *stream)
{
    struct client *client = client_of(stream);
    struct client_set *set = client->set;
    struct event event = {.type = EVENT_CLIENT_OPEN,
                          .client_open = {.id = client->id,
                                          .listener_mode = client->listener_mode,
                                          .address = client->address}};
    int fd = tcp_stream_fd(stream);

    /* With TLS, the first requests can have been read together with the end of the handshake. */
    loop_refresh_clock(set->loop);
    if (socket_predates_resume(set->loop, fd) && (stream->tls != NULL || socket_has_input(fd))) {
        log_stale_input(set);
        tcp_stream_close(stream);
        return;
    }
    stream->outlives_reset = true;
    (void)map_set(&set->clients, client->id, client);
    loop_event(set->loop, &event);
    if (map_get(&set->clients, client->id) == client) { /* The core may have refused it. */
        watch_for_hang_up(client);
    }
}

static void on_accept(uv_stream_t *handle, int status)
{
    struct client_set *set = handle->data;
    if (status != 0) {
        log_line(set->log, LOG_ERROR, "a client could not be accepted: %s", uv_strerror(status));
        return;
    }
    if (!loop_may_accept(set->loop, handle, on_accept)) {
        return;
    }
    enum listener_mode listener_mode = LISTENER_STANDALONE; /* Also for the shared port. */
    for (enum listener_mode i = 0; i < LISTENERS_COUNT; i++) {
        if (handle == (uv_stream_t *)&set->listeners[i].tcp) {
            listener_mode = i;
        }
    }
    struct client *client = mem_alloc_zero(1, sizeof(*client));
    client->set = set;
    client->id = set->id_next++;
    client->listener_mode = listener_mode;
    backlog_init(client);
    list_init(&client->closing_link);
    tcp_stream_init(&client->stream, set->loop, &STREAM_CALLBACKS,
                    set->options->client_output_max_bytes);
    set->open_count++;
    int result = uv_accept(handle, (uv_stream_t *)&client->stream.tcp);
    if (result != 0) {
        log_line(set->log, LOG_ERROR, "a client could not be accepted: %s", uv_strerror(result));
        tcp_stream_close(&client->stream);
        return;
    }
    socket_remote_address(&client->stream, client->address);
    if (set->certificate != NULL) {
        size_t spare =
            set->open_max - MIN(set->clients.count + HANDSHAKES_MIN, (size_t)set->open_max);
        tls_queue_add(&set->handshakes, &client->stream, set->certificate->context,
                      (unsigned)MIN(HANDSHAKES_MIN + spare, (size_t)HANDSHAKES_MAX));
    } else {
        tcp_stream_start(&client->stream);
        client_open(&client->stream);
    }
    close_lingering(set);
}

void client_set_init(struct client_set *set, struct loop *loop, struct log *log,
                     const struct options *options, unsigned open_max)
{
    memset(set, 0, sizeof(*set));
    set->loop = loop;
    set->log = log;
    set->options = options;
    set->open_max = open_max;
    set->id_next = 1;
    set->hang_ups_fd = -1;
    map_init(&set->clients);
    list_init(&set->closing);
    backlog_set_init(set);
    tls_queue_init(&set->handshakes, loop, log,
                   (struct tls_queue_options){.kind = "client",
                                              .timeout_ms = HANDSHAKE_TIMEOUT_MS,
                                              .on_established = client_open});
}

int client_set_listen_on(struct client_set *set, enum listener_mode mode, const char *address)
{
    struct client_listener *listener = &set->listeners[mode];

    ASSERT(!listener->is_open);
    uv_tcp_init(&set->loop->uv, &listener->tcp);
    listener->is_open = true;
    listener->tcp.data = set;
    return socket_listen(set->loop, &listener->tcp, address, on_accept);
}

enum err client_set_listen(struct client_set *set, const struct certificate *certificate)
{
    const char *const keys[] = {"client-listen", "cluster-listen", "sentinel-listen",
                                "replica-listen"};
    const char *const addresses[] = {
        set->options->client_listen, set->options->cluster_listen, set->options->sentinel_listen,
        replica_port_is_set(set->options) ? set->options->replica_listen : ""};

    int started = hang_ups_start(set);
    if (started != 0) {
        log_line(set->log, LOG_ERROR, "client connections cannot be watched: %s",
                 uv_strerror(started));
        return ERR_IO;
    }
    set->certificate = certificate;
    for (enum listener_mode listener_mode = 0; listener_mode < LISTENERS_COUNT; listener_mode++) {
        if (addresses[listener_mode][0] == '\0') {
            continue;
        }
        int result = client_set_listen_on(set, listener_mode, addresses[listener_mode]);
        if (result != 0) {
            log_line(set->log, LOG_ERROR, "%s %s cannot be opened: %s", keys[listener_mode],
                     addresses[listener_mode], uv_strerror(result));
            return ERR_IO;
        }
    }
    set->shared = (struct shared_port){.loop = set->loop,
                                       .log = set->log,
                                       .options = set->options,
                                       .on_accept = on_accept,
                                       .context = set};
    return set->options->host.client_listen[0] == '\0' ? OK : shared_port_open(&set->shared);
}

void client_set_on_resume(struct client_set *set)
{
    struct client **stale = mem_alloc_zero(set->clients.count + 1, sizeof(*stale));
    size_t count = 0;

    MAP_FOR (i, &set->clients) {
        struct client *client = set->clients.slots[i].value;
        if (client->backlog.size > 0 || socket_has_input(tcp_stream_fd(&client->stream))) {
            stale[count++] = client;
        }
    }
    for (size_t i = 0; i < count; i++) {
        log_stale_input(set);
        client_drop(stale[i]);
    }
    mem_free(stale);
}

void client_set_share(struct client_set *set, bool can_serve)
{
    shared_port_update(&set->shared, can_serve);
}

/* Apply Redis's hard and soft output limits for subscribers. A subscriber with an empty queue may
 * receive one message of any size. */
static bool subscriber_is_slow(struct client *client, size_t size)
{
    const struct options *options = client->set->options;
    size_t pending = tcp_stream_pending(&client->stream);
    uint64_t now_ns = client->set->loop->now_ns;

    if (pending <= options->pubsub_output_soft_bytes) {
        client->above_soft_ns = 0;
    } else if (client->above_soft_ns == 0) {
        client->above_soft_ns = now_ns;
    }
    bool too_long = client->above_soft_ns != 0 &&
                    now_ns - client->above_soft_ns > options->pubsub_output_soft_ms * NS_PER_MS;
    return too_long || (pending > 0 && pending + size > options->pubsub_output_max_bytes);
}

static void client_send(struct client *client, const struct effect_client_send *effect)
{
    struct client_set *set = client->set;
    struct tcp_stream *stream = &client->stream;

    size_t pending = tcp_stream_pending(stream);
    uint64_t message_bytes = effect->message_size;
    if (message_bytes > 0 && subscriber_is_slow(client, message_bytes)) {
        client_abort(client, "the subscriber reads its messages too slowly "
                             "(pubsub-output-max-bytes, pubsub-output-soft-bytes)");
        return;
    }
    if (pending == 0) {
        client->message_bytes = 0;
    }
    if (message_bytes > 0) { /* Messages do not count against client-output-max-bytes. */
        client->message_bytes = MAX(client->message_bytes, pending + message_bytes);
    }
    tcp_stream_limit(stream, set->options->client_output_max_bytes + client->message_bytes);
    enum err err = effect->share != NULL
                       ? tcp_stream_send_shared(stream, effect->share, effect->bytes)
                       : tcp_stream_send(stream, effect->bytes);
    if (err != OK) {
        client_abort(client, "more than client-output-max-bytes of unread replies");
        return;
    }
    if (client->is_paused) {
        backlog_on_progress(client);
    }
    bool overflows = !client->is_overflowing && tcp_stream_pending(stream) > pause_bytes(set);
    if (overflows) {
        client->is_overflowing = true;
        client->last_pending = SIZE_MAX;
        client->next_check_ms = 0;
        backlog_watch(client);
        update_reading(client);
    }
    /* The core counts the unsent bytes in its memory budget. */
    if (overflows || (client->is_overflowing && effect->bytes.size > pause_bytes(set))) {
        struct deferred_event *later = loop_defer_event(set->loop, EVENT_CLIENT_BLOCKED, 1);
        later->event.client_blocked.id = client->id;
        later->event.client_blocked.unsent_bytes = tcp_stream_memory(stream);
    }
}

void client_set_execute(struct client_set *set, const struct effect *effect)
{
    uint64_t id = effect->type == EFFECT_CLIENT_SEND    ? effect->client_send.id
                  : effect->type == EFFECT_CLIENT_PAUSE ? effect->client_pause.id
                                                        : effect->client_close.id;
    struct client *client = map_get(&set->clients, id);

    if (client == NULL) {
        return;
    }
    if (effect->type == EFFECT_CLIENT_SEND) {
        client_send(client, &effect->client_send);
    } else if (effect->type == EFFECT_CLIENT_PAUSE) {
        client->is_paused = effect->client_pause.paused;
        if (client->is_paused) {
            backlog_watch(client);
        }
        backlog_on_progress(client);
    } else {
        ASSERT(effect->type == EFFECT_CLIENT_CLOSE);
        (void)map_remove(&set->clients, id);
        backlog_unwatch(client);
        tcp_stream_end(&client->stream);
        list_push_back(&set->closing, &client->closing_link);
        set->closing_count++;
    }
}

void client_set_unlisten(struct client_set *set)
{
    tls_queue_clear(&set->handshakes);
    shared_port_close(&set->shared);
    for (size_t i = 0; i < ARRAY_COUNT(set->listeners); i++) {
        if (set->listeners[i].is_open) {
            set->listeners[i].is_open = false;
            uv_close((uv_handle_t *)&set->listeners[i].tcp, NULL);
        }
    }
}

void client_set_close(struct client_set *set)
{
    client_set_unlisten(set);
    tls_queue_close(&set->handshakes);
    hang_ups_stop(set);
    uv_close((uv_handle_t *)&set->backlog_timer, NULL);
    MAP_FOR (i, &set->clients) {
        struct client *client = set->clients.slots[i].value;
        tcp_stream_close(&client->stream);
    }
}

void client_set_release(struct client_set *set)
{
    ASSERT(set->open_count == 0);
    map_release(&set->clients);
}
