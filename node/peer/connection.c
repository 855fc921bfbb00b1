#include "node/peer/connection.h"

#include "config/address.h"

#include <stdio.h>
#include <string.h>

/* A loopback address does not show how clients on other machines reach this node. */
static void set_local_ip(struct connection *connection, const char *address)
{
    char host[128];
    uint16_t port;

    if (address != NULL && address_parse(address, host, &port) && !address_is_loopback(host) &&
        strlen(host) < sizeof(connection->local_ip)) {
        memcpy(connection->local_ip, host, strlen(host) + 1);
    }
}

struct connection *connection_new(struct node_env *env, const struct event_peer_open *event)
{
    struct connection *connection = mem_alloc_zero(1, sizeof(*connection));

    connection->id = event->id;
    connection->member = event->member;
    connection->dialed = event->member != MEMBER_NONE;
    connection->opened_ns = connection->received_ns = env->now.ns;
    set_local_ip(connection, event->local_address);
    buf_init(&connection->hello, SIZE_MAX);
    buf_init(&connection->in, CONNECTION_HANDSHAKE_FRAME_MAX);
    buf_init(&connection->out, SIZE_MAX);
    buf_init(&connection->fragments, SIZE_MAX);
    window_init(&connection->window, &env->options);
    buf_init(&connection->backlog, SIZE_MAX);
    (void)snprintf(connection->address, sizeof(connection->address), "%s",
                   event->address != NULL ? event->address : "?");
    return connection;
}

void connection_free(struct connection *connection)
{
    buf_release(&connection->in);
    buf_release(&connection->out);
    buf_release(&connection->fragments);
    window_release(&connection->window);
    buf_release(&connection->backlog);
    buf_release(&connection->hello);
    mem_free(connection);
}

void connection_greet(struct connection *connection, uint16_t member, const struct control *hello)
{
    ASSERT(connection->state == CONNECTION_OPENED);
    ASSERT(!connection->dialed || member == connection->member);
    connection->state = CONNECTION_GREETED;
    connection->member = member;
    control_encode(hello, &connection->hello);
}

void connection_identify(struct connection *connection, uint64_t run_id, struct bytes peer_address)
{
    ASSERT(connection->state == CONNECTION_GREETED);
    connection->run_id = run_id;
    (void)snprintf(connection->peer_address, sizeof(connection->peer_address), "%.*s",
                   (int)peer_address.size, peer_address.data);
}

void connection_move(struct connection *connection, enum connection_state state,
                     size_t frame_size_max)
{
    ASSERT(connection->member != MEMBER_NONE);
    ASSERT(connection->state >= CONNECTION_GREETED);
    ASSERT(state > connection->state);
    connection->state = state;
    connection->in.size_max = frame_size_max;
    buf_release(&connection->hello);
}

void connection_send_backlog(struct connection *connection)
{
    if (connection->backlog.size > 0) {
        buf_put_bytes(&connection->out, buf_bytes(&connection->backlog));
        buf_release(&connection->backlog);
    }
}

void connection_set_blocked(struct connection *connection, bool blocked)
{
    connection->blocked = blocked || connection->has_overflowed;
    if (!connection->blocked) {
        connection_send_backlog(connection);
    }
}
