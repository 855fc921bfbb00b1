/* config/replica_port.h - the meaning of `replica-listen auto`.
 *
 * Sentinel clients that ask for replicas need a port that reports that role. A cluster that has
 * sentinel-listen is used by Sentinel clients, so it gets such a port without a further option: for
 * example, 27379 beside 26379. The port is on the host of client-listen, because it serves the same
 * data. Pure. */
#pragma once

#include "config/options.h"

/* The values of replica-listen and advertise-replica. */
struct replica_port {
    char listen[OPTIONS_TEXT_MAX], advertise[OPTIONS_TEXT_MAX];
};

/* Return true if replica-listen is an address, and so neither auto nor off. */
bool replica_port_is_set(const struct options *options);
/* Store in `out` the addresses for which `replica-listen auto` stands. Return false, and leave
 * `out` unchanged, if the option has another value, or if auto means off. It does so
 *   - without client-listen or sentinel-listen, and if the port would exceed 65535;
 *   - if the port may be that of another listener, of any instance of this host;
 *   - if other hosts could reach the data without a password, because a firewall that protects
 *     client-listen may not know the new port;
 *   - if sentinel-listen is advertised with another port, unless advertise-replica is set, because
 *     whatever translates the ports does not know the new one either. */
bool replica_port_derive(const struct options *options, struct replica_port *out);
