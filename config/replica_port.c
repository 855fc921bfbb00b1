#include "config/replica_port.h"

#include "config/address.h"

#include <stdio.h>
#include <string.h>

enum { SENTINEL_DISTANCE = 1000 };

bool replica_port_is_set(const struct options *options)
{
    return options->replica_listen[0] != '\0' && strcmp(options->replica_listen, "auto") != 0;
}

/* Write the host of `address`, which must be valid, with another port. */
static void with_port(const char *address, unsigned port, char out[OPTIONS_TEXT_MAX])
{
    const char *colon = strrchr(address, ':');

    ASSERT(colon != NULL);
    snprintf(out, OPTIONS_TEXT_MAX, "%.*s:%u", (int)(colon - address), address, port);
}

static bool is_translated(const struct options *options, uint16_t sentinel_port)
{
    char host[128];
    uint16_t port;

    return address_parse(options->advertise_sentinel, host, &port) && port != sentinel_port;
}

/* A node without peers opens this port only when another node joins it. */
static bool is_peer_port(const struct options *options, unsigned port)
{
    char host[128];
    uint16_t peer_port;

    return address_parse(options->peer_listen, host, &peer_port) && peer_port == port;
}

bool replica_port_derive(const struct options *options, struct replica_port *out)
{
    char client_host[128], sentinel_host[128];
    uint16_t client_port, sentinel_port;

    if (strcmp(options->replica_listen, "auto") != 0 ||
        !address_parse(options->client_listen, client_host, &client_port) ||
        !address_parse(options->sentinel_listen, sentinel_host, &sentinel_port) ||
        sentinel_port > UINT16_MAX - SENTINEL_DISTANCE) {
        return false;
    }
    if (!address_is_loopback(client_host) && !options_has_password(options)) {
        return false;
    }
    if (is_translated(options, sentinel_port) && options->advertise_replica[0] == '\0') {
        return false;
    }
    unsigned port = (unsigned)sentinel_port + SENTINEL_DISTANCE;
    if (is_peer_port(options, port)) {
        return false;
    }
    with_port(options->client_listen, port, out->listen);
    memcpy(out->advertise, options->advertise_replica, sizeof(out->advertise));
    if (out->advertise[0] == '\0' && options->advertise_client[0] != '\0') {
        with_port(options->advertise_client, port, out->advertise);
    }
    return true;
}
