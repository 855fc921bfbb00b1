/* client/redis_client.h - a client connection to a node or a Redis server, with or without TLS.
 *
 * The subcommands use it, and so does a joining node before its event loop starts. Replies are
 * parsed by hiredis, and the caller frees them with freeReplyObject(). The socket is this module's
 * own, because hiredis 0.14 has no TLS.
 *
 * A call waits for at most the timeout without progress. The first failure is final: all later
 * calls fail too, and redis_client_error() explains why. A connection reads while it waits to
 * write, so a pipeline of any size cannot deadlock; the caller bounds the commands in flight. */
#pragma once

#include "base/bytes.h"
#include "node/tls/context.h"

struct options;
struct pollfd;
struct redisReply;
struct redis_client;

/* The strings are borrowed until redis_client_connect() returns, and NULL if they are not set. */
struct redis_client_options {
    const char *user; /* NULL for the default user. */
    const char *password;
    bool uses_tls;
    struct tls_client_options tls;
    /* The name for which the server's certificate must be valid. By default that is the host,
     * unless it has a loopback address, which certificates rarely list. "" accepts any name. */
    const char *server_name;
    const char *cluster_name; /* The cluster to which the server must belong. */
    bool is_operator;         /* Use the slots beyond max-clients (redis/session/login.h). */
    int timeout_ms;           /* -1 waits forever. */
};

/* Return the options with which the node that has `options` connects to another member: `given`,
 * completed by the node's own client password and TLS files, which are borrowed. */
struct redis_client_options redis_client_options_of_node(const struct redis_client_options *given,
                                                         const struct options *options);

/* Connect to the first address of `host` that accepts, perform the TLS handshake, log in if
 * there is a password, and check the cluster's name if there is one. Never returns NULL: check
 * redis_client_error(), and free the result. */
struct redis_client *redis_client_connect(const char *host, int port,
                                          const struct redis_client_options *options);
/* Close the connection, discarding unsent commands. NULL is allowed. */
void redis_client_free(struct redis_client *client);
/* Return why the connection has failed, or NULL if it has not. */
const char *redis_client_error(const struct redis_client *client);
/* Return whether the failure is one that retrying cannot cure: a certificate or the password was
 * refused, a file cannot be used, or the server is in another cluster. */
bool redis_client_was_refused(const struct redis_client *client);
/* Return whether the failure is that the server is not known to be in the cluster `cluster_name`.
 */
bool redis_client_is_in_other_cluster(const struct redis_client *client);
/* Change the timeout. -1 waits forever. */
void redis_client_set_timeout(struct redis_client *client, int timeout_ms);

/* Send a command in hiredis's format (%s, %b, %d...), and return the next reply or NULL. */
struct redisReply *redis_client_command(struct redis_client *client, const char *format, ...);
/* Send a command of `count` strings, and return the next reply or NULL. */
struct redisReply *redis_client_command_argv(struct redis_client *client, int count,
                                             const char *const *arguments);

/* Append a command of `count` binary-safe arguments to `out`, in the Redis protocol. */
void redis_client_encode(struct buf *out, size_t count, const struct bytes *arguments);
/* Queue a command of `count` binary-safe arguments, which are copied. */
void redis_client_append(struct redis_client *client, size_t count, const struct bytes *arguments);
/* Queue bytes that are already in the Redis protocol. */
void redis_client_append_raw(struct redis_client *client, struct bytes bytes);
/* Wait until the kernel has accepted everything queued. Return false on failure. */
MUST_CHECK bool redis_client_flush(struct redis_client *client);
/* Send what is queued, and wait for the next reply. Return NULL on failure. */
struct redisReply *redis_client_read_reply(struct redis_client *client);

/* Return what to pass to poll(2), for a caller that drives several connections. Before polling,
 * the caller takes replies until redis_client_take_reply() returns NULL. */
struct pollfd redis_client_pollfd(const struct redis_client *client);
/* Write what is possible without waiting. Return false on failure. */
MUST_CHECK bool redis_client_send(struct redis_client *client);
/* Write and read what is possible without waiting. Return false on failure. */
MUST_CHECK bool redis_client_transfer(struct redis_client *client);
/* Return the next reply that has been read completely, or NULL. Makes no system call. */
struct redisReply *redis_client_take_reply(struct redis_client *client);
/* Return up to `size_max` bytes that have been read after the last reply, unparsed. They are valid
 * until the next call. Makes no system call. */
struct bytes redis_client_take_raw(struct redis_client *client, size_t size_max);

/* Return the text of a reply, which is borrowed. It is empty if the reply is NULL or has none. */
struct bytes redis_reply_bytes(const struct redisReply *reply);
/* Return the error in a reply or among its elements, as in that of EXEC, or NULL. */
const char *redis_reply_error(const struct redisReply *reply);
/* Copy the value of `field` in the reply of INFO to `out`, truncated to `size`. Return false if the
 * reply is NULL, is an error or lacks the field. */
MUST_CHECK bool redis_reply_info_field(const struct redisReply *info, const char *field, char *out,
                                       size_t size);
/* Return the value of `name` in an array of names and values, or else a nil, whose number is 0. */
const struct redisReply *redis_reply_field(const struct redisReply *map, const char *name);
/* Return why `reply` of `client` is not the expected one, for a message: its error, or the failure
 * of the connection if it is NULL. The result is borrowed from either. */
const char *redis_reply_problem(const struct redisReply *reply, const struct redis_client *client);
/* Return whether `reply`, which may be NULL, is an error that passes redis_error_has_code. */
bool redis_reply_has_code(const struct redisReply *reply, const char *codes);
/* Return whether the code of an error, or of the error that EXEC quotes, is among the
 * space-separated `codes`. */
bool redis_error_has_code(const char *error, const char *codes);
/* The errors to which Redis gives no code. Their texts are part of its protocol, so Ringfort cannot
 * change them either. Nothing else may be recognized by its words. */
enum redis_error {
    REDIS_ERROR_FULL,              /* The server has max-clients connections. */
    REDIS_ERROR_LONG_BEFORE_LOGIN, /* So many arguments are read only after a login. */
    REDIS_ERROR_NO_KEY,
    REDIS_ERROR_NO_LIBRARY,
    REDIS_ERROR_LIBRARY_EXISTS,
};
/* Return whether the whole of `error` is that one. */
bool redis_error_is(const char *error, enum redis_error kind);
/* Return whether a reply to RF.STATUS can be that of a Ringfort node. Redis answers with -ERR. */
bool redis_reply_is_from_node(const struct redisReply *status);
/* Return whether the same command may succeed later. After -UNCERTAIN it may have had an effect. */
bool redis_error_is_temporary(const char *error);
/* Return whether a membership command should be repeated after this reply: NULL, nil (the members
 * have not agreed yet), -LOADING or -TRYAGAIN. */
bool redis_client_is_retryable(const struct redisReply *reply);
