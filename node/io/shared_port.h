/* node/io/shared_port.h - the client port that the members of a host share.
 *
 * Each member that can serve has its own listening socket on the port, and the kernel spreads new
 * connections over them (SO_REUSEPORT). While no member can serve, the first one listens, so that
 * clients and `ringfort status` learn why. A serving member holds a shared lock on the host's data
 * directory, which the kernel releases if the member dies. */
#pragma once

#include "node/io/log.h"
#include "node/io/loop.h"

/* Zero is the closed state. */
struct shared_port {
    struct loop *loop;
    struct log *log;
    const struct options *options;
    struct sockaddr_storage address;
    uv_tcp_t listener;
    uv_connection_cb on_accept;
    void *context; /* The `data` of the handle that `on_accept` receives. */
    int lock_fd;
    bool is_open, is_listening, is_closing;
};

/* Prepare to listen on options->host.client_listen, once the pointers and `on_accept` are set.
 * Return OK, or ERR_IO after logging an error. */
MUST_CHECK enum err shared_port_open(struct shared_port *port);
/* Start or stop listening. Call it periodically, because it also depends on the other members. It
 * does nothing if the port is closed. */
void shared_port_update(struct shared_port *port, bool can_serve);
/* Stop listening for good. The loop must run again before the memory is released. */
void shared_port_close(struct shared_port *port);
