#include "node/io/https.h"

#include "node/io/socket.h"

#include <sys/socket.h>
#include <unistd.h>

enum { HANDSHAKE_TIMEOUT_MS = 10000 };

struct tunnel;

struct side {
    struct tcp_stream stream;
    struct tunnel *tunnel;
    struct side *other;
};

struct tunnel {
    struct https *https;
    struct side client, server; /* `server` is initialised after the handshake. */
    struct list link;           /* In https->tunnels, from the handshake until it is closed. */
    unsigned open_sides;
};

static struct side *side_of(struct tcp_stream *stream)
{
    return CONTAINER_OF(stream, struct side, stream);
}

static void tunnel_unlink(struct tunnel *tunnel)
{
    tunnel->https->tunnels_count -= !list_empty(&tunnel->link);
    list_remove(&tunnel->link);
}

static void tunnel_close(struct tunnel *tunnel)
{
    tunnel_unlink(tunnel);
    tcp_stream_close(&tunnel->client.stream);
    tcp_stream_close(&tunnel->server.stream);
}

static void on_bytes(struct tcp_stream *stream, struct bytes bytes)
{
    struct side *side = side_of(stream);
    struct tunnel *tunnel = side->tunnel;

    if (side == &tunnel->client && loop_has_just_resumed(stream->loop)) {
        tunnel_close(tunnel);
        return;
    }
    tcp_stream_read(stream, false); /* Until the other side has written these bytes. */
    if (tcp_stream_send(&side->other->stream, bytes) != OK) {
        tunnel_close(tunnel);
        return;
    }
    list_remove(&tunnel->link);
    list_push_back(&tunnel->https->tunnels, &tunnel->link);
}

static void on_drained(struct tcp_stream *stream)
{
    if (tcp_stream_pending(stream) == 0) {
        tcp_stream_read(&side_of(stream)->other->stream, true);
    }
}

static void on_eof(struct tcp_stream *stream)
{
    struct tunnel *tunnel = side_of(stream)->tunnel;
    uv_os_fd_t fd;

    if (stream == &tunnel->server.stream) {
        tcp_stream_close(stream);
        tcp_stream_end(&tunnel->client.stream);
    } else if (uv_fileno((const uv_handle_t *)&tunnel->server.stream.tcp, &fd) == 0) {
        (void)shutdown(fd, SHUT_WR); /* The response to the last request may still follow. */
    }
}

static void on_broken(struct tcp_stream *stream, const char *reason)
{
    MAYBE(reason != NULL);
    tunnel_close(side_of(stream)->tunnel);
}

static void on_released(struct tcp_stream *stream)
{
    struct tunnel *tunnel = side_of(stream)->tunnel;

    if (--tunnel->open_sides == 0) {
        tunnel_unlink(tunnel);
        mem_free(tunnel);
    }
}

static void side_init(struct side *side, struct tunnel *tunnel, struct side *other)
{
    static const struct tcp_stream_callbacks CALLBACKS = {on_bytes, on_broken, on_eof, on_drained,
                                                          on_released};

    tcp_stream_init(&side->stream, tunnel->https->loop, &CALLBACKS, 2 * LOOP_READ_SIZE);
    side->tunnel = tunnel;
    side->other = other;
    tunnel->open_sides++;
}

static void on_established(struct tcp_stream *stream)
{
    struct tunnel *tunnel = side_of(stream)->tunnel;
    struct https *https = tunnel->https;
    struct sockaddr_storage address;
    int size = sizeof(address), pair[2];

    if (https->tunnels_count >= https->options.connections_max) {
        tunnel_close(CONTAINER_OF(https->tunnels.next, struct tunnel, link));
    }
    if (socket_predates_resume(https->loop, tcp_stream_fd(stream)) ||
        uv_tcp_getpeername(&stream->tcp, (struct sockaddr *)&address, &size) != 0 ||
        socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair) != 0) {
        tcp_stream_close(stream);
        return;
    }
    side_init(&tunnel->server, tunnel, &tunnel->client);
    int result = uv_tcp_open(&tunnel->server.stream.tcp, pair[0]);
    ASSERT(result == 0);
    tcp_stream_read(&tunnel->server.stream, true);
    list_push_back(&https->tunnels, &tunnel->link);
    https->tunnels_count++;
    https->options.serve(https->options.context, pair[1], &address);
}

static void on_accept(uv_stream_t *listener, int status)
{
    struct https *https = listener->data;

    if (status != 0) {
        return; /* The client retries. */
    }
    if (!loop_may_accept(https->loop, listener, on_accept)) {
        return;
    }
    struct tunnel *tunnel = mem_alloc_zero(1, sizeof(*tunnel));
    struct tcp_stream *stream = &tunnel->client.stream;
    tunnel->https = https;
    list_init(&tunnel->link);
    side_init(&tunnel->client, tunnel, &tunnel->server);
    if (uv_accept(listener, (uv_stream_t *)&stream->tcp) != 0) {
        tcp_stream_close(stream);
        return;
    }
    tls_queue_add(&https->handshakes, stream, https->options.certificate->context,
                  HTTPS_HANDSHAKES_MAX);
}

int https_listen(struct https *https, struct loop *loop, struct log *log, const char *address,
                 struct https_options options)
{
    *https = (struct https){.loop = loop, .options = options};
    list_init(&https->tunnels);
    tls_queue_init(&https->handshakes, loop, log,
                   (struct tls_queue_options){.kind = "HTTPS client",
                                              .timeout_ms = HANDSHAKE_TIMEOUT_MS,
                                              .on_established = on_established});
    uv_tcp_init(&loop->uv, &https->listener);
    https->listener.data = https;
    return socket_listen(loop, &https->listener, address, on_accept);
}

void https_on_resume(struct https *https)
{
    if (https->loop == NULL) {
        return;
    }
    LIST_FOR_SAFE (item, after, &https->tunnels) {
        struct tunnel *tunnel = CONTAINER_OF(item, struct tunnel, link);
        if (socket_has_input(tcp_stream_fd(&tunnel->client.stream)) ||
            tcp_stream_pending(&tunnel->server.stream) > 0) {
            tunnel_close(tunnel);
        }
    }
}

void https_close(struct https *https)
{
    if (https->loop == NULL) {
        return;
    }
    uv_close((uv_handle_t *)&https->listener, NULL);
    tls_queue_close(&https->handshakes);
    while (!list_empty(&https->tunnels)) {
        tunnel_close(CONTAINER_OF(https->tunnels.next, struct tunnel, link));
    }
}
