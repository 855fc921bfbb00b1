/* cli/server.h - the subcommand `ringfort server`, which runs one node. */
#pragma once

#include "config/options.h"

/* Run `ringfort server` and return its exit status: 0 after a graceful shutdown, 1 if the node
 * could not start, 2 for bad options. */
int server_main(int count, char **arguments);
/* Fill `options` from the defaults, the files given with -c and the other arguments. Return false
 * after printing an error that names `subcommand`. */
MUST_CHECK bool server_load_options(const char *subcommand, struct options *options, int count,
                                    char **arguments);
