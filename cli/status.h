/* cli/status.h - the subcommands that print a running node's view of the cluster. */
#pragma once

/* Run `ringfort status` and return its exit status: 0 if the node is ready and every partition has
 * a quorum, 3 if not, 1 if the node returned no status, 2 for bad usage. */
int status_main(int count, char **arguments);
/* Run `ringfort ring` and return its exit status: 0 on success, 1 on failure, 2 for bad usage. */
int ring_main(int count, char **arguments);
