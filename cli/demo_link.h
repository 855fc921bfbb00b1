/* cli/demo_link.h - the links between the nodes of a demo, which can have a delay and be cut.
 *
 * A node has no code for faults. Its peer-address-map leads its connections and datagrams to a
 * relay in the demo's process: node K (from 1) reaches 127.0.0.1:PORT at 127.0.2.K:PORT. The
 * traffic within a region passes through the relay only with --relay, because that costs CPU time.
 * The maps then also cover the peer ports of nodes that may join later, up to n9.
 *
 * The relay delays connections between regions, but not the datagrams of gossip. A cut drops the
 * datagrams, and closes the connections with their data in flight. The relay takes commands as
 * datagrams at 127.0.0.2, on the client port of the first node. */
#pragma once

#include "cli/demo_config.h"

#include <stdio.h>

/* Start the relay, if the layout needs one, in a thread that inherits the signal mask and runs
 * until the process exits. Call this at most once. Return false after printing an error. */
MUST_CHECK bool demo_link_start(const struct demo_layout *layout);
/* Write a newline and the peer-address-map of the node with this index, if any of its links is
 * relayed. */
void demo_link_print_map(const struct demo_layout *layout, unsigned node, FILE *file);

/* Send the command in arguments[0], cut or heal, to a running demo, and print its reply. Return 0
 * once it is in effect, 1 if the demo refuses it or does not answer, or 2 for bad usage. */
int demo_link_main(int count, char **arguments);
