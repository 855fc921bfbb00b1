/* cli/join.h - the subcommands that start a node as a new member of a running cluster. */
#pragma once

/* Run `ringfort join` and return its exit status: that of `ringfort server`, or with --plan 0 on
 * success, 1 on failure and 2 for bad usage. */
int join_main(int count, char **arguments);
/* Run `ringfort replace`. The exit status is that of join_main(). */
int replace_main(int count, char **arguments);
