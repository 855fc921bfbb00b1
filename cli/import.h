/* cli/import.h - the subcommand `ringfort import`, which copies the data of another server.
 *
 * A snapshot, from a file or from the server, is verified as a whole and then loaded. With
 * --follow, the server's replication stream is applied afterwards, until SIGINT or SIGTERM. A
 * Ringfort cluster has no such stream, and is followed by cli/follower/follower.h instead. */
#pragma once

/* Run `ringfort import` and return its exit status: 0 if everything was imported, 3 if everything
 * but the reported keys was, 1 if the import did not finish, and 2 for bad usage. */
int import_main(int count, char **arguments);
