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
            if (first == NULL) {
                first = &table[i];
            }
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
                  {"geo", "Geospatial indexes"},
                  {"hash", "Hashes"},
                  {"hyperloglog", "HyperLogLogs"},
                  {"list", "Lists"},
                  {"module", "Ringfort commands"},
                  {"pubsub", "Publish and subscribe"},
                  {"scripting", "Scripting"},
                  {"sentinel", "Sentinel"},
                  {"server", "Server"},
                  {"set", "Sets"},
                  {"sorted-set", "Sorted sets"},
                  {"stream", "Streams"},
                  {"string", "Strings"},
                  {"transactions", "Transactions"}};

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
        return command->traits.convergent.single_winner  ? " (transaction; single winner)"
               : command->run_in_quorum_database == NULL ? " (transaction)"
               : !converges                              ? " (transaction or quorum write)"
               : command->keys == KEYS_GEORADIUS
                   ? " (transaction, or convergent read without STORE)"
                   : " (transaction or convergent write)";
    default:
        return "";
    }
}

/* Return whether the page of the manual has an entry for a command. Other pages describe the RF
 * commands and those that are refused, and one sentence describes all HELP subcommands. */
static bool is_in_manual(const struct command_table *commands, const struct command *command)
{
    const char *subcommand = strchr(command->name, '|');
    unsigned subcommands_count = 0;

    if (strncmp(command->name, "rf.", strlen("rf.")) == 0 ||
        strncmp(command->summary, "Not supported", strlen("Not supported")) == 0) {
        return false;
    }
    if (subcommand != NULL) {
        return strcmp(subcommand, "|help") != 0;
    }
    (void)subcommands_of(commands, command->name, strlen(command->name), &subcommands_count);
    return subcommands_count == 0 || command->arity == -1; /* COMMAND also works by itself. */
}

static void put_entry(struct buf *out, const struct command_table *commands,
                      const struct command *command, bool markdown)
{
    if (markdown && !is_in_manual(commands, command)) {
        return;
    }
    buf_printf(out, "%s", markdown ? "* `" : "  ");
    put_name(out, command->name, strlen(command->name));
    syntax_put_arguments(out, command);
    buf_printf(out, "%s%s%s\n", markdown ? "`: " : "\n      ", command->summary,
               path_note(command));
}

static void put_command_introduction(struct buf *out, bool markdown)
{
    if (markdown) {
        buf_printf(out,
                   "# Command reference\n\n"
                   "<!-- Generated by `ringfort help commands --markdown`. Do not edit. -->\n\n"
                   "This page lists the supported commands. [Redis compatibility]"
                   "(../clients/redis-compatibility.md) lists the differences from Redis and "
                   "the unsupported commands.\n"
                   "A command with subcommands also accepts `HELP`.\n");
    }
    buf_printf(out,
               "Upper-case words are literal, and square brackets mark optional arguments.\n\n"
               "The note after a command on keys says how it runs. A linearizable database, which "
               "is the\ndefault, runs all of them. A database with consistency = quorum is more "
               "limited:\n\n"
               "* A quorum read or write works in every database. In a linearizable database, it "
               "becomes a\n  transaction if it reads several keys or has a condition.\n"
               "* A transaction or a collection read needs a linearizable database. A quorum "
               "database does\n  what follows the word \"or\", and otherwise refuses the command.\n"
               "* A convergent read or write uses a hash, set or sorted set whose concurrent "
               "writes are\n  merged. ZADD and GEOADD then take no NX, XX, GT or LT, and RESTORE "
               "needs REPLACE.\n  A command with a single winner cannot be merged.\n");
}

void help_command_reference(const struct command_table *commands, struct buf *out, bool markdown)
{
    put_command_introduction(out, markdown);
    for (unsigned i = 0; i < commands->count; i++) {
        const struct command *command = &commands->rows[i];
        if (i == 0 || strcmp(command->group, commands->rows[i - 1].group) != 0) {
            buf_printf(out, "\n%s%s\n\n", markdown ? "## " : "", group_title(command->group));
            if (markdown && strcmp(command->group, "module") == 0) {
                buf_printf(out, "See [RF commands](rf-commands.md).\n");
            }
        }
        put_entry(out, commands, command, markdown);
        bool is_debug = strcmp(command->name, "debug") == 0;
        for (unsigned j = 0; is_debug && j < DEBUG_SUBCOMMANDS_COUNT; j++) {
            put_entry(out, commands, &DEBUG_SUBCOMMANDS[j], markdown);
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
    const char *separator = "";

    for (unsigned i = 0; redis_setting_at(i) != NULL; i++) {
        const struct redis_setting *setting = redis_setting_at(i);
        if (redis_setting_is_ignored(setting) != ignored) {
            continue;
        }
        buf_printf(out, "%s`%s`", separator, setting->name);
        if (setting->alias != NULL) {
            buf_printf(out, ", `%s`", setting->alias);
        }
        separator = ",\n";
    }
    buf_printf(out, "\n");
}

bool help_lists_option(unsigned index, enum option_category category,
                       const struct option_subject *subject)
{
    const char *key = options_key(index);

    if (subject != NULL && !option_subject_has(subject, key)) {
        return false;
    }
    return options_category(index) == category &&
           (strncmp(key, "db.", 3) != 0 || strncmp(key, "db.0.", 5) == 0);
}

static void put_option_table(struct buf *out, enum option_category category,
                             const struct option_subject *subject)
{
    static const char *const SETTINGS[] = {[SET_FOR_CLUSTER] = "all nodes",
                                           [SET_AT_RUN_TIME] = "one node",
                                           [SET_UP_TO_START] =
                                               "one node, up to the value at startup",
                                           [SET_AT_RESTART] = "restart",
                                           [SET_NEVER] = "new cluster"};

    buf_printf(out, "| Option | Default | Values | Change | Description |\n"
                    "| --- | --- | --- | --- | --- |\n");
    for (unsigned i = 0; options_key(i) != NULL; i++) {
        if (help_lists_option(i, category, subject)) {
            buf_printf(out, "| `%s` |", options_key(i));
            put_code_cell(out, options_default(i));
            buf_printf(out, " ");
            options_put_allowed(i, out);
            buf_printf(out, " | %s | %s |\n", SETTINGS[options_setting(i)], options_help(i));
        }
    }
}

void help_config_reference(struct buf *out)
{
    buf_printf(
        out, "# Configuration reference\n\n"
             "<!-- Generated by `ringfort help config --markdown`. Do not edit. -->\n\n"
             "Set an option as `name = value` in the configuration file, as `RINGFORT_NAME` in the "
             "[environment](../operating/configure.md), or as `--name value` on the command line.\n"
             "Sizes take the units kb, mb and gb, which are powers of 1024.\n\n"
             "## Main options\n\n"
             "An operator sets these options first. [Deploy](../operating/deploy.md) has "
             "a complete example.\n\n");
    put_option_table(out, OPTION_MAIN, NULL);
    buf_printf(out, "\nThe column *Change* says how a new value takes effect:\n\n"
                    "* *all nodes*, *one node*: [`CONFIG SET`](../operating/configure.md"
                    "#changing-options-at-run-time) changes the option durably on all nodes, or on "
                    "one node until it stops.\n"
                    "* *restart*: the node reads the option when it starts.\n"
                    "* *new cluster*: the option applies when the cluster is created. "
                    "[`ringfort set-n`](cli.md#administration) changes `n`, `r` and `w` later.\n");
    for (unsigned i = 0; option_subject_at(i) != NULL; i++) {
        const struct option_subject *subject = option_subject_at(i);
        buf_printf(out, "\n## %s\n\n%s\n\n", subject->title, subject->introduction);
        put_option_table(out, OPTION_OTHER, subject);
    }
    buf_printf(out, "\n## Internal options\n\n"
                    "These options exist for tests and developers. Keep their defaults, unless "
                    "this manual advises a change.\n\n");
    put_option_table(out, OPTION_INTERNAL, NULL);
    buf_printf(
        out, "\n## Ignored Redis settings\n\n`CONFIG SET` stores these settings for all nodes and "
             "`CONFIG GET` reports them, but they have no effect:\n\n");
    put_redis_settings(out, true /* ignored */);
    buf_printf(out, "\n## Read-only Redis settings\n\n"
                    "`appendfsync` follows the `sync` option: `always` for `always`, `everysec` "
                    "for an `interval` of at most one second, otherwise `no`.\n"
                    "For these settings, `CONFIG SET` accepts only the value that `CONFIG GET` "
                    "reports, or one that asks for less durability, which changes nothing:\n\n");
    put_redis_settings(out, false /* ignored */);
}
