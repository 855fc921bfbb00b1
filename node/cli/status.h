/* node/cli/status.h - the verbs `ringfort status` and `ring`: ask a running node, and print.
 *
 * Shell; with repair.c and demo_probe.c all that speaks as a client (hiredis). */
#pragma once

struct redisContext;
struct redisReply;

enum { STATUS_PORT = 6379 }; /* Of the node to ask, unless -p names another. */

/* Connect to a node for the verb, with the password in REDISCLI_AUTH if there is one. Return NULL
 * after words on standard error. */
struct redisContext *status_connect(const char *verb, const char *host, int port);
/* Log in with this password, as the user that RINGFORT_USER names or as "default". The reply is
 * the caller's to free. */
struct redisReply *status_log_in(struct redisContext *redis, const char *password);
/* Why there was no reply, in words for people; borrowed from the connection. */
const char *status_why_silent(const struct redisContext *redis);
/* Return the exit status; words go to standard error. */
int status_main(int count, char **arguments);
int ring_main(int count, char **arguments);
/* Connect to the first address of `host` that accepts within `timeout_s` seconds. The caller frees
 * the result, which is NULL or has `err` set on failure. */
struct redisContext *status_dial(const char *host, int port, int timeout_s);
