/* tests/bench/paced.c - an open-loop load generator with a fixed request rate.
 *
 *     paced SECONDS RATE CONNECTIONS KEYS READ_PERCENT VALUE_SIZE PORT...
 *
 * Request i is scheduled at start + i / RATE. Its latency is measured from that time, so a stalled
 * node cannot hide its delay by slowing the client (Tene, "coordinated omission"). Requests go to
 * the ports round-robin. Each port has CONNECTIONS connections, each with at most one request in
 * flight. Requests still unanswered SETTLE_S after the end are recorded as lost. SIGINT
 * brings the end forward.
 *
 * The output is one struct sample per request, in completion order and host byte order. Times are
 * from CLOCK_MONOTONIC. */

#include "base/time_units.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

enum { PORTS_MAX = 16, SETTLE_S = 3, VALUE_SIZE_MAX = 1024, REPLY_MAX = VALUE_SIZE_MAX + 64 };
enum { ENDED_OK, ENDED_ERROR, ENDED_LOST };

struct sample {
    uint64_t due_ns;
    uint32_t latency_us;
    uint16_t port;
    uint8_t is_read, ended;
};

struct request {
    uint64_t due_ns;
    uint32_t key;
    bool is_read;
};

struct connection {
    int fd;        /* -1: closed. */
    unsigned port; /* Index. */
    bool busy;
    struct request request;
    size_t size; /* Bytes of the reply received so far. */
    char reply[REPLY_MAX];
    struct connection *next_idle;
};

/* One node's idle connections, and the requests that are waiting for one. */
struct port {
    uint16_t number;
    struct connection *idle;
    struct request *waiting;
    size_t first, count; /* Range of `waiting`, which is sized for all requests. */
};

struct load {
    struct port ports[PORTS_MAX];
    unsigned ports_count;
    struct connection *connections;
    size_t connections_count;
    struct sample *samples;
    size_t samples_count, open;
    int value_size;
    int epoll;
};

static void fail(const char *what)
{
    perror(what);
    exit(1);
}

static uint64_t now_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * NS_PER_SECOND + (uint64_t)now.tv_nsec;
}

static void connect_to(struct load *load, struct connection *connection, unsigned port)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons(load->ports[port].number),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int on = 1;

    connection->port = port;
    connection->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (connection->fd < 0 ||
        connect(connection->fd, (struct sockaddr *)&address, sizeof(address)) != 0 ||
        setsockopt(connection->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) != 0) {
        fail("connect");
    }
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = connection};
    if (epoll_ctl(load->epoll, EPOLL_CTL_ADD, connection->fd, &event) != 0) {
        fail("epoll_ctl");
    }
    connection->next_idle = load->ports[port].idle;
    load->ports[port].idle = connection;
}

static void note(struct load *load, const struct request *request, unsigned port, int ended)
{
    load->samples[load->samples_count++] = (struct sample){
        .due_ns = request->due_ns,
        .latency_us = (uint32_t)((now_ns() - request->due_ns) / 1000),
        .port = load->ports[port].number,
        .is_read = request->is_read,
        .ended = (uint8_t)ended,
    };
    load->open--;
}

static void send_request(const struct load *load, struct connection *connection,
                         const struct request *request)
{
    char text[VALUE_SIZE_MAX + 64], value[VALUE_SIZE_MAX];

    memset(value, 'v', sizeof(value));
    int size =
        request->is_read
            ? snprintf(text, sizeof(text), "*2\r\n$3\r\nGET\r\n$14\r\nkey:%010u\r\n", request->key)
            : snprintf(text, sizeof(text), "*3\r\n$3\r\nSET\r\n$14\r\nkey:%010u\r\n$%d\r\n%.*s\r\n",
                       request->key, load->value_size, load->value_size, value);
    connection->busy = true;
    connection->request = *request;
    connection->size = 0;
    if (write(connection->fd, text, (size_t)size) != size) {
        fail("write");
    }
}

/* Return whether the reply is complete: one line, followed for `$n` by n bytes and CRLF. */
static bool reply_is_whole(const struct connection *connection)
{
    const char *end = memchr(connection->reply, '\n', connection->size);

    if (end == NULL) {
        return false;
    }
    long more = connection->reply[0] == '$' ? strtol(connection->reply + 1, NULL, 10) : -1;
    size_t line = (size_t)(end - connection->reply) + 1;
    return connection->size >= line + (more >= 0 ? (size_t)more + 2 : 0);
}

static void on_readable(struct load *load, struct connection *connection)
{
    struct port *port = &load->ports[connection->port];
    ssize_t got = read(connection->fd, connection->reply + connection->size,
                       sizeof(connection->reply) - connection->size);

    if (got <= 0 || !connection->busy) { /* The node has closed it. */
        if (connection->busy) {
            note(load, &connection->request, connection->port, ENDED_LOST);
        }
        connection->busy = false;
        close(connection->fd);
        connection->fd = -1;
        return;
    }
    connection->size += (size_t)got;
    if (!reply_is_whole(connection)) {
        return;
    }
    note(load, &connection->request, connection->port,
         connection->reply[0] == '-' ? ENDED_ERROR : ENDED_OK);
    connection->busy = false;
    if (port->count > 0) {
        port->count--;
        send_request(load, connection, &port->waiting[port->first++]);
        return;
    }
    connection->next_idle = port->idle;
    port->idle = connection;
}

static void start_request(struct load *load, unsigned index, const struct request *request)
{
    struct port *port = &load->ports[index];

    load->open++;
    while (port->idle != NULL && port->idle->fd < 0) {
        port->idle = port->idle->next_idle;
    }
    if (port->idle == NULL) {
        port->waiting[port->first + port->count++] = *request;
        return;
    }
    struct connection *connection = port->idle;
    port->idle = connection->next_idle;
    send_request(load, connection, request);
}

static void set_timer(int timer, uint64_t at_ns)
{
    struct itimerspec when = {
        .it_value = {(time_t)(at_ns / NS_PER_SECOND), (long)(at_ns % NS_PER_SECOND)}};

    if (timerfd_settime(timer, TFD_TIMER_ABSTIME, &when, NULL) != 0) {
        fail("timerfd_settime");
    }
}

static volatile sig_atomic_t is_interrupted;

static void on_interrupt(int number)
{
    (void)number;
    is_interrupted = 1;
}

static void run(struct load *load, size_t total, uint64_t rate, uint32_t keys, unsigned reads)
{
    int timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    struct epoll_event events[64], tick = {.events = EPOLLIN, .data.ptr = NULL};
    uint64_t start_ns = now_ns(), end_ns = start_ns + total * NS_PER_SECOND / rate;
    size_t sent = 0;

    if (timer < 0 || epoll_ctl(load->epoll, EPOLL_CTL_ADD, timer, &tick) != 0) {
        fail("timerfd");
    }
    while (sent < total || (load->open > 0 && now_ns() < end_ns + SETTLE_S * NS_PER_SECOND)) {
        if (is_interrupted && sent < total) {
            total = sent;
            end_ns = now_ns();
            continue;
        }
        uint64_t next_ns = sent < total ? start_ns + sent * NS_PER_SECOND / rate
                                        : end_ns + SETTLE_S * NS_PER_SECOND;
        if (sent < total && next_ns <= now_ns()) {
            struct request request = {next_ns, (uint32_t)rand() % keys,
                                      (unsigned)rand() % 100 < reads};
            start_request(load, (unsigned)(sent++ % load->ports_count), &request);
            continue;
        }
        set_timer(timer, next_ns);
        int count = epoll_wait(load->epoll, events, 64, -1);
        for (int i = 0; i < count; i++) {
            if (events[i].data.ptr != NULL) {
                on_readable(load, events[i].data.ptr);
            }
        }
        if (count < 0 && errno != EINTR) {
            fail("epoll_wait");
        }
    }
}

/* Record the requests that never completed. */
static void note_open(struct load *load)
{
    for (size_t i = 0; i < load->connections_count; i++) {
        if (load->connections[i].busy) {
            note(load, &load->connections[i].request, load->connections[i].port, ENDED_LOST);
        }
    }
    for (unsigned i = 0; i < load->ports_count; i++) {
        struct port *port = &load->ports[i];
        for (; port->count > 0; port->count--) {
            note(load, &port->waiting[port->first++], i, ENDED_LOST);
        }
    }
}

int main(int argc, char **argv)
{
    struct load load = {.epoll = epoll_create1(EPOLL_CLOEXEC)};

    if (argc < 8 || argc > 7 + PORTS_MAX) {
        (void)fprintf(
            stderr, "usage: paced SECONDS RATE CONNECTIONS KEYS READ_PERCENT VALUE_SIZE PORT...\n");
        return 2;
    }
    uint64_t rate = strtoull(argv[2], NULL, 10);
    size_t total = (size_t)(strtod(argv[1], NULL) * (double)rate);
    size_t each = strtoull(argv[3], NULL, 10);
    load.ports_count = (unsigned)argc - 7;
    load.connections_count = each * load.ports_count;
    load.value_size = atoi(argv[6]);
    load.connections = calloc(load.connections_count, sizeof(struct connection));
    load.samples = calloc(total, sizeof(struct sample));
    if (rate == 0 || total == 0 || each == 0 || load.value_size < 1 ||
        load.value_size > VALUE_SIZE_MAX || load.connections == NULL || load.samples == NULL) {
        fail("paced");
    }
    for (unsigned i = 0; i < load.ports_count; i++) {
        load.ports[i].number = (uint16_t)strtoul(argv[7 + i], NULL, 10);
        load.ports[i].waiting = calloc(total, sizeof(struct request));
        for (size_t j = 0; j < each; j++) {
            connect_to(&load, &load.connections[i * each + j], i);
        }
    }
    (void)sigaction(SIGINT, &(struct sigaction){.sa_handler = on_interrupt, .sa_flags = SA_RESTART},
                    NULL);
    run(&load, total, rate, (uint32_t)strtoul(argv[4], NULL, 10),
        (unsigned)strtoul(argv[5], NULL, 10));
    note_open(&load);
    if (fwrite(load.samples, sizeof(struct sample), load.samples_count, stdout) !=
            load.samples_count ||
        fflush(stdout) != 0) {
        fail("write");
    }
    for (unsigned i = 0; i < load.ports_count; i++) {
        free(load.ports[i].waiting);
    }
    free(load.connections);
    free(load.samples);
    return 0;
}
