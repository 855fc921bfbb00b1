#include "node/io/udp.h"

#include "config/address.h"
#include "node/io/socket.h"
#include "node/tls/psk.h"

#include <stdio.h>
#include <string.h>

static void address_text(const struct sockaddr *address, char text[80])
{
    char host[64] = "?";

    (void)uv_ip_name(address, host, sizeof(host));
    if (address->sa_family == AF_INET6) {
        snprintf(text, 80, "[%s]:%u", host,
                 ntohs(((const struct sockaddr_in6 *)address)->sin6_port));
    } else {
        snprintf(text, 80, "%s:%u", host, ntohs(((const struct sockaddr_in *)address)->sin_port));
    }
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *out)
{
    struct udp *udp = handle->data;

    (void)suggested;
    *out = uv_buf_init((char *)udp->buffer, sizeof(udp->buffer));
}

static void on_datagram(uv_udp_t *handle, ssize_t size, const uv_buf_t *buffer,
                        const struct sockaddr *from, unsigned flags)
{
    struct udp *udp = handle->data;
    uint8_t plaintext[UDP_SIZE_MAX];
    char address[80];

    if (size <= 0 || from == NULL || (flags & UV_UDP_PARTIAL) != 0) {
        return; /* No datagram, a transient error, or a truncated datagram. */
    }
    struct bytes bytes = {(const uint8_t *)buffer->base, (size_t)size};
    if (udp->options->secret_size > 0) {
        bytes = psk_open_datagram(udp->options, bytes, plaintext);
    }
    address_text(from, address);
    /* The core counts the empty datagram that stands for a forged one as refused. */
    struct event event = {.type = EVENT_PEER_UDP, .peer_udp = {.address = address, .bytes = bytes}};
    loop_event(udp->loop, &event);
}

void udp_init(struct udp *udp, struct loop *loop, struct log *log, const struct options *options,
              struct resolver *resolver)
{
    memset(udp, 0, sizeof(*udp));
    udp->loop = loop;
    udp->log = log;
    udp->options = options;
    udp->resolver = resolver;
}

enum err udp_listen(struct udp *udp, const char *address)
{
    struct sockaddr_storage found;

    uv_udp_init(&udp->loop->uv, &udp->socket);
    udp->socket.data = udp;
    udp->is_open = true;
    int result = socket_resolve_local(udp->loop, address, &found);
    if (result == 0) {
        result = uv_udp_bind(&udp->socket, (const struct sockaddr *)&found, 0);
    }
    if (result == 0) {
        result = uv_udp_recv_start(&udp->socket, on_alloc, on_datagram);
    }
    if (result != 0) {
        log_line(udp->log, LOG_ERROR, "peer-listen %s cannot be opened for UDP: %s", address,
                 uv_strerror(result));
        return ERR_IO;
    }
    return OK;
}

void udp_send(struct udp *udp, const char *address, struct bytes bytes)
{
    uint8_t sealed[UDP_SIZE_MAX];
    char mapped[OPTIONS_TEXT_MAX];
    struct resolved found;

    if (!udp->is_open) {
        return;
    }
    ASSERT(bytes.size + PSK_DATAGRAM_OVERHEAD <= sizeof(sealed));
    if (udp->options->secret_size > 0) {
        bytes = psk_seal_datagram(udp->options, bytes, sealed);
    }
    uv_buf_t buffer = uv_buf_init((char *)bytes.data, (unsigned)bytes.size);
    (void)address_map(udp->options->peer_address_map, address, mapped);
    resolver_find(udp->resolver, mapped, RESOLVER_SEND, &found);
    for (unsigned i = 0; i < found.count; i++) {
        (void)uv_udp_try_send(&udp->socket, &buffer, 1,
                              (const struct sockaddr *)&found.addresses[i]);
    }
}

void udp_close(struct udp *udp)
{
    if (udp->is_open) {
        udp->is_open = false;
        uv_close((uv_handle_t *)&udp->socket, NULL);
    }
}
