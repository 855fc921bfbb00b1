#include "node/io/http.h"

#include "node/io/socket.h"

#include <microhttpd.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { CONNECTIONS_MAX = 64, IDLE_S = 10, MEMORY_MAX = 16 * 1024, BACKLOG = 1024, ROUNDS_MAX = 16 };
/* libmicrohttpd accepts up to 10 connections before it closes those that were shut down. */
_Static_assert(CONNECTIONS_MAX + 10 < HTTP_FILES_MAX, "the listener never stops accepting");

struct http_connection {
    struct list link; /* In http->connections, until the connection is shut down. */
    int fd;
};

/* cmake/embed.cmake generates this from node/info/dashboard.html. */
static const uint8_t DASHBOARD[] = {
#include "node/dashboard.inc"
};

static const char *type_of(const char *path)
{
    size_t size = strlen(path);

    return strcmp(path, "/") == 0                              ? "text/html; charset=utf-8"
           : size > 5 && strcmp(path + size - 5, ".json") == 0 ? "application/json"
           : size > 4 && strcmp(path + size - 4, ".svg") == 0  ? "image/svg+xml"
                                                               : "text/plain; version=0.0.4";
}

static enum MHD_Result respond(struct MHD_Connection *connection, unsigned status, const char *type,
                               struct bytes page)
{
    struct MHD_Response *response = MHD_create_response_from_buffer(
        page.size, (void *)(uintptr_t)page.data, MHD_RESPMEM_MUST_COPY);

    if (response == NULL) {
        return MHD_NO;
    }
    (void)MHD_add_response_header(response, "Content-Type", type);
    (void)MHD_add_response_header(response, "Cache-Control", "no-store");
    enum MHD_Result result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

static enum MHD_Result on_request(void *context, struct MHD_Connection *connection, const char *url,
                                  const char *method, const char *version, const char *upload,
                                  size_t *upload_size, void **request)
{
    static char begun;
    struct http *http = context;

    MAYBE(version != NULL);
    MAYBE(upload != NULL);
    if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0) {
        *upload_size = 0;
        return respond(connection, MHD_HTTP_METHOD_NOT_ALLOWED, type_of(""),
                       BYTES_LITERAL("GET or HEAD\n"));
    }
    if (*request == NULL) { /* The first call comes with the headers; a reply must wait. */
        *request = &begun;
        return MHD_YES;
    }
    if (strcmp(url, "/") == 0) {
        return respond(connection, MHD_HTTP_OK, type_of(url),
                       (struct bytes){DASHBOARD, sizeof(DASHBOARD)});
    }
    struct event event = {.type = EVENT_HTTP_REQUEST, .http_request = {.path = bytes_of(url)}};
    http->status = 0;
    loop_event(http->loop, &event);
    if (http->status == 0) { /* The core is stopping. */
        return respond(connection, MHD_HTTP_SERVICE_UNAVAILABLE, type_of(""),
                       BYTES_LITERAL("stopping\n"));
    }
    return respond(connection, http->status,
                   http->status == MHD_HTTP_OK ? type_of(url) : type_of(""),
                   buf_bytes(&http->page));
}

/* A new connection beyond the limit displaces the oldest one, so that idle, slow and persistent
 * connections cannot keep a health probe out. */
static void on_connection(void *context, struct MHD_Connection *connection, void **socket_context,
                          enum MHD_ConnectionNotificationCode code)
{
    struct http *http = context;
    struct http_connection *it = *socket_context;

    if (code == MHD_CONNECTION_NOTIFY_CLOSED) {
        http->connections_count -= !list_empty(&it->link);
        list_remove(&it->link);
        mem_free(it);
        return;
    }
    if (http->connections_count == CONNECTIONS_MAX) {
        it = CONTAINER_OF(http->connections.next, struct http_connection, link);
        (void)shutdown(it->fd, SHUT_RDWR); /* libmicrohttpd sees the end and closes the socket. */
        list_remove(&it->link);
        http->connections_count--;
    }
    *socket_context = it = mem_alloc(sizeof(*it));
    it->fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    list_push_back(&http->connections, &it->link);
    http->connections_count++;
}

void http_respond(struct http *http, unsigned status, struct bytes page)
{
    http->status = status;
    buf_clear(&http->page);
    buf_put_bytes(&http->page, page);
}

void http_tick(struct http *http)
{
    MHD_UNSIGNED_LONG_LONG wait_ms = 0;

    if (http->daemon == NULL) {
        return;
    }
    for (int i = 0; i < ROUNDS_MAX && MHD_run(http->daemon) == MHD_YES; i++) {
        if (MHD_get_timeout(http->daemon, &wait_ms) != MHD_YES || wait_ms > 0) {
            break; /* No work is pending. */
        }
    }
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
    MAYBE(status == 0);
    MAYBE(events != 0);
    http_tick(poll->data);
}

void http_init(struct http *http, struct loop *loop, struct log *log)
{
    memset(http, 0, sizeof(*http));
    http->loop = loop;
    http->log = log;
    list_init(&http->connections);
    buf_init(&http->page, SIZE_MAX);
}

/* Return a listening socket, or -1 with a libuv error in `*result`. */
static int open_socket(struct loop *loop, const char *address, int *result)
{
    struct sockaddr_storage found;
    const int on = 1;

    *result = socket_resolve_local(loop, address, &found);
    if (*result != 0) {
        return -1;
    }
    socklen_t size =
        found.ss_family == AF_INET6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
    int fd = socket(found.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    bool open = fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
                bind(fd, (const struct sockaddr *)&found, size) == 0 && listen(fd, BACKLOG) == 0;
    if (!open) {
        *result = uv_translate_sys_error(errno);
        if (fd >= 0) {
            (void)close(fd);
        }
        return -1;
    }
    return fd;
}

enum err http_listen(struct http *http, const char *address)
{
    int result = 0;

    if (address[0] == '\0') {
        return OK;
    }
    int fd = open_socket(http->loop, address, &result);
    if (fd >= 0) {
        http->daemon = MHD_start_daemon(
            MHD_USE_EPOLL, 0, NULL, NULL, on_request, http, MHD_OPTION_LISTEN_SOCKET, fd,
            MHD_OPTION_CONNECTION_LIMIT, (unsigned)HTTP_FILES_MAX, MHD_OPTION_NOTIFY_CONNECTION,
            on_connection, http, MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)IDLE_S,
            MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)MEMORY_MAX, MHD_OPTION_END);
        result = http->daemon == NULL ? UV_ENOMEM : 0;
    }
    if (result != 0) {
        log_line(http->log, LOG_ERROR, "http-listen %s cannot be opened: %s", address,
                 uv_strerror(result));
        return ERR_IO;
    }
    const union MHD_DaemonInfo *info = MHD_get_daemon_info(http->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    ASSERT(info != NULL);
    uv_poll_init(&http->loop->uv, &http->poll, info->epoll_fd);
    http->poll.data = http;
    uv_poll_start(&http->poll, UV_READABLE, on_ready);
    return OK;
}

void http_close(struct http *http)
{
    if (http->daemon != NULL) {
        uv_poll_stop(&http->poll);
        uv_close((uv_handle_t *)&http->poll, NULL);
        MHD_stop_daemon(http->daemon);
        http->daemon = NULL;
    }
    buf_release(&http->page);
}
