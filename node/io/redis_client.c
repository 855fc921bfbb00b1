#include "node/io/redis_client.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

redisContext *redis_client_dial(const char *host, int port, int timeout_s)
{
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    const struct timeval timeout = {.tv_sec = timeout_s};
    struct addrinfo *found = NULL;
    redisContext *redis = NULL;

    if (getaddrinfo(host, NULL, &hints, &found) != 0) {
        return redisConnectWithTimeout(host, port, timeout); /* hiredis reports the failure. */
    }
    for (const struct addrinfo *it = found; it != NULL && (redis == NULL || redis->err != 0);
         it = it->ai_next) {
        char numeric[NI_MAXHOST] = "";
        (void)getnameinfo(it->ai_addr, it->ai_addrlen, numeric, sizeof(numeric), NULL, 0,
                          NI_NUMERICHOST);
        redisFree(redis);
        redis = redisConnectWithTimeout(numeric, port, timeout);
    }
    freeaddrinfo(found);
    return redis;
}

struct redisReply *redis_client_auth(struct redisContext *redis, const char *password)
{
    const char *user = getenv("RINGFORT_USER");
    bool is_named = user != NULL && user[0] != '\0';

    return redisCommand(redis, "AUTH %s %s", is_named ? user : "default", password);
}

const char *redis_client_error(const redisContext *redis)
{
    return strcmp(redis->errstr, strerror(EAGAIN)) == 0
               ? "the host accepts connections, but the node does not reply (is the process "
                 "paused?)"
           : redis->err == REDIS_ERR_EOF
               ? "the connection was closed: is this the node's client port (client-listen)?"
               : redis->errstr;
}

bool redis_client_is_retryable(const redisReply *reply)
{
    return reply == NULL || reply->type == REDIS_REPLY_NIL ||
           (reply->type == REDIS_REPLY_ERROR &&
            (strncmp(reply->str, "LOADING", 7) == 0 || strncmp(reply->str, "TRYAGAIN", 8) == 0));
}
