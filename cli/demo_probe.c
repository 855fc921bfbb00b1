#include "cli/demo_probe.h"

#include "config/parse.h"
#include "node/io/process.h"
#include "node/io/redis_client.h"
#include "node/tls/session.h"

#include <arpa/inet.h>
#include <errno.h>
#include <hiredis/hiredis.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    PROBE_KEYS = 64, /* Enough to reach many partitions, and so to detect missing peers. */
    PROBE_RETRY_MS = 25,
};

static void probe_close(struct demo_probe *probe, const char *reason)
{
    snprintf(probe->reason, sizeof(probe->reason), "%s", reason);
    if (probe->fd >= 0) {
        close(probe->fd);
        redisReaderFree(probe->reader);
    }
    tls_session_free(probe->tls);
    probe->tls = NULL;
    probe->fd = -1;
    probe->reader = NULL;
    probe->is_connected = false;
    probe->retry_ms = process_now_ms() + PROBE_RETRY_MS;
}

static void probe_open(struct demo_probe *probe)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)probe->port),
                                  .sin_addr = {htonl(INADDR_LOOPBACK)}};
    probe->reader = redisReaderCreate();
    probe->fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (connect(probe->fd, (struct sockaddr *)&address, sizeof(address)) != 0 &&
        errno != EINPROGRESS) {
        probe_close(probe, strerror(errno));
    }
}

/* One send() is enough, because a few kilobytes always fit into an idle socket. */
static void probe_write_raw(struct demo_probe *probe, struct bytes bytes)
{
    if (bytes.size > 0 &&
        send(probe->fd, bytes.data, bytes.size, MSG_NOSIGNAL) != (ssize_t)bytes.size) {
        probe_close(probe, "the connection broke");
    }
}

static void probe_write(struct demo_probe *probe, struct bytes bytes)
{
    struct buf records;

    buf_init(&records, SIZE_MAX);
    if (probe->tls == NULL) {
        probe_write_raw(probe, bytes);
    } else if (tls_session_send(probe->tls, bytes, &records)) {
        probe_write_raw(probe, buf_bytes(&records));
    } else {
        probe_close(probe, tls_session_error(probe->tls));
    }
    buf_release(&records);
}

static void probe_send(struct demo_probe *probe)
{
    struct redis_client_options login = redis_client_options_of_node(probe->options);
    const char *user = login.user != NULL ? login.user : "default";
    struct buf out;
    buf_init(&out, SIZE_MAX);
    probe->answers_left = 1 + PROBE_KEYS;
    probe->refused = false;
    if (login.password != NULL && (login.user != NULL || probe->options->requirepass[0] != '\0')) {
        buf_printf(&out, "*3\r\n$4\r\nAUTH\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n", strlen(user), user,
                   strlen(login.password), login.password);
        probe->answers_left++;
    }
    buf_printf(&out, "PING\r\n");
    for (unsigned i = 0; i < PROBE_KEYS; i++) {
        buf_printf(&out, "GET ringfort-demo-probe:%u\r\n", i);
    }
    probe_write(probe, buf_bytes(&out));
    buf_release(&out);
}

/* Take n, r and w from the reply to CONFIG GET. `ringfort set-n` may have changed them. */
static void read_quorum_sizes(struct options *options, const redisReply *reply)
{
    for (size_t i = 0; i + 1 < reply->elements; i += 2) {
        const redisReply *name = reply->element[i], *value = reply->element[i + 1];
        uint64_t number;
        if (parse_digits(value->str, value->len, &number) && number <= UINT8_MAX) {
            unsigned *to = name->str[0] == 'n'   ? &options->n
                           : name->str[0] == 'r' ? &options->r
                                                 : &options->w;
            *to = (unsigned)number;
        }
    }
}

static void probe_on_reply(struct demo_probe *probe, const redisReply *reply)
{
    probe->answers_left--;
    if (reply->type == REDIS_REPLY_ERROR) {
        probe->refused = true;
        snprintf(probe->reason, sizeof(probe->reason), "%s", reply->str);
    }
    if (probe->answers_left > 0) {
        return;
    }
    if (probe->refused) {
        probe->retry_ms = process_now_ms() + PROBE_RETRY_MS; /* Keep the connection. */
    } else if (reply->type != REDIS_REPLY_ARRAY) {
        /* Only a node that serves knows the agreed configuration. */
        probe->answers_left = 1;
        probe_write(probe, BYTES_LITERAL("CONFIG GET [nrw]\r\n"));
    } else {
        read_quorum_sizes(probe->options, reply);
        probe->serves = true;
        probe_close(probe, "");
    }
}

/* Pass input through the TLS session to the reader. The commands follow the handshake. */
static void probe_decrypt(struct demo_probe *probe, struct bytes input)
{
    bool was_established = tls_session_is_established(probe->tls);
    struct buf plaintext, output;

    buf_init(&plaintext, SIZE_MAX);
    buf_init(&output, SIZE_MAX);
    if (tls_session_receive(probe->tls, input, &plaintext, &output) == TLS_FAILED) {
        probe_close(probe, tls_session_error(probe->tls));
    } else {
        (void)redisReaderFeed(probe->reader, (const char *)plaintext.data, plaintext.size);
        probe_write_raw(probe, buf_bytes(&output));
    }
    if (probe->tls != NULL && !was_established && tls_session_is_established(probe->tls)) {
        probe_send(probe);
    }
    buf_release(&plaintext);
    buf_release(&output);
}

static void probe_start_tls(struct demo_probe *probe)
{
    struct tls_client_options options = redis_client_options_of_node(probe->options).tls;
    char error[TLS_ERROR_SIZE];

    options.is_insecure = true; /* The node is a child process on the loopback interface. */
    if (probe->context == NULL) {
        probe->context = tls_context_new_client(&options, error);
    }
    if (probe->context == NULL) {
        probe_close(probe, error);
        return;
    }
    probe->tls = tls_session_connect(probe->context, NULL);
    probe->answers_left = 1; /* An attempt is in progress. */
    probe_decrypt(probe, (struct bytes){0});
}

static void probe_read(struct demo_probe *probe)
{
    uint8_t bytes[8192];
    ssize_t size = recv(probe->fd, bytes, sizeof(bytes), MSG_DONTWAIT);
    if (size <= 0) {
        probe_close(probe, size == 0 ? "the node closed the connection" : strerror(errno));
        return;
    }
    void *reply = NULL;
    if (probe->tls != NULL) {
        probe_decrypt(probe, (struct bytes){bytes, (size_t)size});
    } else { /* The reader reports its errors below. */
        (void)redisReaderFeed(probe->reader, (const char *)bytes, (size_t)size);
    }
    while (probe->reader != NULL && probe->answers_left > 0) {
        if (redisReaderGetReply(probe->reader, &reply) != REDIS_OK) {
            probe_close(probe, "the reply is not in the Redis protocol");
            return;
        }
        if (reply == NULL) {
            return;
        }
        probe_on_reply(probe, reply);
        freeReplyObject(reply);
    }
}

void demo_probe_on_ready(struct demo_probe *probe)
{
    if (probe->is_connected) {
        probe_read(probe);
        return;
    }
    int error = 0;
    socklen_t size = sizeof(error);
    getsockopt(probe->fd, SOL_SOCKET, SO_ERROR, &error, &size);
    if (error != 0) {
        probe_close(probe, strerror(error));
        return;
    }
    probe->is_connected = true;
    if (probe->options->tls.cert_file[0] != '\0') {
        probe_start_tls(probe);
    } else {
        probe_send(probe);
    }
}

void demo_probe_init(struct demo_probe *probe, unsigned port, struct options *options)
{
    *probe = (struct demo_probe){.port = port, .options = options, .fd = -1};
}

uint64_t demo_probe_prepare(struct demo_probe *probe, struct pollfd *out)
{
    bool is_due = !probe->serves && process_now_ms() >= probe->retry_ms;

    if (is_due && probe->fd < 0) {
        probe_open(probe);
    } else if (is_due && probe->is_connected && probe->answers_left == 0) {
        probe_send(probe);
    }
    *out = (struct pollfd){.fd = probe->fd, .events = probe->is_connected ? POLLIN : POLLOUT};
    bool is_waiting = probe->fd < 0 || (probe->is_connected && probe->answers_left == 0);
    return !probe->serves && is_waiting ? probe->retry_ms : UINT64_MAX;
}

void demo_probe_release(struct demo_probe *probe)
{
    probe_close(probe, "");
    tls_context_free(probe->context);
    probe->context = NULL;
}
