#include "node/cli/demo_probe.h"

#include "node/config/parse.h"
#include "node/io/process.h"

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
static void probe_write(struct demo_probe *probe, struct bytes bytes)
{
    if (send(probe->fd, bytes.data, bytes.size, MSG_NOSIGNAL) != (ssize_t)bytes.size) {
        probe_close(probe, "the connection broke");
    }
}

static void probe_send(struct demo_probe *probe)
{
    struct buf out;
    buf_init(&out, 16 * 1024);
    const char *password = probe->options->requirepass;
    probe->answers_left = 1 + PROBE_KEYS;
    probe->refused = false;
    if (password[0] != '\0') {
        buf_printf(&out, "*2\r\n$4\r\nAUTH\r\n$%zu\r\n%s\r\n", strlen(password), password);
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

static void probe_read(struct demo_probe *probe)
{
    char bytes[8192];
    ssize_t size = recv(probe->fd, bytes, sizeof(bytes), MSG_DONTWAIT);
    if (size <= 0) {
        probe_close(probe, size == 0 ? "the node closed the connection" : strerror(errno));
        return;
    }
    void *reply = NULL;
    if (redisReaderFeed(probe->reader, bytes, (size_t)size) != REDIS_OK) {
        probe_close(probe, "the reply is not in the Redis protocol");
        return;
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
    probe_send(probe);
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
}
