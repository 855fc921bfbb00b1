/* node/io/redis_client.h - blocking connections to the client port of a node, based on hiredis.
 *
 * The subcommands use them, and so does a joining node before its event loop starts. */
#pragma once

#include <stdbool.h>

struct redisContext;
struct redisReply;

/* Connect to the first address of `host` that accepts within `timeout_s` seconds. The caller frees
 * the result, which is NULL or has `err` set on failure. */
struct redisContext *redis_client_dial(const char *host, int port, int timeout_s);
/* Send AUTH for the user in the environment variable RINGFORT_USER, or for "default". The caller
 * frees the reply, which is NULL if the connection failed. */
struct redisReply *redis_client_auth(struct redisContext *redis, const char *password);
/* Explain why a command got no reply. The text is valid as long as the connection. */
const char *redis_client_error(const struct redisContext *redis);
/* Return whether a membership command should be repeated after this reply: NULL, nil (the members
 * have not agreed yet), -LOADING or -TRYAGAIN. */
bool redis_client_is_retryable(const struct redisReply *reply);
