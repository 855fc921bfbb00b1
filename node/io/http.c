#include "node/io/http.h"

#include "node/http/routes.h"
#include "node/io/socket.h"

#include <microhttpd.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    IDLE_S = 10,
    WAIT_MAX_MS = 120 * 1000, /* For replies. It exceeds every request-timeout-ms. */
    MEMORY_MAX = 16 * 1024,   /* The request line and the headers of one connection. */
    /* libmicrohttpd reads into half of its pool. The rest holds a copy of the cookies, the list of
     * the headers, and the headers of the response. */
    POOL_SIZE = 4 * MEMORY_MAX,
    BODY_MAX = 8 * 1024 * 1024,
    REPLY_MAX = BODY_MAX + 64 * 1024,
    BUFFERED_MAX = 8 * BODY_MAX, /* Bodies and replies of all requests together. */
    BUFFERED_DIVISOR = 16,       /* They may also use only this fraction of maxmemory-clients. */
    BACKLOG = 1024,
    ROUNDS_MAX = 16,
};

/* This bit distinguishes the ids of HTTP sessions from those of TCP clients. */
static const uint64_t SESSION_BIT = 1ULL << 62;

struct http_connection {
    struct list link; /* In http->connections, until the connection is shut down. */
    int fd;
    uint64_t present_ns; /* When the client was last known to be there, by uv_hrtime. */
    bool has_left;
    bool is_suspended;
    bool is_stale; /* It has input from before the end of a pause, as in client.h. */
};

struct request {
    struct exchange exchange;
    struct http *http;
    struct MHD_Connection *handle;
    struct http_connection *connection;
    struct list link;     /* In http->waiting or http->ready, while the connection is suspended. */
    uint64_t session;     /* The id of the open session, or 0. */
    uint64_t deadline_ms; /* End of the wait for replies, in uv_now() time. */
    size_t reply_bytes;   /* Size of the replies that are held, or of the response to them. */
    bool has_body;        /* The headers have been processed, so the next calls deliver the body. */
    bool is_handled;      /* The handler has been called. */
};

/* ---- The session of a request ---- */

static void close_session(struct request *request)
{
    struct http *http = request->http;

    if (request->session != 0) {
        (void)map_remove(&http->sessions, request->session);
        loop_defer_event(http->loop, EVENT_CLIENT_CLOSED, 1)->event.client_closed.id =
            request->session;
        loop_again(http->loop);
        request->session = 0;
    }
}

/* Have http_flush() continue a suspended request. */
static void make_ready(struct request *request)
{
    if (request->connection->is_suspended) {
        list_remove(&request->link);
        list_push_back(&request->http->ready, &request->link);
        loop_again(request->http->loop);
    }
}

/* Respond to a request whose replies will not arrive. */
static void abandon(struct request *request, const char *reason)
{
    bool may_have_written = request->is_handled && !exchange_is_read(&request->exchange);

    exchange_fail(&request->exchange, may_have_written ? 504 : 503,
                  may_have_written ? "UNCERTAIN" : "TRYAGAIN", reason);
    make_ready(request);
}

static void set_reply_bytes(struct request *request, size_t size)
{
    request->http->buffered_bytes -= request->reply_bytes;
    request->http->buffered_bytes += size;
    request->reply_bytes = size;
}

/* Return true if the client has closed at least its sending side. libmicrohttpd does not watch a
 * suspended connection. */
static bool has_client_left(struct http_connection *connection)
{
    struct pollfd socket = {.fd = connection->fd, .events = POLLRDHUP};
    uint64_t now_ns = uv_hrtime();

    if (connection->has_left) {
        return true;
    }
    if (poll(&socket, 1, 0) <= 0) {
        connection->present_ns = now_ns;
        return false;
    }
    /* The tunnel of https.h is no TCP socket, so its close counts from the last look at it. */
    uint64_t silent_ns = socket_silent_ns(connection->fd, now_ns - connection->present_ns);
    connection->present_ns = now_ns - MIN(silent_ns, now_ns);
    connection->has_left = true;
    return true;
}

static struct event hang_up_of(const struct request *request)
{
    return (struct event){
        .type = EVENT_CLIENT_HUNG_UP,
        .client_hung_up = {request->session,
                           .age_ns = uv_hrtime() - request->connection->present_ns}};
}

/* Pass the queued commands to the session, which the first call opens. */
static void send_commands(struct request *request)
{
    struct http *http = request->http;
    struct exchange *exchange = &request->exchange;

    set_reply_bytes(request, 0);
    request->deadline_ms = uv_now(&http->loop->uv) + WAIT_MAX_MS;
    list_push_back(&http->waiting, &request->link);
    if (request->session == 0 && exchange->reader != NULL) {
        exchange_fail(exchange, 503, "TRYAGAIN", "the session was closed; nothing was applied");
        make_ready(request);
        return;
    }
    if (request->session == 0) {
        request->session = SESSION_BIT | ++http->sessions_opened;
        (void)map_set(&http->sessions, request->session, request);
        loop_event(http->loop,
                   &(struct event){.type = EVENT_CLIENT_OPEN,
                                   .client_open = {request->session, exchange->listener_mode,
                                                   exchange->address}});
    }
    if (has_client_left(request->connection)) {
        struct event event = hang_up_of(request);
        loop_event(http->loop, &event);
    }
    loop_event(http->loop,
               &(struct event){.type = EVENT_CLIENT_BYTES,
                               .client_bytes = {request->session, buf_bytes(&exchange->commands)}});
    buf_release(&exchange->commands);
}

static void fail_busy(struct exchange *exchange)
{
    exchange_fail(exchange, 503, "BUSY", "too many HTTP requests in flight; nothing was applied");
}

/* Return true if a body or a reply of `held` bytes may grow by `more`. A small one always may. */
static bool may_buffer(const struct http *http, size_t held, size_t more)
{
    uint64_t share = http->host.options->clients_max_bytes / BUFFERED_DIVISOR;
    uint64_t limit = share == 0 ? BUFFERED_MAX : MIN(share, (uint64_t)BUFFERED_MAX);

    return held + more <= MEMORY_MAX ||
           http->buffered_bytes + more <= MAX(limit, (uint64_t)2 * REPLY_MAX);
}

/* Respond to a request whose reply of `size` bytes cannot be kept. Among the commands that handlers
 * choose themselves, only reads have such replies. */
static void drop_reply(struct exchange *exchange, size_t size)
{
    if (exchange->runs_any_command) {
        exchange_fail(exchange, 413, "TOOLARGE",
                      "the command has run, but its reply is too large or nested too deeply to "
                      "show; use a Redis client");
    } else if (size > REPLY_MAX) {
        exchange_fail(exchange, 413, "TOOLARGE", "the value exceeds 8 MB; use a Redis client");
    } else {
        fail_busy(exchange);
    }
}

static void on_session_output(struct request *request, struct bytes bytes)
{
    struct exchange *exchange = &request->exchange;
    size_t size = request->reply_bytes + bytes.size;

    if (exchange->status != 0) {
        return;
    }
    if (size > REPLY_MAX || !may_buffer(request->http, request->reply_bytes, bytes.size) ||
        !exchange_feed(exchange, bytes)) {
        drop_reply(exchange, size);
    } else {
        set_reply_bytes(request, size);
    }
    if (!exchange_lacks_replies(exchange)) {
        make_ready(request);
    }
}

static void on_session_closed(struct request *request)
{
    (void)map_remove(&request->http->sessions, request->session);
    request->session = 0;
    if (exchange_lacks_replies(&request->exchange)) {
        abandon(request, "the node closed the session before it replied");
    }
}

bool http_execute(struct http *http, const struct effect *effect)
{
    if (effect->type == EFFECT_HTTP_RESPONSE) {
        http->page_status = effect->http_response.status;
        buf_put_bytes(http->page, effect->http_response.body);
        return true;
    }
    uint64_t id = effect->type == EFFECT_CLIENT_SEND    ? effect->client_send.id
                  : effect->type == EFFECT_CLIENT_PAUSE ? effect->client_pause.id
                                                        : effect->client_close.id;
    if ((id & SESSION_BIT) == 0) {
        return false;
    }
    struct request *request = map_get(&http->sessions, id);
    if (request != NULL && effect->type == EFFECT_CLIENT_SEND) {
        on_session_output(request, effect->client_send.bytes);
    } else if (request != NULL && effect->type == EFFECT_CLIENT_CLOSE) {
        on_session_closed(request);
    }
    return true;
}

static unsigned get_page(void *context, struct bytes path, struct buf *out)
{
    struct http *http = context;

    http->page_status = 0;
    http->page = out;
    loop_event(http->loop, &(struct event){.type = EVENT_HTTP_REQUEST, .http_request = {path}});
    return http->page_status;
}

/* ---- Requests ---- */

/* Fail the request that has waited longest for its password to be checked, and return false if
 * there is none. Wrong passwords are throttled, and would otherwise keep all other requests out. */
static bool displace_unauthenticated(struct http *http)
{
    LIST_FOR (item, &http->waiting) {
        struct request *request = CONTAINER_OF(item, struct request, link);
        if (!request->is_handled) {
            fail_busy(&request->exchange);
            make_ready(request);
            return true;
        }
    }
    return false;
}

/* If the exchange awaits replies, suspend its connection, send the commands and return true. */
static bool suspend(struct request *request)
{
    struct http *http = request->http;

    if (request->exchange.next != NULL && http->suspended_count >= http->connections_max / 4 * 3 &&
        !displace_unauthenticated(http)) {
        fail_busy(&request->exchange);
    }
    if (request->exchange.next == NULL) {
        return false;
    }
    MHD_suspend_connection(request->handle);
    request->connection->is_suspended = true;
    http->suspended_count++;
    send_commands(request);
    return true;
}

static void resume(struct request *request)
{
    list_remove(&request->link);
    request->connection->is_suspended = false;
    request->http->suspended_count--;
    MHD_resume_connection(request->handle);
}

static enum MHD_Result respond(struct request *request)
{
    const struct exchange *exchange = &request->exchange;
    struct bytes body = exchange->constant_response.size > 0 ? exchange->constant_response
                                                             : buf_bytes(&exchange->response);
    /* The exchange outlives the transmission of its response, which libmicrohttpd only reads. */
    struct MHD_Response *response = MHD_create_response_from_buffer(
        body.size, (void *)(uintptr_t)body.data, MHD_RESPMEM_PERSISTENT);

    close_session(request);
    if (response == NULL) {
        return MHD_NO;
    }
    if (exchange->content_type != NULL) {
        (void)MHD_add_response_header(response, "Content-Type", exchange->content_type);
    }
    (void)MHD_add_response_header(response, "Cache-Control", "no-store");
    (void)MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
    /* Over plain HTTP, a browser does not tell that it loads an image for another site. */
    (void)MHD_add_response_header(response, "Cross-Origin-Resource-Policy", "same-origin");
    for (unsigned i = 0; i < exchange->response_headers_count; i++) {
        (void)MHD_add_response_header(response, exchange->response_headers[i].name,
                                      exchange->response_headers[i].value);
    }
    enum MHD_Result result = MHD_queue_response(request->handle, exchange->status, response);
    MHD_destroy_response(response);
    return result;
}

static enum MHD_Result add_field(void *context, enum MHD_ValueKind kind, const char *name,
                                 const char *value)
{
    (kind == MHD_HEADER_KIND ? exchange_add_header
                             : exchange_add_parameter)(context, name, value == NULL ? "" : value);
    return MHD_YES;
}

/* Return true if a body of `size` bytes is allowed. Otherwise set the response. */
static bool check_body_size(struct exchange *exchange, uint64_t size)
{
    uint64_t limit = MIN((uint64_t)BODY_MAX, exchange->host->options->max_value_bytes);

    if (size > limit) {
        exchange_fail(exchange, 413, "TOOLARGE",
                      arena_printf(&exchange->arena, "the body exceeds %llu bytes",
                                   (unsigned long long)limit));
    }
    return size <= limit;
}

static struct request *request_new(struct http *http, struct MHD_Connection *handle,
                                   const char *method, const char *path)
{
    struct request *request = mem_alloc_zero(1, sizeof(*request));
    struct exchange *exchange = &request->exchange;
    char address[64];

    request->http = http;
    request->handle = handle;
    request->connection =
        MHD_get_connection_info(handle, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
    list_init(&request->link);
    if (!list_empty(&request->connection->link)) {
        list_remove(&request->connection->link);
        list_push_back(&http->connections, &request->connection->link);
    }
    socket_address_text(
        MHD_get_connection_info(handle, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr, address);
    exchange_init(exchange, &http->host, method, path, address);
    (void)MHD_get_connection_values(handle, MHD_HEADER_KIND, add_field, exchange);
    (void)MHD_get_connection_values(handle, MHD_GET_ARGUMENT_KIND, add_field, exchange);
    const char *length = exchange_header(exchange, "Content-Length");
    if (length == NULL || check_body_size(exchange, strtoull(length, NULL, 10))) {
        routes_on_headers(exchange);
    }
    return request;
}

/* Only a request that has authenticated may occupy memory. Other bodies are read and discarded. */
static void on_body(struct request *request, struct bytes bytes)
{
    struct exchange *exchange = &request->exchange;

    if (exchange->status != 0 || request->session == 0 ||
        !check_body_size(exchange, exchange->body.size + bytes.size)) {
        return;
    }
    if (!may_buffer(request->http, exchange->body.size, bytes.size)) {
        fail_busy(exchange);
        return;
    }
    request->http->buffered_bytes += bytes.size;
    buf_put_bytes(&exchange->body, bytes);
}

/* libmicrohttpd calls this function with the headers, with each part of the body, and at the end of
 * the request. It repeats a call that has suspended the connection. */
static enum MHD_Result on_request(void *context, struct MHD_Connection *handle, const char *path,
                                  const char *method, const char *version, const char *upload,
                                  size_t *upload_size, void **state)
{
    struct http *http = context;
    const struct http_connection *connection =
        MHD_get_connection_info(handle, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;

    MAYBE(version != NULL);
    loop_refresh_clock(http->loop);
    if (connection->is_stale) {
        return MHD_NO;
    }
    if (*state == NULL) {
        *state = request_new(http, handle, method, path);
    }
    struct request *request = *state;
    struct exchange *exchange = &request->exchange;
    if (*upload_size > 0) {
        on_body(request, (struct bytes){(const uint8_t *)upload, *upload_size});
        *upload_size = 0;
        return MHD_YES;
    }
    if (request->has_body && exchange->status == 0) {
        request->is_handled = true;
        routes_on_request(exchange);
    }
    if (suspend(request)) {
        return MHD_YES;
    }
    /* A response before the end of the request closes the connection, and a client that is still
     * sending would miss it. Only a client that waits for "100 Continue" is answered early. */
    if (request->has_body ||
        (exchange->status != 0 && exchange_header(exchange, "Expect") != NULL)) {
        return respond(request);
    }
    request->has_body = true;
    return MHD_YES;
}

static void on_completed(void *context, struct MHD_Connection *handle, void **state,
                         enum MHD_RequestTerminationCode code)
{
    struct http *http = context;
    struct request *request = *state;

    MAYBE(handle != NULL);
    MAYBE(code == MHD_REQUEST_TERMINATED_COMPLETED_OK);
    if (request != NULL) {
        ASSERT(list_empty(&request->link));
        close_session(request);
        http->buffered_bytes -= request->reply_bytes + request->exchange.body.size;
        exchange_release(&request->exchange);
        mem_free(request);
        *state = NULL;
    }
}

/* The exchange decodes percent escapes itself, because a key may contain a NUL byte. */
static size_t keep_escapes(void *context, struct MHD_Connection *handle, char *text)
{
    MAYBE(context == NULL);
    MAYBE(handle != NULL);
    return strlen(text);
}

/* ---- Connections ---- */

static void displace_connection(struct http *http)
{
    LIST_FOR (item, &http->connections) {
        struct http_connection *it = CONTAINER_OF(item, struct http_connection, link);
        if (!it->is_suspended) {
            (void)shutdown(it->fd, SHUT_RDWR); /* libmicrohttpd sees the end and closes it. */
            list_remove(&it->link);
            http->connections_count--;
            return;
        }
    }
}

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
    if (http->connections_count >= http->connections_max) {
        displace_connection(http);
    }
    *socket_context = it = mem_alloc_zero(1, sizeof(*it));
    it->fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    it->present_ns = uv_hrtime();
    it->is_stale = socket_predates_resume(http->loop, it->fd) && socket_has_input(it->fd);
    list_push_back(&http->connections, &it->link);
    http->connections_count++;
}

static void run_daemon(struct http *http)
{
    MHD_UNSIGNED_LONG_LONG wait_ms = 0;

    loop_refresh_clock(http->loop);
    for (int i = 0; i < ROUNDS_MAX && MHD_run(http->daemon) == MHD_YES; i++) {
        if (MHD_get_timeout(http->daemon, &wait_ms) != MHD_YES || wait_ms > 0) {
            http->has_work = false;
            return;
        }
    }
    http->has_work = true;
    loop_again(http->loop);
}

/* JSON can make a response six times as large as its value. Only the last response that is built
 * can therefore take the sum above the limit. */
static void continue_exchange(struct request *request)
{
    struct exchange *exchange = &request->exchange;

    if (!may_buffer(request->http, request->reply_bytes, 0)) {
        drop_reply(exchange, request->reply_bytes);
        return;
    }
    exchange_continue(exchange);
    set_reply_bytes(request, MAX(request->reply_bytes, exchange->response.size));
}

void http_flush(struct http *http)
{
    struct list batch; /* Replies that arrive during this call wait for the next commit. */

    list_init(&batch);
    LIST_FOR_SAFE (item, after, &http->ready) {
        list_remove(item);
        list_push_back(&batch, item);
    }
    while (!list_empty(&batch)) {
        struct request *request = CONTAINER_OF(batch.next, struct request, link);
        list_remove(&request->link);
        if (request->exchange.next != NULL) {
            continue_exchange(request);
        }
        if (request->exchange.next != NULL) {
            send_commands(request);
        } else {
            resume(request);
            http->has_work = true;
        }
    }
    if (http->has_work) {
        run_daemon(http);
    }
}

static void on_client_left(struct request *request)
{
    struct loop *loop = request->http->loop;

    loop_defer_event(loop, EVENT_CLIENT_HUNG_UP, 1)->event = hang_up_of(request);
    loop_again(loop);
    if (request->exchange.runs_any_command) {
        abandon(request, "the client has left"); /* BLPOP would take an element for nobody. */
    }
}

void http_tick(struct http *http)
{
    LIST_FOR_SAFE (item, after, &http->waiting) {
        struct request *request = CONTAINER_OF(item, struct request, link);
        if (request->deadline_ms <= uv_now(&http->loop->uv)) {
            abandon(request, "the command got no reply in time");
        } else if (has_client_left(request->connection)) {
            on_client_left(request);
        }
    }
    http->has_work = http->daemon != NULL;
}

void http_on_resume(struct http *http)
{
    LIST_FOR (item, &http->connections) {
        struct http_connection *it = CONTAINER_OF(item, struct http_connection, link);
        it->is_stale = it->is_stale || socket_has_input(it->fd);
    }
    https_on_resume(&http->https);
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
    MAYBE(status == 0);
    MAYBE(events != 0);
    run_daemon(poll->data);
}

void http_init(struct http *http, struct loop *loop, struct log *log, const struct options *options,
               unsigned connections_max)
{
    memset(http, 0, sizeof(*http));
    http->loop = loop;
    http->log = log;
    http->host = (struct exchange_host){.options = options, .page = get_page, .context = http};
    http->connections_max = connections_max;
    list_init(&http->connections);
    list_init(&http->waiting);
    list_init(&http->ready);
    map_init(&http->sessions);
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

/* Take over the plaintext side of an HTTPS connection. */
static void serve_decrypted(void *context, int fd, const struct sockaddr_storage *address)
{
    struct http *http = context;
    socklen_t size =
        address->ss_family == AF_INET6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);

    /* On failure libmicrohttpd closes `fd`, which ends the connection. */
    (void)MHD_add_connection(http->daemon, fd, (const struct sockaddr *)address, size);
    http->has_work = true;
}

enum err http_listen(struct http *http, const char *address, const struct certificate *certificate)
{
    int result = 0;

    if (address[0] == '\0') {
        return OK;
    }
    int fd = MHD_INVALID_SOCKET;
    if (certificate == NULL) {
        fd = open_socket(http->loop, address, &result);
    } else {
        result = https_listen(&http->https, http->loop, http->log, address,
                              (struct https_options){certificate,
                                                     http->connections_max + HTTP_FILES_MORE / 2,
                                                     http, serve_decrypted});
    }
    if (result == 0) {
        unsigned flags = certificate == NULL ? 0 : MHD_USE_NO_LISTEN_SOCKET;
        http->daemon = MHD_start_daemon(
            flags | MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME, 0, NULL, NULL, on_request, http,
            MHD_OPTION_CONNECTION_LIMIT, http->connections_max + HTTP_FILES_MORE,
            MHD_OPTION_NOTIFY_COMPLETED, on_completed, http, MHD_OPTION_UNESCAPE_CALLBACK,
            keep_escapes, NULL, MHD_OPTION_NOTIFY_CONNECTION, on_connection, http,
            MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)IDLE_S, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
            (size_t)POOL_SIZE, certificate == NULL ? MHD_OPTION_LISTEN_SOCKET : MHD_OPTION_END, fd,
            MHD_OPTION_END);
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
    /* libmicrohttpd cannot stop while a connection is suspended. */
    while (http->suspended_count > 0) {
        struct list *first = list_empty(&http->ready) ? http->waiting.next : http->ready.next;
        resume(CONTAINER_OF(first, struct request, link));
    }
    if (http->daemon != NULL) {
        uv_poll_stop(&http->poll);
        uv_close((uv_handle_t *)&http->poll, NULL);
        MHD_stop_daemon(http->daemon);
        http->daemon = NULL;
    }
    https_close(&http->https);
    map_release(&http->sessions);
}
