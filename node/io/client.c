/* node/io/client.c - one struct client per connection; map by id. */
#include "node/io/client.h"

#include "node/io/client_backlog.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

static struct client *client_of(struct stream *stream)
{
    return CONTAINER_OF(stream, struct client, stream);
}

static uint64_t pause_bytes(const struct client_set *set)
{
    return options_pause_bytes(set->options, set->open_count);
}

/* A client without TCP_NODELAY that writes a request in pieces holds the next one back until the
 * last is acknowledged (Nagle), and Linux delays that by 40 ms in hope of a reply to send it with.
 * There will be none to half a request, so it goes at once. A piece that happens to end as a line
 * waits as ever: whole requests end so, and a system call for each would cost more. So does one
 * that fills the buffer: more is there, and to acknowledge it would have this thread carry what the
 * client sends next. */
static void acknowledge_piece(const struct stream *stream, struct bytes bytes)
{
    uv_os_fd_t fd;
    const int on = 1;

    if (bytes.size < LOOP_READ_SIZE && bytes.data[bytes.size - 1] != '\n' &&
        uv_fileno((const uv_handle_t *)&stream->tcp, &fd) == 0) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &on, sizeof(on)); /* For speed only. */
    }
}

static void on_broken(struct stream *stream, const char *reason)
{
    struct client *client = client_of(stream);
    log_line(client->set->log, LOG_DEBUG, "client %s: %s", client->address, reason);
    (void)map_remove(&client->set->clients, client->id);
    late_leave(client);
    struct event event = {.type = EVENT_CLIENT_CLOSED, .client_closed = {.id = client->id}};
    loop_event(stream->loop, &event);
    stream_close(stream);
}

/* Nobody waits any more for what it has asked. While this node stood still it may have gone to
 * another one, and written what this would replace. */
static bool has_left(const struct stream *stream)
{
    struct pollfd it = {.events = POLLRDHUP};

    return uv_fileno((const uv_handle_t *)&stream->tcp, &it.fd) == 0 && poll(&it, 1, 0) > 0;
}

static void on_bytes(struct stream *stream, struct bytes bytes)
{
    struct client *client = client_of(stream);
    if (loop_woke(stream->loop) && has_left(stream)) {
        on_broken(stream, "it left while this node stood still");
        return;
    }
    acknowledge_piece(stream, bytes);
    if (late_keeps(client, bytes)) {
        return;
    }
    struct event event = {.type = EVENT_CLIENT_BYTES,
                          .client_bytes = {.id = client->id, .bytes = bytes}};
    loop_event(stream->loop, &event);
}

static void on_ended(struct stream *stream)
{
    struct client *client = client_of(stream);
    if (late_keeps_end(client)) {
        return;
    }
    struct event event = {.type = EVENT_CLIENT_EOF, .client_eof = {.id = client->id}};
    loop_event(stream->loop, &event);
}

static void on_drained(struct stream *stream)
{
    struct client *client = client_of(stream);
    if (client->is_overflowing && stream_pending(stream) < pause_bytes(client->set) / 2) {
        client->is_overflowing = client->is_stuck = false;
        client_read(client);
        struct event event = {.type = EVENT_CLIENT_BLOCKED, .client_blocked = {.id = client->id}};
        loop_event(stream->loop, &event);
    }
}

static void ending_leave(struct client *client)
{
    client->set->ending_count -= !list_empty(&client->ending_link);
    list_remove(&client->ending_link);
}

/* The core bounds the open connections. Connections that it has ended linger for STREAM_END_MS, and
 * a flood of them must not use up the descriptors. */
static void close_ending(struct client_set *set)
{
    if (set->clients.count + set->ending_count < set->open_max) {
        return;
    }
    loop_slice(set->loop); /* Their last replies are written first. */
    for (int pass = 0; pass < 2 && set->clients.count + set->ending_count >= set->open_max;
         pass++) {
        LIST_FOR_SAFE (item, after, &set->ending) {
            struct client *client = CONTAINER_OF(item, struct client, ending_link);
            if (pass == 1 || stream_pending(&client->stream) == 0) {
                ending_leave(client);
                stream_close(&client->stream);
            }
        }
    }
}

static void on_released(struct stream *stream)
{
    struct client *client = client_of(stream);
    ASSERT(client->set->open_count > 0);
    client->set->open_count--;
    ending_leave(client);
    late_forget(client);
    mem_free(client);
}

static const struct stream_owner STREAM_OWNER = {on_bytes, on_broken, on_ended, on_drained,
                                                 on_released};

static void on_accept(uv_stream_t *handle, int status)
{
    struct client_set *set = handle->data;
    if (status != 0) {
        log_line(set->log, LOG_ERROR, "a client could not be accepted: %s", uv_strerror(status));
        return;
    }
    enum listener_mode listener_mode =
        handle == (uv_stream_t *)&set->listeners[LISTENER_STANDALONE].tcp ? LISTENER_STANDALONE
                                                                          : LISTENER_CLUSTER;
    struct client *client = mem_alloc_zero(1, sizeof(*client));
    client->set = set;
    client->id = set->id_next++;
    late_init(client);
    list_init(&client->ending_link);
    stream_init(&client->stream, set->loop, &STREAM_OWNER, set->options->client_output_max_bytes);
    set->open_count++;
    int result = uv_accept(handle, (uv_stream_t *)&client->stream.tcp);
    if (result != 0) {
        log_line(set->log, LOG_ERROR, "a client could not be accepted: %s", uv_strerror(result));
        stream_close(&client->stream);
        return;
    }
    stream_address(&client->stream, client->address);
    (void)map_set(&set->clients, client->id, client);
    stream_start(&client->stream);
    struct event event = {.type = EVENT_CLIENT_OPEN,
                          .client_open = {.id = client->id,
                                          .listener_mode = listener_mode,
                                          .address = client->address}};
    loop_event(set->loop, &event);
    close_ending(set);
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
    map_init(&set->clients);
    list_init(&set->ending);
    late_set_init(set);
}

enum err client_set_listen(struct client_set *set)
{
    const char *const keys[] = {"client-listen", "cluster-listen"};
    const char *const addresses[] = {set->options->client_listen, set->options->cluster_listen};
    for (int listener_mode = LISTENER_STANDALONE; listener_mode <= LISTENER_CLUSTER;
         listener_mode++) {
        if (addresses[listener_mode][0] == '\0') {
            continue;
        }
        struct client_listener *listener = &set->listeners[listener_mode];
        uv_tcp_init(&set->loop->uv, &listener->tcp);
        listener->is_open = true;
        listener->tcp.data = set;
        int result = loop_listen(set->loop, &listener->tcp, addresses[listener_mode], on_accept);
        if (result != 0) {
            log_line(set->log, LOG_ERROR, "%s %s cannot be opened: %s", keys[listener_mode],
                     addresses[listener_mode], uv_strerror(result));
            return ERR_IO;
        }
    }
    return OK;
}

/* Redis's two bounds for subscribers: one at once, the other after a time. Who has read all may get
 * one message of any size. */
static bool subscriber_is_slow(struct client *client, size_t size)
{
    const struct options *options = client->set->options;
    size_t pending = stream_pending(&client->stream);
    uint64_t now_ns = client->set->loop->now_ns;

    if (pending <= options->pubsub_output_soft_bytes) {
        client->above_soft_ns = 0;
    } else if (client->above_soft_ns == 0) {
        client->above_soft_ns = now_ns;
    }
    bool late = client->above_soft_ns != 0 &&
                now_ns - client->above_soft_ns > options->pubsub_output_soft_ms * 1000000ULL;
    return late || (pending > 0 && pending + size > options->pubsub_output_max_bytes);
}

void client_cut(struct client *client, const char *why)
{
    struct client_set *set = client->set;
    uint64_t id = client->id;

    log_line(set->log, LOG_WARNING, "client %s closed: %s", client->address, why);
    (void)map_remove(&set->clients, id);
    late_leave(client);
    stream_close(&client->stream);
    loop_event_later(set->loop, EVENT_CLIENT_CLOSED, 1)->event.client_closed.id = id;
}

static void client_send(struct client *client, const struct effect_client_send *effect)
{
    struct client_set *set = client->set;
    struct stream *stream = &client->stream;

    size_t pending = stream_pending(stream);
    uint64_t message_bytes = effect->message_size;
    if (message_bytes > 0 && subscriber_is_slow(client, message_bytes)) {
        client_cut(client, "it does not read what it has subscribed to (pubsub-output-max-bytes, "
                           "pubsub-output-soft-bytes)");
        return;
    }
    client->message_bytes = pending == 0 ? 0 : client->message_bytes;
    if (message_bytes > 0) { /* Within bounds of its own; client-output-max-bytes is for replies. */
        client->message_bytes = MAX(client->message_bytes, pending + message_bytes);
    }
    stream_limit(stream, set->options->client_output_max_bytes + client->message_bytes);
    enum err err = effect->share != NULL ? stream_share(stream, effect->share, effect->bytes)
                                         : stream_send(stream, effect->bytes);
    if (err != OK) {
        client_cut(client, "more than client-output-max-bytes of unread replies");
        return;
    }
    if (!client->is_overflowing && stream_pending(stream) > pause_bytes(set)) {
        client->is_overflowing = true;
        late_watch(client);
        client_read(client);
        struct loop_later *later = loop_event_later(set->loop, EVENT_CLIENT_BLOCKED, 1);
        later->event.client_blocked.id = client->id;
        later->event.client_blocked.unsent_bytes = stream_weight(stream);
    }
}

void client_set_carry_out(struct client_set *set, const struct effect *effect)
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
        client_read(client);
    } else {
        ASSERT(effect->type == EFFECT_CLIENT_CLOSE);
        (void)map_remove(&set->clients, id);
        late_leave(client);
        stream_end(&client->stream);
        list_push_back(&set->ending, &client->ending_link);
        set->ending_count++;
    }
}

void client_set_unlisten(struct client_set *set)
{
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
    uv_close((uv_handle_t *)&set->late_timer, NULL);
    MAP_FOR (i, &set->clients) {
        struct client *client = set->clients.slots[i].value;
        stream_close(&client->stream);
    }
}

void client_set_release(struct client_set *set)
{
    ASSERT(set->open_count == 0);
    map_release(&set->clients);
}
