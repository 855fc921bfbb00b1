/* redis/command/table.h - the table of all commands.
 *
 * Dispatch, ACL rules, COMMAND, the HELP subcommands and the command reference are all derived from
 * this table. To add a command, write its handler and add a row to the table_*.h of its group. */
#pragma once

#include "redis/resp/spec.h"

/* The rows are grouped, and sorted by name within a group. */
extern const struct command_table COMMAND_TABLE;
