/* node/io/loopback.h - finds the loopback addresses that a node would advertise to other machines.
 *
 * On another machine, a loopback address leads to that machine. The usual causes are the default of
 * peer-listen, and Debian's /etc/hosts, which gives the machine's own name the address 127.0.1.1.
 *
 * Two configurations are deliberate. A listener for clients whose own address is written as a
 * loopback address serves the applications on its machine. A node with peer-address-map reaches its
 * peers through tunnels, so its addresses say nothing about machines.
 *
 * The functions resolve host names, which blocks. */
#pragma once

#include "config/options.h"

enum { LOOPBACK_TEXT_SIZE = 768 };

struct loopback {
    char text[LOOPBACK_TEXT_SIZE]; /* The option, its value and the remedy. */
    bool is_host_name;             /* The value does not look like a loopback address. */
};

/* Return whether the node has an address that is useless to other machines, and describe the first
 * one in `out`. Without `resolves_advertised`, the host names in advertise-* options pass. */
bool loopback_find(const struct options *options, bool resolves_advertised, struct loopback *out);
/* Return whether `address`, a host:port, is known to be on another machine. */
bool loopback_is_other_machine(const char *address);
