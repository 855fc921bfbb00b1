/* redis/command/admin/help.h - the command and configuration references, generated from the tables.
 * Pure.
 */
#pragma once

#include "base/bytes.h"
#include "config/options.h"
#include "config/subjects.h"
#include "redis/resp/spec.h"

/* Append the usage and summary of every command to `out`, by group, as plain text or as a Markdown
 * page. The page omits the commands that other pages describe. The output is under 64 KB. */
void help_command_reference(const struct command_table *commands, struct buf *out, bool markdown);
/* Return whether the references list option number `index`, which must exist, under `category`.
 * Unless `subject` is NULL, the option must also belong to it. The options of database 0 stand for
 * those of all databases. */
bool help_lists_option(unsigned index, enum option_category category,
                       const struct option_subject *subject);
/* Append a Markdown page with every option and every ignored or read-only Redis setting to `out`.
 * The page does not depend on the host or on a running node, and is under 64 KB. */
void help_config_reference(struct buf *out);

/* CLIENT HELP, ACL HELP and so on: reply with the usage and summary of each subcommand. */
enum run run_help(struct invocation *in);
