/* cli/bench.h - the subcommand `ringfort bench`, a load generator for any cluster or Redis
 * server. cli/bench/ generates and measures the load. */
#pragma once

/* Run `ringfort bench` and return its exit status: 0 if every request succeeded, 1 if not or on
 * failure, 2 for bad usage. */
int bench_main(int count, char **arguments);
