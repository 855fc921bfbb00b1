/* node/cli/status.c - parse the flags, connect, ask, print. */
#include "node/cli/status.h"

#include "node/config/options.h"
#include "node/session/login.h"

#include <arpa/inet.h>
#include <errno.h>
#include <hiredis/hiredis.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { CONNECT_TIMEOUT_S = 3, POLL_MS = 100, EXIT_NOT_READY = 3 };

struct status {
    const char *verb, *command;
    const char *host;
    int port;
    bool has_svg;
    bool checks_health; /* The exit status tells whether the node is ready. */
    uint64_t wait_s;    /* 0: ask once. */
    const char *form;   /* Of the answer: "JSON", "SVG" or NULL: text. */
};

static const char *flag_name(unsigned index)
{
    static const char *const FLAGS[] = {"-h", "-p", "--json", "--svg", "--wait", "--help"};
    return index < ARRAY_COUNT(FLAGS) ? FLAGS[index] : NULL;
}

/* Return false after words. */
static bool status_parse(struct status *status, int count, char **arguments)
{
    for (int i = 0; i < count; i++) {
        const char *flag = arguments[i];
        bool is_host = strcmp(flag, "-h") == 0;
        if (strcmp(flag, "--json") == 0) {
            status->form = "JSON";
            continue;
        }
        if (status->has_svg && strcmp(flag, "--svg") == 0) {
            status->form = "SVG";
            continue;
        }
        if (status->checks_health && strcmp(flag, "--wait") == 0) {
            status->wait_s = UINT64_MAX;
            i += i + 1 < count &&
                 options_digits(arguments[i + 1], strlen(arguments[i + 1]), &status->wait_s);
            continue;
        }
        if (!is_host && strcmp(flag, "-p") != 0) {
            const char *nearest = options_nearest(flag, flag_name);
            fprintf(stderr, "ringfort %s: unknown option '%s'%s%s%s\n", status->verb, flag,
                    nearest == NULL ? "; see ringfort help " : "; did you mean ",
                    nearest == NULL ? status->verb : nearest, nearest == NULL ? "" : "?");
            return false;
        }
        if (++i == count) {
            fprintf(stderr, "ringfort %s: %s needs a value\n", status->verb, flag);
            return false;
        }
        uint64_t port;
        if (is_host) {
            status->host = arguments[i];
        } else if (!options_digits(arguments[i], strlen(arguments[i]), &port) || port < 1 ||
                   port > UINT16_MAX) {
            fprintf(stderr, "ringfort %s: -p must be a port from 1 to 65535, not '%s'\n",
                    status->verb, arguments[i]);
            return false;
        } else {
            status->port = (int)port;
        }
    }
    return true;
}

const char *status_why_silent(const redisContext *redis)
{
    return strcmp(redis->errstr, strerror(EAGAIN)) == 0
               ? "the system there takes connections, but the node says nothing (is it stopped?)"
           : redis->err == REDIS_ERR_EOF
               ? "it closes the connection: is that its port for plain clients (client-listen)?"
               : redis->errstr;
}

/* Print the text of a reply. Return false after words. */
static bool print_reply(const struct status *status, redisContext *redis, redisReply *reply)
{
    if (reply == NULL) {
        fprintf(stderr, "ringfort %s: %s:%d gave no answer: %s\n", status->verb, status->host,
                status->port, status_why_silent(redis));
        return false;
    }
    if (reply->type == REDIS_REPLY_ERROR || reply->str == NULL) {
        fprintf(stderr, "ringfort %s: %s:%d answered: %s%s\n", status->verb, status->host,
                status->port, reply->str == NULL ? "something that is no text" : reply->str,
                reply->str != NULL && strncmp(reply->str, "NOAUTH", 6) == 0
                    ? " Set REDISCLI_AUTH to the password, and RINGFORT_USER to a name if there "
                      "are several "
                      "users."
                    : "");
        return false;
    }
    fwrite(reply->str, 1, (size_t)reply->len, stdout);
    if (reply->len > 0 && reply->str[reply->len - 1] != '\n') {
        putchar('\n');
    }
    return true;
}

struct redisReply *status_log_in(struct redisContext *redis, const char *password)
{
    const char *user = getenv("RINGFORT_USER");
    bool is_named = user != NULL && user[0] != '\0';

    return redisCommand(redis, "AUTH %s %s", is_named ? user : "default", password);
}

/* Return false after words. */
static bool authenticate(const char *verb, redisContext *redis)
{
    const char *password = getenv("REDISCLI_AUTH");

    if (password == NULL || password[0] == '\0') {
        return true;
    }
    redisReply *reply = status_log_in(redis, password);
    bool is_ok = reply != NULL && reply->type != REDIS_REPLY_ERROR;
    if (!is_ok) {
        fprintf(stderr, "ringfort %s: the password is refused: %s\n", verb,
                reply == NULL ? status_why_silent(redis) : reply->str);
    }
    freeReplyObject(reply);
    return is_ok;
}

/* To a node on this machine, from the address for which it keeps places. NULL: not possible. */
static redisContext *connect_as_own(const char *host, int port, const struct timeval *timeout)
{
    struct sockaddr_in from = {.sin_family = AF_INET};
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};

    (void)inet_pton(AF_INET, CLIENTS_OWN_ADDRESS, &from.sin_addr);
    if (inet_pton(AF_INET, strcmp(host, "localhost") == 0 ? "127.0.0.1" : host, &to.sin_addr) !=
            1 ||
        ntohl(to.sin_addr.s_addr) >> 24 != IN_LOOPBACKNET) {
        return NULL;
    }
    int socket_fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (socket_fd < 0) {
        return NULL;
    }
    /* It bounds `connect` as well. */
    (void)setsockopt(socket_fd, SOL_SOCKET, SO_SNDTIMEO, timeout, sizeof(*timeout));
    if (bind(socket_fd, (const struct sockaddr *)&from, sizeof(from)) != 0 ||
        connect(socket_fd, (const struct sockaddr *)&to, sizeof(to)) != 0) {
        (void)close(socket_fd);
        return NULL;
    }
    return redisConnectFd(socket_fd);
}

redisContext *status_dial(const char *host, int port, int timeout_s)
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

/* Return NULL, or a context whose `err` tells whether it is connected. */
static redisContext *open_connection(const char *host, int port)
{
    const struct timeval timeout = {.tv_sec = CONNECT_TIMEOUT_S};
    redisContext *redis = connect_as_own(host, port, &timeout);

    if (redis == NULL) {
        redis = status_dial(host, port, CONNECT_TIMEOUT_S);
    }
    if (redis != NULL && redis->err == 0) {
        redisSetTimeout(redis, timeout);
    }
    return redis;
}

redisContext *status_connect(const char *verb, const char *host, int port)
{
    redisContext *redis = open_connection(host, port);

    if (redis == NULL || redis->err != 0) {
        fprintf(stderr, "ringfort %s: no node answers at %s:%d: %s%s\n", verb, host, port,
                redis == NULL ? "out of memory" : redis->errstr,
                port == STATUS_PORT ? "; -p PORT names another one (in a demo 7001)" : "");
        redisFree(redis);
        return NULL;
    }
    if (!authenticate(verb, redis)) {
        redisFree(redis);
        return NULL;
    }
    return redis;
}

/* Whether a reply to RF.STATUS says that the node is ready and every partition has a quorum. */
static bool is_healthy(const struct status *status, const char *text)
{
    return status->form == NULL
               ? strstr(text, "\nready:yes\n") != NULL && strstr(text, "\nquorum:every") != NULL
               : strstr(text, "\"ready\":true") != NULL &&
                     strstr(text, "\"partitions_without_quorum\":0,") != NULL;
}

/* Whether a node accepts a connection and answers. An error reply is an answer. */
static bool is_answering(const struct status *status)
{
    redisContext *redis = open_connection(status->host, status->port);
    redisReply *reply = redis != NULL && redis->err == 0 ? redisCommand(redis, "PING") : NULL;
    bool answers = reply != NULL;

    freeReplyObject(reply);
    redisFree(redis);
    return answers;
}

/* Ask once and return the exit status. With `may_retry`, print nothing and return -1 if the node is
 * down or not ready. */
static int ask_once(const struct status *status, bool may_retry)
{
    if (may_retry && !is_answering(status)) {
        return -1;
    }
    redisContext *redis = status_connect(status->verb, status->host, status->port);
    if (redis == NULL) {
        return 1;
    }
    const char *words[] = {status->command, status->form};
    redisReply *reply = redisCommandArgv(redis, status->form == NULL ? 1 : 2, words, NULL);
    bool not_ready = status->checks_health && reply != NULL && reply->type == REDIS_REPLY_STRING &&
                     !is_healthy(status, reply->str);
    int exit_status = -1;
    if (!may_retry || (reply != NULL && !not_ready)) {
        exit_status = !print_reply(status, redis, reply) ? 1 : not_ready ? EXIT_NOT_READY : 0;
    }
    freeReplyObject(reply);
    redisFree(redis);
    return exit_status;
}

static uint64_t monotonic_ms(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static int ask(struct status *status, int count, char **arguments)
{
    uint64_t began_ms = monotonic_ms();
    int exit_status;

    if (!status_parse(status, count, arguments)) {
        return 2;
    }
    while ((exit_status = ask_once(status, (monotonic_ms() - began_ms) / 1000 < status->wait_s)) <
           0) {
        (void)nanosleep(&(struct timespec){.tv_nsec = POLL_MS * 1000000L}, NULL);
    }
    return exit_status;
}

int status_main(int count, char **arguments)
{
    struct status status = {.verb = "status",
                            .command = "RF.STATUS",
                            .host = "127.0.0.1",
                            .port = STATUS_PORT,
                            .checks_health = true};
    return ask(&status, count, arguments);
}

int ring_main(int count, char **arguments)
{
    struct status status = {.verb = "ring",
                            .command = "RF.RING",
                            .host = "127.0.0.1",
                            .port = STATUS_PORT,
                            .has_svg = true};
    return ask(&status, count, arguments);
}
