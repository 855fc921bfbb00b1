/* node/cli/target.h - the running node that a subcommand talks to, selected with -h and -p. */
#pragma once

#include "base/base.h"

struct redisContext;

enum { TARGET_DEFAULT_PORT = 6379 };

struct target {
    const char *subcommand; /* Its name, for error messages. */
    const char *host;
    int port;
};

/* Return the target 127.0.0.1:6379. `subcommand` is borrowed. */
struct target target_default(const char *subcommand);
/* Set the port from the argument of -p. Return false after printing an error. */
MUST_CHECK bool target_set_port(struct target *target, const char *text);
/* Connect, and log in if the environment variable REDISCLI_AUTH holds a password. The caller frees
 * the connection. Return NULL after printing an error. */
struct redisContext *target_connect(const struct target *target);
/* Return whether the node answers a PING, even with an error. Prints nothing. */
bool target_is_up(const struct target *target);
