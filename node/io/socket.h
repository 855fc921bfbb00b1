/* node/io/socket.h - resolves, binds and formats socket addresses.
 *
 * An address is host:port. A name lookup blocks, so the functions that take one are meant for
 * startup. */
#pragma once

#include "node/io/tcp_stream.h"

/* Where an address leads from this machine. */
enum socket_place {
    SOCKET_UNRESOLVED,
    SOCKET_LOOPBACK, /* Or a wildcard address, which leads to the same place when it is dialed. */
    SOCKET_THIS_MACHINE,
    SOCKET_OTHER_MACHINE,
};

/* Resolve `address` like socket_resolve_local, and return where it leads. `numeric` receives the
 * result as by socket_address_text, or "". */
enum socket_place socket_place_of(const char *address, char numeric[64]);
/* Resolve `address` to the first result that belongs to this host. Return 0 or a libuv error. */
int socket_resolve_local(struct loop *loop, const char *address, struct sockaddr_storage *out);
/* Return whether `address` can be bound for both TCP and UDP. */
bool socket_is_free(struct loop *loop, const char *address);
/* Bind `listener` to `address` and start listening. Return 0 or a libuv error. */
int socket_listen(struct loop *loop, uv_tcp_t *listener, const char *address,
                  uv_connection_cb on_accept);
/* Like socket_listen, on a port on which other processes of this user may listen too. */
int socket_listen_shared(uv_tcp_t *listener, const struct sockaddr_storage *address,
                         uv_connection_cb on_accept);
/* Check that a TCP listener could have `address` to itself. Return 0 or a libuv error. */
int socket_try_listen(const char *address);
/* Return the time since a TCP socket has received its last packet, in ns. If the other side has
 * closed the connection, that is the age of the close. Return `unknown_ns` if it is unknown. */
uint64_t socket_silent_ns(int fd, uint64_t unknown_ns);
/* Return the time since a TCP socket has received its last data, in ns, or 0 if it is unknown. */
uint64_t socket_idle_ns(int fd);
/* Return whether a socket has unread input. */
bool socket_has_input(int fd);
/* Return whether a TCP socket has sent no data since the last pause of the process ended, and is
 * older than that. For a new connection, this means that it has waited through a part of the pause.
 * Return false if its age is unknown, as for another socket. */
bool socket_predates_resume(const struct loop *loop, int fd);
/* Write an IP address and its port. An IPv4-mapped address is shown as IPv4. */
void socket_address_text(const struct sockaddr *address, char text[64]);
/* Write the remote address, such as "127.0.0.1:51234" or "[::1]:51234", or "unknown". */
void socket_remote_address(const struct tcp_stream *stream, char text[64]);
/* Write the local address in the format of socket_remote_address(). */
void socket_local_address(const struct tcp_stream *stream, char text[64]);
