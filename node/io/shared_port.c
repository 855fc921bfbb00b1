#include "node/io/shared_port.h"

#include "node/io/socket.h"
#include "ring/host.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

static void log_failure(struct shared_port *port, int result)
{
    log_line(port->log, LOG_ERROR, "client-listen %s cannot be opened: %s",
             port->options->host.client_listen, uv_strerror(result));
}

enum err shared_port_open(struct shared_port *port)
{
    const struct options *options = port->options;
    int result = socket_resolve_local(port->loop, options->host.client_listen, &port->address);

    if (result != 0) {
        log_failure(port, result);
        return ERR_IO;
    }
    port->lock_fd = open(options->host.data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (port->lock_fd < 0) {
        log_line(port->log, LOG_ERROR, "data-dir %s cannot be used: %s", options->host.data_dir,
                 strerror(errno));
        return ERR_IO;
    }
    port->is_open = true;
    return OK;
}

static void on_closed(uv_handle_t *handle)
{
    CONTAINER_OF((uv_tcp_t *)handle, struct shared_port, listener)->is_closing = false;
}

static void stop_listening(struct shared_port *port)
{
    if (port->is_listening) {
        port->is_listening = false;
        port->is_closing = true;
        uv_close((uv_handle_t *)&port->listener, on_closed);
    }
}

static void start_listening(struct shared_port *port)
{
    if (port->is_listening || port->is_closing) {
        return;
    }
    uv_tcp_init(&port->loop->uv, &port->listener);
    port->listener.data = port->context;
    port->is_listening = true;
    int result = socket_listen_shared(&port->listener, &port->address, port->on_accept);
    if (result != 0) {
        log_failure(port, result);
        stop_listening(port); /* The next update tries again. */
    }
}

void shared_port_update(struct shared_port *port, bool can_serve)
{
    if (!port->is_open) {
        return;
    }
    if (can_serve) {
        start_listening(port);
        (void)flock(port->lock_fd, LOCK_SH | LOCK_NB);
        return;
    }
    bool stands_in = host_is_first(port->options->node_name) &&
                     (flock(port->lock_fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK);
    (void)flock(port->lock_fd, LOCK_UN);
    if (stands_in) {
        start_listening(port);
    } else {
        stop_listening(port);
    }
}

void shared_port_close(struct shared_port *port)
{
    if (port->is_open) {
        port->is_open = false;
        stop_listening(port);
        close(port->lock_fd);
    }
}
