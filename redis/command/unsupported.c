#include "redis/command/unsupported.h"

#include "redis/resp/redis_names.h"
#include "redis/session/invocation.h"
#include "redis/session/login.h"

#include <stdio.h>
#include <string.h>

/* The unsupported commands of Redis 7.0, by the feature that they need. Each name has a space on
 * both sides. */
static const struct {
    const char *subject, *names;
} UNSUPPORTED[] = {
    {"script debugging sessions are", " script "},
};

/* Redis's replication commands, which do not apply to Ringfort. */
static const char REPLICATION[] = " failover migrate psync restore-asking ";

/* Reply that a Redis command is unsupported. `kind` is "command" or "subcommand", `argument` is
 * what the client sent, and `name` is the entry in REDIS_COMMANDS. */
static void reply_unsupported(struct invocation *in, const char *kind, struct bytes argument,
                              const char *name)
{
    char padded[64];

    snprintf(padded, sizeof(padded), " %.*s ", (int)strcspn(name, "|"), name);
    if (strstr(REPLICATION, padded) != NULL) {
        reply_error_printf(
            &in->reply,
            "ERR unknown %s '%.*s': Ringfort has no primary-replica replication; use 'ringfort "
            "join' to add a node, 'ringfort import' to copy keys, or SYNC for an RDB file",
            kind, invocation_quoted_size(argument, 128), (const char *)argument.data);
        return;
    }
    const char *subject = "it is"; /* A test ensures that this default is never used. */
    for (size_t i = 0; i < ARRAY_COUNT(UNSUPPORTED); i++) {
        if (strstr(UNSUPPORTED[i].names, padded) != NULL) {
            subject = UNSUPPORTED[i].subject;
        }
    }
    reply_error_printf(
        &in->reply,
        "ERR unknown %s '%.*s': %s not in Ringfort %s yet, see docs/clients/redis-compatibility.md",
        kind, invocation_quoted_size(argument, 128), (const char *)argument.data, subject,
        RINGFORT_VERSION);
}

/* Return the entry of REDIS_COMMANDS for a command or subcommand, or NULL. */
static const char *redis_name(struct bytes name, struct bytes sub)
{
    if (memchr(name.data, '|', name.size) != NULL) {
        return NULL; /* A client cannot call a subcommand as "client|id". */
    }
    for (unsigned i = 0; i < REDIS_COMMANDS_COUNT; i++) {
        if (command_is_named(REDIS_COMMANDS[i], name, sub)) {
            return REDIS_COMMANDS[i];
        }
    }
    return NULL;
}

void unsupported_command(struct invocation *in)
{
    struct bytes name = in->argv[0];
    const char *known = redis_name(name, (struct bytes){NULL, 0});
    char text[512];

    if (known != NULL && !login_is_authenticated(in->session)) {
        reply_error(&in->reply, "NOAUTH Authentication required.");
        return;
    }
    if (known != NULL) {
        reply_unsupported(in, "command", name, known);
        return;
    }
    size_t size = (size_t)snprintf(text, sizeof(text),
                                   "ERR unknown command '%.*s', with args beginning with: ",
                                   invocation_quoted_size(name, 128), (const char *)name.data);
    size_t args_size = 0;
    for (uint32_t i = 1; i < in->argc && args_size < 128; i++) {
        size_t space = sizeof(text) - size - args_size;
        args_size += (size_t)snprintf(text + size + args_size, space, "'%.*s' ",
                                      invocation_quoted_size(in->argv[i], 128 - args_size),
                                      (const char *)in->argv[i].data);
        ASSERT(size + args_size < sizeof(text));
    }
    reply_error(&in->reply, text);
}

void unsupported_subcommand(struct invocation *in, const struct command *container)
{
    struct bytes sub = in->argv[1];
    const char *known = sub.size == 0 ? NULL : redis_name(in->argv[0], sub);

    if (known != NULL) {
        reply_unsupported(in, "subcommand", sub, known);
        return;
    }
    reply_error_printf(&in->reply, "ERR unknown subcommand '%.*s'. Try %s HELP.",
                       invocation_quoted_size(sub, 128), (const char *)sub.data,
                       invocation_container_name(in, container));
}
