/* cli/target.h - the running node that a subcommand talks to, and the flags that select it.
 *
 * main() handles the flags for TLS and for logging in before any subcommand runs. A subcommand then
 * calls target_parse() for -h and -p, and sees only its own arguments afterwards. */
#pragma once

#include "node/io/redis_client.h"

enum { TARGET_DEFAULT_PORT = 6379 };

struct target {
    const char *subcommand; /* Its name, for error messages. */
    const char *host;
    int port;
    struct redis_client_options options;
};

/* Remove --tls, --cacert, --cert, --key, --sni, --insecure, --user and --password-file from the
 * arguments, and set the environment variable for which each stands (redis_client.h). Only the
 * first --key is taken, and only together with --cert, because `repair` has a --key of its own.
 * Return false after printing an error. */
MUST_CHECK bool target_take_flags(const char *subcommand, int *count, char **arguments);
/* Remove -h HOST and -p PORT from the arguments, and fill in `target`, which borrows them and
 * `subcommand`. The default is 127.0.0.1:6379. Return false after printing an error. */
MUST_CHECK bool target_parse(struct target *target, const char *subcommand, int *count,
                             char **arguments);
/* Connect and log in. The caller frees the connection. Return NULL after printing an error. To
 * reach another member, change the host and port in a copy of the target. */
struct redis_client *target_connect(const struct target *target);
/* Connect and log in like target_connect(), but print nothing and never return NULL: the caller
 * checks redis_client_error(). */
struct redis_client *target_try_connect(const struct target *target);
/* Return whether the node answers a PING, even with an error or by refusing the certificate or the
 * password. Prints nothing. */
bool target_is_up(const struct target *target);
