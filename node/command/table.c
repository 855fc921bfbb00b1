#include "node/command/dispatch.h"

/* The command table. Dispatch, COMMAND INFO, COMMAND DOCS, the HELP subcommands and the command
 * reference are all generated from it. Each group has one file, sorted by name. A row has:
 *
 *     name, arity, traits, flags, ACL categories, first key, last key, key step, key flags, tips,
 *     since, group,
 *     summary,
 *     syntax (its grammar is in node/command/admin/command.c), handler, variant
 *
 * Clients route by arity, flags and key positions, so these match Redis 7.0.15. The summary says
 * what the command does in Ringfort. */

enum {
    READ = COMMAND_READ | COMMAND_TUNABLE,
    USE = READ | COMMAND_RESETS_IDLE,
    WRITE = COMMAND_WRITE | COMMAND_TUNABLE,
    ALONE = COMMAND_EXCLUSIVE,
    STRANGER = COMMAND_NO_AUTH,
    CONTAINER = COMMAND_CONTAINER,
    WITH = COMMAND_WITH,
    LISTENER = COMMAND_LISTENER,
    HELD = COMMAND_HELD,
    MEETS = COMMAND_MEETS,
    TELLS = COMMAND_TELLS,
};

const struct command COMMANDS[] = {
#include "node/command/table_bitmap.h"
#include "node/command/table_cluster.h"
#include "node/command/table_connection.h"
#include "node/command/table_generic.h"
#include "node/command/table_pubsub.h"
#include "node/command/table_ringfort.h"
#include "node/command/table_scripting.h"
#include "node/command/table_server.h"
#include "node/command/table_string.h"
};

const unsigned COMMANDS_COUNT = ARRAY_COUNT(COMMANDS);
