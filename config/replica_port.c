#include "config/replica_port.h"

#include "config/address.h"
#include "config/instances.h"

#include <stdio.h>
#include <stdlib.h>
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

/* Return true if a listener of this node, or of another instance of its host, may have `port`. That
 * listener need not be open yet: the instances start in any order, and a node without peers opens
 * peer-listen only when another node joins it. */
static bool is_configured(const struct options *options, unsigned port)
{
    struct instances_ports listeners[INSTANCES_LISTENERS_COUNT];
    char host[128];
    uint16_t own_port;

    instances_list_ports(options, listeners);
    for (unsigned i = 0; i < INSTANCES_LISTENERS_COUNT; i++) {
        int count = options->instances > 1 ? (int)listeners[i].count : 1;
        if (address_parse(listeners[i].address, host, &own_port) &&
            abs((int)port - own_port) < count) {
            return true;
        }
    }
    return false;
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
    if (is_configured(options, port)) {
        return false;
    }
    with_port(options->client_listen, port, out->listen);
    memcpy(out->advertise, options->advertise_replica, sizeof(out->advertise));
    if (out->advertise[0] == '\0' && options->advertise_client[0] != '\0') {
        with_port(options->advertise_client, port, out->advertise);
    }
    return true;
}
