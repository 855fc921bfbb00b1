#include "redis/command/admin/help.h"

#include "config/redis_settings.h"
#include "redis/command/admin/cluster.h"
#include "redis/command/admin/debug.h"
#include "redis/command/admin/syntax.h"
#include "redis/session/invocation.h"

#include <string.h>

enum { LINE_SIZE_MAX = 4096 };

/* Append a name from the table in upper case: "client|id" becomes "CLIENT ID". */
static void put_name(struct buf *out, const char *name, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        char c = name[i];
        buf_put_u8(out, (uint8_t)(c == '|' ? ' ' : c >= 'a' && c <= 'z' ? c - 'a' + 'A' : c));
    }
}

/* Return the subcommands of the command whose name is the first `size` bytes of `name`. They are
 * adjacent in their table, because it is sorted. */
static const struct command *subcommands_of(const struct command_table *commands, const char *name,
                                            size_t size, unsigned *count)
{
    bool is_debug = size == strlen("debug") && memcmp(name, "debug", size) == 0;
    const struct command *table = is_debug ? DEBUG_SUBCOMMANDS : commands->rows;
    const struct command *first = NULL;

    *count = 0;
    for (unsigned i = 0; i < (is_debug ? DEBUG_SUBCOMMANDS_COUNT : commands->count); i++) {
        if (strncmp(table[i].name, name, size) == 0 && table[i].name[size] == '|') {
            first = first != NULL ? first : &table[i];
            ASSERT(&table[i] == first + *count);
            (*count)++;
        }
    }
    return first;
}

static void reply_line(struct reply *reply, struct buf *line)
{
    buf_put_u8(line, '\0');
    reply_simple(reply, (const char *)line->data);
    buf_clear(line);
}

enum run run_help(struct invocation *in)
{
    const char *name = in->command->name;
    size_t size = strcspn(name, "|");
    unsigned count;
    const struct command *subcommands = subcommands_of(in->clients->commands, name, size, &count);
    struct buf line;

    if (strcmp(name, "cluster|help") == 0 && in->session->listener_mode == LISTENER_STANDALONE) {
        return run_cluster_refused(in);
    }
    ASSERT(count > 0);
    reply_array(&in->reply, 1 + 2 * (size_t)count);
    buf_init(&line, LINE_SIZE_MAX);
    put_name(&line, name, size);
    buf_printf(&line, " <subcommand> [argument ...]");
    reply_line(&in->reply, &line);
    for (unsigned i = 0; i < count; i++) {
        const char *subcommand = subcommands[i].name + size + 1;
        put_name(&line, subcommand, strlen(subcommand));
        syntax_put_arguments(&line, &subcommands[i]);
        reply_line(&in->reply, &line);
        buf_printf(&line, "    %s", subcommands[i].summary);
        reply_line(&in->reply, &line);
    }
    buf_release(&line);
    return RUN_REPLIED;
}

static const char *group_title(const char *group)
{
    static const struct {
        const char *group, *title;
    } TITLES[] = {{"bitmap", "Bitmaps"},
                  {"cluster", "Cluster"},
                  {"connection", "Connections"},
                  {"generic", "Keys"},
                  {"module", "Ringfort commands"},
                  {"pubsub", "Publish and subscribe"},
                  {"scripting", "Scripting"},
                  {"sentinel", "Sentinel"},
                  {"server", "Server"},
                  {"stream", "Streams"},
                  {"string", "Strings"}};

    for (size_t i = 0; i < ARRAY_COUNT(TITLES); i++) {
        if (strcmp(TITLES[i].group, group) == 0) {
            return TITLES[i].title;
        }
    }
    return group;
}

/* Return how a data command runs, as the introduction of the reference explains it. */
static const char *path_note(const struct command *command)
{
    if (command->first == 0 && command->keys == KEYS_FIXED) {
        return "";
    }
    bool converges = command_has_convergent_type(command);
    switch (command->path) {
    case PATH_READ:
        return " (quorum read)";
    case PATH_COLLECTION_READ:
        return converges ? " (collection read or convergent read)" : " (collection read)";
    case PATH_WRITE:
        return " (quorum write)";
    case PATH_TRANSACTION:
    case PATH_BLOCKING:
        return (command->traits & COMMAND_SINGLE_WINNER) != 0 ? " (transaction; single winner)"
               : command->run_in_quorum_database == NULL      ? " (transaction)"
               : !converges                                   ? " (transaction or quorum write)"
               : command->keys == KEYS_GEORADIUS
                   ? " (transaction, or convergent read without STORE)"
                   : " (transaction or convergent write)";
    default:
        return "";
    }
}

static void put_entry(struct buf *out, const struct command *command, bool markdown)
{
    buf_printf(out, "%s", markdown ? "* `" : "  ");
    put_name(out, command->name, strlen(command->name));
    syntax_put_arguments(out, command);
    buf_printf(out, "%s%s%s\n", markdown ? "`: " : "\n      ", command->summary,
               path_note(command));
}

void help_command_reference(const struct command_table *commands, struct buf *out, bool markdown)
{
    if (markdown) {
        buf_printf(out, "# Command reference\n\nGenerated by `ringfort help commands --markdown`. "
                        "Do not edit.\n\n");
    }
    buf_printf(
        out,
        "Upper-case words are literal. Square brackets mark optional arguments.\n\n"
        "A note says how a command on keys runs. A quorum read or write works in every "
        "database. In a\n"
        "linearizable database, it becomes a transaction if it reads several keys or has a "
        "condition.\n"
        "A collection read or a transaction needs a linearizable database. A database with\n"
        "consistency = quorum does what follows the word \"or\", and refuses the command if\n"
        "nothing does. There, a convergent read or write uses a hash, set or sorted set whose\n"
        "concurrent writes are merged, so ZADD and GEOADD take no NX, XX, GT or LT, and\n"
        "RESTORE needs REPLACE. A command with a single winner cannot be merged.\n");
    for (unsigned i = 0; i < commands->count; i++) {
        const struct command *command = &commands->rows[i];
        if (i == 0 || strcmp(command->group, commands->rows[i - 1].group) != 0) {
            buf_printf(out, "\n%s%s\n\n", markdown ? "## " : "", group_title(command->group));
        }
        put_entry(out, command, markdown);
        bool is_debug = strcmp(command->name, "debug") == 0;
        for (unsigned j = 0; is_debug && j < DEBUG_SUBCOMMANDS_COUNT; j++) {
            put_entry(out, &DEBUG_SUBCOMMANDS[j], markdown);
        }
    }
}

/* Append a Markdown table cell with literal text. */
static void put_code_cell(struct buf *out, const char *text)
{
    buf_printf(out, text[0] != '\0' ? " `%s` |" : "%s |", text);
}

static void put_redis_settings(struct buf *out, bool ignored)
{
    buf_printf(out, "| Setting | Value |\n| --- | --- |\n");
    for (unsigned i = 0; redis_setting_at(i) != NULL; i++) {
        const struct redis_setting *setting = redis_setting_at(i);
        if (redis_setting_is_ignored(setting) != ignored) {
            continue;
        }
        buf_printf(out, "| `%s`", setting->name);
        if (setting->alias != NULL) {
            buf_printf(out, ", `%s`", setting->alias);
        }
        buf_printf(out, " |");
        put_code_cell(out, setting->value);
        buf_printf(out, "\n");
    }
}

void help_config_reference(struct buf *out)
{
    static const char *const SETTINGS[] = {[SET_FOR_CLUSTER] = "all nodes",
                                           [SET_AT_RUN_TIME] = "one node",
                                           [SET_UP_TO_START] =
                                               "one node, up to the value at startup",
                                           [SET_AT_RESTART] = "no, needs a restart",
                                           [SET_NEVER] = "no"};

    buf_printf(out, "# Configuration reference\n\n"
                    "Generated by `ringfort help config --markdown`. Do not edit.\n\n"
                    "## Options\n\n"
                    "Set an option as `name = value` in the configuration file, or as `--name "
                    "value` on the command line.\n"
                    "Sizes take the units kb, mb and gb, which are powers of 1024.\n"
                    "The `db.0.*` options exist for each database from 0 to 15.\n\n"
                    "| Option | Default | Values | `CONFIG SET` | Description |\n"
                    "| --- | --- | --- | --- | --- |\n");
    for (unsigned i = 0; options_key(i) != NULL; i++) {
        const char *key = options_key(i);
        if (strncmp(key, "db.", 3) == 0 && strncmp(key, "db.0.", 5) != 0) {
            continue;
        }
        buf_printf(out, "| `%s` |", key);
        put_code_cell(out, options_default(i));
        buf_printf(out, " ");
        options_put_allowed(i, out);
        buf_printf(out, " | %s | %s |\n", SETTINGS[options_setting(i)], options_help(i));
    }
    buf_printf(
        out, "\n## Ignored Redis settings\n\n`CONFIG SET` stores these settings for all nodes and "
             "`CONFIG GET` reports them, but they have no effect.\n\n");
    put_redis_settings(out, true /* ignored */);
    buf_printf(out, "\n## Read-only Redis settings\n\n`CONFIG SET` accepts only the value shown, "
                    "or one that asks for less durability, which changes nothing.\n"
                    "`appendfsync` follows the `sync` option: `always` for `always`, `everysec` "
                    "for an `interval` of at most one second, otherwise `no`.\n\n");
    put_redis_settings(out, false /* ignored */);
}
