/* redis/command/admin/syntax.h - turns the syntax column of the command table into COMMAND DOCS and
 * usage lines.
 *
 * The column has this grammar:
 *
 *     item   = "[" item "]"                       optional
 *            | core suffix
 *     core   = "=" name ":" TOKEN                 a keyword
 *            | [TOKEN "="] name ":" type          a value, possibly after a keyword
 *            | [TOKEN "="] name "<" a "|" b ">"   alternatives
 *            | [TOKEN "="] name "(" a " " b ")"   a sequence
 *     suffix = ["..." | "+++"]                    repeatable; "+++" repeats the keyword too
 *              ["@" version] ["!" version]        since; deprecated since
 *
 * A digit after a type, as in key1, is the index of its key specification, which is otherwise 0.
 * Malformed syntax fails an assertion. */
#pragma once

#include "redis/session/env.h"

/* Append a command's arguments as a usage line shows them, each after a space. For example:
 * " key [SAMPLES count]". */
void syntax_put_arguments(struct buf *out, const struct command *command);
/* COMMAND DOCS [name ...]: document the named commands, or all. Unknown names are skipped. */
enum run run_command_docs(struct invocation *in);
