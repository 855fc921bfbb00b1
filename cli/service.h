/* cli/service.h - runs the members of a host with several instances as one service.
 *
 * The service process starts each member with its own command line plus `--instance INDEX/COUNT`,
 * from which the member derives its options (config/instances.h). It acts as the service manager of
 * the members: it receives their readiness and keep-alives, and reports the sum to systemd.
 * Its watchdog for the members runs without systemd too. It also tells them when all have caught
 * up, before which none of them passes /readyz. If the host has a password but no secret-file, the
 * service draws a secret at each start, and passes it to the members in their environment. No other
 * host can then be a member.
 *
 *     How a member ends              What the service does
 *     it has left, or was removed    continues without it, and exits with 0 after the last one
 *     the same, but it may rejoin    starts it again (node/io/departure.h)
 *     SHUTDOWN                       stops the others and exits with 0
 *     it refuses to start            stops the others and exits with 2
 *     its new cluster is dialed      stops the others and exits with 1 (node/cluster/rejoin.h)
 *     anything else                  starts it again after a delay that doubles up to 30 s; exits
 *                                    with 1 if the first member keeps failing and no other runs */
#pragma once

#include "config/options.h"

/* Replace `instances = auto` by a number, and check it against the data directory: no member with
 * data may be left out. Return OK, or ERR_INVALID with a message in `error`. */
MUST_CHECK enum err service_count_instances(struct options *options, struct buf *error);
/* Run the members of the host with `options`, which have passed instances_check, until a signal
 * stops them or the table above applies. `arguments` follow `subcommand` on the command line.
 * Return the exit status. */
int service_run(const struct options *options, const char *subcommand, int count,
                const char *const *arguments);
/* In a member's process: turn the host's options into those of the member that `instance`, the
 * value of --instance, names. Return OK, or ERR_INVALID with a message in `error`. */
MUST_CHECK enum err service_become_member(struct options *options, const char *instance,
                                          struct buf *error);
