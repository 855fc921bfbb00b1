#include "cli/target.h"

#include "config/parse.h"
#include "node/io/config_file.h"
#include "redis/session/login.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Remove the first `flag` from the arguments. If `value` is not NULL, the flag has a value, either
 * after '=' or as the next argument; a missing value is returned as "". Return whether the flag was
 * found. */
static bool take(int *count, char **arguments, const char *flag, const char **value)
{
    size_t size = strlen(flag);

    for (int i = 0; i < *count; i++) {
        bool is_joined =
            value != NULL && strncmp(arguments[i], flag, size) == 0 && arguments[i][size] == '=';
        if (!is_joined && strcmp(arguments[i], flag) != 0) {
            i += strcmp(arguments[i], "--key") == 0; /* A key can have any name. */
            continue;
        }
        int taken = value != NULL && !is_joined && i + 1 < *count ? 2 : 1;
        if (value != NULL) {
            *value = is_joined ? arguments[i] + size + 1 : taken == 2 ? arguments[i + 1] : "";
        }
        *count -= taken;
        memmove(arguments + i, arguments + i + taken, (size_t)(*count - i) * sizeof(*arguments));
        arguments[*count] = NULL;
        return true;
    }
    return false;
}

static bool check_value(const char *subcommand, const char *flag, const char *value)
{
    if (value[0] == '\0') {
        fprintf(stderr, "ringfort %s: %s needs a value\n", subcommand, flag);
    }
    return value[0] != '\0';
}

static bool export_password(const char *subcommand, const char *path)
{
    char password[OPTIONS_TEXT_MAX];
    struct buf error;

    buf_init(&error, SIZE_MAX);
    bool is_ok = config_file_read_password("--password-file", path, password, &error) == OK;
    if (is_ok) {
        setenv("RINGFORT_PASSWORD", password, 1);
    } else {
        fprintf(stderr, "ringfort %s: %.*s\n", subcommand, (int)error.size,
                (const char *)error.data);
    }
    buf_release(&error);
    return is_ok;
}

bool target_take_flags(const char *subcommand, int *count, char **arguments)
{
    static const struct {
        const char *flag, *variable;
        bool has_value;
    } FLAGS[] = {
        {"--tls", "RINGFORT_TLS", false},      {"--insecure", "RINGFORT_INSECURE", false},
        {"--cacert", "RINGFORT_CACERT", true}, {"--sni", "RINGFORT_SNI", true},
        {"--cert", "RINGFORT_CERT", true},     {"--key", "RINGFORT_KEY", true},
        {"--user", "RINGFORT_USER", true},
    };
    bool has_cert = false;
    const char *value;

    for (size_t i = 0; i < ARRAY_COUNT(FLAGS); i++) {
        const char *flag = FLAGS[i].flag;
        value = "1";
        if ((strcmp(flag, "--key") == 0 && !has_cert) ||
            !take(count, arguments, flag, FLAGS[i].has_value ? &value : NULL)) {
            continue;
        }
        if (!check_value(subcommand, flag, value)) {
            return false;
        }
        has_cert = strcmp(flag, "--cert") == 0;
        setenv(FLAGS[i].variable, value, 1);
    }
    return !take(count, arguments, "--password-file", &value) ||
           (check_value(subcommand, "--password-file", value) &&
            export_password(subcommand, value));
}

bool target_parse(struct target *target, const char *subcommand, int *count, char **arguments)
{
    const char *text;
    uint64_t port;

    *target = (struct target){subcommand, "127.0.0.1", TARGET_DEFAULT_PORT,
                              redis_client_options_from_environment()};
    /* A node reserves connections beyond max-clients for this address. */
    target->options.loopback_source = LOGIN_CLI_ADDRESS;
    while (take(count, arguments, "-h", &target->host)) {
        if (!check_value(subcommand, "-h", target->host)) {
            return false;
        }
    }
    while (take(count, arguments, "-p", &text)) {
        if (!check_value(subcommand, "-p", text)) {
            return false;
        }
        if (!parse_digits(text, strlen(text), &port) || port < 1 || port > UINT16_MAX) {
            fprintf(stderr, "ringfort %s: -p must be a port from 1 to 65535, not '%s'\n",
                    subcommand, text);
            return false;
        }
        target->port = (int)port;
    }
    return true;
}

struct redis_client *target_try_connect(const struct target *target)
{
    return redis_client_connect(target->host, target->port, &target->options);
}

struct redis_client *target_connect(const struct target *target)
{
    struct redis_client *client = target_try_connect(target);
    const char *error = redis_client_error(client);

    if (error == NULL) {
        return client;
    }
    if (redis_client_was_refused(client)) {
        fprintf(stderr, "ringfort %s: %s:%d: %s\n", target->subcommand, target->host, target->port,
                error);
    } else {
        fprintf(stderr, "ringfort %s: no node answers at %s:%d: %s%s\n", target->subcommand,
                target->host, target->port, error,
                target->port == TARGET_DEFAULT_PORT
                    ? "; use -p PORT for another port (a demo starts at 7001)"
                    : "");
    }
    redis_client_free(client);
    return NULL;
}

bool target_is_up(const struct target *target)
{
    struct redis_client *client = target_try_connect(target);
    redisReply *reply = redis_client_command(client, "PING");
    bool answers = reply != NULL || redis_client_was_refused(client);

    freeReplyObject(reply);
    redis_client_free(client);
    return answers;
}
