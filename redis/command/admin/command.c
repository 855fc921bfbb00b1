#include "redis/command/admin/command.h"

#include "base/glob.h"
#include "redis/session/consistency.h"
#include "redis/session/invocation.h"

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

/* Reply with `field` of a key specification, up to the `count` pairs of its "spec". */
static void begin_spec_field(struct reply *reply, const char *field, const char *type,
                             unsigned count)
{
    reply_bulk_text(reply, field);
    reply_map(reply, 2);
    reply_bulk_text(reply, "type");
    reply_bulk_text(reply, type);
    reply_bulk_text(reply, "spec");
    reply_map(reply, count);
}

static void reply_named_integer(struct reply *reply, const char *name, int64_t value)
{
    reply_bulk_text(reply, name);
    reply_integer(reply, value);
}

static void begin_key_spec(struct reply *reply, const char *flags)
{
    reply_map(reply, 3);
    reply_bulk_text(reply, "flags");
    reply_set(reply, count_words(flags));
    reply_words(reply, flags, "", false);
}

static void reply_find_range(struct reply *reply, int last, int step, int limit)
{
    begin_spec_field(reply, "find_keys", "range", 3);
    reply_named_integer(reply, "lastkey", last);
    reply_named_integer(reply, "keystep", step);
    reply_named_integer(reply, "limit", limit);
}

static void reply_key_range(struct reply *reply, const char *flags, int first, int last, int step)
{
    begin_key_spec(reply, flags);
    begin_spec_field(reply, "begin_search", "index", 1);
    reply_named_integer(reply, "index", first);
    reply_find_range(reply, last < 0 ? last : last - first, step, 0);
}

/* Specify the keys that follow their number, which is argument `index`. */
static void reply_counted_keys(struct reply *reply, const char *flags, int index, int step)
{
    begin_key_spec(reply, flags);
    begin_spec_field(reply, "begin_search", "index", 1);
    reply_named_integer(reply, "index", index);
    begin_spec_field(reply, "find_keys", "keynum", 3);
    reply_named_integer(reply, "keynumidx", 0);
    reply_named_integer(reply, "firstkey", 1);
    reply_named_integer(reply, "keystep", step);
}

/* Specify the key after `keyword`, or the first half of all arguments after STREAMS. */
static void reply_keyword_keys(struct reply *reply, const struct command *command,
                               const char *keyword)
{
    bool is_half = command->keys == KEYS_AFTER_STREAMS;

    begin_key_spec(reply, is_half ? command->key_flags : command->other_key_flags);
    begin_spec_field(reply, "begin_search", "keyword", 2);
    reply_bulk_text(reply, "keyword");
    reply_bulk_text(reply, keyword);
    reply_named_integer(reply, "startfrom", command_options_index(command));
    reply_find_range(reply, is_half ? -1 : 0, 1, is_half ? 2 : 0);
}

/* Specify keys that a client can find only with COMMAND GETKEYS, or not at all. */
static void reply_unknown_keys(struct reply *reply, const char *flags)
{
    begin_key_spec(reply, flags);
    begin_spec_field(reply, "begin_search", "unknown", 0);
    begin_spec_field(reply, "find_keys", "unknown", 0);
}

static void reply_fixed_keys(struct reply *reply, const struct command *command)
{
    if (command->key_flags == NULL) {
        reply_set(reply, 0);
    } else if (command->other_key_flags == NULL) {
        reply_set(reply, 1);
        reply_key_range(reply, command->key_flags, command->first, command->last, command->step);
    } else {
        reply_set(reply, 2);
        reply_key_range(reply, command->key_flags, command->first, command->first, 1);
        reply_key_range(reply, command->other_key_flags, command->first + 1, command->last, 1);
    }
}

static void reply_key_spec(struct reply *reply, const struct command *command)
{
    switch (command->keys) {
    case KEYS_FIXED:
        reply_fixed_keys(reply, command);
        break;
    case KEYS_COUNT_AT_1:
    case KEYS_COUNT_AT_2:
        reply_set(reply, 1);
        reply_counted_keys(reply, command->key_flags, command->keys == KEYS_COUNT_AT_1 ? 1 : 2, 1);
        break;
    case KEYS_COUNT_OF_PAIRS:
        reply_set(reply, 1);
        reply_counted_keys(reply, command->key_flags, 1, 2);
        break;
    case KEYS_DESTINATION_AND_COUNT:
        reply_set(reply, 2);
        reply_key_range(reply, command->key_flags, 1, 1, 1);
        reply_counted_keys(reply, command->other_key_flags, 2, 1);
        break;
    case KEYS_AFTER_STREAMS:
        reply_set(reply, 1);
        reply_keyword_keys(reply, command, "STREAMS");
        break;
    case KEYS_SORT:
        reply_set(reply, command->other_key_flags == NULL ? 2 : 3);
        reply_key_range(reply, command->key_flags, 1, 1, 1);
        reply_unknown_keys(reply, command->key_flags); /* BY and GET. */
        if (command->other_key_flags != NULL) {
            reply_unknown_keys(reply, command->other_key_flags);
        }
        break;
    case KEYS_GEORADIUS:
        reply_set(reply, 3);
        reply_key_range(reply, command->key_flags, 1, 1, 1);
        reply_keyword_keys(reply, command, "STORE");
        reply_keyword_keys(reply, command, "STOREDIST");
        break;
    }
}

/* As in Redis, denyoom follows write, which is the first flag. */
static void reply_flags(struct reply *reply, const struct command *command)
{
    const char *flags = command->flags;
    bool is_denyoom = command->traits.access.denyoom;

    reply_set(reply, count_words(flags) + is_denyoom);
    if (is_denyoom) {
        ASSERT(strncmp(flags, "write", strlen("write")) == 0);
        reply_words(reply, "write denyoom", "", false);
        flags += MIN(strlen(flags), strlen("write "));
    }
    reply_words(reply, flags, "", false);
}

static void reply_command(const struct command_table *commands, struct reply *reply,
                          const struct command *command)
{
    reply_array(reply, 10);
    reply_bulk_text(reply, command->name);
    reply_integer(reply, command->arity);
    reply_flags(reply, command);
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

    inner.argv += 2;
    inner.argc -= 2;
    const struct command *command =
        command_find_called(&in->clients->index, inner.argv, inner.argc);
    if (command != NULL && command->traits.form.with && !skip_with(&inner, &command)) {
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
    struct command_keys keys = command_keys(command, inner.argv, inner.argc);
    if (keys.count == 0 && !command_has_word(command->flags, BYTES_LITERAL("no_mandatory_keys"))) {
        reply_error(&in->reply, "ERR Invalid arguments specified for command");
        return RUN_REPLIED;
    }
    reply_array(&in->reply, keys.count);
    for (uint32_t i = 0; i < keys.count; i++) {
        if (with_flags) {
            const char *flags = command_key_flags(command, inner.argv, inner.argc, i);
            reply_array(&in->reply, 2);
            reply_bulk(&in->reply, inner.argv[command_key_index(&keys, i)]);
            reply_set(&in->reply, count_words(flags));
            reply_words(&in->reply, flags, "", false);
        } else {
            reply_bulk(&in->reply, inner.argv[command_key_index(&keys, i)]);
        }
    }
    return RUN_REPLIED;
}
