#include "node/cli/target.h"

#include "node/config/parse.h"
#include "node/io/redis_client.h"
#include "node/session/login.h"

#include <arpa/inet.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { CONNECT_TIMEOUT_S = 3 };

struct target target_default(const char *subcommand)
{
    return (struct target){subcommand, "127.0.0.1", TARGET_DEFAULT_PORT};
}

bool target_set_port(struct target *target, const char *text)
{
    uint64_t port;

    if (!parse_digits(text, strlen(text), &port) || port < 1 || port > UINT16_MAX) {
        fprintf(stderr, "ringfort %s: -p must be a port from 1 to 65535, not '%s'\n",
                target->subcommand, text);
        return false;
    }
    target->port = (int)port;
    return true;
}

/* Log in if REDISCLI_AUTH is set. Return false after printing an error. */
static bool authenticate(const char *subcommand, redisContext *redis)
{
    const char *password = getenv("REDISCLI_AUTH");

    if (password == NULL || password[0] == '\0') {
        return true;
    }
    redisReply *reply = redis_client_auth(redis, password);
    bool is_ok = reply != NULL && reply->type != REDIS_REPLY_ERROR;
    if (!is_ok) {
        fprintf(stderr, "ringfort %s: the password was refused: %s\n", subcommand,
                reply == NULL ? redis_client_error(redis) : reply->str);
    }
    freeReplyObject(reply);
    return is_ok;
}

/* Connect to a local node from the source address for which it reserves connections beyond
 * max-clients. Return NULL if the node is not local or the connection fails. */
static redisContext *connect_reserved(const char *host, int port, const struct timeval *timeout)
{
    struct sockaddr_in from = {.sin_family = AF_INET};
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};

    (void)inet_pton(AF_INET, LOGIN_CLI_ADDRESS, &from.sin_addr);
    if (inet_pton(AF_INET, strcmp(host, "localhost") == 0 ? "127.0.0.1" : host, &to.sin_addr) !=
            1 ||
        ntohl(to.sin_addr.s_addr) >> 24 != IN_LOOPBACKNET) {
        return NULL;
    }
    int socket_fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (socket_fd < 0) {
        return NULL;
    }
    /* The send timeout also limits connect(). */
    (void)setsockopt(socket_fd, SOL_SOCKET, SO_SNDTIMEO, timeout, sizeof(*timeout));
    if (bind(socket_fd, (const struct sockaddr *)&from, sizeof(from)) != 0 ||
        connect(socket_fd, (const struct sockaddr *)&to, sizeof(to)) != 0) {
        (void)close(socket_fd);
        return NULL;
    }
    return redisConnectFd(socket_fd);
}

/* Return NULL, or a context whose `err` shows whether it is connected. */
static redisContext *open_connection(const char *host, int port)
{
    const struct timeval timeout = {.tv_sec = CONNECT_TIMEOUT_S};
    redisContext *redis = connect_reserved(host, port, &timeout);

    if (redis == NULL) {
        redis = redis_client_dial(host, port, CONNECT_TIMEOUT_S);
    }
    if (redis != NULL && redis->err == 0) {
        redisSetTimeout(redis, timeout);
    }
    return redis;
}

redisContext *target_connect(const struct target *target)
{
    redisContext *redis = open_connection(target->host, target->port);

    if (redis == NULL || redis->err != 0) {
        fprintf(stderr, "ringfort %s: no node answers at %s:%d: %s%s\n", target->subcommand,
                target->host, target->port, redis == NULL ? "out of memory" : redis->errstr,
                target->port == TARGET_DEFAULT_PORT
                    ? "; use -p PORT for another port (a demo starts at 7001)"
                    : "");
        redisFree(redis);
        return NULL;
    }
    if (!authenticate(target->subcommand, redis)) {
        redisFree(redis);
        return NULL;
    }
    return redis;
}

bool target_is_up(const struct target *target)
{
    redisContext *redis = open_connection(target->host, target->port);
    redisReply *reply = redis != NULL && redis->err == 0 ? redisCommand(redis, "PING") : NULL;
    bool answers = reply != NULL;

    freeReplyObject(reply);
    redisFree(redis);
    return answers;
}
