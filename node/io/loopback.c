#include "node/io/loopback.h"

#include "config/address.h"
#include "node/io/socket.h"

#include <stdio.h>

/* Return whether the host of `address` is a name other than localhost. */
static bool has_host_name(const char *address)
{
    char host[128];
    uint16_t port;

    return address_parse(address, host, &port) && address_is_hostname(host) &&
           !address_is_loopback(host);
}

/* Return whether the option `key` leads to a loopback address, and describe that in `out`. */
static bool describe(const char *key, const char *address, struct loopback *out)
{
    char numeric[64];

    if (socket_place_of(address, numeric) != SOCKET_LOOPBACK) {
        return false;
    }
    out->is_host_name = has_host_name(address);
    if (out->is_host_name) {
        snprintf(out->text, sizeof(out->text),
                 "%s %s resolves to the loopback address %s, which other machines cannot reach: "
                 "set %s to this machine's IP address, or correct its name in /etc/hosts",
                 key, address, numeric, key);
    } else {
        snprintf(out->text, sizeof(out->text),
                 "%s %s is a loopback address, which other machines cannot reach: set %s to this "
                 "machine's IP address",
                 key, address, key);
    }
    return true;
}

bool loopback_find(const struct options *options, bool resolves_advertised, struct loopback *out)
{
    const struct listener {
        const char *key, *listen, *advertise_key, *advertise;
    } listeners[] = {
        {"peer-listen", options->peer_listen, "advertise-peer", options->advertise_peer},
        {"client-listen", options->client_listen, "advertise-client", options->advertise_client},
        {"cluster-listen", options->cluster_listen, "advertise-cluster",
         options->advertise_cluster},
        {"sentinel-listen", options->sentinel_listen, "advertise-sentinel",
         options->advertise_sentinel},
        {"replica-listen", options->replica_listen, "advertise-replica",
         options->advertise_replica},
    };

    if (options->peer_address_map[0] != '\0') {
        return false;
    }
    for (const struct listener *it = listeners; it < listeners + ARRAY_COUNT(listeners); it++) {
        bool is_for_peers = it->listen == options->peer_listen;
        if (it->listen[0] == '\0' || (!is_for_peers && address_has_loopback_host(it->listen))) {
            continue;
        }
        /* A proxy may pass the advertised address on to a loopback listener. A host name, however,
         * is meant to be reached directly. */
        if ((it->advertise[0] == '\0' || has_host_name(it->listen)) &&
            describe(it->key, it->listen, out)) {
            return true;
        }
        if ((resolves_advertised || !has_host_name(it->advertise)) &&
            describe(it->advertise_key, it->advertise, out)) {
            return true;
        }
    }
    return false;
}

bool loopback_is_other_machine(const char *address)
{
    char numeric[64];

    return socket_place_of(address, numeric) == SOCKET_OTHER_MACHINE;
}
