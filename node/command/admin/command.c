#include "node/command/admin/command.h"

#include "node/resp/glob.h"
#include "node/session/consistency.h"
#include "node/session/invocation.h"

#include <string.h>
#include <strings.h>

static bool is_top_level(const struct command *command)
{
    return strchr(command->name, '|') == NULL;
}

static unsigned count_subcommands(const struct command_table *commands,
                                  const struct command *container)
{
    unsigned count = 0;

    for (unsigned i = 0; i < commands->count; i++) {
        count += command_is_sub_of(commands->rows + i, container);
    }
    return count;
}

static unsigned count_top_level(const struct command_table *commands)
{
    unsigned count = 0;

    for (unsigned i = 0; i < commands->count; i++) {
        count += is_top_level(commands->rows + i);
    }
    return count;
}

/* ---- COMMAND, COMMAND INFO ---- */

static unsigned count_words(const char *words)
{
    unsigned count = words[0] != '\0';

    for (const char *at = words; *at != '\0'; at++) {
        count += *at == ' ';
    }
    return count;
}

/* Reply with each word of a space-separated list, after `prefix`, as a simple or a bulk string. */
static void reply_words(struct reply *reply, const char *words, const char *prefix, bool bulk)
{
    while (*words != '\0') {
        size_t size = strcspn(words, " ");
        char text[80];
        ASSERT(strlen(prefix) + size < sizeof(text));
        memcpy(text, prefix, strlen(prefix));
        memcpy(text + strlen(prefix), words, size);
        text[strlen(prefix) + size] = '\0';
        if (bulk) {
            reply_bulk_text(reply, text);
        } else {
            reply_simple(reply, text);
        }
        words += size;
        words += *words == ' ';
    }
}

/* Begin a key specification. The caller appends the `spec` of find_keys. */
static void begin_key_spec(struct reply *reply, const char *flags, int first, const char *type)
{
    reply_map(reply, 3);
    reply_bulk_text(reply, "flags");
    reply_set(reply, count_words(flags));
    reply_words(reply, flags, "", false);
    reply_bulk_text(reply, "begin_search");
    reply_map(reply, 2);
    reply_bulk_text(reply, "type");
    reply_bulk_text(reply, "index");
    reply_bulk_text(reply, "spec");
    reply_map(reply, 1);
    reply_bulk_text(reply, "index");
    reply_integer(reply, first);
    reply_bulk_text(reply, "find_keys");
    reply_map(reply, 2);
    reply_bulk_text(reply, "type");
    reply_bulk_text(reply, type);
    reply_bulk_text(reply, "spec");
}

static void reply_key_number(struct reply *reply, const char *flags)
{
    begin_key_spec(reply, flags, 2, "keynum");
    reply_map(reply, 3);
    reply_bulk_text(reply, "keynumidx");
    reply_integer(reply, 0);
    reply_bulk_text(reply, "firstkey");
    reply_integer(reply, 1);
    reply_bulk_text(reply, "keystep");
    reply_integer(reply, 1);
}

static void reply_key_range(struct reply *reply, const char *flags, int first, int last, int step)
{
    begin_key_spec(reply, flags, first, "range");
    reply_map(reply, 3);
    reply_bulk_text(reply, "lastkey");
    reply_integer(reply, last < 0 ? last : last - first);
    reply_bulk_text(reply, "keystep");
    reply_integer(reply, step);
    reply_bulk_text(reply, "limit");
    reply_integer(reply, 0);
}

static void reply_key_spec(struct reply *reply, const struct command *command)
{
    if (command->key_flags == NULL) {
        reply_set(reply, 0);
    } else if ((command->traits & COMMAND_NUMKEYS) != 0) {
        reply_set(reply, 1);
        reply_key_number(reply, command->key_flags);
    } else if (command->other_key_flags == NULL) {
        reply_set(reply, 1);
        reply_key_range(reply, command->key_flags, command->first, command->last, command->step);
    } else {
        reply_set(reply, 2);
        reply_key_range(reply, command->key_flags, command->first, command->first, 1);
        reply_key_range(reply, command->other_key_flags, command->first + 1, command->last, 1);
    }
}

static void reply_command(const struct command_table *commands, struct reply *reply,
                          const struct command *command)
{
    reply_array(reply, 10);
    reply_bulk_text(reply, command->name);
    reply_integer(reply, command->arity);
    reply_set(reply, count_words(command->flags));
    reply_words(reply, command->flags, "", false);
    reply_integer(reply, command->first);
    reply_integer(reply, command->last);
    reply_integer(reply, command->step);
    reply_set(reply, count_words(command->acl));
    reply_words(reply, command->acl, "@", false);
    reply_set(reply, count_words(command->tips));
    reply_words(reply, command->tips, "", true);
    reply_key_spec(reply, command);
    unsigned subs = count_subcommands(commands, command);
    if (subs == 0) {
        reply_set(reply, 0); /* Redis sends an empty set here, and an array otherwise. */
        return;
    }
    reply_array(reply, subs);
    for (unsigned i = 0; i < commands->count; i++) {
        if (command_is_sub_of(commands->rows + i, command)) {
            reply_command(commands, reply,
                          commands->rows + i); /* The recursion is one level deep. */
        }
    }
}

static void reply_all_commands(const struct command_table *commands, struct reply *reply)
{
    reply_array(reply, count_top_level(commands));
    for (unsigned i = 0; i < commands->count; i++) {
        if (is_top_level(commands->rows + i)) {
            reply_command(commands, reply, commands->rows + i);
        }
    }
}

enum run run_command_all(struct invocation *in)
{
    reply_all_commands(in->clients->commands, &in->reply);
    return RUN_REPLIED;
}

enum run run_command_info(struct invocation *in)
{
    if (in->argc == 2) {
        reply_all_commands(in->clients->commands, &in->reply);
        return RUN_REPLIED;
    }
    reply_array(&in->reply, in->argc - 2);
    for (uint32_t i = 2; i < in->argc; i++) {
        const struct command *command = command_find_full(&in->clients->index, in->argv[i]);
        if (command == NULL) {
            reply_null(&in->reply);
        } else {
            reply_command(in->clients->commands, &in->reply, command);
        }
    }
    return RUN_REPLIED;
}

enum run run_command_count(struct invocation *in)
{
    reply_integer(&in->reply, count_top_level(in->clients->commands));
    return RUN_REPLIED;
}

/* ---- COMMAND LIST ---- */

enum list_filter { FILTER_NONE, FILTER_MODULE, FILTER_ACL, FILTER_PATTERN };

static bool matches_filter(const struct command *command, enum list_filter filter,
                           struct bytes value)
{
    switch (filter) {
    case FILTER_NONE:
        return true;
    case FILTER_MODULE:
        return false;
    case FILTER_ACL:
        return command_has_word(command->acl, value);
    case FILTER_PATTERN:
        break;
    }
    return glob_match_name(value, command->name);
}

enum run run_command_list(struct invocation *in)
{
    enum list_filter filter = FILTER_NONE;
    struct bytes kind = invocation_arg(in, 3);
    struct bytes value = invocation_arg(in, 4);
    size_t count = 0;

    if (in->argc == 5 && bytes_match_option(in->argv[2], "FILTERBY")) {
        filter = bytes_match_option(kind, "MODULE")    ? FILTER_MODULE
                 : bytes_match_option(kind, "ACLCAT")  ? FILTER_ACL
                 : bytes_match_option(kind, "PATTERN") ? FILTER_PATTERN
                                                       : FILTER_NONE;
    }
    if (in->argc != 2 && filter == FILTER_NONE) {
        return invocation_syntax_error(in);
    }
    if (filter == FILTER_PATTERN && value.size > GLOB_NAME_PATTERN_MAX) {
        reply_error(&in->reply, ERROR_PATTERN_COST);
        return RUN_REPLIED;
    }
    for (unsigned i = 0; i < in->clients->commands->count; i++) {
        count += matches_filter(in->clients->commands->rows + i, filter, value);
    }
    reply_array(&in->reply, count);
    for (unsigned i = 0; i < in->clients->commands->count; i++) {
        if (matches_filter(in->clients->commands->rows + i, filter, value)) {
            reply_bulk_text(&in->reply, in->clients->commands->rows[i].name);
        }
    }
    return RUN_REPLIED;
}

/* ---- COMMAND GETKEYS ---- */

/* Advance `inner` past RF.WITH and its options, and look up the wrapped command. Return false after
 * replying with an error. */
static bool skip_with(struct invocation *inner, const struct command **command)
{
    struct consistency_request consistency = {.r = 0};
    uint32_t at = 1;

    if (!consistency_parse(inner, &at, false, &consistency)) {
        return false;
    }
    inner->argv += at;
    inner->argc -= at;
    *command = inner->argc == 0
                   ? NULL
                   : command_find_called(&inner->clients->index, inner->argv, inner->argc);
    return true;
}

enum run run_command_getkeys(struct invocation *in)
{
    struct invocation inner = *in;
    bool with_flags = in->command->variant == 1;
    uint32_t first = 0;
    uint32_t step = 0;

    inner.argv += 2;
    inner.argc -= 2;
    const struct command *command =
        command_find_called(&in->clients->index, inner.argv, inner.argc);
    if (command != NULL && (command->traits & COMMAND_WITH) != 0 && !skip_with(&inner, &command)) {
        in->reply = inner.reply;
        return RUN_REPLIED;
    }
    if (command == NULL) {
        reply_error(&in->reply, "ERR Invalid command specified");
        return RUN_REPLIED;
    }
    if (command->key_flags == NULL || strcmp(command->key_flags, "not_key") == 0) {
        reply_error(&in->reply, "ERR The command has no key arguments");
        return RUN_REPLIED;
    }
    bool fits = command->arity >= 0 ? inner.argc == (uint32_t)command->arity
                                    : inner.argc >= (uint32_t)-command->arity;
    if (!fits) {
        reply_error(&in->reply, "ERR Invalid number of arguments specified for command");
        return RUN_REPLIED;
    }
    uint32_t count = command_keys(command, inner.argv, inner.argc, &first, &step);
    reply_array(&in->reply, count);
    for (uint32_t i = 0; i < count; i++) {
        if (with_flags) {
            const char *flags = command_key_flags(command, inner.argv, inner.argc, i);
            reply_array(&in->reply, 2);
            reply_bulk(&in->reply, inner.argv[first + i * step]);
            reply_set(&in->reply, count_words(flags));
            reply_words(&in->reply, flags, "", false);
        } else {
            reply_bulk(&in->reply, inner.argv[first + i * step]);
        }
    }
    return RUN_REPLIED;
}
