#include "redis/session/invocation.h"

#include "redis/session/session.h"

#include <string.h>

/* ---- Arguments ---- */

struct bytes invocation_arg(const struct invocation *in, uint32_t index)
{
    return index < in->argc ? in->argv[index] : (struct bytes){NULL, 0};
}

bool invocation_parse_i64(struct invocation *in, struct bytes text, int64_t *out)
{
    if (!bytes_to_i64(text, out)) {
        reply_error(&in->reply, "ERR value is not an integer or out of range");
        return false;
    }
    return true;
}

bool invocation_parse_timeout(struct invocation *in, struct bytes text, int64_t *ms)
{
    if (!bytes_to_i64(text, ms)) {
        reply_error(&in->reply, "ERR timeout is not an integer or out of range");
        return false;
    }
    if (*ms < 0) {
        reply_error(&in->reply, "ERR timeout is negative");
        return false;
    }
    return true;
}

bool invocation_check_expensive(struct invocation *in)
{
    size_t size = 0;

    if (in->argc > COMMAND_EXPENSIVE_ARGS_MAX) {
        reply_error_printf(&in->reply, "ERR '%s' takes at most %d arguments at a time",
                           in->command->name, COMMAND_EXPENSIVE_ARGS_MAX);
        return false;
    }
    for (uint32_t i = 0; i < in->argc; i++) {
        size += in->argv[i].size;
    }
    if (size > COMMAND_EXPENSIVE_BYTES_MAX) {
        reply_error_printf(&in->reply, "ERR '%s' takes at most %d bytes of arguments",
                           in->command->name, COMMAND_EXPENSIVE_BYTES_MAX);
        return false;
    }
    return true;
}

void invocation_keep_args(struct invocation *in)
{
    buf_clear(&in->call->args);
    command_args_pack(&in->call->args, in->argv, in->argc);
}

struct data_call invocation_as_data_call(struct invocation *in)
{
    return (struct data_call){
        .command = in->command, .argv = in->argv, .argc = in->argc, .reply = &in->reply};
}

/* ---- Errors ---- */

enum run invocation_syntax_error(struct invocation *in)
{
    reply_error(&in->reply, "ERR syntax error");
    return RUN_REPLIED;
}

enum run invocation_subcommand_error(struct invocation *in)
{
    ASSERT(in->argc > 1);
    reply_subcommand_syntax_error(&in->reply, invocation_container_name(in, in->command),
                                  in->argv[1]);
    return RUN_REPLIED;
}

bool invocation_require_cluster_mode(struct invocation *in)
{
    if (in->session->listener_mode != LISTENER_CLUSTER) {
        reply_error(&in->reply, "ERR This instance has cluster support disabled");
        return false;
    }
    return true;
}

const char *invocation_container_name(const struct invocation *in, const struct command *command)
{
    const char *name = command->name;
    size_t size = strcspn(name, "|");
    char *upper = arena_alloc(&in->clients->arena, size + 1);

    for (size_t i = 0; i < size; i++) {
        upper[i] = name[i] >= 'a' && name[i] <= 'z' ? (char)(name[i] - 0x20) : name[i];
    }
    upper[size] = '\0';
    return upper;
}

int invocation_quoted_size(struct bytes argument, size_t size_max)
{
    return (int)strnlen((const char *)argument.data, MIN(argument.size, size_max));
}
