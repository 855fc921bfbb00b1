/* cli/server.h - the subcommands that run one node. */
#pragma once

/* Run `ringfort server` and return its exit status: 0 after a graceful shutdown, 1 if the node
 * could not start, 2 for bad options. With --check, it is 0 or 2. */
int server_main(int count, char **arguments);
/* Run `ringfort join` and return its exit status: that of `ringfort server`, or with --plan 0 on
 * success, 1 on failure and 2 for bad usage. */
int join_main(int count, char **arguments);
/* Run `ringfort replace`. The exit status is that of join_main(). */
int replace_main(int count, char **arguments);
