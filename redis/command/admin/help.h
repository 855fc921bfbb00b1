/* redis/command/admin/help.h - the command and configuration references, generated from the tables.
 * Pure.
 */
#pragma once

#include "base/bytes.h"
#include "redis/resp/spec.h"

/* Append the usage and summary of every command to `out`, by group, as a Markdown page or as plain
 * text. The output is under 64 KB. */
void help_command_reference(const struct command_table *commands, struct buf *out, bool markdown);
/* Append a Markdown page with every option and every ignored or read-only Redis setting to `out`.
 * The page does not depend on the host or on a running node, and is under 64 KB. */
void help_config_reference(struct buf *out);

/* CLIENT HELP, ACL HELP and so on: reply with the usage and summary of each subcommand. */
enum run run_help(struct invocation *in);
