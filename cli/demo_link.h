/* cli/demo_link.h - the link between the regions of a demo, which has a delay and can be cut.
 *
 * A node has no code for faults. Its peer-address-map leads the connections and datagrams for other
 * regions to a relay in the demo's process: the nodes of region R (from 0) reach 127.0.0.1:PORT at
 * 127.0.0.(2 + R):PORT. The traffic within a region does not pass through the relay.
 *
 * The relay delays connections, but not the datagrams of gossip. A cut drops the datagrams, and
 * closes the connections with their data in flight. The relay takes commands as datagrams at
 * 127.0.0.2, on the client port of the first node. */
#pragma once

#include "cli/demo_config.h"

#include <stdio.h>

/* Start the relay in a thread that inherits the signal mask, and runs until the process exits. Call
 * this at most once. Return false after printing an error. */
MUST_CHECK bool demo_link_start(const struct demo_layout *layout);
/* Write a newline and the peer-address-map of the node with this index, if there are several
 * regions. */
void demo_link_print_map(const struct demo_layout *layout, unsigned node, FILE *file);

/* Send the command in arguments[0], cut or heal, to a running demo, and print its reply. Return 0
 * once it is in effect, 1 if the demo refuses it or does not answer, or 2 for bad usage. */
int demo_link_main(int count, char **arguments);
