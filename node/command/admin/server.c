#include "node/command/admin/server.h"

#include "node/session/invocation.h"

#include <stdio.h>
#include <string.h>

enum run run_role(struct invocation *in)
{
    reply_array(&in->reply, 3);
    reply_bulk_text(&in->reply, "master");
    reply_integer(&in->reply, 0);
    reply_array(&in->reply, 0);
    return RUN_REPLIED;
}

enum run run_lastsave(struct invocation *in)
{
    reply_integer(&in->reply, 0); /* No snapshot was ever written. */
    return RUN_REPLIED;
}

enum run run_save(struct invocation *in)
{
    enum { SAVE, BGSAVE, BGREWRITEAOF };

    if (in->command->variant == BGSAVE && in->argc > 1 &&
        (in->argc > 2 || !bytes_match_option(in->argv[1], "schedule"))) {
        return invocation_syntax_error(in);
    }
    reply_error(&in->reply,
                in->command->variant == BGREWRITEAOF
                    ? "ERR Ringfort has no append-only file to rewrite; its store compacts itself"
                    : "ERR Ringfort writes no RDB snapshot; nothing was saved. Acknowledged "
                      "writes are already in the data directories of their replicas");
    return RUN_REPLIED;
}

enum run run_module_list(struct invocation *in)
{
    reply_array(&in->reply, 0);
    return RUN_REPLIED;
}

enum run run_module_refused(struct invocation *in)
{
    reply_error(&in->reply,
                "ERR MODULE command not allowed. If the enable-module-command option is set to "
                "\"local\", you can run it from a local connection, otherwise you need to set this "
                "option in the configuration file, and then restart the server.");
    return RUN_REPLIED;
}

/* ---- SCRIPT, FUNCTION ---- */

enum run run_script_kill(struct invocation *in)
{
    reply_error(&in->reply, "NOTBUSY No scripts in execution right now.");
    return RUN_REPLIED;
}

enum run run_function_delete(struct invocation *in)
{
    reply_error(&in->reply, "ERR Library not found");
    return RUN_REPLIED;
}

enum run run_script_flush(struct invocation *in)
{
    bool known = in->argc == 2 || (in->argc == 3 && (bytes_match_option(in->argv[2], "SYNC") ||
                                                     bytes_match_option(in->argv[2], "ASYNC")));

    if (in->command->variant == 1 && in->argc > 3) {
        return invocation_subcommand_error(in);
    }
    if (known) {
        reply_ok(&in->reply);
    } else if (in->command->variant == 0) {
        reply_error(&in->reply, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
    } else {
        reply_error(&in->reply, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
    }
    return RUN_REPLIED;
}

enum run run_script_exists(struct invocation *in)
{
    reply_array(&in->reply, in->argc - 2);
    for (uint32_t i = 2; i < in->argc; i++) {
        reply_integer(&in->reply, 0);
    }
    return RUN_REPLIED;
}

/* Replace CR and LF by spaces. Other errors drop trailing line ends, but Redis keeps them as spaces
 * in the error of FUNCTION LIST. */
static struct bytes line_ends_as_spaces(struct invocation *in, struct bytes word)
{
    uint8_t *out = arena_alloc(&in->clients->arena, word.size + 1);

    for (size_t i = 0; i < word.size; i++) {
        out[i] = word.data[i] == '\r' || word.data[i] == '\n' ? ' ' : word.data[i];
    }
    return (struct bytes){out, word.size};
}

enum run run_function_list(struct invocation *in)
{
    bool with_code = false;
    bool named = false;

    for (uint32_t i = 2; i < in->argc; i++) {
        struct bytes word = in->argv[i];
        if (!with_code && bytes_match_option(word, "withcode")) {
            with_code = true;
        } else if (!named && bytes_match_option(word, "libraryname")) {
            if (++i == in->argc) {
                reply_error(&in->reply, "ERR library name argument was not given");
                return RUN_REPLIED;
            }
            named = true;
        } else {
            reply_error_with_argument(&in->reply, "ERR Unknown argument ",
                                      line_ends_as_spaces(in, word), "");
            return RUN_REPLIED;
        }
    }
    reply_array(&in->reply, 0);
    return RUN_REPLIED;
}

enum run run_function_stats(struct invocation *in)
{
    reply_map(&in->reply, 2);
    reply_bulk_text(&in->reply, "running_script");
    reply_null(&in->reply);
    reply_bulk_text(&in->reply, "engines");
    reply_map(&in->reply, 0);
    return RUN_REPLIED;
}

enum run run_lolwut(struct invocation *in)
{
    char text[64];
    int64_t version;

    if (in->argc >= 3 && bytes_match_option(in->argv[1], "version") &&
        !invocation_parse_i64(in, in->argv[2], &version)) {
        return RUN_REPLIED;
    }
    snprintf(text, sizeof(text), "Redis ver. %s\n", REDIS_VERSION);
    reply_verbatim(&in->reply, bytes_of(text));
    return RUN_REPLIED;
}
