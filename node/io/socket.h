/* node/io/socket.h - resolves and binds listening addresses.
 *
 * An address is host:port. A name lookup blocks, so these functions are meant for startup. */
#pragma once

#include "node/io/loop.h"

/* Resolve `address` to the first result that belongs to this host. Return 0 or a libuv error. */
int socket_resolve_local(struct loop *loop, const char *address, struct sockaddr_storage *out);
/* Return whether `address` can be bound for both TCP and UDP. */
bool socket_is_free(struct loop *loop, const char *address);
/* Bind `listener` to `address` and start listening. Return 0 or a libuv error. */
int socket_listen(struct loop *loop, uv_tcp_t *listener, const char *address,
                  uv_connection_cb on_accept);
