/* cli/demo.h - the subcommand `ringfort demo`: a local cluster with one process per node.
 *
 * DIR/nK holds the configuration, log and data of node K. The demo starts the nodes, waits until
 * they serve, prints commands to try, and reports every node that exits. The nodes run this same
 * executable and receive SIGTERM when the demo exits or is killed. */
#pragma once

/* Run `ringfort demo` and return its exit status: 0 after a signal, 1 if the nodes did not start or
 * have all exited, 2 for bad usage. */
int demo_main(int count, char **arguments);
