#include "client/redis_client.h"

#include "client/fields.h"
#include "config/options.h"
#include "node/tls/session.h"
#include "redis/resp/spec.h"
#include "redis/session/login.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fnmatch.h>
#include <hiredis/hiredis.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    READ_SIZE = 64 * 1024,
    FEED_SIZE = 8 * 1024, /* hiredis moves its whole buffer after each kilobyte that it parses. */
};

struct redis_client {
    int fd; /* Non-blocking; -1 if not connected. */
    int timeout_ms;
    struct tls_session *tls; /* NULL without TLS. */
    redisReader *reader;
    struct buf queued; /* Plaintext that has not been moved to `sending`. */
    struct buf sending;
    size_t sent;      /* Bytes of `sending` that the kernel has accepted. */
    struct buf input; /* Plaintext. */
    size_t consumed;  /* Bytes of `input` that have gone to `reader` or to the caller. */
    bool has_received, was_refused;
    bool is_in_other_cluster;
    bool has_cli_address;       /* The source address is LOGIN_CLI_ADDRESS. */
    char error[TLS_ERROR_SIZE]; /* Empty until the connection fails. */
};

struct redis_client_options redis_client_options_of_node(const struct redis_client_options *given,
                                                         const struct options *options)
{
    struct redis_client_options out = *given;
    const struct options_tls *tls = &options->tls;

    if (options->requirepass[0] != '\0' && (out.user == NULL || out.password == NULL)) {
        out.password = options->requirepass;
    }
    out.uses_tls = out.uses_tls || tls->cert_file[0] != '\0';
    if (out.tls.ca_file == NULL && tls->ca_cert_file[0] != '\0') {
        out.tls.ca_file = tls->ca_cert_file;
    }
    if (out.tls.cert_file == NULL && tls->cert_file[0] != '\0') {
        out.tls.cert_file = tls->cert_file;
        out.tls.key_file = tls->key_file;
        out.tls.trusts_own_cert = true;
    }
    return out;
}

/* Record the first failure, and return false. */
static bool fail(struct redis_client *client, const char *prefix, const char *reason)
{
    if (client->error[0] == '\0') {
        snprintf(client->error, sizeof(client->error), "%s%s", prefix, reason);
    }
    return false;
}

static bool fail_closed(struct redis_client *client)
{
    return fail(client, "the connection was closed",
                client->has_received ? ""
                : client->tls == NULL
                    ? ": is this the node's client port (client-listen), and does it need --tls "
                      "(RINGFORT_TLS=yes)?"
                    : ": is this the node's client port (client-listen), and does it use TLS?");
}

/* --- Moving bytes ----------------------------------------------------------------------------- */

static bool has_output(const struct redis_client *client)
{
    return client->queued.size > 0 || client->sending.size > 0;
}

static bool write_some(struct redis_client *client)
{
    if (client->sending.size == 0 && client->queued.size > 0) {
        if (client->tls == NULL) {
            struct buf empty = client->sending;
            client->sending = client->queued;
            client->queued = empty;
        } else if (!tls_session_send(client->tls, buf_bytes(&client->queued), &client->sending)) {
            return fail(client, "TLS failed: ", tls_session_error(client->tls));
        }
        buf_clear(&client->queued);
    }
    if (client->sending.size == 0) {
        return true;
    }
    ssize_t size = send(client->fd, client->sending.data + client->sent,
                        client->sending.size - client->sent, MSG_NOSIGNAL);
    if (size < 0) { /* After a reset, the next read finds the alert or reply that explains it. */
        return errno == EAGAIN || errno == EINTR || errno == EPIPE || errno == ECONNRESET ||
               fail(client, "", strerror(errno));
    }
    client->sent += (size_t)size;
    if (client->sent == client->sending.size) {
        buf_clear(&client->sending);
        client->sent = 0;
    }
    return true;
}

static bool decrypt(struct redis_client *client, struct bytes bytes)
{
    enum tls_status status =
        tls_session_receive(client->tls, bytes, &client->input, &client->sending);

    if (status == TLS_FAILED) {
        client->was_refused = !client->has_received;
        (void)write_some(client); /* The alert tells the server why. */
        return fail(
            client,
            tls_session_rejected_certificate(client->tls)
                ? "the server's certificate was not accepted (see --cacert or RINGFORT_CACERT, "
                  "and --sni; a node uses its tls-ca-cert-file): "
                : "TLS failed: ",
            tls_session_error(client->tls));
    }
    return true; /* After TLS_CLOSED, the end of the TCP stream follows. */
}

static bool read_some(struct redis_client *client)
{
    uint8_t bytes[READ_SIZE];
    ssize_t size = recv(client->fd, bytes, sizeof(bytes), 0);

    if (size == 0 || (size < 0 && errno == ECONNRESET)) {
        return fail_closed(client);
    }
    if (size < 0) {
        return errno == EAGAIN || errno == EINTR || fail(client, "", strerror(errno));
    }
    if (client->consumed > client->input.size / 2) {
        buf_consume(&client->input, client->consumed);
        client->consumed = 0;
    }
    if (client->tls == NULL) {
        buf_put(&client->input, bytes, (size_t)size);
    } else if (!decrypt(client, (struct bytes){bytes, (size_t)size})) {
        return false;
    }
    client->has_received = client->has_received || client->input.size > 0;
    return true;
}

bool redis_client_send(struct redis_client *client)
{
    return client->error[0] == '\0' && write_some(client);
}

bool redis_client_transfer(struct redis_client *client)
{
    return client->error[0] == '\0' && write_some(client) && read_some(client);
}

struct pollfd redis_client_pollfd(const struct redis_client *client)
{
    return (struct pollfd){.fd = client->fd,
                           .events = has_output(client) ? POLLIN | POLLOUT : POLLIN};
}

/* Wait until the socket is ready, and transfer what is possible. */
static bool wait_and_transfer(struct redis_client *client)
{
    struct pollfd ready = redis_client_pollfd(client);

    if (client->error[0] != '\0') {
        return false;
    }
    if (poll(&ready, 1, client->timeout_ms) == 0) {
        bool in_handshake = client->tls != NULL && !tls_session_is_established(client->tls);
        return fail(client, "the host accepts connections, but the node does not reply ",
                    in_handshake ? "(does it use TLS, or is the process paused?)"
                                 : "(is the process paused?)");
    }
    return write_some(client) && ((ready.revents & ~POLLOUT) == 0 || read_some(client));
}

bool redis_client_flush(struct redis_client *client)
{
    bool is_ok = client->error[0] == '\0' && write_some(client);

    while (is_ok && has_output(client)) {
        is_ok = wait_and_transfer(client);
    }
    return is_ok;
}

/* --- Connecting ------------------------------------------------------------------------------- */

static bool is_loopback(const struct addrinfo *address)
{
    const struct sockaddr_in *v4 = (const void *)address->ai_addr;
    const struct sockaddr_in6 *v6 = (const void *)address->ai_addr;

    return address->ai_family == AF_INET ? ntohl(v4->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET
                                         : IN6_IS_ADDR_LOOPBACK(&v6->sin6_addr);
}

/* Set client->fd and return 0, or return an errno value. */
static int dial_address(struct redis_client *client, const struct addrinfo *to, const char *source)
{
    static const int on = 1;
    struct sockaddr_in from = {.sin_family = AF_INET};
    int fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    if (fd < 0) {
        return errno;
    }
    client->has_cli_address = source != NULL && to->ai_family == AF_INET && is_loopback(to) &&
                              inet_pton(AF_INET, source, &from.sin_addr) == 1 &&
                              bind(fd, (const struct sockaddr *)&from, sizeof(from)) == 0;
    int error = connect(fd, to->ai_addr, to->ai_addrlen) == 0 ? 0 : errno;
    if (error == EINPROGRESS) {
        struct pollfd ready = {.fd = fd, .events = POLLOUT};
        socklen_t size = sizeof(error);
        error = ETIMEDOUT;
        if (poll(&ready, 1, client->timeout_ms) > 0) {
            (void)getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size);
        }
    }
    if (error != 0) {
        (void)close(fd);
        return error;
    }
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    client->fd = fd;
    return 0;
}

static bool dial(struct redis_client *client, const char *host, int port, const char *source,
                 bool *is_local)
{
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    char service[16];

    snprintf(service, sizeof(service), "%d", port);
    int error = getaddrinfo(host, service, &hints, &found);
    if (error != 0) {
        return fail(client, "", gai_strerror(error));
    }
    for (const struct addrinfo *it = found; it != NULL && client->fd < 0; it = it->ai_next) {
        error = dial_address(client, it, source);
        *is_local = is_loopback(it);
    }
    freeaddrinfo(found);
    return error == 0 || fail(client, "", strerror(error));
}

static bool handshake(struct redis_client *client, const struct tls_client_options *options,
                      const char *server_name)
{
    struct ssl_ctx_st *context = tls_context_new_client(options, client->error);

    if (context == NULL) {
        client->was_refused = true;
        return false;
    }
    client->tls = tls_session_connect(context, server_name);
    tls_context_free(context);
    bool is_ok = decrypt(client, (struct bytes){0});
    while (is_ok && !tls_session_is_established(client->tls)) {
        is_ok = wait_and_transfer(client);
    }
    return is_ok && redis_client_flush(client);
}

/* Send the password. An operator also gives its name, because a tunnel can hide its address. */
static void log_in(struct redis_client *client, const struct redis_client_options *options)
{
    redisReply *reply = redis_client_command(
        client,
        options->is_operator ? "HELLO 2 AUTH %s %s SETNAME " LOGIN_OPERATOR_NAME : "AUTH %s %s",
        options->user != NULL ? options->user : "default", options->password);

    if (reply != NULL && reply->type == REDIS_REPLY_ERROR) {
        client->was_refused = !redis_client_is_retryable(reply);
        (void)fail(client,
                   redis_reply_has_code(reply, "WRONGPASS") ? "the password was refused: "
                                                            : "the login was refused: ",
                   reply->str);
    }
    freeReplyObject(reply);
}

/* Name an operator that has no password. If one is needed, the next command says so. */
static void introduce(struct redis_client *client)
{
    redisReply *reply = redis_client_command(client, "HELLO 2 SETNAME " LOGIN_OPERATOR_NAME);

    if (reply != NULL && reply->type == REDIS_REPLY_ERROR &&
        redis_error_is(reply->str, REDIS_ERROR_FULL)) {
        client->was_refused = true;
        (void)fail(client, "the login was refused: ", reply->str);
    }
    freeReplyObject(reply);
}

static void check_cluster(struct redis_client *client, const char *expected)
{
    redisReply *reply = redis_client_command(client, "RF.STATUS JSON");
    json_t *status = fields_parse(redis_reply_bytes(reply));
    const char *name = fields_text(status, "cluster");
    char text[256];

    if (name[0] == '\0') {
        snprintf(text, sizeof(text), "%.150s", redis_reply_problem(reply, client));
        (void)fail(client, "--cluster needs a reply to RF.STATUS, but got: ", text);
    } else if (strcmp(name, expected) != 0) {
        snprintf(text, sizeof(text), "'%.63s', not in '%.63s'", name, expected);
        (void)fail(client, "the node is in the cluster ", text);
    }
    client->is_in_other_cluster = client->error[0] != '\0' && !redis_client_is_retryable(reply);
    client->was_refused |= client->is_in_other_cluster;
    json_decref(status);
    freeReplyObject(reply);
}

struct redis_client *redis_client_connect(const char *host, int port,
                                          const struct redis_client_options *options)
{
    struct redis_client *client = mem_alloc_zero(1, sizeof(*client));
    bool is_local = false;

    client->fd = -1;
    client->timeout_ms = options->timeout_ms;
    client->reader = redisReaderCreate();
    ASSERT(client->reader != NULL);
    buf_init(&client->queued, SIZE_MAX);
    buf_init(&client->sending, SIZE_MAX);
    buf_init(&client->input, SIZE_MAX);
    bool is_ok =
        dial(client, host, port, options->is_operator ? LOGIN_CLI_ADDRESS : NULL, &is_local);
    if (is_ok && options->uses_tls) {
        const char *name = options->server_name != NULL || is_local ? options->server_name : host;
        is_ok = handshake(client, &options->tls, name != NULL && name[0] == '\0' ? NULL : name);
    }
    if (is_ok && options->password != NULL) {
        log_in(client, options);
    } else if (is_ok && options->is_operator && !client->has_cli_address) {
        introduce(client);
    }
    if (options->cluster_name != NULL) {
        check_cluster(client, options->cluster_name);
    }
    return client;
}

void redis_client_free(struct redis_client *client)
{
    if (client == NULL) {
        return;
    }
    if (client->tls != NULL && client->error[0] == '\0' && !has_output(client)) {
        tls_session_end(client->tls, &client->sending);
        (void)write_some(client);
    }
    if (client->fd >= 0) {
        (void)close(client->fd);
    }
    tls_session_free(client->tls);
    redisReaderFree(client->reader);
    buf_release(&client->queued);
    buf_release(&client->sending);
    buf_release(&client->input);
    mem_free(client);
}

const char *redis_client_error(const struct redis_client *client)
{
    return client->error[0] != '\0' ? client->error : NULL;
}

bool redis_client_is_in_other_cluster(const struct redis_client *client)
{
    return client->is_in_other_cluster;
}

bool redis_client_was_refused(const struct redis_client *client)
{
    return client->was_refused;
}

void redis_client_set_timeout(struct redis_client *client, int timeout_ms)
{
    client->timeout_ms = timeout_ms;
}

/* --- Commands and replies --------------------------------------------------------------------- */

/* Append a line such as "*3\r\n". buf_printf() would dominate the cost of a bulk load. */
static void put_header(struct buf *out, char type, size_t number)
{
    char line[24], *at = line + sizeof(line);

    *--at = '\n';
    *--at = '\r';
    do {
        *--at = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    *--at = type;
    buf_put(out, at, (size_t)(line + sizeof(line) - at));
}

static void put_argument(struct buf *out, struct bytes argument)
{
    put_header(out, '$', argument.size);
    buf_put_bytes(out, argument);
    buf_put(out, "\r\n", 2);
}

void redis_client_encode(struct buf *out, size_t count, const struct bytes *arguments)
{
    put_header(out, '*', count);
    for (size_t i = 0; i < count; i++) {
        put_argument(out, arguments[i]);
    }
}

void redis_client_append(struct redis_client *client, size_t count, const struct bytes *arguments)
{
    redis_client_encode(&client->queued, count, arguments);
}

void redis_client_append_raw(struct redis_client *client, struct bytes bytes)
{
    buf_put_bytes(&client->queued, bytes);
}

static struct bytes take_input(struct redis_client *client, size_t size_max)
{
    size_t size = MIN(client->input.size - client->consumed, size_max);

    if (size == 0) {
        return (struct bytes){0};
    }
    client->consumed += size;
    return (struct bytes){client->input.data + client->consumed - size, size};
}

redisReply *redis_client_take_reply(struct redis_client *client)
{
    void *reply = NULL;

    while (redisReaderGetReply(client->reader, &reply) == REDIS_OK) {
        struct bytes more = reply == NULL ? take_input(client, FEED_SIZE) : (struct bytes){0};
        if (more.size == 0) {
            return reply;
        }
        (void)redisReaderFeed(client->reader, (const char *)more.data, more.size);
    }
    (void)fail(client, "the reply is not in the Redis protocol: ", client->reader->errstr);
    return NULL;
}

struct bytes redis_client_take_raw(struct redis_client *client, size_t size_max)
{
    redisReader *reader = client->reader;
    size_t size = MIN(reader->len - reader->pos, size_max);

    if (size == 0) {
        return take_input(client, size_max);
    }
    reader->pos += size; /* The reader was fed more than its last reply. */
    return (struct bytes){(const uint8_t *)reader->buf + reader->pos - size, size};
}

redisReply *redis_client_read_reply(struct redis_client *client)
{
    redisReply *reply = redis_client_take_reply(client);

    while (reply == NULL && wait_and_transfer(client)) {
        reply = redis_client_take_reply(client);
    }
    return reply;
}

redisReply *redis_client_command(struct redis_client *client, const char *format, ...)
{
    char *command = NULL;
    va_list arguments;

    va_start(arguments, format);
    int size = redisvFormatCommand(&command, format, arguments);
    va_end(arguments);
    ASSERT(size > 0);
    buf_put(&client->queued, command, (size_t)size);
    redisFreeCommand(command);
    return redis_client_read_reply(client);
}

redisReply *redis_client_command_argv(struct redis_client *client, int count,
                                      const char *const *arguments)
{
    put_header(&client->queued, '*', (size_t)count);
    for (int i = 0; i < count; i++) {
        put_argument(&client->queued, bytes_of(arguments[i]));
    }
    return redis_client_read_reply(client);
}

struct bytes redis_reply_bytes(const redisReply *reply)
{
    return reply == NULL ? (struct bytes){0}
                         : (struct bytes){(const uint8_t *)reply->str, reply->len};
}

const char *redis_reply_error(const redisReply *reply)
{
    for (size_t i = 0; i < reply->elements; i++) {
        if (reply->element[i]->type == REDIS_REPLY_ERROR) {
            return reply->element[i]->str;
        }
    }
    return reply->type == REDIS_REPLY_ERROR ? reply->str : NULL;
}

bool redis_reply_info_field(const redisReply *info, const char *field, char *out, size_t size)
{
    char prefix[64];

    snprintf(prefix, sizeof(prefix), "\n%s:", field);
    const char *at =
        info != NULL && info->type == REDIS_REPLY_STRING ? strstr(info->str, prefix) : NULL;
    if (at != NULL) {
        at += strlen(prefix);
        snprintf(out, size, "%.*s", (int)strcspn(at, "\r\n"), at);
    }
    return at != NULL;
}

const redisReply *redis_reply_field(const redisReply *map, const char *name)
{
    static const redisReply ABSENT = {.type = REDIS_REPLY_NIL};

    for (size_t i = 0; i + 1 < map->elements; i += 2) {
        if (bytes_equal(redis_reply_bytes(map->element[i]), bytes_of(name))) {
            return map->element[i + 1];
        }
    }
    return &ABSENT;
}

const char *redis_reply_problem(const redisReply *reply, const struct redis_client *client)
{
    return reply == NULL                      ? client->error
           : reply->type == REDIS_REPLY_ERROR ? reply->str
                                              : "an unexpected reply";
}

bool redis_reply_has_code(const redisReply *reply, const char *codes)
{
    return reply != NULL && reply->type == REDIS_REPLY_ERROR &&
           redis_error_has_code(reply->str, codes);
}

bool redis_error_has_code(const char *error, const char *codes)
{
    static const char ABORTED[] = "EXECABORT Transaction discarded because of: ";

    if (strncmp(error, ABORTED, sizeof(ABORTED) - 1) == 0) {
        error += sizeof(ABORTED) - 1;
    }
    return command_has_word(codes, (struct bytes){(const uint8_t *)error, strcspn(error, " ")});
}

bool redis_error_is(const char *error, enum redis_error kind)
{
    static const char *const PATTERNS[] = {
        [REDIS_ERROR_FULL] = LOGIN_FULL_ERROR,
        [REDIS_ERROR_LONG_BEFORE_LOGIN] = "ERR Protocol error: unauthenticated multibulk length",
        [REDIS_ERROR_NO_KEY] = "ERR no such key",
        [REDIS_ERROR_NO_LIBRARY] = "ERR Library not found",
        [REDIS_ERROR_LIBRARY_EXISTS] = "ERR Library '*' already exists"};

    return fnmatch(PATTERNS[kind], error, 0) == 0;
}

bool redis_reply_is_from_node(const redisReply *status)
{
    return status->type == REDIS_REPLY_STRING ||
           (status->type == REDIS_REPLY_ERROR && (!redis_reply_has_code(status, "ERR") ||
                                                  redis_error_is(status->str, REDIS_ERROR_FULL)));
}

bool redis_error_is_temporary(const char *error)
{
    return redis_error_has_code(error, "TRYAGAIN UNCERTAIN BUSY LOADING");
}

bool redis_client_is_retryable(const redisReply *reply)
{
    return reply == NULL || reply->type == REDIS_REPLY_NIL ||
           redis_reply_has_code(reply, "LOADING TRYAGAIN");
}
