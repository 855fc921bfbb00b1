/* tests/bench/delay_link.c - a relay that delays TCP streams by a fraction of a millisecond.
 *
 *     delay_link MICROSECONDS PORT...
 *
 * A connection to 127.0.0.2:PORT leads to 127.0.0.1:PORT, with the delay in each direction. A
 * datagram between two of the ports passes at once. The relay prints a line when it listens. That
 * of the demo (cli/demo_link.h) cannot be used, because libuv's timers count whole milliseconds. */
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include "base/time_units.h"

enum {
    FDS_MAX = 1024,
    CHUNKS_MAX = 1024,
    CHUNK_SIZE = 16384,
    SERVER_ADDRESS = INADDR_LOOPBACK,
    RELAY_ADDRESS = INADDR_LOOPBACK + 1,
};

enum role { ROLE_NONE, ROLE_LISTENER, ROLE_DATAGRAMS, ROLE_STREAM };

static struct endpoint {
    enum role role;
    uint16_t port;
    int other;      /* The second socket of a stream. */
    bool has_ended; /* Nothing more is written to this socket. */
} endpoints[FDS_MAX];

/* The data in flight, in a ring. The delay is constant, so the oldest chunk is due first. */
static struct chunk {
    uint64_t due_ns;
    int to;
    size_t size; /* 0 ends the stream. */
    char data[CHUNK_SIZE];
} chunks[CHUNKS_MAX];
static size_t chunks_first, chunks_count;

static int poller;
static uint64_t delay_ns;

static void require(bool condition, const char *what)
{
    if (!condition) {
        perror(what);
        exit(1);
    }
}

static uint64_t now_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * NS_PER_SECOND + (uint64_t)now.tv_nsec;
}

static struct sockaddr_in address_of(uint32_t host, uint16_t port)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(host)};
}

static void watch(int fd, struct endpoint endpoint)
{
    require(fd >= 0 && fd < FDS_MAX, "delay_link: opening a socket");
    endpoints[fd] = endpoint;
    if (endpoint.role == ROLE_STREAM) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    }
    struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};
    require(epoll_ctl(poller, EPOLL_CTL_ADD, fd, &event) == 0, "delay_link: epoll_ctl");
}

static void open_port(uint16_t port, enum role role)
{
    struct sockaddr_in address = address_of(RELAY_ADDRESS, port);
    int fd = socket(AF_INET, role == ROLE_LISTENER ? SOCK_STREAM : SOCK_DGRAM, 0);

    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    require(bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0, "delay_link: bind");
    require(role != ROLE_LISTENER || listen(fd, SOMAXCONN) == 0, "delay_link: listen");
    watch(fd, (struct endpoint){.role = role, .port = port});
}

static void on_connection(int listener)
{
    struct sockaddr_in address = address_of(SERVER_ADDRESS, endpoints[listener].port);
    int client = accept(listener, NULL, NULL), server = socket(AF_INET, SOCK_STREAM, 0);

    if (client < 0 || connect(server, (struct sockaddr *)&address, sizeof(address)) != 0) {
        close(client);
        close(server);
        return;
    }
    watch(client, (struct endpoint){.role = ROLE_STREAM, .other = server});
    watch(server, (struct endpoint){.role = ROLE_STREAM, .other = client});
}

/* The datagram leaves through its sender's port of the relay, to which the receiver replies. */
static void on_datagram(int fd)
{
    char data[CHUNK_SIZE];
    struct sockaddr_in from = {0}, to = address_of(SERVER_ADDRESS, endpoints[fd].port);
    ssize_t size =
        recvfrom(fd, data, sizeof(data), 0, (struct sockaddr *)&from, &(socklen_t){sizeof(from)});

    for (int out = 0; out < FDS_MAX && size > 0; out++) {
        if (endpoints[out].role == ROLE_DATAGRAMS && endpoints[out].port == ntohs(from.sin_port)) {
            (void)sendto(out, data, (size_t)size, 0, (struct sockaddr *)&to, sizeof(to));
        }
    }
}

static void on_data(int fd)
{
    struct chunk *chunk = &chunks[(chunks_first + chunks_count++) % CHUNKS_MAX];
    ssize_t size = read(fd, chunk->data, sizeof(chunk->data));

    chunk->due_ns = now_ns() + delay_ns;
    chunk->to = endpoints[fd].other;
    chunk->size = size > 0 ? (size_t)size : 0;
    if (size <= 0) {
        (void)epoll_ctl(poller, EPOLL_CTL_DEL, fd, NULL);
    }
}

/* The sockets block, so a receiver that does not read holds up the whole relay. */
static void deliver(const struct chunk *chunk)
{
    struct endpoint *to = &endpoints[chunk->to];

    if (chunk->size > 0) {
        (void)send(chunk->to, chunk->data, chunk->size, MSG_NOSIGNAL);
        return;
    }
    to->has_ended = true;
    (void)shutdown(chunk->to, SHUT_WR);
    if (endpoints[to->other].has_ended) {
        close(to->other);
        close(chunk->to);
    }
}

/* Wait for one event, or until the oldest chunk is due. While the ring is full, nothing is read. */
static void handle_event(void)
{
    uint64_t began_ns = now_ns();
    uint64_t due_ns = chunks_count > 0 ? chunks[chunks_first].due_ns : began_ns + NS_PER_SECOND;
    uint64_t left_ns = due_ns > began_ns ? due_ns - began_ns : 0;
    struct timespec timeout = {(time_t)(left_ns / NS_PER_SECOND), (long)(left_ns % NS_PER_SECOND)};
    struct epoll_event event;

    if (left_ns == 0) {
        deliver(&chunks[chunks_first]);
        chunks_first = (chunks_first + 1) % CHUNKS_MAX;
        chunks_count--;
    } else if (chunks_count == CHUNKS_MAX) {
        nanosleep(&timeout, NULL);
    } else if (epoll_pwait2(poller, &event, 1, &timeout, NULL) == 1) {
        enum role role = endpoints[event.data.fd].role;
        if (role == ROLE_LISTENER) {
            on_connection(event.data.fd);
        } else if (role == ROLE_DATAGRAMS) {
            on_datagram(event.data.fd);
        } else {
            on_data(event.data.fd);
        }
    }
}

int main(int count, char **arguments)
{
    if (count < 3) {
        (void)fputs("usage: delay_link MICROSECONDS PORT...\n", stderr);
        return 2;
    }
    delay_ns = strtoull(arguments[1], NULL, 10) * NS_PER_US;
    poller = epoll_create1(0);
    (void)prctl(PR_SET_TIMERSLACK, 1);
    for (int i = 2; i < count; i++) {
        uint16_t port = (uint16_t)strtol(arguments[i], NULL, 10);
        open_port(port, ROLE_LISTENER);
        open_port(port, ROLE_DATAGRAMS);
    }
    require(puts("listening") >= 0 && fflush(stdout) == 0, "delay_link: writing");
    for (;;) {
        handle_event();
    }
}
