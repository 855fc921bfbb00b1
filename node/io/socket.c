#include "node/io/socket.h"

#include "base/time_units.h"
#include "config/address.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

enum { LISTEN_BACKLOG = 1024 };

/* Return whether the address belongs to this host, even if its port is in use. */
static bool is_local(const struct addrinfo *address)
{
    int fd = socket(address->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);

    if (fd < 0) {
        return false;
    }
    bool is = bind(fd, address->ai_addr, address->ai_addrlen) == 0 || errno == EADDRINUSE;
    (void)close(fd);
    return is;
}

static int resolve_local(uv_loop_t *uv, const char *address, struct sockaddr_storage *out)
{
    char host[128];
    char service[8];
    uint16_t port;
    if (!address_parse(address, host, &port)) {
        return UV_EINVAL;
    }
    snprintf(service, sizeof(service), "%u", port);
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    uv_getaddrinfo_t resolve;
    int result = uv_getaddrinfo(uv, &resolve, NULL, host, service, &hints);
    if (result == 0) {
        const struct addrinfo *found = resolve.addrinfo;
        while (found->ai_next != NULL && !is_local(found)) {
            found = found->ai_next;
        }
        memcpy(out, found->ai_addr, found->ai_addrlen);
        uv_freeaddrinfo(resolve.addrinfo);
    }
    return result;
}

int socket_resolve_local(struct loop *loop, const char *address, struct sockaddr_storage *out)
{
    return resolve_local(&loop->uv, address, out);
}

/* Return 0 or a libuv error. */
static int try_bind(const struct sockaddr_storage *address, int type)
{
    static const int on = 1;
    bool is_v6 = address->ss_family == AF_INET6;
    socklen_t size = is_v6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
    int fd = socket(address->ss_family, type | SOCK_CLOEXEC, 0);

    if (fd < 0) {
        return uv_translate_sys_error(errno);
    }
    if (type == SOCK_STREAM) { /* As libuv does. */
        (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    }
    bool can = bind(fd, (const struct sockaddr *)address, size) == 0 &&
               (type != SOCK_STREAM || listen(fd, 1) == 0);
    int result = can ? 0 : uv_translate_sys_error(errno);
    (void)close(fd);
    return result;
}

bool socket_is_free(struct loop *loop, const char *address)
{
    struct sockaddr_storage found;

    return socket_resolve_local(loop, address, &found) == 0 && try_bind(&found, SOCK_STREAM) == 0 &&
           try_bind(&found, SOCK_DGRAM) == 0;
}

int socket_listen(struct loop *loop, uv_tcp_t *listener, const char *address,
                  uv_connection_cb on_accept)
{
    struct sockaddr_storage found;
    int result = socket_resolve_local(loop, address, &found);
    if (result == 0) {
        result = uv_tcp_bind(listener, (const struct sockaddr *)&found, 0);
    }
    return result != 0 ? result : uv_listen((uv_stream_t *)listener, LISTEN_BACKLOG, on_accept);
}

int socket_listen_shared(uv_tcp_t *listener, const struct sockaddr_storage *address,
                         uv_connection_cb on_accept)
{
    static const int on = 1;
    int fd = socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd < 0) {
        return uv_translate_sys_error(errno);
    }
    int result = setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof(on)) == 0
                     ? uv_tcp_open(listener, fd)
                     : uv_translate_sys_error(errno);
    if (result != 0) {
        (void)close(fd);
        return result;
    }
    result = uv_tcp_bind(listener, (const struct sockaddr *)address, 0);
    return result != 0 ? result : uv_listen((uv_stream_t *)listener, LISTEN_BACKLOG, on_accept);
}

static int resolve_without_loop(const char *address, struct sockaddr_storage *out)
{
    uv_loop_t uv;
    int result = uv_loop_init(&uv);

    if (result == 0) {
        result = resolve_local(&uv, address, out);
        (void)uv_loop_close(&uv);
    }
    return result;
}

int socket_try_listen(const char *address)
{
    struct sockaddr_storage found;
    int result = resolve_without_loop(address, &found);

    return result != 0 ? result : try_bind(&found, SOCK_STREAM);
}

enum socket_place socket_place_of(const char *address, char numeric[64])
{
    struct sockaddr_storage found;
    char host[128];
    uint16_t port;

    numeric[0] = '\0';
    if (resolve_without_loop(address, &found) != 0) {
        return SOCKET_UNRESOLVED;
    }
    socket_address_text((const struct sockaddr *)&found, numeric);
    if (address_parse(numeric, host, &port) &&
        (address_is_loopback(host) || address_is_wildcard(host))) {
        return SOCKET_LOOPBACK;
    }
    /* Port 0 needs no privilege, and cannot disturb a running node. */
    if (found.ss_family == AF_INET6) {
        ((struct sockaddr_in6 *)&found)->sin6_port = 0;
    } else {
        ((struct sockaddr_in *)&found)->sin_port = 0;
    }
    return try_bind(&found, SOCK_DGRAM) == 0 ? SOCKET_THIS_MACHINE : SOCKET_OTHER_MACHINE;
}

/* Return false unless the times in `info` are set. An emulator may fill only its first bytes. */
static bool get_tcp_info(int fd, struct tcp_info *info)
{
    socklen_t size = sizeof(*info);

    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, info, &size) == 0 &&
           size >= offsetof(struct tcp_info, tcpi_last_ack_recv) + sizeof(info->tcpi_last_ack_recv);
}

uint64_t socket_silent_ns(int fd, uint64_t unknown_ns)
{
    struct tcp_info info;

    if (!get_tcp_info(fd, &info)) {
        return unknown_ns;
    }
    return MIN(info.tcpi_last_ack_recv, info.tcpi_last_data_recv) * NS_PER_MS;
}

uint64_t socket_idle_ns(int fd)
{
    struct tcp_info info;

    return get_tcp_info(fd, &info) ? info.tcpi_last_data_recv * NS_PER_MS : 0;
}

bool socket_has_input(int fd)
{
    int size = 0;

    return ioctl(fd, FIONREAD, &size) == 0 && size > 0;
}

bool socket_predates_resume(const struct loop *loop, int fd)
{
    enum { TICK_MS = 10 }; /* The kernel's times can be too long by one of its ticks. */
    struct tcp_info info;

    return loop->resumed_ns != 0 && get_tcp_info(fd, &info) &&
           info.tcpi_last_data_sent > (uv_hrtime() - loop->resumed_ns) / NS_PER_MS + TICK_MS;
}

void socket_address_text(const struct sockaddr *address, char text[64])
{
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)address;
    const struct sockaddr_in *v4 = (const struct sockaddr_in *)address;
    char host[48];

    if (address->sa_family != AF_INET6) {
        uv_ip4_name(v4, host, sizeof(host));
        snprintf(text, 64, "%s:%u", host, ntohs(v4->sin_port));
        return;
    }
    uv_ip6_name(v6, host, sizeof(host));
    bool is_v4 = IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr);
    snprintf(text, 64, is_v4 ? "%s:%u" : "[%s]:%u", host + (is_v4 ? strlen("::ffff:") : 0),
             ntohs(v6->sin6_port));
}

void socket_remote_address(const struct tcp_stream *stream, char text[64])
{
    struct sockaddr_storage address;
    int size = sizeof(address);

    snprintf(text, 64, "%s", "unknown");
    if (uv_tcp_getpeername(&stream->tcp, (struct sockaddr *)&address, &size) == 0) {
        socket_address_text((const struct sockaddr *)&address, text);
    }
}

void socket_local_address(const struct tcp_stream *stream, char text[64])
{
    struct sockaddr_storage address;
    int size = sizeof(address);

    snprintf(text, 64, "%s", "unknown");
    if (uv_tcp_getsockname(&stream->tcp, (struct sockaddr *)&address, &size) == 0) {
        socket_address_text((const struct sockaddr *)&address, text);
    }
}
